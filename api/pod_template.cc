#include "api/pod_template.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "api/object_fields.h"

namespace grapevine::api {
namespace {

using nlohmann::json;

void DropEqual(json& object, const json& defaults) {
  if (!object.is_object()) return;
  for (const auto& [name, value] : defaults.items()) {
    if (Child(object, name.c_str()) == value) object.erase(name);
  }
}

// Kubernetes pulls an image each time if its tag is "latest", or it has neither tag nor digest.
const char* DefaultPullPolicy(std::string_view image) {
  const size_t digest = image.find('@');
  image = image.substr(0, digest);
  image.remove_prefix(image.rfind('/') + 1);  // a registry's port is no tag
  const bool bare = digest == std::string_view::npos && !image.contains(':');
  return bare || image.ends_with(":latest") ? "Always" : "IfNotPresent";
}

void DropDefaults(json& spec) {
  DropEqual(spec, {{"dnsPolicy", "ClusterFirst"},
                   {"restartPolicy", "Always"},
                   {"schedulerName", "default-scheduler"},
                   {"securityContext", json::object()},
                   {"serviceAccount", Child(spec, "serviceAccountName")},
                   {"terminationGracePeriodSeconds", 30}});
  for (const char* list : {"containers", "initContainers"}) {
    json* const containers = Inner(spec, list);
    if (containers == nullptr) continue;
    for (json& container : *containers) {
      DropEqual(container, {{"imagePullPolicy", DefaultPullPolicy(Text(container, "image"))},
                            {"resources", json::object()},
                            {"terminationMessagePath", "/dev/termination-log"},
                            {"terminationMessagePolicy", "File"}});
    }
  }
}

// The field that identifies the entries of `list`; nullptr if the list is replaced as a whole.
const char* KeyOfList(std::string_view list) {
  if (list == "volumeMounts") return "mountPath";
  const bool named =
      list == "containers" || list == "initContainers" || list == "volumes" || list == "env";
  return named ? "name" : nullptr;
}

void LayOver(json& base, const json& own, std::string_view field);

void LayOverList(json& base, const json& own, std::string_view list) {
  const char* const key = KeyOfList(list);
  const bool has_worker = list == "containers" && !base.empty() && !own.empty();
  if (has_worker) LayOver(base[0], own[0], "");
  const int first = has_worker ? 1 : 0;
  for (auto entry = own.begin() + first; entry != own.end(); ++entry) {
    const auto same = std::find_if(base.begin() + first, base.end(), [&](const json& each) {
      return Child(each, key) == Child(*entry, key);
    });
    if (same == base.end()) {
      base.push_back(*entry);
    } else if (list == "containers" || list == "initContainers") {
      LayOver(*same, *entry, "");
    } else {
      *same = *entry;  // a volume or a variable may have only one source
    }
  }
}

void LayOver(json& base, const json& own, std::string_view field) {
  if (base.is_object() && own.is_object()) {
    for (const auto& [name, value] : own.items()) {
      if (!value.is_null()) LayOver(base[name], value, name);
    }
  } else if (base.is_array() && own.is_array() && KeyOfList(field) != nullptr) {
    LayOverList(base, own, field);
  } else if (!own.is_null()) {
    base = own;
  }
}

}  // namespace

json TemplateIn(const json& object) {
  json result = Child(object, "template");
  if (!result.is_object()) return json::object();
  if (json* const metadata = Inner(result, "metadata")) Keep(*metadata, {"labels", "annotations"});
  json* const spec = Inner(result, "spec");
  if (spec == nullptr) return result;
  DropDefaults(*spec);
  json* const containers = Inner(*spec, "containers");
  if (containers != nullptr && !containers->empty()) {
    DropEqual(containers->front(), {{"image", kWorkerImageName}});
  }
  return result;
}

json MergeTemplates(json base, const json& own) {
  LayOver(base, own, "");
  return base;
}

}  // namespace grapevine::api
