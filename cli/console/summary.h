#pragma once

#include <string>

#include "cli/files/report.h"
#include "cli/files/run_folder.h"
#include "cli/output/message_format.h"

namespace grapevine::console {

// The last lines of `grapevine run`: the job's result, and where its checkpoint and logs are.
std::string Summary(const files::Outcome& outcome, const files::RunFolder& folder,
                    output::Style style);

}  // namespace grapevine::console
