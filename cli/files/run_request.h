#pragma once

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "base/clock.h"
#include "cli/files/run_folder.h"

// Another process asks a run to stop or to scale through a file in the run's folder. So that also
// works from another node, such as Slurm's login node. The file has a copy of web_token_file(),
// without which the run ignores it.
namespace grapevine::files {

enum class RequestKind { kStop, kScale };

// Waits until the run has taken the request, which has `value`. DeadlineExceeded, and nothing is
// left for later, if that takes longer than `timeout`. Errors of the volume as in volume_read.h.
absl::Status SendRequest(const RunFolder& folder, RequestKind kind, int value, Duration timeout);

// Removes a request of this kind, and returns its value if it has the text of the token's file.
std::optional<int> TakeRequest(const RunFolder& folder, RequestKind kind, const std::string& token);

// InvalidArgument unless a job with these bounds may have so many workers.
absl::Status CheckScale(int workers, int min_workers, int max_workers);

}  // namespace grapevine::files
