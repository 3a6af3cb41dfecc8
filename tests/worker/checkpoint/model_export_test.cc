#include "worker/checkpoint/model_export.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/worker/checkpoint/checkpoint_fixture.h"
#include "worker/checkpoint/frozen_files.h"

namespace grapevine::checkpoint {
namespace {

class ModelExportTest : public CheckpointTest {
 protected:
  void SetUp() override {
    CheckpointTest::SetUp();
    const std::string state =
        EncodeFileHeader({.tensors = {{"moment\"1", {1}, 0, 4},
                                      {"mask", {3}, 4, 3, "U8"},
                                      {"counts", {1}, 7, 1, "U8"}},
                          .metadata = {{"script", R"({"a": [NaN, {"tensor": "moment\"1"}], )"
                                                  R"("b": "{\"tensor\": \"mask\"}", )"
                                                  R"("c": {"array": "counts"}})"}}}) +
        "MOMTmskC";
    const std::string frozen = EncodeFileHeader({.tensors = {{"base", {1}, 0, 4}}}) + "BASE";
    Manifest manifest = SomeManifest(16);
    manifest.frozen = "0123456789abcdef";
    ASSERT_TRUE(
        FrozenFiles()
            .Refer(Source(), manifest.frozen, std::as_bytes(std::span(frozen)),
                   [&] { return WriteScript(Source(), manifest, std::as_bytes(std::span(state))); })
            .ok());
  }

  std::string Source() const { return Path("run/16.safetensors"); }
  std::string Target() const { return Path("model.safetensors"); }
};

TEST_F(ModelExportTest, WritesOnlyTheModelWithItsFrozenTensorsAndAlignsThem) {
  ASSERT_EQ(ExportModel(Source(), Target()), absl::OkStatus());
  EXPECT_EQ(ReadFile(Target()),
            EncodeFileHeader({.tensors = {{"base", {1}, 0, 4}, {"mask", {3}, 4, 3, "U8"}},
                              .metadata = {{"format", "pt"}}}) +
                "BASEmsk");
}

TEST_F(ModelExportTest, ADamagedCheckpointLeavesTheFileAsItWas) {
  WriteBytes(Target(), "earlier");
  std::string bytes = ReadFile(Source());
  bytes[bytes.rfind("MOMTmsk") + 5] ^= 1;
  WriteBytes(Source(), bytes);
  EXPECT_TRUE(absl::IsDataLoss(ExportModel(Source(), Target())));
  std::filesystem::remove_all(Path("run/frozen"));
  EXPECT_TRUE(absl::IsNotFound(ExportModel(Source(), Target())));
  EXPECT_EQ(ReadFile(Target()), "earlier");
}

}  // namespace
}  // namespace grapevine::checkpoint
