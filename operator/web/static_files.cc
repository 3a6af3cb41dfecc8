#include "operator/web/static_files.h"

#include <algorithm>
#include <string_view>

namespace grapevine::web {
namespace {

struct File {
  std::string_view path;
  std::string_view text;
};

constexpr File kFiles[] = {
#include "static_files.inc"
};

const char* TypeOf(std::string_view path) {
  if (path.ends_with(".js")) return "text/javascript; charset=utf-8";
  if (path.ends_with(".css")) return "text/css; charset=utf-8";
  if (path.ends_with(".svg")) return "image/svg+xml";
  return "text/html; charset=utf-8";
}

}  // namespace

HttpAnswer StaticFile(const std::string& path) {
  const std::string_view name = path == "/" ? "/index.html" : std::string_view(path);
  const auto* const file = std::ranges::find(kFiles, name, &File::path);
  if (file == std::end(kFiles)) {
    return {.status = 404, .body = "the web UI is at /, metrics are at /metrics"};
  }
  return {.type = TypeOf(name), .body = std::string(file->text)};
}

}  // namespace grapevine::web
