#include "worker/script/idle_cores.h"

#include "gtest/gtest.h"
#include "tests/temporary_folder.h"

namespace grapevine::script {
namespace {

// In two seconds core 0 is busy, cores 1 and 11 are idle, and core 2 is idle half of the time.
class IdleCoresTest : public testing::Test {
 protected:
  void Begin() {
    root_.Write("proc/stat",
                "cpu  9 0 0 900 0\ncpu0 0 0 0 100 0\ncpu1 0 0 0 100 0\ncpu2 0 0 0 100 0\n"
                "cpu11 0 0 0 100 0\nintr 5\n");
    cores_.Update(Time{}, 7);
  }
  void End() {
    root_.Write("proc/stat",
                "cpu  9 0 0 1400 0\ncpu0 200 0 0 100 0\ncpu1 0 0 0 300 0\ncpu2 100 0 0 150 50\n"
                "cpu11 0 0 0 300 0\nintr 9\n");
    cores_.Update(Time{} + 2s, 8);
  }

  TemporaryFolder root_;
  IdleCores cores_{{0, 1, 2}, root_.path()};
};

TEST_F(IdleCoresTest, CountsTheIdleTimeOfTheAllowedCores) {
  root_.Write("sys/fs/cgroup/cpu.max", "max 100000\n");
  Begin();
  EXPECT_EQ(cores_.idle(), 0);
  End();
  EXPECT_DOUBLE_EQ(cores_.idle(), 1.5);
  EXPECT_DOUBLE_EQ(cores_.own(), 0.5);
  cores_.Update(Time{} + 2s + 1ms, 9);
  EXPECT_DOUBLE_EQ(cores_.idle(), 1.5) << "the interval is too short to measure";
}

TEST_F(IdleCoresTest, FollowsAChangeSlowly) {
  Begin();
  End();
  cores_.Update(Time{} + 3s, 8);  // no core has been idle since
  EXPECT_DOUBLE_EQ(cores_.idle(), 1);
  for (Duration at = 4s; at < 60s; at += 1s) cores_.Update(Time{} + at, 8);
  EXPECT_LT(cores_.idle(), 0.01);
}

TEST_F(IdleCoresTest, StaysWithinTheLimitOfACgroupAbove) {
  root_.Write("proc/self/cgroup", "0::/pod/container\n");
  root_.Write("sys/fs/cgroup/pod/container/cpu.max", "max 100000\n");
  root_.Write("sys/fs/cgroup/pod/cpu.max", "150000 100000\n");
  root_.Write("sys/fs/cgroup/pod/cpu.stat", "usage_usec 1000000\nuser_usec 5\n");
  Begin();
  root_.Write("sys/fs/cgroup/pod/cpu.stat", "usage_usec 3500000\nuser_usec 5\n");
  End();
  EXPECT_NEAR(cores_.idle(), 0.25, 1e-9);
}

TEST_F(IdleCoresTest, StaysWithinTheLimitOfACgroupOfVersionOne) {
  root_.Write("sys/fs/cgroup/cpu/cpu.cfs_quota_us", "100000\n");
  root_.Write("sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n");
  root_.Write("sys/fs/cgroup/cpuacct/cpuacct.usage", "0\n");
  Begin();
  root_.Write("sys/fs/cgroup/cpuacct/cpuacct.usage", "2100000000\n");
  End();
  EXPECT_EQ(cores_.idle(), 0);
}

TEST_F(IdleCoresTest, FindsNoneWhereTheKernelTellsNothing) {
  cores_.Update(Time{}, 0);
  cores_.Update(Time{} + 2s, 0);
  EXPECT_EQ(cores_.idle(), 0);
}

}  // namespace
}  // namespace grapevine::script
