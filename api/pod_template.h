#pragma once

#include "nlohmann/json.hpp"

namespace grapevine::api {

// How a job's template is combined with a PodTemplate that its templateFrom names. Both functions
// are pure, and accept fields of any type.

// An API server requires an image in a PodTemplate. In the first container, this one stands for the
// image that a template without one gets.
inline constexpr char kWorkerImageName[] = "grapevine-worker";

// The pod template that the author of the PodTemplate `object` meant. The API server has written
// its defaults into it, which would override the operator's own. So values that equal these
// defaults are left out, and so is the image kWorkerImageName.
nlohmann::json TemplateIn(const nlohmann::json& object);

// `own` merged into `base`. Mappings are merged, and null counts as left out. The first containers
// are merged whatever their names, and other containers by name. An entry of volumes or env
// replaces the one with its name, and a mount the one with its mountPath. Entries without a match
// come after those of `base`. Other lists are replaced.
nlohmann::json MergeTemplates(nlohmann::json base, const nlohmann::json& own);

}  // namespace grapevine::api
