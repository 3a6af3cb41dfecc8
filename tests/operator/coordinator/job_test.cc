#include "operator/coordinator/job.h"

#include <limits>

#include "tests/operator/coordinator/job_fixture.h"

namespace grapevine::coordinator {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::SizeIs;

TEST_F(JobTest, AssignsEachRegistrantAnIdOfItsOwn) {
  const Worker first = Register("a");
  const Worker second = Register("b");
  ASSERT_THAT(first.kinds(), ElementsAre(HubMessage::kAssign));
  EXPECT_EQ(first.sink->sent()[0].assign().job_uid(), "u1");
  EXPECT_EQ(first.sink->sent()[0].assign().member(), first.id);
  EXPECT_NE(first.id, second.id);
}

TEST_F(JobTest, TellsAllOfANewSpecOnceAndThoseWhoComeLaterHaveItFromTheirAssign) {
  const Worker first = Register("a");
  JobConfig config = Config();
  job_->SetConfig(config);
  config.spec_json = "new";
  job_->SetConfig(config);
  job_->SetConfig(config);
  const Worker later = Register("b");
  ASSERT_THAT(first.kinds(), ElementsAre(HubMessage::kAssign, HubMessage::kSpecChanged));
  EXPECT_EQ(first.sink->sent()[0].assign().spec_json(), "{}");
  EXPECT_EQ(first.sink->sent()[1].spec_changed().spec_json(), "new");
  ASSERT_THAT(later.kinds(), ElementsAre(HubMessage::kAssign));
  EXPECT_EQ(later.sink->sent()[0].assign().spec_json(), "new");
}

TEST_F(JobTest, AWorkerOfAnEarlierReleaseGetsASpecThatItKnows) {
  Make({.uid = "u1",
        .spec_json = "now",
        .spec_json_for_0_3 = "three",
        .spec_json_for_0_2 = "two",
        .scripted = true});
  for (const std::string release : {"now", "three", "two"}) {
    topology::v1::Register registration = Registration(release);
    registration.set_knows_deltas(release != "two");
    registration.set_plans_exchanges(release == "now");
    const auto sink = std::make_shared<NotingSink>();
    ASSERT_TRUE(job_->OnRegister(registration, sink, clock_.Now()).ok());
    EXPECT_EQ(sink->sent().at(0).assign().spec_json(), release);
  }
}

TEST_F(JobTest, GoesOnAboveTheIdAndEpochThatAWorkerOfThisJobPresents) {
  const auto assigned = [this](const std::string& uid, uint64_t member, uint64_t epoch) {
    topology::v1::Register registration = Registration("pod-" + uid);
    registration.set_job_uid(uid);
    registration.set_member(member);
    registration.mutable_view()->set_epoch(epoch);
    return Register(registration).id;
  };
  EXPECT_EQ(assigned("another job's", 1'000'000, 1'000'000), 1u);
  EXPECT_EQ(job_->Observe().epoch, 0u);
  EXPECT_EQ(assigned("u1", 1'000'000, 500), 1'000'001u);
  EXPECT_EQ(job_->Observe().epoch, 500u);
}

TEST_F(JobTest, CutsOffAWorkerThatDoesNotRead) {
  const auto sink = std::make_shared<NotingSink>(/*room=*/0);
  EXPECT_TRUE(job_->OnRegister(Registration("a"), sink, clock_.Now()).ok());
  EXPECT_TRUE(sink->closed());
}

TEST_F(JobTest, StopsWorkersThatRegisterAfterItsEnd) {
  const Worker early = Register("a");
  job_->StopEveryone("it is over");
  EXPECT_EQ(early.Last(HubMessage::kStop).stop().reason(), "it is over");
  EXPECT_THAT(Register("b").kinds(), ElementsAre(HubMessage::kStop));
}

// --- what a worker has built ---

TEST_F(JobTest, LearnsFromTheFirstScriptHowTheJobTrains) {
  Make({.uid = "u1", .spec_json = "{}", .scripted = true});
  int pods = 0;
  const auto refusal = [&](int64_t batch_size, int64_t data_epochs) -> std::string {
    const Worker worker = Register(std::to_string(++pods));
    WorkerMessage message = BuiltMessage();
    if (batch_size != 0) {
      message.mutable_built()->mutable_script()->set_batch_size(batch_size);
      message.mutable_built()->mutable_script()->set_data_epochs(data_epochs);
    }
    const bool taken = Tell(worker, message).ok();
    EXPECT_EQ(worker.sink->sent().back().has_refused(), !taken);
    return worker.sink->sent().back().refused().reason();
  };
  EXPECT_EQ(refusal(0, 0), "this worker trains a built-in model, but the job runs a script");
  EXPECT_EQ(refusal(1'000'001, 2),
            "the script's batch size must be from 1 to 1000000, got 1000001");
  EXPECT_EQ(refusal(10, 0), "the script's epochs must be from 1 to 100000, got 0");
  EXPECT_EQ(job_->Stats().total_data_epochs, 0);
  EXPECT_EQ(refusal(10, 3), "");
  EXPECT_EQ(job_->Stats().total_data_epochs, 3);
  EXPECT_EQ(job_->Stats().samples_total, 300);
  EXPECT_THAT(refusal(20, 3), testing::HasSubstr("batch size is 20, the job's is 10"));
  EXPECT_EQ(refusal(10, 4), "the script trains 4 epochs, the job 3");
  EXPECT_EQ(refusal(10, 3), "");
}

TEST_F(JobTest, ANewCoordinatorTellsAScriptWithOtherBatchesThoseOfTheRecord) {
  JobRecord before{.last_epoch = 1};
  before.progress = {.samples = 30, .done = {{0, 0, 3}}, .batching = {100, 10}};
  Make({.uid = "u1", .spec_json = "{}", .scripted = true}, before);
  const Worker worker = Register("a");
  WorkerMessage message = BuiltMessage();
  topology::v1::Script& script = *message.mutable_built()->mutable_script();
  script.set_batch_size(4);
  script.set_step_samples(4);
  script.set_data_epochs(1);
  ASSERT_TRUE(Tell(worker, message).ok());
  Apply({.assign = {{.id = worker.id, .role = membership::Role::kSeed}}});
  EXPECT_EQ(worker.Last(HubMessage::kStart).start().batching().batch_size(), 10);
  const progress::Progress after = job_->Record().progress.value_or(progress::Progress());
  EXPECT_EQ(after.samples, 30);
  EXPECT_EQ(after.batching, (api::Batching{100, 10}));
}

TEST_F(JobTest, TellsAStartingWorkerWhetherTheJobHasNeverTrained) {
  const auto never_trained = [this](const std::string& pod) {
    const Worker worker = Build(pod);
    Apply({.assign = {{.id = worker.id, .role = membership::Role::kSeed}}});
    return worker.Last(HubMessage::kStart).start().never_trained();
  };
  EXPECT_TRUE(never_trained("first"));
  Admit(1);
  EXPECT_FALSE(never_trained("second"));
  Make(Config(), {.last_epoch = 1000});
  EXPECT_TRUE(never_trained("first"));
  Make(Config(), {.epoch = 2, .last_epoch = 1000});
  EXPECT_FALSE(never_trained("first"));
  Make(Config(), {.last_epoch = 1000, .incomplete = true});
  EXPECT_FALSE(never_trained("first"));
}

TEST_F(JobTest, RefusesAScriptWhereABuiltInModelTrains) {
  const Worker worker = Register("a");
  WorkerMessage message = BuiltMessage();
  message.mutable_built()->mutable_script()->set_batch_size(10);
  EXPECT_FALSE(Tell(worker, message).ok());
  EXPECT_EQ(worker.Last(HubMessage::kRefused).refused().reason(),
            "this worker runs a script, but the job's spec.training names a built-in model");
}

TEST_F(JobTest, RefusesATrainingSetThatCannotBeCounted) {
  for (const int64_t samples : {int64_t{-1}, int64_t{0}, int64_t{1}, int64_t{1'000'000'001},
                                std::numeric_limits<int64_t>::max()}) {
    const Worker worker = Register("a");
    EXPECT_FALSE(Tell(worker, BuiltMessage(samples)).ok());
    EXPECT_EQ(worker.Last(HubMessage::kRefused).refused().reason(),
              "built.samples must be from 2 to 1000000000, got " + std::to_string(samples));
  }
  EXPECT_TRUE(Tell(Register("b"), BuiltMessage(1'000'000'000)).ok())
      << "nothing of those refused is the job's";
}

TEST_F(JobTest, TakesNoReasonThatNoConditionCouldHave) {
  for (const std::string& reason :
       {std::string(), std::string("a b"), std::string("é"), std::string(100, 'a')}) {
    WorkerMessage message;
    message.mutable_unfit()->set_reason(reason);
    EXPECT_FALSE(Tell(Register("a"), message).ok()) << reason;
    EXPECT_FALSE(job_->Observe().unfit) << reason;
  }
}

TEST_F(JobTest, AnUnfitWorkerFailsTheJobOnlyWhileItHasNoMembers) {
  WorkerMessage message;
  message.mutable_unfit()->set_reason("InvalidDataset");
  Admit(1);
  const Worker late = Register("z");
  EXPECT_FALSE(Tell(late, message).value_or(true));
  EXPECT_EQ(late.Last(HubMessage::kRefused).refused().reason(), "InvalidDataset: ");
  EXPECT_FALSE(job_->Observe().unfit);
  Make(Config());
  EXPECT_TRUE(Tell(Register("z"), message).value_or(false));
  ASSERT_TRUE(job_->Observe().unfit);
  EXPECT_EQ(job_->Observe().unfit->pod, "z");
}

TEST_F(JobTest, OneWorkerSpeaksForAllThatFindTheSameFault) {
  const std::vector<Worker> members = Admit(2);
  const auto warn = [&](const Worker& member, const std::string& reason,
                        const std::string& message) {
    WorkerMessage report;
    topology::v1::Warning& warning = *report.mutable_report()->add_warnings();
    warning.set_reason(reason);
    warning.set_message(message);
    return Tell(member, report).value();
  };
  const auto found = [&] { return job_->Observe().warnings; };
  EXPECT_TRUE(warn(members[0], "SampleUnreadable", "1 sample"));
  EXPECT_FALSE(warn(members[1], "SampleUnreadable", "3 samples"));
  EXPECT_FALSE(warn(members[1], "no word", "anything"));
  ASSERT_THAT(found(), SizeIs(1));
  EXPECT_EQ(found()["SampleUnreadable"].message, "1 sample");
  EXPECT_FALSE(warn(members[0], "SampleUnreadable", "1 sample"));
  EXPECT_TRUE(warn(members[0], "SampleUnreadable", "2 samples"));
  EXPECT_EQ(found()["SampleUnreadable"].message, "2 samples");
}

// --- standing ---

TEST_F(JobTest, ForgetsAWaitingWorkerWhoseStreamBreaksBeforeItHasBuilt) {
  const Worker early = Register("a");
  const Worker built = Build("b");
  EXPECT_FALSE(job_->OnBroken(early.id, early.sink.get(), clock_.Now()));
  EXPECT_EQ(Tell(early, BuiltMessage()).status().code(), absl::StatusCode::kNotFound);
  EXPECT_TRUE(job_->OnBroken(built.id, built.sink.get(), clock_.Now()));
  const Snapshot snapshot = job_->Observe();
  ASSERT_THAT(snapshot.registrants, SizeIs(1));
  EXPECT_FALSE(snapshot.registrants[0].connected);
  EXPECT_EQ(snapshot.registrants[0].rules.broken_since, clock_.Now());
}

TEST_F(JobTest, TakesReadyOnlyForTheStartInForce) {
  const Worker worker = Build("a");
  WorkerMessage ready;
  ready.mutable_ready()->set_from(topology::v1::Start::FROM_SEED);
  EXPECT_FALSE(Tell(worker, ready).ok()) << "it was not told how to start";
  Apply({.assign = {{worker.id, membership::Role::kSeed, "", ""}}});
  Apply({.assign = {{worker.id, membership::Role::kCopy, "", ""}}});
  EXPECT_FALSE(Tell(worker, ready).value());
  EXPECT_FALSE(job_->Observe().registrants[0].rules.ready_since);
  ready.mutable_ready()->set_from(topology::v1::Start::FROM_COPY);
  EXPECT_TRUE(Tell(worker, ready).value());
  EXPECT_EQ(job_->Observe().registrants[0].rules.ready_since, clock_.Now());
}

TEST_F(JobTest, NamesConnectedMembersAsDonors) {
  const std::vector<Worker> members = Admit(3);
  job_->OnBroken(members[1].id, members[1].sink.get(), clock_.Now());
  const Worker joiner = Build("z");
  Apply({.assign = {{joiner.id, membership::Role::kCopy, "", ""}}});
  const HubMessage message = joiner.Last(HubMessage::kStart);
  std::set<std::string> donors;
  for (const topology::v1::Peer& donor : message.start().donors()) donors.insert(donor.address());
  EXPECT_THAT(donors, ElementsAre("a:1", "c:1"));
}

TEST_F(JobTest, CountsWhatALeaverReportsUntilItsStreamBreaks) {
  const std::vector<Worker> members = Admit(2);
  Apply({.grant_leases = true});
  Publish({members[1]}, {{members[0].id, "its pod is being deleted"}});
  EXPECT_EQ(members[0].Last(HubMessage::kView).view().neighbours_size(), 0);
  EXPECT_THAT(job_->Observe().registrants, SizeIs(1));
  EXPECT_THAT(job_->Observe().departed, SizeIs(1));
  ReportAllDone(members[0]);
  EXPECT_GT(job_->Observe().samples, 0);
  EXPECT_FALSE(job_->OnBroken(members[0].id, members[0].sink.get(), clock_.Now()));
  EXPECT_THAT(job_->Observe().departed, IsEmpty());
}

TEST_F(JobTest, AMemberReturnsOnlyAsThePodThatItWas) {
  const Worker member = Admit(1)[0];
  Worker moved = member;
  moved.pod = "b";
  EXPECT_NE(Return(moved).id, member.id);
  const Worker back = Return(member);
  EXPECT_EQ(back.id, member.id);
  EXPECT_TRUE(member.sink->closed());
  EXPECT_FALSE(job_->OnBroken(member.id, member.sink.get(), clock_.Now())) << "that is the old one";
  EXPECT_TRUE(job_->Observe().registrants[0].connected);
}

TEST_F(JobTest, RolesBecomeWaysToStart) {
  EXPECT_EQ(FromOf(membership::Role::kSeed), topology::v1::Start::FROM_SEED);
  EXPECT_EQ(FromOf(membership::Role::kCopy), topology::v1::Start::FROM_COPY);
  EXPECT_EQ(FromOf(membership::Role::kKeep), topology::v1::Start::FROM_HELD);
}

// --- requests ---

TEST_F(JobTest, SendsAMemberThatReturnsWhatItHasNotAnswered) {
  const std::vector<Worker> members = Admit(2);
  const MemberId asked = members[0].id;
  Apply({.evaluate = asked, .write_checkpoint = Directives::ToMember{asked, "/c/1"}});
  const Worker back = Return(members[0]);
  EXPECT_THAT(back.kinds(), ElementsAre(HubMessage::kAssign, HubMessage::kView,
                                        HubMessage::kEvaluate, HubMessage::kWriteCheckpoint));
  EXPECT_EQ(back.Last(HubMessage::kEvaluate).evaluate().id(),
            members[0].Last(HubMessage::kEvaluate).evaluate().id());
  EXPECT_EQ(back.Last(HubMessage::kWriteCheckpoint).write_checkpoint().path(), "/c/1");
  EXPECT_THAT(Return(members[1]).kinds(), ElementsAre(HubMessage::kAssign, HubMessage::kView));
}

TEST_F(JobTest, IgnoresAnswersNobodyAskedFor) {
  const std::vector<Worker> members = Admit(2);
  Apply({.evaluate = members[0].id});
  WorkerMessage answer;
  answer.mutable_evaluated()->set_id(members[0].Last(HubMessage::kEvaluate).evaluate().id());
  EXPECT_FALSE(Tell(members[1], answer).value()) << "another was asked";
  answer.mutable_evaluated()->set_id(answer.evaluated().id() + 1);
  EXPECT_FALSE(Tell(members[0], answer).value()) << "it was asked for something else";
  EXPECT_TRUE(job_->Observe().evaluation.request);
  answer.mutable_evaluated()->set_id(answer.evaluated().id() - 1);
  EXPECT_TRUE(Tell(members[0], answer).value());
  EXPECT_FALSE(job_->Observe().evaluation.request);
  EXPECT_FALSE(Tell(members[0], answer).value()) << "it is answered";
  EXPECT_THAT(job_->Stats().evaluations, SizeIs(1));
}

TEST_F(JobTest, AnUnansweredEvaluationCountsAsLongAsItWasWaitedFor) {
  const std::vector<Worker> members = Admit(2);
  Apply({.evaluate = members[0].id});
  clock_.Advance(40s);
  job_->Forgive(10s);
  EXPECT_EQ(job_->Observe().evaluation.request->since, clock_.Now() - 30s);
  Apply({.evaluate = members[1].id});
  EXPECT_EQ(job_->Observe().evaluation.took, 30s);
  EXPECT_EQ(job_->Observe().evaluation.request->member, members[1].id);
}

TEST_F(JobTest, DropsTheRequestsToAMemberThatLeaves) {
  const std::vector<Worker> members = Admit(2);
  const MemberId asked = members[0].id;
  Apply({.evaluate = asked, .write_checkpoint = Directives::ToMember{asked, "/c/1"}});
  Publish({members[1]}, {{asked, "its pod is gone"}});
  EXPECT_FALSE(job_->Observe().evaluation.request);
  EXPECT_EQ(job_->Observe().evaluation.ended_at, clock_.Now());
  EXPECT_FALSE(job_->Observe().saving.request);
  EXPECT_FALSE(job_->Observe().saving.unwritten) << "nothing was wrong with the volume";
}

// --- checkpoints ---

TEST_F(JobTest, EveryoneWhosePlaceInTheTreeHasChangedGetsAView) {
  JobConfig config = Config();
  config.averages_at_once = true;
  Make(config);
  const std::vector<Worker> members = Admit(4);
  const auto place = [](const Worker& member) {
    return member.Last(HubMessage::kView).view().tree();
  };
  EXPECT_EQ(place(members[0]).above(), 0u);
  EXPECT_THAT(place(members[0]).below(), ElementsAre(members[1].id, members[3].id));
  EXPECT_EQ(place(members[2]).above(), members[1].id);
  const size_t told = members[3].sink->sent().size();
  // The graph says that nobody else has changed.
  std::vector<graph::Member> sides{{members[1].id, api::Side::kPassive},
                                   {members[2].id, api::Side::kActive},
                                   {members[3].id, api::Side::kPassive}};
  Apply({.publish = Publication{.graph = *graph::Graph::MakeComplete(sides),
                                .removed = {{members[0].id, "its pod is gone"}}}});
  EXPECT_GT(members[3].sink->sent().size(), told);
  EXPECT_EQ(place(members[3]).above(), members[2].id);
  EXPECT_FALSE(members[0].Last(HubMessage::kView).view().has_tree());
}

TEST_F(JobTest, AtTheEndAllAverageAtOnceIfAllCan) {
  for (const bool all_can : {true, false}) {
    Make(Config());
    const std::vector<Worker> members{Build("a", true), Build("b", all_can)};
    Publish(members);
    Apply({.finish = true});
    EXPECT_EQ(members[0].Last(HubMessage::kFinish).finish().has_tree(), all_can);
  }
}

TEST_F(JobTest, ScriptsAverageAtOnceIfAllWorkersAwaitThem) {
  for (const bool all_do : {true, false}) {
    Make({.uid = "u1", .spec_json = "{}", .scripted = true});
    std::vector<Worker> members;
    for (const bool awaits : {true, all_do}) {
      topology::v1::Register registration = Registration(members.empty() ? "a" : "b");
      registration.set_averages_at_once(true);
      registration.set_awaits_script(awaits);
      members.push_back(Register(registration));
      WorkerMessage built = BuiltMessage();
      built.mutable_built()->mutable_script()->set_batch_size(10);
      built.mutable_built()->mutable_script()->set_data_epochs(1);
      ASSERT_TRUE(Tell(members.back(), built).ok());
    }
    Publish(members);
    Apply({.finish = true});
    for (const Worker& member : members) {
      EXPECT_EQ(member.Last(HubMessage::kFinish).finish().has_tree(), all_do);
    }
  }
}

TEST_F(JobTest, WhoComesBackAtTheEndTakesItsPlaceInTheTreeThatTheOthersHave) {
  const std::vector<Worker> members{Build("a", true), Build("b", true), Build("c", true)};
  Publish(members);
  job_->OnBroken(members[1].id, members[1].sink.get(), clock_.Now());
  Apply({.finish = true});
  Publish({members[0], members[1]}, {{members[2].id, "its pod is gone"}});
  const Worker back = Return(members[1]);
  EXPECT_EQ(back.Last(HubMessage::kFinish).finish().tree().above(), members[0].id);
}

// --- from one coordinator to the next ---

TEST_F(JobTest, WhatIsUnsavedIsWhatTheNewestCheckpointLacks) {
  const auto name = [this](const std::string& path, int64_t batches) {
    WorkerMessage message = BuiltMessage();
    *message.mutable_built()->mutable_checkpoint() = Named(path, batches);
    EXPECT_TRUE(Tell(Register(path), message).ok());
  };
  // The earlier leader recorded an empty roster while pods were running.
  Make(Config(), {.last_epoch = 7,
                  .progress = progress::Progress{.samples = 30, .done = {{0, 0, 3}}},
                  .incomplete = true});
  name("/c/20", 2);
  EXPECT_TRUE(job_->Observe().unsaved_at.has_value());
  name("/c/30", 3);
  EXPECT_FALSE(job_->Observe().unsaved_at.has_value());
}

TEST_F(JobTest, AwaitsTheMembersOfAnEarlierCoordinator) {
  const std::vector<Worker> members = Admit(2);
  const JobRecord record = job_->Record();
  Make(Config(), record);
  const Snapshot snapshot = job_->Observe();
  EXPECT_EQ(snapshot.taken_over_at, clock_.Now());
  EXPECT_THAT(snapshot.registrants, SizeIs(2));
  for (const RegistrantView& registrant : snapshot.registrants) {
    EXPECT_TRUE(registrant.awaited && registrant.rules.member && !registrant.connected);
  }
  EXPECT_EQ(Return(members[1]).id, members[1].id);
  EXPECT_TRUE(job_->Observe().registrants[0].awaited);
  EXPECT_FALSE(job_->Observe().registrants[1].awaited);
  EXPECT_EQ(Register("c").id, members[1].id + 1) << "no id is given twice";
  Publish({members[1]}, {{members[0].id, "it did not come back"}});
  EXPECT_GT(job_->Observe().epoch, record.last_epoch);
}

TEST_F(JobTest, TellsMembersWhichReportsAreOnRecord) {
  const Worker member = Admit(1)[0];
  Apply({.grant_leases = true});
  for (int i = 0; i < 20 && !job_->Observe().samples_used_up; ++i) ReportAllDone(member, 5);
  ASSERT_TRUE(job_->Observe().samples_used_up);
  EXPECT_FALSE(job_->NoteRecorded()) << "nothing was to be written";
  job_->Record();
  ReportAllDone(member, 6);
  EXPECT_TRUE(job_->NoteRecorded()) << "the samples are used up on record";
  clock_.Advance(1s);
  job_->Tick(clock_.Now());
  EXPECT_EQ(member.Last(HubMessage::kProgress).progress().recorded_report(), 5u);
  job_->Record();
  EXPECT_FALSE(job_->NoteRecorded()) << "that is known";
}

}  // namespace
}  // namespace grapevine::coordinator
