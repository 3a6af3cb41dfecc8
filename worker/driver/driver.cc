#include "worker/driver/driver.h"

#include <algorithm>
#include <atomic>
#include <thread>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "base/check.h"
#include "base/inbox.h"
#include "base/mutex.h"
#include "worker/driver/chunk_mixer.h"
#include "worker/driver/pacer.h"
#include "worker/driver/peer_log.h"
#include "worker/driver/state_driver.h"
#include "worker/gossip/engine.h"
#include "worker/links/links.h"

namespace grapevine::gossip {
namespace {

constexpr Duration kLongestWait = 1s;
// Time for the last frames to leave before the thread ends.
constexpr Duration kFarewell = 20ms;
// How often to poll an averaging that bypasses the transport.
constexpr Duration kLookAgain = 100us;

}  // namespace

// The thread and all that lives on it.
class Driver::Thread {
 public:
  Thread(const DriverOptions& options, transport::Transport& transport,
         store::ParameterStore& store, links::LinkMaker& link_maker, const Clock& clock)
      : transport_(transport),
        clock_(clock),
        engine_({.seed = options.seed,
                 .policy = options.policy,
                 .grid = store.grid(),
                 .trained = options.trained,
                 .least_timeout = options.least_timeout,
                 .trainer_waits = options.trainer_waits,
                 .has_small_chunks = !store.prefers_whole_chunks(),
                 .mixes_momentum = store.mixes_momentum(),
                 .round_trip = [&transport](MemberId peer) { return transport.RoundTrip(peer); },
                 .on_exchange = options.on_exchange}),
        state_(transport, store, options.script, options.on_transfer,
               [this](const Effect& effect) { Do(effect); }),
        links_(transport, link_maker),
        tree_(transport, store, options.policy, options.least_timeout),
        pacer_(options.policy.pace, options.script.has_value(), tree_),
        mixer_(store, options.trained) {
    links_.SetTransport(options.policy.transport);
  }
  ~Thread() { Stop(Now()); }

  void Start() {
    GRAPEVINE_CHECK(!thread_.joinable());
    thread_ = std::thread([this] { Run(); });
  }

  void Stop(Time deadline) {
    if (!thread_.joinable()) return;
    Post([this, deadline] {
      stop_at_ = std::min(stop_at_, deadline);
      BeginNoMore();
    });
    thread_.join();
  }

  // Runs `task` on the thread, or drops it if the thread has ended.
  void Post(std::function<void()> task) {
    if (tasks_.Put(std::move(task))) transport_.Wake();
  }

  void NoteStep() {
    steps_.fetch_add(1);
    pacer_.gate().Note();
    if (awaits_steps_.exchange(false)) transport_.Wake();
  }

  Pacer& pacer() { return pacer_; }
  GossipCounts counts() const {
    MutexLock lock(mutex_);
    return counts_;
  }

  // Called only on the thread. `arrived`: the payload of a FrameArrived.
  void Happened(const GossipEvent& event, wire::Pieces arrived = {}) {
    const Effects effects = engine_.Step(Now(), event);
    wake_at_ = effects.wake_at;  // only the engine's latest answer says when to step again
    for (const Effect& effect : effects.list) Do(effect, arrived);
  }
  void SetIdentity(const transport::Identity& identity);
  void SetPolicy(const wire::ExchangePolicy& policy) {
    links_.SetTransport(policy.transport);
    Happened(PolicyChanged{policy});
  }
  void BeginNoMore() {
    ending_ = true;
    Happened(StopBegun{});
  }
  void Idle(std::function<void()> done) {
    idle_done_.push_back(std::move(done));
    Happened(IdleBegun{});
  }
  void HandOver(const HandedOver& hand_over, std::function<void(ModelPart)> done) {
    hand_over_done_ = std::move(done);
    Happened(hand_over);
  }
  void SetStarved(bool on) { Happened(pacer_.SetStarved(Now(), on)); }
  void SetResting(bool on) { Happened(pacer_.SetResting(Now(), on)); }
  StateDriver& state() { return state_; }
  Time Now() const { return clock_.Now(); }

