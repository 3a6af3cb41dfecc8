#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "worker/builtin/dataset/input_file.h"

namespace grapevine::dataset {

// The paths of the files named `wanted`, in that order: from `folder`, or else from the nearest
// folder below it that has them all, at most three levels down (MNIST/raw). A name also matches
// with .gz, with dots for dashes, with the "(1)" of a browser, and in a folder of the same name.
//
// NotFound if a file is missing; the message has its path and what to do. InvalidArgument if two
// folders at the same level have them, such as MNIST and Fashion-MNIST.
absl::StatusOr<std::vector<std::string>> FindFiles(const std::string& folder,
                                                   std::span<const std::string_view> wanted);

// The same without a file system: `files` are the paths below `folder`, relative to it.
absl::StatusOr<std::vector<std::string>> ChooseFiles(const std::string& folder,
                                                     std::span<const std::string> files,
                                                     std::span<const std::string_view> wanted);

// Whether its name is that of a zip or tar archive or the like, which must be unpacked first.
bool IsArchive(std::string_view file);

// Opens a file, and unpacks it into memory if its content is gzip, whatever its name.
// InvalidArgument if it unpacks to more than `max_bytes`.
absl::StatusOr<std::shared_ptr<const Bytes>> OpenUnpacked(const std::string& path,
                                                          size_t max_bytes);

}  // namespace grapevine::dataset
