#include "worker/assembly/transfer_progress.h"

#include <set>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::worker {
namespace {

TEST(TransferProgress, IsReportedAfterPausesThatDoubleAndNotAfterTheEnd) {
  TransferProgress progress;
  std::set<int64_t> reported;
  for (int second = 0; second < 200; ++second) {
    progress.Note(Time(1000s + second * 1s), second, 200);
    topology::v1::Report report;
    progress.Fill(report);
    if (!report.has_transfer()) continue;
    const topology::v1::Transfer& transfer = report.transfer();
    reported.insert(transfer.bytes_received());
    EXPECT_DOUBLE_EQ(transfer.remaining_seconds(),
                     static_cast<double>(200 - transfer.bytes_received()));
  }
  EXPECT_THAT(reported, testing::ElementsAre(5, 15, 35, 75, 135, 195));
  progress.Note(Time(1200s), 0, 0);
  topology::v1::Report report;
  progress.Fill(report);
  EXPECT_FALSE(report.has_transfer());
}

}  // namespace
}  // namespace grapevine::worker
