#pragma once

#include <string>

#include "base/http_server.h"

namespace grapevine::web {

// The page's own file at `path`, "/" being index.html; 404 if there is none.
HttpAnswer StaticFile(const std::string& path);

}  // namespace grapevine::web
