#pragma once

namespace grapevine::web {

// Rounds to four digits, so that tiny changes are not sent to the browser.
double Rounded(double value);

}  // namespace grapevine::web
