#include "worker/script/script_model.h"

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "api/object_fields.h"
#include "fmt/format.h"
#include "worker/wire/message.h"

namespace grapevine::script {
namespace {

using nlohmann::json;

constexpr int64_t kMostElements = int64_t{1} << 40;

absl::Status Wrong(std::string_view what) {
  return absl::InvalidArgumentError(fmt::format("the script's model: {}", what));
}

// [name, shape, whether it is trained]
absl::StatusOr<store::ParameterEntry> ReadTensor(const json& tensor) {
  if (!tensor.is_array() || tensor.size() != 3 || !tensor[0].is_string() || !tensor[1].is_array() ||
      !tensor[2].is_boolean()) {
    return Wrong("a tensor must be [name, shape, trained]");
  }
  store::ParameterEntry entry{.name = tensor[0]};
  int64_t elements = 1;
  for (const json& extent : tensor[1]) {
    if (!extent.is_number_integer() || extent < 1 || extent > kMostElements / elements) {
      return Wrong(fmt::format("tensor {} has an invalid shape: {}", entry.name, tensor[1].dump()));
    }
    entry.shape.push_back(extent.get<int64_t>());
    elements *= entry.shape.back();
  }
  entry.kind =
      tensor[2].get<bool>() ? store::ParameterKind::kWeight : store::ParameterKind::kStatistic;
  return entry;
}

absl::Status ReadCount(const json& text, const char* field, int64_t least, int64_t& value) {
  const json found = text.value(field, json());
  if (!found.is_number_integer() || found < least) {
    return Wrong(
        fmt::format("{} must be an integer of at least {}, got {}", field, least, found.dump()));
  }
  value = found.get<int64_t>();
  return absl::OkStatus();
}

size_t BufferBytes(const ScriptModel& model) {
  const int64_t order = kMostDraws * model.step_samples();
  return model.layout.size * sizeof(float) + static_cast<size_t>(order) * sizeof(int32_t);
}

}  // namespace

double ScriptModel::total_epochs() const {
  if (batches == 0) return static_cast<double>(epochs);
  const api::Batching own = batching();
  const int64_t whole = batches / own.batches();
  return static_cast<double>(whole) +
         static_cast<double>(own.SamplesBefore(batches % own.batches())) /
             static_cast<double>(own.SamplesBefore(own.batches()));
}

std::span<float> ScriptModel::weights() const {
  return {reinterpret_cast<float*>(buffer->bytes().data()), layout.size};
}

std::span<int32_t> ScriptModel::order() const {
  const std::span<std::byte> rest = buffer->bytes().subspan(layout.size * sizeof(float));
  return {reinterpret_cast<int32_t*>(rest.data()), rest.size() / sizeof(int32_t)};
}

absl::StatusOr<std::shared_ptr<const ScriptModel>> ReadScriptModel(const Message& message) {
  if (message.files.size() != 2 || !message.files[0] || !message.files[1]) {
    return Wrong("the message has no shared memory");
  }
  const std::span<const std::byte> bytes = message.files[0]->bytes();
  const json text = json::parse(
      std::string_view(reinterpret_cast<const char*>(bytes.data()), bytes.size()), nullptr, false);
  if (!text.is_object() || !text.value("tensors", json()).is_array() || text["tensors"].empty()) {
    return Wrong("it has no tensors");
  }
  auto model = std::make_shared<ScriptModel>();
  std::vector<store::ParameterEntry> entries;
  for (const json& tensor : text["tensors"]) {
    auto entry = ReadTensor(tensor);
    if (!entry.ok()) return entry.status();
    entries.push_back(*std::move(entry));
  }
  const json unfrozen = text.value("unfrozen", json(0u));
  if (!unfrozen.is_number_unsigned() || unfrozen > entries.size()) {
    return Wrong("unfrozen must be the number of some of its first tensors");
  }
  model->hash =
      store::MakeParameterLayout({entries.begin() + unfrozen.get<int64_t>(), entries.end()}).hash;
  model->layout = store::MakeParameterLayout(std::move(entries));
  for (const auto& [field, least, value] : {std::tuple("samples", 1, &model->samples),
                                            {"batch_size", 1, &model->batch_size},
                                            {"processes", 1, &model->processes},
                                            {"data_epochs", 1, &model->epochs},
                                            {"dataset", 0, &model->dataset_samples},
                                            {"batches", 0, &model->batches},
                                            {"every", 0, &model->every},
                                            {"batches_before", 0, &model->batches_before}}) {
    if (absl::Status status = ReadCount(text, field, least, *value); !status.ok()) return status;
  }
  if (text.contains("world_size")) {
    absl::Status status = ReadCount(text, "world_size", 1, model->world_size);
    if (!status.ok()) return status;
  }
  model->accumulated = api::Integer(text, "accumulated");
  model->coded = api::Integer(text, "coded");
  if (model->coded % wire::kChunkElements != 0 ||
      static_cast<size_t>(model->coded) > model->layout.trained_size) {
    return Wrong(
        fmt::format("coded must be whole chunks of trained weights, got {}", model->coded));
  }
  if (model->batch_size > kMostElements / model->processes / model->world_size)
    return Wrong("its batches are too large");
  model->device = api::Text(text, "device");
  model->shuffled = text.value("shuffle", json(false)) == true;
  model->by_epoch = text.value("by_data_epoch", json(false)) == true;
  for (const json& digest : text.value("frozen", json::array())) {
    if (!digest.is_number_unsigned()) return Wrong("a digest must be a non-negative integer");
    model->frozen.push_back(digest.get<uint64_t>());
  }
  model->buffer = message.files[1];
  if (model->buffer->bytes().size() != BufferBytes(*model)) {
    return Wrong(fmt::format("the shared buffer must be {} bytes, got {}", BufferBytes(*model),
                             model->buffer->bytes().size()));
  }
  return model;
}

Introduction::~Introduction() {
  link_.Do([this] {
    if (waits_) link_.SetReceiver(nullptr);
  });
}

void Introduction::Await(Told told) {
  link_.Post([this, told = std::move(told)]() mutable {
    if (model_) return told(*model_);
    told_ = std::move(told);
    waits_ = true;
    link_.SetReceiver([this](const Message& message) {
      if (message.body["kind"] != "model") return;
      waits_ = false;
      link_.SetReceiver(nullptr);  // what comes next is for the trainer
      model_ = ReadScriptModel(message);
      told_(*model_);
    });
  });
}

}  // namespace grapevine::script
