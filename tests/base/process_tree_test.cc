#include "base/process_tree.h"

#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/process_state.h"

namespace grapevine {
namespace {

// Starts `depth` processes, each the child of the one before and in a session of its own. Each
// writes its pid to `output`, and waits.
void StartGenerations(int depth, int output) {
  if (depth == 0 || fork() != 0) return;
  setsid();
  prctl(PR_SET_NAME, "a) S 1 (b");  // looks like the fields that follow the name
  const pid_t self = getpid();
  if (write(output, &self, sizeof self) < 0) _exit(1);
  StartGenerations(depth - 1, output);
  while (true) pause();
}

TEST(ProcessTree, FindsAndKillsDescendantsInOtherSessions) {
  int pids[2];
  int go[2];
  ASSERT_EQ(pipe(pids), 0);
  ASSERT_EQ(pipe(go), 0);
  char byte = 0;
  const pid_t root = fork();
  if (root == 0) {
    prctl(PR_SET_CHILD_SUBREAPER, 1);
    StartGenerations(3, pids[1]);
    if (read(go[0], &byte, 1) == 1) KillChildren();
    _exit(0);
  }
  std::vector<pid_t> started(3);
  for (pid_t& pid : started) EXPECT_GT(read(pids[0], &pid, sizeof pid), 0);
  EXPECT_EQ(DescendantsOf(root), started);
  EXPECT_THAT(DescendantsOf(started[2]), ::testing::IsEmpty());

  kill(started[1], SIGSTOP);
  EXPECT_EQ(write(go[1], &byte, 1), 1);
  waitpid(root, nullptr, 0);
  for (const pid_t pid : started) EXPECT_FALSE(IsAlive(pid));
  for (const int fd : {pids[0], pids[1], go[0], go[1]}) close(fd);
}

}  // namespace
}  // namespace grapevine
