#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "nlohmann/json.hpp"
#include "operator/controller/api_client.h"
#include "operator/controller/object_store.h"

namespace grapevine::controller {

class Reflector;

struct InformerOptions {
  Resource resource;
  std::set<std::string> name_spaces;  // each is listed and watched separately; empty: all together
  std::string selector;               // labels; empty: all
  std::string indexed_label;          // see ObjectStore
  // Removes from each object what nobody reads, before it is stored. Must keep metadata's
  // namespace, name, uid, resourceVersion, ownerReferences and the indexed label. Empty for none.
  std::function<void(nlohmann::json&)> trim;
  uint64_t seed = 1;  // of the jitter between attempts
};

// A live copy of one resource: an ObjectStore that list and watch keep up to date, with a call for
// each change. The store always shows a state that the server had at some time, and in the end the
// latest one. In between, several changes may appear as one, and a deletion may show an outdated
// last state. Own writes do not appear at once. Thread-safe.
class Informer {
 public:
  // `client` and `clock` must outlive the informer.
  Informer(ApiClient* client, const Clock* clock, InformerOptions options);
  ~Informer();

  // `subscriber` is called after the store has the change, one call at a time, and must return
  // soon: usually it adds a name to a queue. REQUIRES: not started.
  void Subscribe(std::function<void(const ObjectChange&)> subscriber);

  void Start();
  // Ends list and watch; the store keeps its objects. No subscriber runs after Stop has returned.
  void Stop();

  // True once the first lists are in the store and all subscribers were called.
  bool HasSynced() const;
  // Waits until HasSynced; false if `deadline` passes first.
  bool WaitForSync(Time deadline);

  const ObjectStore& store() const { return store_; }

 private:
  void OnListed(std::vector<nlohmann::json> objects, const std::string& name_space);
  void OnEvent(WatchEvent event);
  void Tell(const ObjectChange& change) ABSL_EXCLUSIVE_LOCKS_REQUIRED(telling_);

  ObjectStore store_;
  Mutex telling_;         // held from the change of the store until all subscribers know it
  bool started_ = false;  // set by Start
  std::vector<std::function<void(const ObjectChange&)>> subscribers_;  // fixed by Start
  std::vector<std::unique_ptr<Reflector>> reflectors_;                 // one for each namespace

  mutable Mutex mutex_;
  CondVar synced_changed_;
  std::set<std::string> unlisted_ ABSL_GUARDED_BY(mutex_);  // namespaces without a first list
};

}  // namespace grapevine::controller
