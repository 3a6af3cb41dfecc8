#include "worker/assembly/partners.h"

#include "gmock/gmock.h"

namespace grapevine::worker {
namespace {

using gossip::Exchange;
using testing::ElementsAre;
using testing::IsEmpty;

// An exchange that `answer` ends, or lets begin and so be completed.
Exchange EndedExchange(gossip::MemberId peer, wire::Kind answer) {
  gossip::Effects effects;
  Exchange exchange({.peer = peer, .begun_here = true, .way = Exchange::Way::kInPlace}, {},
                    Time(0s), 1s, effects);
  exchange.OnFrame(Time(0s), {.kind = answer, .chunk_elements = 1}, {}, effects);
  if (!exchange.ended()) {
    exchange.OnMixed({}, effects);
    exchange.OnFrame(Time(0s), {.kind = wire::Kind::kDone}, {}, effects);
  }
  return exchange;
}

TEST(Partners, CountsCompletedExchangesUntilTheyAreTaken) {
  Partners partners;
  for (const gossip::MemberId peer : {7, 2, 7}) {
    partners.Note(EndedExchange(peer, wire::Kind::kAccept));
  }
  partners.Note(EndedExchange(3, wire::Kind::kBusy));
  const topology::v1::Partners taken = partners.Take();
  EXPECT_THAT(taken.members(), ElementsAre(2, 7));
  EXPECT_THAT(taken.exchanges(), ElementsAre(1, 2));
  EXPECT_THAT(partners.Take().members(), IsEmpty());
}

}  // namespace
}  // namespace grapevine::worker
