#include "worker/builtin/dataset/picture_folders.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <filesystem>
#include <map>
#include <optional>
#include <span>
#include <string_view>
#include <system_error>
#include <utility>

#include "absl/status/status.h"
#include "base/text.h"
#include "worker/builtin/dataset/file_set.h"
#include "worker/builtin/dataset/input_file.h"
#include "worker/builtin/dataset/label_file.h"

namespace grapevine::dataset {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view kWanted = "expected JPEG or PNG files in train/CLASS/ and val/CLASS/";
constexpr size_t kMostLabelBytes = size_t{1} << 28;

// Sorted by name, since file systems list folders in different orders.
struct Listing {
  std::vector<std::string> folders;
  std::vector<std::string> pictures;
  std::vector<std::string> others;  // pictures in formats that are not supported
  std::vector<std::string> archives;
};

bool IsOneOf(std::string_view name, std::span<const std::string_view> names) {
  return std::ranges::contains(names, name);
}

bool IsMadeBySystem(std::string_view name) {
  constexpr std::array<std::string_view, 3> kFolders = {"__MACOSX", "@eaDir", "lost+found"};
  return name.starts_with('.') || IsOneOf(name, kFolders);
}

void Sort(const fs::directory_entry& entry, Listing& listing) {
  constexpr std::array<std::string_view, 5> kRead = {".jfif", ".jpe", ".jpeg", ".jpg", ".png"};
  constexpr std::array<std::string_view, 9> kOther = {".avif", ".bmp", ".gif",  ".heic", ".pgm",
                                                      ".ppm",  ".tif", ".tiff", ".webp"};
  const std::string name = entry.path().filename();
  if (IsMadeBySystem(name)) return;
  std::string kind = entry.path().extension();
  std::ranges::transform(kind, kind.begin(), [](unsigned char c) { return std::tolower(c); });
  std::error_code ignored;
  if (IsOneOf(kind, kRead)) {
    listing.pictures.push_back(name);
  } else if (IsOneOf(kind, kOther)) {
    listing.others.push_back(name);
  } else if (entry.is_directory(ignored)) {
    listing.folders.push_back(name);
  } else if (IsArchive(name)) {
    listing.archives.push_back(name);
  }
}

absl::StatusOr<Listing> List(const fs::path& folder) {
  Listing listing;
  std::error_code error;
  for (fs::directory_iterator at(folder, error), end; !error && at != end; at.increment(error)) {
    Sort(*at, listing);
  }
  if (error) return absl::NotFoundError(fmt::format("{}: {}", folder.string(), error.message()));
  for (auto* names : {&listing.folders, &listing.pictures, &listing.others, &listing.archives}) {
    std::ranges::sort(*names);
  }
  return listing;
}

// The pictures of a folder and those one level down, such as CLASS/images/.
absl::StatusOr<Listing> ListPictures(const fs::path& folder) {
  auto listing = List(folder);
  if (!listing.ok()) return listing;
  for (const std::string& name : listing->folders) {
    auto inner = List(folder / name);
    if (!inner.ok()) return inner;
    for (const auto& each : inner->pictures) listing->pictures.push_back(fs::path(name) / each);
    for (const auto& each : inner->others) listing->others.push_back(fs::path(name) / each);
  }
  return listing;
}

bool IsFolder(const fs::path& path) {
  std::error_code ignored;
  return fs::is_directory(path, ignored);
}

std::string Names(const std::vector<std::string>& names) {
  constexpr size_t kMost = 5;
  if (names.empty()) return "none";
  const size_t shown = std::min(names.size(), kMost);
  std::string text = fmt::format("{}", fmt::join(names.begin(), names.begin() + shown, ", "));
  if (shown < names.size()) text += fmt::format(" and {} more", names.size() - shown);
  return text;
}

// What to do if something is missing from a folder: it may still be packed.
std::string Remedy(const Listing& listing) {
  if (listing.archives.empty()) return std::string(kWanted);
  return fmt::format("unpack {} first; {}", Names(listing.archives), kWanted);
}

// The folder that contains `train`: `folder`, the place in ImageNet's own archives, or the only
// subfolder with one, as an unpacked archive leaves it.
absl::StatusOr<fs::path> FindRoot(const fs::path& folder) {
  for (const char* const inner : {"", "ILSVRC/Data/CLS-LOC", "Data/CLS-LOC"}) {
    if (IsFolder(folder / inner / "train")) return folder / inner;
  }
  const auto listing = List(folder);
  if (!listing.ok()) return listing.status();
  std::vector<std::string> with_train;
  for (const std::string& name : listing->folders) {
    if (IsFolder(folder / name / "train")) with_train.push_back(name);
  }
  if (with_train.size() == 1) return folder / with_train[0];
  if (with_train.size() > 1) {
    return absl::InvalidArgumentError(
        fmt::format("{}: contains several datasets; set the path to one of them: {}",
                    folder.string(), Names(with_train)));
  }
  const std::string found =
      listing->folders.empty() ? "" : "found the directories " + Names(listing->folders) + "; ";
  return absl::NotFoundError(fmt::format("{}: no such directory; {}{}", (folder / "train").string(),
                                         found, Remedy(*listing)));
}

// Reads the pictures of train or val.
// Thread-compatible.
class SplitReader {
 public:
  SplitReader(fs::path folder, PictureFolders& found, FileList& files)
      : folder_(std::move(folder)), found_(found), files_(files) {}