 private:
  void Run();
  void Handle(const transport::Event& event);
  void HandleFrame(MemberId peer, const transport::Frame& frame);
  void HandleProgress(MemberId peer);
  void AdvanceLinks();
  void AdvanceAverage();
  size_t Allowed() const {
    return engine_.exchange() ? engine_.exchange()->AllowedElements() : SIZE_MAX;
  }
  void Do(const Effect& effect, wire::Pieces arrived = {});
  void SendChunk(const Effect& effect);
  void Mix(const Effect& effect, wire::Pieces pieces);
  void TellIdle();
  void Publish();

  transport::Transport& transport_;
  const Clock& clock_;

  Inbox<std::function<void()>> tasks_;
  mutable Mutex mutex_;
  GossipCounts counts_ ABSL_GUARDED_BY(mutex_);

  // Steps not yet reported to the engine, and whether the next step has to wake the thread.
  std::atomic<uint64_t> steps_ = 0;
  std::atomic<bool> awaits_steps_ = false;

  // All below lives on the thread.
  Engine engine_;
  StateDriver state_;
  links::Links links_;
  TreeDriver tree_;
  Pacer pacer_;
  bool average_moves_ = false;  // it progressed at the last poll
  std::vector<std::function<void()>> idle_done_;
  std::function<void(ModelPart)> hand_over_done_;
  bool ending_ = false;
  PeerLog peer_log_;
  Time stop_at_ = Time::max();
  Time wake_at_ = Time::max();
  std::vector<transport::Event> events_;
  ChunkMixer mixer_;

