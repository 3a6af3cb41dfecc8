#include "operator/coordinator/job_curves.h"

#include "fmt/format.h"
#include "tests/operator/coordinator/job_fixture.h"

namespace grapevine::coordinator {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

class JobCurvesTest : public JobTest {
 protected:
  void MakeWithCurves(bool scripted) {
    JobConfig config = Config();
    config.scripted = scripted;
    config.curves_folder = "/c/curves/first";
    Make(config);
  }
  Worker BuildScript(const topology::v1::Register& registration) {
    const Worker worker = Register(registration);
    WorkerMessage built = BuiltMessage();
    built.mutable_built()->mutable_script()->set_batch_size(10);
    built.mutable_built()->mutable_script()->set_data_epochs(1);
    built.mutable_built()->mutable_script()->set_step_samples(10);
    EXPECT_TRUE(Tell(worker, built).ok());
    return worker;
  }
  std::vector<Worker> AdmitScripts(bool first_lacks_checkpoints = false) {
    MakeWithCurves(/*scripted=*/true);
    topology::v1::Register first = Registration("a");
    first.set_lacks_checkpoints(first_lacks_checkpoints);
    const std::vector<Worker> members = {BuildScript(first), BuildScript(Registration("b"))};
    Apply({.start = membership::Start::kSeed});
    Publish(members);
    return members;
  }
  void Log(const Worker& worker, int64_t step, double loss, int64_t before) {
    WorkerMessage message;
    topology::v1::Point& point = *message.mutable_report()->add_logged();
    point.set_name("loss");
    point.set_step(step);
    point.set_value(loss);
    message.mutable_report()->set_logged_before(before);
    EXPECT_TRUE(Tell(worker, message).ok());
  }
  void Leave(const Worker& worker) {
    WorkerMessage message;
    message.mutable_leave();
    EXPECT_TRUE(Tell(worker, message).ok());
  }
  // All that it has been asked to write.
  std::vector<std::string> Written(const Worker& worker) {
    job_->Tick(clock_.Now());
    std::vector<std::string> texts;
    for (const HubMessage& message : worker.sink->sent()) {
      const topology::v1::WriteCurves& request = message.write_curves();
      if (request.new_file()) texts.push_back("new file in " + request.folder());
      if (request.restarts()) texts.emplace_back("restart");
      for (const topology::v1::Point& point : request.points()) {
        texts.push_back(fmt::format("{} {} {}", point.step(), point.name(), point.value()));
      }
    }
    return texts;
  }
};

constexpr char kNewFile[] = "new file in /c/curves/first";

TEST_F(JobCurvesTest, OneMemberWritesTheMeanOnceAllHavePassedTheStep) {
  const std::vector<Worker> members = AdmitScripts();
  Log(members[0], 1, 2, /*before=*/5);
  Log(members[1], 1, 4, /*before=*/1);
  EXPECT_THAT(Written(members[0]), IsEmpty());
  Log(members[1], 2, 7, /*before=*/2);
  EXPECT_THAT(Written(members[0]), ElementsAre(kNewFile, "restart", "1 loss 3"));
  EXPECT_THAT(Written(members[1]), IsEmpty());
  EXPECT_EQ(job_->Stats().curves->at("loss"), DrawnCurve({{1, 3}}));
}

TEST_F(JobCurvesTest, AMemberThatLacksTheVolumeDoesNotWrite) {
  const std::vector<Worker> members = AdmitScripts(/*first_lacks_checkpoints=*/true);
  Log(members[0], 1, 2, /*before=*/5);
  EXPECT_THAT(Written(members[0]), IsEmpty());
  EXPECT_THAT(Written(members[1]), ElementsAre(kNewFile, "restart", "1 loss 2"));
}

TEST_F(JobCurvesTest, TheLastMemberToLeaveWritesAllThatIsLeft) {
  const std::vector<Worker> members = AdmitScripts();
  Log(members[0], 1, 2, /*before=*/2);
  Log(members[1], 2, 4, /*before=*/2);
  Written(members[0]);
  Leave(members[0]);
  Leave(members[1]);
  std::vector<std::string> all = Written(members[0]);
  all.append_range(Written(members[1]));
  EXPECT_THAT(all, ElementsAre(kNewFile, "restart", "1 loss 2", "2 loss 4"));
}

TEST_F(JobCurvesTest, OpenPointsComeBeforeStop) {
  const std::vector<Worker> members = AdmitScripts();
  Log(members[0], 1, 2, /*before=*/1);
  job_->StopEveryone("over");
  EXPECT_THAT(Written(members[0]), ElementsAre(kNewFile, "restart", "1 loss 2"));
  EXPECT_EQ(members[0].kinds().back(), HubMessage::kStop);
}

TEST_F(JobCurvesTest, ALaterCoordinatorIgnoresWhatAScriptLogsBeforeItsLoop) {
  MakeWithCurves(/*scripted=*/true);
  const Worker member = BuildScript(Registration("a"));
  Publish({member});
  Log(member, 0, 9, /*before=*/0);
  Log(member, 500, 2, /*before=*/501);
  EXPECT_THAT(Written(member), ElementsAre(kNewFile, "500 loss 2"));
}

TEST_F(JobCurvesTest, ABuiltInModelHasItsLossAndItsEvaluations) {
  MakeWithCurves(/*scripted=*/false);
  const Worker member = Admit(1)[0];
  Apply({.grant_leases = true});
  ReportAllDone(member);
  Apply({.evaluate = member.id});
  WorkerMessage message;
  message.mutable_evaluated()->set_id(member.Last(HubMessage::kEvaluate).evaluate().id());
  message.mutable_evaluated()->set_loss(2);
  message.mutable_evaluated()->set_accuracy(0.5);
  ASSERT_TRUE(Tell(member, message).ok());
  job_->StopEveryone("over");
  EXPECT_THAT(Written(member),
              ElementsAre(kNewFile, "5 loss 0", "5 test_accuracy 0.5", "5 test_loss 2"));
}

}  // namespace
}  // namespace grapevine::coordinator
