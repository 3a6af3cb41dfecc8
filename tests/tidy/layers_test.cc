#include "tests/tidy/layers.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::tidy {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

Findings IncludeOf(const std::string& from, const std::string& to) {
  return CheckIncludes({{from, "#pragma once\n\n#include \"" + to + "\"\n"}});
}

TEST(LayersTest, ThisProjectIncludesDownward) {
  EXPECT_THAT(CheckIncludes(ThisProject()), IsEmpty());
}
TEST(LayersTest, ThisProjectLinksWhatItIncludes) {
  EXPECT_THAT(CheckLinks(ThisProject()), IsEmpty());
}
TEST(LayersTest, ThisProjectKeepsTheOutsideInItsFolders) {
  EXPECT_THAT(CheckOutside(ThisProject()), IsEmpty());
}

TEST(LayersTest, LowerLayersAndTheOwnFolderMayBeIncluded) {
  EXPECT_THAT(IncludeOf("operator/coordinator/coordinator.h", "operator/graph/graph.h"), IsEmpty());
  EXPECT_THAT(IncludeOf("operator/graph/planner.h", "operator/graph/graph.h"), IsEmpty());
  EXPECT_THAT(IncludeOf("worker/builtin/train/learner.cc", "worker/builtin/nn/model.h"), IsEmpty());
  EXPECT_THAT(IncludeOf("worker/train/trainer.cc", "vector"), IsEmpty());
}

TEST(LayersTest, HigherLayersMayNot) {
  EXPECT_THAT(IncludeOf("operator/graph/graph.h", "operator/coordinator/coordinator.h"),
              ElementsAre("operator/graph/graph.h:3: includes operator/coordinator/coordinator.h: "
                          "layer 1 must not include layer 2"));
}

TEST(LayersTest, TheOwnLayerIsGrantedOneByOne) {
  EXPECT_THAT(IncludeOf("operator/graph/planner.cc", "operator/progress/ledger.h"),
              ElementsAre(HasSubstr("not allowed within layer 1")));
  EXPECT_THAT(IncludeOf("worker/builtin/nn/layer.h", "worker/builtin/backend/backend.h"),
              IsEmpty());
}

TEST(LayersTest, LowerLayersMayNotWhereTheyComeLater) {
  EXPECT_THAT(IncludeOf("worker/transport/transport.h", "worker/gossip/view.h"),
              ElementsAre("worker/transport/transport.h:3: includes worker/gossip/view.h: "
                          "worker/gossip comes after worker/transport"));
  EXPECT_THAT(IncludeOf("worker/builtin/backend/cuda/memory.h", "worker/builtin/nn/model.h"),
              ElementsAre(HasSubstr("worker/builtin/nn comes after worker/builtin/backend/cuda")));
  EXPECT_THAT(IncludeOf("worker/transport/transport.h", "worker/wire/message.h"), IsEmpty());
}

TEST(LayersTest, AdaptersNeverIncludeEachOther) {
  EXPECT_THAT(IncludeOf("operator/grpc/service.h", "operator/metrics/exposer.h"),
              ElementsAre(HasSubstr("adapters never include each other")));
}

TEST(LayersTest, OnlyTheAssemblyNamesAdapters) {
  EXPECT_THAT(IncludeOf("operator/assembly/operate.cc", "operator/metrics/exposer.h"), IsEmpty());
  EXPECT_THAT(IncludeOf("worker/train/trainer.h", "worker/builtin/backend/onednn/memory.h"),
              ElementsAre(HasSubstr("layer 2 must not include layer 3")));
}

TEST(LayersTest, OnlyTheCommandLineIncludesAnotherProgram) {
  EXPECT_THAT(IncludeOf("cli/nodes/listener.h", "operator/assembly/job_engine.h"), IsEmpty());
  EXPECT_THAT(IncludeOf("operator/assembly/operate.cc", "cli/local/api_server.h"),
              ElementsAre(HasSubstr("operator/ must not include cli/")));
  EXPECT_THAT(IncludeOf("cli/main.cc", "worker/wire/message.h"),
              ElementsAre(HasSubstr("cli/ must not include worker/")));
  EXPECT_THAT(IncludeOf("worker/control/client.h", "api/member.h"), IsEmpty());
  EXPECT_THAT(IncludeOf("worker/main.cc", "operator/graph/graph.h"),
              ElementsAre(HasSubstr("worker/ must not include operator/")));
  EXPECT_THAT(IncludeOf("operator/assembly/operate.cc", "worker/builtin/nn/model.h"),
              ElementsAre(HasSubstr("operator/ must not include worker/")));
}

TEST(LayersTest, TheDriverIsInALayerAboveTheEngineThatItFeeds) {
  EXPECT_THAT(IncludeOf("worker/driver/driver.h", "worker/store/parameter_store.h"), IsEmpty());
  EXPECT_THAT(IncludeOf("worker/gossip/engine.h", "worker/store/parameter_store.h"),
              ElementsAre(HasSubstr("layer 1 must not include layer 2")));
}

TEST(LayersTest, ScriptsUseNothingOfTheBuiltInModels) {
  EXPECT_THAT(IncludeOf("worker/script/merge.cc", "worker/builtin/train/learner.h"),
              ElementsAre(HasSubstr("not allowed within layer 2")));
}

TEST(LayersTest, AnUnlistedFolderIsFound) {
  EXPECT_THAT(IncludeOf("operator/attic/a.h", "vector"), ElementsAre(HasSubstr("not listed")));
  EXPECT_THAT(IncludeOf("operator/graph/a.h", "worker/attic/b.h"),
              ElementsAre(HasSubstr("not listed")));
}

TEST(LayersTest, AMissingAndANeedlessLinkAreFound) {
  const SourceTree tree{
      {"operator/graph/graph.cc", "#include \"base/check.h\"\n"},
      {"operator/graph/CMakeLists.txt",
       "# base\ngrapevine_library(operator_graph\n  SOURCES graph.cc DEPS "
       "api_proto)\n"},
  };
  EXPECT_THAT(
      CheckLinks(tree),
      ElementsAre("operator/graph/CMakeLists.txt:1: includes base, but does not link it",
                  "operator/graph/CMakeLists.txt:1: links api, but includes nothing of it"));
}

TEST(LayersTest, AFolderWithoutATargetIsFound) {
  EXPECT_THAT(CheckLinks({{"operator/graph/a.cc", "#include \"base/check.h\"\n"}}),
              ElementsAre(HasSubstr("no CMakeLists.txt")));
}

TEST(LayersTest, TheOutsideStaysInItsFolders) {
  EXPECT_THAT(
      CheckOutside({{"operator/coordinator/coordinator.cc", "#include <grpcpp/grpcpp.h>\n"}}),
      ElementsAre("operator/coordinator/coordinator.cc:1: may not include grpcpp/grpcpp.h"));
  EXPECT_THAT(CheckOutside({{"operator/grpc/service.cc", "#include <grpcpp/grpcpp.h>\n"}}),
              IsEmpty());
  EXPECT_THAT(CheckOutside({{"base/log.h", "#include <grpcpp/grpcpp.h>\n"}}),
              ElementsAre(HasSubstr("may not include")));
}

TEST(LayersTest, PureLogicHasNoThreadsFilesOrLogs) {
  EXPECT_THAT(CheckOutside({{"worker/gossip/engine.cc", "#include <thread>\n"}}),
              ElementsAre("worker/gossip/engine.cc:1: pure logic includes thread"));
  EXPECT_THAT(CheckOutside({{"worker/driver/driver.cc", "#include <thread>\n"}}), IsEmpty());
}

}  // namespace
}  // namespace grapevine::tidy
