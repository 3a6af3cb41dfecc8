#include "tests/programs/pod_token.h"

#include <fstream>
#include <utility>

#include "fmt/format.h"

namespace grapevine::programs {

using nlohmann::json;

absl::StatusOr<std::string> PodToken(controller::ApiClient& client, const json& pod,
                                     const std::string& audience) {
  const json& metadata = pod.at("metadata");
  const json request = {{"apiVersion", "authentication.k8s.io/v1"},
                        {"kind", "TokenRequest"},
                        {"metadata", {{"namespace", metadata.at("namespace")}}},
                        {"spec",
                         {{"audiences", {audience}},
                          {"expirationSeconds", 3600},
                          {"boundObjectRef",
                           {{"apiVersion", "v1"},
                            {"kind", "Pod"},
                            {"name", metadata.at("name")},
                            {"uid", metadata.at("uid")}}}}}};
  const std::string account = pod.at("spec").value("serviceAccountName", "default");
  const auto made =
      client.Create({"", "v1", fmt::format("serviceaccounts/{}/token", account)}, request);
  if (!made.ok()) return made.status();
  return made->at("status").at("token").get<std::string>();
}

std::function<absl::Status(const json&, Command&)> TokenMount(controller::ApiClient& client,
                                                              std::string folder) {
  return [&client, folder = std::move(folder)](const json& pod, Command& command) {
    for (const json& volume : pod.at("spec").value("volumes", json::array())) {
      const json source =
          volume.value("/projected/sources/0/serviceAccountToken"_json_pointer, json());
      if (!source.contains("audience")) continue;  // the API server's own, which each pod gets
      const auto token = PodToken(client, pod, source.at("audience"));
      if (!token.ok()) return token.status();
      const std::string path =
          fmt::format("{}/{}.token", folder, pod.at("metadata").at("uid").get<std::string>());
      std::ofstream(path) << *token;
      std::erase_if(command.environment,
                    [](const std::string& each) { return each.starts_with("GRAPEVINE_TOKEN="); });
      command.environment.push_back("GRAPEVINE_TOKEN=" + path);
    }
    return absl::OkStatus();
  };
}

}  // namespace grapevine::programs