  std::thread thread_;
};

void Driver::Thread::Run() {
  while (true) {
    wake_at_ = Time::max();
    for (const auto& task : tasks_.TakeAll()) task();
    const uint64_t steps = steps_.exchange(0);
    Happened(StepsMade{steps});
    for (const GossipEvent& event : pacer_.Advance(Now(), steps, engine_)) Happened(event);
    AdvanceLinks();
    wake_at_ = std::min(wake_at_, pacer_.wake_at());
    wake_at_ = std::min(wake_at_, state_.Advance(Now()));
    const bool averaging = engine_.exchange() || tree_.average().active();
    if (!averaging) TellIdle();
    Publish();
    if (hand_over_done_ && !engine_.OwesNeighbours()) {
      std::exchange(hand_over_done_, nullptr)(engine_.NextPart());
    }

    const Time now = Now();
    if (stop_at_ != Time::max() && (!averaging || stop_at_ <= now)) break;
    // Set before `steps_` is read again: a step made in between sees the flag and wakes the Poll.
    awaits_steps_ = engine_.AwaitsSteps() || pacer_.gate().needed();
    if (awaits_steps_ && steps_ != 0) wake_at_ = now;
    transport_.Poll(std::min({wake_at_, stop_at_, now + kLongestWait}), events_);
    awaits_steps_ = false;
    AdvanceAverage();  // before the engine checks its deadline
    for (transport::Event& event : events_) {
      Handle(event);
      event.frame.payload = {};
    }
    events_.clear();
    for (const MemberId peer : transport_.TakeProgress()) HandleProgress(peer);
  }
  state_.EndCopy(absl::UnavailableError("this worker is stopping"));
  if (engine_.exchange()) Happened(ExchangeBarred{});
  TellIdle();
  Publish();
  const Time farewell = Now() + kFarewell;
  while (Now() < farewell) transport_.Poll(farewell, events_);
  events_.clear();
  tasks_.Close();
  pacer_.gate().Open();
}

void Driver::Thread::Handle(const transport::Event& event) {
  if (event.kind == transport::Event::Kind::kFrame) return HandleFrame(event.peer, event.frame);
  const bool rejected = event.kind == transport::Event::Kind::kRejected;
  // Not worth a line: members that leave close their streams, and so does everyone at the end of
  // the job.
  const bool awaited = engine_.HasNeighbour(event.peer) || state_.copies();
  if (rejected || (awaited && !ending_)) peer_log_.Add(Now(), event);
  links_.Forget(event.peer);
  tree_.OnLost(Now(), event.peer);
  state_.OnLost(Now(), event.peer);
  Happened(rejected ? GossipEvent(PeerRejected{event.peer}) : PeerLost{event.peer});
}

void Driver::Thread::HandleFrame(MemberId peer, const transport::Frame& frame) {
  if (tree_.OnFrame(Now(), peer, frame) || state_.OnFrame(Now(), peer, frame)) return;
  const Kind kind = frame.header.kind;
  if (kind == Kind::kLocation || kind == Kind::kInvitation) return links_.OnFrame(peer, frame);
  if (kind == Kind::kOffer || kind == Kind::kOfferTogether) {
    links_.OnOffer(Now(), peer, frame.header);
  }
  FrameArrived arrived{.peer = peer, .header = frame.header};
  if (kind == Kind::kDone && frame.payload.size() == sizeof arrived.sums) {
    wire::Gather(frame.payload.pieces, std::as_writable_bytes(std::span(&arrived.sums, 1)));
  }
  if (kind == Kind::kOffer && frame.payload.size() == sizeof arrived.part) {
    wire::Gather(frame.payload.pieces, std::as_writable_bytes(std::span(&arrived.part, 1)));
  }
  Happened(arrived, frame.payload.pieces);
}

void Driver::Thread::HandleProgress(MemberId peer) {
  pacer_.OnProgress(Now(), peer);
  state_.OnProgress(Now(), peer);
  Happened(PeerProgressed{peer});
}

void Driver::Thread::AdvanceAverage() {
  if (!links_.averaging()) return;
  const GossipEvent event = links_.AdvanceAverage(Allowed());
  average_moves_ = std::holds_alternative<AverageMoved>(event);
  if (!std::holds_alternative<Tick>(event)) Happened(event);
}

void Driver::Thread::AdvanceLinks() {
  const Time now = Now();
  for (const PeerReached& change : links_.Advance(now)) Happened(change);
  wake_at_ = std::min(wake_at_, links_.wake_at(now));
  if (links_.averaging() && (average_moves_ || links_.mixed() < Allowed())) {
    wake_at_ = std::min(wake_at_, average_moves_ ? now : now + kLookAgain);
  }
}

void Driver::Thread::SetIdentity(const transport::Identity& identity) {
  Happened(IdentityChanged{identity.member});
  transport_.SetIdentity(identity);
  pacer_.SetIdentity(identity.member);
  links_.Clear();
  state_.SetIdentity(identity.member);
}

void Driver::Thread::TellIdle() {
  for (const auto& done : std::exchange(idle_done_, {})) done();
}

void Driver::Thread::Do(const Effect& effect, wire::Pieces arrived) {
  switch (effect.kind) {
    case Effect::Kind::kSend:
    case Effect::Kind::kSendScales:
      return transport_.Send(effect.peer, mixer_.FrameOf(effect));
    case Effect::Kind::kSendChunk:
      return SendChunk(effect);
    case Effect::Kind::kTakeScales:
    case Effect::Kind::kMix:
      return Mix(effect, arrived);
    case Effect::Kind::kAverage:
      links_.BeginAverage(
          effect.peer, {effect.header.encoding, effect.range.of_momentum, effect.range.predicted});
      return AdvanceAverage();
    case Effect::Kind::kMixedAll:
      return mixer_.Count(effect.range.elements);
    case Effect::Kind::kLetGo:
      return mixer_.LetGo();
    case Effect::Kind::kCloseLink:
      return links_.CloseLink(effect.peer);
    case Effect::Kind::kSetAddress:
      return transport_.SetAddress(effect.peer, effect.address);
    case Effect::Kind::kForget:
      // A donor may be a neighbour as well.
      if (engine_.HasNeighbour(effect.peer)) return;
      links_.Forget(effect.peer);
      transport_.Forget(effect.peer);
      // The last average may wait for it: the tree of Finish does not follow the views.
      return tree_.OnLost(Now(), effect.peer);
    default:  // StateDriver does the others
      GRAPEVINE_CHECK(false);
  }
}

void Driver::Thread::SendChunk(const Effect& effect) {
  std::optional<transport::Frame> frame = mixer_.Snapshot(effect);
  if (!frame) return Happened(ExchangeBarred{});
  transport_.Send(effect.peer, *std::move(frame));
}

void Driver::Thread::Mix(const Effect& effect, wire::Pieces pieces) {
  // Our snapshot could not be made, which has ended the exchange.
  if (!engine_.exchange() || engine_.exchange()->terms().id != effect.header.exchange) return;
  const std::optional<MixResult> mixed = mixer_.Mix(effect, pieces);
  Happened(mixed ? GossipEvent(ChunkMixed{*mixed}) : ChunkSpoilt{});
}

void Driver::Thread::Publish() {
  MutexLock lock(mutex_);
  counts_ = engine_.counts();
  counts_.rejected += state_.rejected() + tree_.average().counts().rejected;
  counts_.equal_members = pacer_.finish().equal_members();
  counts_.settled = counts_.settled || counts_.equal_members > 0;
  counts_.parted = counts_.parted || counts_.equal_members > 0;
  counts_.averages = tree_.average().counts().completed;
  counts_.missed_averages = tree_.average().counts().missed;
}

Driver::Driver(const DriverOptions& options, transport::Transport& transport,
               store::ParameterStore& store, links::LinkMaker& link_maker, const Clock& clock)
    : thread_(std::make_unique<Thread>(options, transport, store, link_maker, clock)) {}

Driver::~Driver() = default;

void Driver::Start() { thread_->Start(); }

void Driver::Stop(Time deadline) { thread_->Stop(deadline); }

void Driver::SetIdentity(const transport::Identity& identity) {
  thread_->Post([this, identity] { thread_->SetIdentity(identity); });
}

void Driver::SetView(View view) {
  thread_->Post([this, view = std::move(view)] { thread_->Happened(ViewChanged{view}); });
}

void Driver::SetPolicy(const wire::ExchangePolicy& policy) {
  thread_->Post([this, policy] { thread_->SetPolicy(policy); });
}

void Driver::NoteStep() { thread_->NoteStep(); }

void Driver::HandOver(const HandedOver& hand_over, std::function<void(ModelPart)> done) {
  thread_->Post([this, hand_over, done = std::move(done)] { thread_->HandOver(hand_over, done); });
}

void Driver::BeginEdit(uint32_t job_step) {
  PostAndWait(*thread_, [&] { thread_->Happened(EditBegun{job_step}); });
}

void Driver::AwaitExchanges() { thread_->pacer().gate().Await(); }

void Driver::SetStarved(bool on) {
  thread_->Post([this, on] { thread_->SetStarved(on); });
}

void Driver::SetResting(bool on) {
  thread_->Post([this, on] { thread_->SetResting(on); });
}

void Driver::Finish(const TreePlace& tree) {
  thread_->Post([this, tree] { thread_->pacer().BeginFinish(tree); });
}

void Driver::NoteLastStep() {
  thread_->Post([this] { thread_->pacer().NoteLastStep(); });
}

void Driver::AnnouncePart() {
  thread_->Post([this] { thread_->Happened(LeaveAnnounced{}); });
}

void Driver::Part() {
  NoteLastStep();
  thread_->Post([this] { thread_->Happened(LeaveBegun{}); });
}

void Driver::Idle(std::function<void()> done) {
  thread_->Post([this, done = std::move(done)] { thread_->Idle(done); });
}

void Driver::BeginNoMore() {
  thread_->Post([this] { thread_->BeginNoMore(); });
}

void Driver::CopyState(std::vector<Neighbour> donors, store::ParameterStore& into,
                       std::function<void(absl::Status)> done) {
  thread_->Post([this, donors = std::move(donors), &into, done = std::move(done)]() mutable {
    thread_->state().Copy(thread_->Now(), std::move(donors), &into, std::move(done));
  });
}

void Driver::CopyScriptState(std::vector<Neighbour> donors,
                             std::function<void(absl::Status)> done) {
  thread_->Post([this, donors = std::move(donors), done = std::move(done)]() mutable {
    thread_->state().Copy(thread_->Now(), std::move(donors), nullptr, std::move(done));
  });
}

void Driver::CopyCarry(Neighbour chief, uint64_t publication,
                       std::function<void(absl::Status)> done) {
  thread_->Post([this, chief = std::move(chief), publication, done = std::move(done)]() mutable {
    thread_->state().CopyCarry(thread_->Now(), std::move(chief), publication, std::move(done));
  });
}

GossipCounts Driver::counts() const { return thread_->counts(); }

}  // namespace grapevine::gossip
