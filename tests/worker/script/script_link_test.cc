#include "worker/script/script_link.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/worker/script/imitated_script.h"

namespace grapevine::script {
namespace {

TEST(ScriptLink, KeepsMessagesUntilSomebodyReceivesThem) {
  ImitatedScript script;
  script.Send({{"kind", "first"}});
  script.Send({{"kind", "second"}}, {FileOf("memory")});
  std::promise<std::vector<std::string>> heard;
  std::vector<std::string> kinds;
  script.link->Do([&] {
    script.link->SetReceiver([&](const Message& message) {
      kinds.push_back(message.body["kind"]);
      if (kinds.size() < 2) return;
      EXPECT_EQ(message.files.size(), 1u);
      heard.set_value(kinds);
    });
  });
  EXPECT_THAT(heard.get_future().get(), testing::ElementsAre("first", "second"));
  script.link->Do([&] { script.link->SetReceiver(nullptr); });  // it would hear of the script's end
}

TEST(ScriptLink, PassesOverWhatIsNoMessage) {
  ImitatedScript script;
  script.Send("text");
  script.Send(nlohmann::json::array());
  script.Send({{"no", "kind"}});
  script.Send({{"kind", "sound"}});
  std::promise<std::string> heard;
  script.link->Do([&] {
    script.link->SetReceiver(
        [&](const Message& message) { heard.set_value(message.body["kind"]); });
  });
  EXPECT_EQ(heard.get_future().get(), "sound");
  script.link->Do([&] { script.link->SetReceiver(nullptr); });
}

TEST(ScriptLink, TellsAScriptThatLeavesFromOneThatDies) {
  ImitatedScript leaver, victim;
  leaver.Send({{"kind", "leave"}});
  EXPECT_TRUE(leaver.Farewell().left);
  victim.Close();
  const ScriptLink::Farewell death = victim.Farewell();
  EXPECT_FALSE(death.left);
  EXPECT_EQ(death.reason, "its script was killed or has crashed");
}

TEST(ScriptLink, TellsAScriptThatHasCalledLeaveFromOneThatIsMadeToExit) {
  ImitatedScript exits, runs_on;
  exits.Send({{"kind", "leave"}});
  runs_on.Send({{"kind", "leave"}, {"runs_on", true}});
  EXPECT_EQ(exits.Farewell().reason, "its script leaves the job");
  EXPECT_EQ(runs_on.Farewell().reason, "its script has called leave()");
}

TEST(ScriptLink, ReportsANormalExitEvenIfTheScriptHasUnreadMessages) {
  ImitatedScript script;
  script.link->Do([&] {
    script.link->Send({{"kind", "unread"}});
    script.Send({{"kind", "exit"}});
    script.Close();
  });
  EXPECT_EQ(script.Farewell().reason, "its script has ended");
}

TEST(ScriptLink, TellsWhatAScriptFailedWith) {
  ImitatedScript script;
  script.Send({{"kind", "raised"}, {"error", 7}});
  script.Send({{"kind", "raised"}, {"error", "ValueError: no batch"}});
  script.Close();
  EXPECT_EQ(script.Farewell().reason, "its script has failed: ValueError: no batch");
}

TEST(ScriptLink, TasksEndWithIt) {
  ImitatedScript script;
  bool done = false;
  script.link->Do([&] { done = true; });
  EXPECT_TRUE(done);
  script.Close();
  script.Farewell();
  script.link->Send({{"kind", "late"}});  // nobody is there to read it
  script.link->Do([&] { done = false; });
  EXPECT_FALSE(done);
}

}  // namespace
}  // namespace grapevine::script
