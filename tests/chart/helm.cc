#include "tests/chart/helm.h"

#include <filesystem>
#include <utility>

#include "api/yaml.h"
#include "tests/control_plane/places.h"
#include "tests/control_plane/program.h"

namespace grapevine::chart {

absl::StatusOr<std::vector<nlohmann::json>> Documents(const std::string& text) {
  const std::string line = "\n---\n";
  const std::string all = "\n" + text + line;
  std::vector<nlohmann::json> documents;
  for (size_t begin = 0, end = 0; (end = all.find(line, begin)) != std::string::npos;) {
    const auto document = api::ParseYaml(std::string_view(all).substr(begin, end + 1 - begin));
    if (!document.ok()) return document.status();
    if (!document->is_null()) documents.push_back(*document);
    begin = end + line.size() - 1;  // its end of line may begin the next one
  }
  return documents;
}

std::string ChartFolder() { return cluster::SourceRoot() + "/charts/grapevine"; }

Helm::Helm(std::string program, cluster::ScratchFolder scratch)
    : program_(std::move(program)), scratch_(std::move(scratch)) {}

absl::StatusOr<Helm> Helm::Make() {
  const auto programs = cluster::ChartPrograms();
  if (!programs) return absl::NotFoundError("no Helm: ./dev tools provides it");
  absl::StatusOr<cluster::ScratchFolder> scratch = cluster::ScratchFolder::Make();
  if (!scratch.ok()) return scratch.status();
  Helm helm(*programs + "/helm", *std::move(scratch));
  const auto packaged = helm.Run({"package", ChartFolder(), "--destination", helm.folder()});
  if (!packaged.ok()) return packaged.status();
  for (const auto& entry : std::filesystem::directory_iterator(helm.folder())) {
    if (entry.path().extension() == ".tgz") helm.package_ = entry.path();
  }
  return helm;
}

absl::StatusOr<std::string> Helm::Run(std::vector<std::string> arguments) const {
  arguments.insert(arguments.begin(), program_);
  return cluster::RunProgram(
      arguments, {"HOME=" + folder(), "HELM_CACHE_HOME=" + folder(), "HELM_CONFIG_HOME=" + folder(),
                  "HELM_DATA_HOME=" + folder()});
}

absl::StatusOr<std::string> Helm::Template(const std::string& name_space,
                                           const std::vector<std::string>& options) const {
  // A Helm that was not built for a release knows no version of Kubernetes.
  std::vector<std::string> arguments = {"template", "grapevine",      package_, "--namespace",
                                        name_space, "--kube-version", "1.34.4"};
  arguments.insert(arguments.end(), options.begin(), options.end());
  return Run(std::move(arguments));
}

}  // namespace grapevine::chart
