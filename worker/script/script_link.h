#pragma once

#include <atomic>
#include <deque>
#include <functional>
#include <memory>
#include <thread>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "base/inbox.h"
#include "base/mutex.h"
#include "nlohmann/json.hpp"
#include "worker/script/mapped_file.h"

namespace grapevine::script {

// A message between a script and its sidecar: JSON text with a "kind", and shared memory with it.
// A sidecar refuses a package of another release with "stopped", so that message and "log" must
// never change. "Buffer" is the shared buffer; HandOverState has the order of the messages about
// it, and message_fields.h their fields as types.
//
// clang-format off
//   kind             from     fields                                        answer
//   ---------------  -------  --------------------------------------------  -----------------------
//   log              sidecar  memory: the last line of its log, always
//   assigned         sidecar  member, job, replicas; settings: of the job
//   model            script   memory: see ScriptModel; the buffer           buffer, as a member
//   activity         sidecar  memory: see ScriptActivity
//   buffer           sidecar  hands back the buffer: add, members, plan;    weights, after a step
//                             discarded: the update was; memory: a state;
//                             changes, next_part: ranges, unless all;
//                             initial: InitialWeights are offered
//   initialized      script   it has set weights, which ends that offer
//   weights          script   hands over the buffer: steps, step_seconds,   buffer
//                             learning_rate, loss; copy_seconds; due: as
//                             planned; waits: for the answer; rate_sum,
//                             decay_sum, bound_sum, step_length,
//                             training_changed: see train::UpdateGuard;
//                             part: it has only next_part; rounded:
//                             see ScriptStore; job_step; logged_before:
//                             see LoggedNumbers
//   request_buffer   script   it cannot wait for exchanges                  buffer, if it is there
//   request_weights  sidecar  all of them; exact: not rounded               weights, likewise
//   next             script   want, start, wait, skip, done; as `weights`;  next: see ScriptBatches
//                             skipped: batches done without training
//   next             sidecar  drawn, started, over, members, data_epochs;
//                             plan; is_chief, chief_state, chief_evaluates:
//                             see Chief; term: see ScriptActivity;
//                             stopped_at: see topology::v1::Progress
//   publish          script   text: the chief's state
//   summary          script   text: see ScriptNotices
//   warning          script   reason, text: the same
//   unfrozen         script   text: the same
//   inputs           script   text: the same
//   result           script   the same, with the fields of `finalized`
//   numbers          script   name; points: pairs of a step and a value
//   state            sidecar  whole: with the weights; stored: see          state: whole, frozen;
//                             ScriptStates; memory: digests to leave out;   memory: see SavedState;
//                             untrained: see gossip::ScriptState::read      resets: of optimisers.
//                                                                           Or: error.
//   copy_carry       script   number: of the chief's publication            carry: number; memory
//   carry_state      sidecar  number: of another worker's copy_carry        carry_state: number,
//                                                                           memory
//   frozen           script   memory: its digests, which have changed
//   load             sidecar  memory: such a state; weights_of: its path,   loaded
//                             if it is another job's
//   status           script                                                 status: see the options
//   finish           script   done; as `weights`; untrained: the last done  finalize, on one member
//                             ones have no step, also in leave and ending
//   finalize         sidecar  is_chief, chief_state, term                   finalized
//   finalized        script   loss, accuracy, metrics                       saved
//   went_back        sidecar  the job goes back, and this script cannot
//   signalled        script   it has got SIGTERM, so `leave` may follow
//   leave            script   done; runs_on: it does not exit for that;     stopped
//                             can_save: it answers `state` until then
//   ending           script   done, error; it answers `state` until then    stopped
//   raised           script   error: what ends the script
//   exit             script   it exits by itself, so it was not killed
//   stopped          sidecar  how, reason; its last message
// clang-format on
struct Message {
  nlohmann::json body;
  std::vector<std::shared_ptr<MappedFile>> files;
};

// The sidecar's end of the socket to its script, and the thread on which everything that concerns
// the script happens. The script's end is python/grapevine/_sidecar/process.py.
//
// Thread-safe.
class ScriptLink {
 public:
  // Takes ownership of the socket, a SOCK_SEQPACKET. `on_gone` is called once, on the thread, when
  // the script has sent "leave" or "ending", closed its end or died. In the last two cases, the
  // receiver also gets a message of the kind "closed".
  ScriptLink(int socket, std::function<void()> on_gone);
  ~ScriptLink();
  ScriptLink(const ScriptLink&) = delete;
  ScriptLink& operator=(const ScriptLink&) = delete;

  // Never blocks: if the script does not read, the message is lost and an error is logged.
  void Send(const nlohmann::json& body, const std::shared_ptr<MappedFile>& file = nullptr);

  // Runs `task` on the thread; dropped once the link ends.
  void Post(std::function<void()> task);
  // Like Post, but waits until the task is done or dropped. Not from the thread.
  void Do(const std::function<void()>& task);

  // Sets who gets messages from now on. Without a receiver, messages wait. Only on the thread.
  void SetReceiver(std::function<void(const Message&)> receiver);

  // How the script ended, once on_gone was called.
  struct Farewell {
    bool left = false;      // it sent "leave"
    bool can_save = false;  // it still answers requests for its state
    std::string reason;
  };
  Farewell farewell() const;

  static constexpr size_t kMostBytes = 64 << 10;  // of one message's text

 private:
  void Run();
  bool RunTasks();
  void Receive();
  void Deliver();
  Farewell FarewellAtExit() const;
  void EndWith(Farewell farewell);

  const int socket_;
  const int wake_;
  const std::function<void()> on_gone_;

  Inbox<std::function<void()>> tasks_;
  mutable Mutex mutex_;
  Farewell farewell_ ABSL_GUARDED_BY(mutex_);

  // Used only on the thread.
  std::function<void(const Message&)> receiver_;
  std::deque<Message> received_;
  std::string raised_;  // what ended the script, if it reported that
  bool exits_ = false;  // the script has sent "exit"
  bool gone_ = false;
  bool closed_ = false;

  std::thread thread_;
};

}  // namespace grapevine::script
