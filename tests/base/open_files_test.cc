#include "base/open_files.h"

#include <sys/resource.h>

#include "gtest/gtest.h"

namespace grapevine {
namespace {

rlim_t SoftLimit() {
  rlimit limit{};
  getrlimit(RLIMIT_NOFILE, &limit);
  return limit.rlim_cur;
}

TEST(OpenFiles, AreAsManyAsTheHardLimitAllowsAndFewerForOtherPrograms) {
  rlimit limit{};
  ASSERT_EQ(getrlimit(RLIMIT_NOFILE, &limit), 0);
  const rlimit low{.rlim_cur = limit.rlim_max / 2, .rlim_max = limit.rlim_max};
  ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &low), 0);
  RaiseOpenFilesLimit();
  EXPECT_EQ(SoftLimit(), limit.rlim_max);
  RestoreOpenFilesLimit();
  EXPECT_EQ(SoftLimit(), low.rlim_cur);
}

}  // namespace
}  // namespace grapevine
