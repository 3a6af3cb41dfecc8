#pragma once

#include <optional>
#include <string>

namespace grapevine::cluster {

// The root of this source tree.
std::string SourceRoot();

// The folder with etcd, kube-apiserver and kubectl, which envtest has too, and perhaps with
// kube-controller-manager and kube-scheduler: what the environment variable GRAPEVINE_KUBERNETES
// names, else where `./dev tools` puts them. nullopt where the first three are not: the tests that
// need them are skipped.
std::optional<std::string> KubernetesPrograms();

// The same folder, where it has helm and helm-unittest.
std::optional<std::string> ChartPrograms();

}  // namespace grapevine::cluster