  // Reads folders that hold one class each.
  absl::Status ReadClasses(const std::vector<std::string>& names) {
    std::vector<std::string> empty;
    for (const std::string& name : names) {
      const auto listing = ListPictures(folder_ / name);
      if (!listing.ok()) return listing.status();
      const std::optional<int32_t> label = LabelOf(name);
      if (!label) {
        if (listing->pictures.empty()) continue;
        return Invalid(name, "no such class in train");
      }
      if (listing->pictures.empty() && !listing->others.empty()) {
        return Invalid(
            name, fmt::format("images must be JPEG or PNG files, got {}", Names(listing->others)));
      }
      if (listing->pictures.empty()) empty.push_back(name);
      for (const std::string& picture : listing->pictures) {
        files_.Add(*label, folder_ / name / picture);
      }
      for (const std::string& other : listing->others) {
        left_out_.push_back(fs::path(name) / other);
      }
    }
    if (!empty.empty()) {
      Warn("ClassWithoutPictures",
           fmt::format("{} without images: {}",
                       empty.size() == 1 ? "a class" : fmt::format("{} classes", empty.size()),
                       Names(empty)));
    }
    return Finish();
  }

  // Reads `pictures`, which are in one folder; the lines of the file `labels` give their classes.
  absl::Status ReadLabelled(const std::vector<std::string>& pictures, const fs::path& labels) {
    const auto text = ReadFile(labels, kMostLabelBytes);
    if (!text.ok()) return text.status();
    const auto class_of =
        ParseLabelFile({reinterpret_cast<const char*>(text->data()), text->size()});
    if (!class_of.ok()) {
      return absl::InvalidArgumentError(
          fmt::format("{}: {}", labels.string(), std::string(class_of.status().message())));
    }
    for (const std::string& picture : pictures) {
      auto found = class_of->find(fs::path(picture).filename());
      if (found == class_of->end()) found = class_of->find(fs::path(picture).stem());
      if (found == class_of->end()) {
        return absl::InvalidArgumentError(
            fmt::format("{}: no line for {}", labels.string(), (folder_ / picture).string()));
      }
      std::optional<int32_t> label = LabelOf(found->second);
      // In Kaggle's file, the cell goes on with the object's coordinates.
      if (!label) label = LabelOf(found->second.substr(0, found->second.find(' ')));
      if (!label) {
        return absl::InvalidArgumentError(
            fmt::format("{}: class '{}' of {} has no directory in train", labels.string(),
                        found->second, picture));
      }
      files_.Add(*label, folder_ / picture);
    }
    return Finish();
  }

