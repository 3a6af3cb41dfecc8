#pragma once

#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "api/training_job.h"
#include "nlohmann/json.hpp"

namespace grapevine::files {

inline constexpr char kDefaultCheckpointPath[] = "checkpoints";

// What the command line says about the job, besides its file.
struct JobFileOptions {
  std::string file;                  // empty: the job is made for `command`
  std::string text;                  // the content of the file; empty: read it
  std::vector<std::string> command;  // a training script's; empty: as in the file
  std::optional<int> workers;        // replicas; widens minReplicas and maxReplicas to include it
  std::string dataset_path;          // empty: as in the file
  std::vector<std::string> set;      // "training.epochs=3"; applied last
  nlohmann::json recorded;           // JobFile::given of an earlier start, in place of the file
  std::string checkpoint_path;       // empty: as in the file
};

struct JobFile {
  nlohmann::json object;              // to be created in the API server
  api::TrainingJob job;               // the same, parsed
  std::vector<std::string> warnings;  // what the file says that a cluster would refuse
  // The file's job with the options applied, except the command, before it was adapted.
  nlohmann::json given;
};

// Reads the TrainingJob of a YAML file, which must have exactly one but may have other objects, and
// adapts it for `grapevine run`: paths become absolute, the namespace is "default" if none is
// given, checkpoints go to ./checkpoints unless the job says where, and pods run the program
// `worker` unless their template has a command. Fields that an API server added are removed, and so
// is ttlSecondsAfterFinished, which would delete the job before the run ends. A job that runs a
// script needs no file: it is named after the script. InvalidArgument lists all that is wrong;
// NotFound if the file does not exist.
absl::StatusOr<JobFile> LoadJobFile(const JobFileOptions& options, const std::string& worker);

}  // namespace grapevine::files