 private:
  std::optional<int32_t> LabelOf(const std::string& name) const {
    const auto at = std::ranges::lower_bound(found_.classes, name);
    if (at == found_.classes.end() || *at != name) return std::nullopt;
    return static_cast<int32_t>(at - found_.classes.begin());
  }

  absl::Status Invalid(const std::string& name, const std::string& fault) const {
    return absl::InvalidArgumentError(fmt::format("{}: {}", (folder_ / name).string(), fault));
  }

  void Warn(std::string reason, const std::string& fault) {
    found_.warnings.push_back({std::move(reason), fmt::format("{}: {}", folder_.string(), fault)});
  }

  absl::Status Finish() {
    if (files_.size() == 0) {
      return absl::InvalidArgumentError(
          fmt::format("{}: no images; {}", folder_.string(), kWanted));
    }
    if (!left_out_.empty()) {
      Warn("PictureLeftOut",
           fmt::format("{} skipped, since only JPEG and PNG are supported: {}",
                       Counted(static_cast<int64_t>(left_out_.size()), "image"), Names(left_out_)));
    }
    return absl::OkStatus();
  }

  const fs::path folder_;
  PictureFolders& found_;
  FileList& files_;
  std::vector<std::string> left_out_;
};

absl::Status ReadTest(const fs::path& folder, const fs::path& root, PictureFolders& found) {
  fs::path val = root / "val";
  for (const char* const name : {"val", "valid", "validation", "test"}) {
    if (!IsFolder(root / name)) continue;
    val = root / name;
    break;
  }
  const auto listing = List(val);
  if (!listing.ok()) {
    const auto beside = List(root);
    return absl::NotFoundError(fmt::format("{}; {}", std::string(listing.status().message()),
                                           Remedy(beside.value_or(Listing()))));
  }
  SplitReader reader(val, found, found.test);
  const bool sorted = std::ranges::any_of(listing->folders, [&](const std::string& name) {
    return std::ranges::binary_search(found.classes, name);
  });
  if (sorted) return reader.ReadClasses(listing->folders);
  for (const fs::path& place : {val, root, folder}) {
    for (const char* const name : {"val_annotations.txt", "LOC_val_solution.csv"}) {
      std::error_code ignored;
      if (!fs::exists(place / name, ignored)) continue;
      const auto pictures = ListPictures(val);
      if (!pictures.ok()) return pictures.status();
      return reader.ReadLabelled(pictures->pictures, place / name);
    }
  }
  if (!listing->folders.empty()) return reader.ReadClasses(listing->folders);
  return absl::InvalidArgumentError(
      fmt::format("{}: {} outside the class directories; {}, or a val_annotations.txt next to the "
                  "images with a line IMAGE CLASS for each",
                  val.string(), Counted(static_cast<int64_t>(listing->pictures.size()), "image"),
                  Remedy(*listing)));
}

}  // namespace

absl::StatusOr<PictureFolders> FindPictures(const std::string& folder) {
  const auto root = FindRoot(folder);
  if (!root.ok()) return root.status();
  const fs::path train = *root / "train";
  auto listing = List(train);
  if (!listing.ok()) return listing.status();
  PictureFolders found;
  found.classes = std::move(listing->folders);
  if (found.classes.size() < 2) {
    return absl::InvalidArgumentError(
        fmt::format("{}: the number of class directories must be at least 2, got {}; {}",
                    train.string(), found.classes.size(), Remedy(*listing)));
  }
  auto status = SplitReader(train, found, found.train).ReadClasses(found.classes);
  if (status.ok()) status = ReadTest(folder, *root, found);
  if (!status.ok()) return status;
  return found;
}

}  // namespace grapevine::dataset
