#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "worker/links/link.h"
#include "worker/wire/exchange_policy.h"

namespace grapevine::links {

// Makes links between one store and those of other members. There is one for each kind of memory
// that weights may be in. Must not outlive the store. Lives on one thread.
class LinkMaker {
 public:
  virtual ~LinkMaker() = default;

  // Where the weights are, for Reach and Invite of other members; empty if neither is possible.
  virtual std::string Location() const = 0;

  // A link to the weights at another member's Location; null if they are out of reach. `location`
  // may be any text. The other store has as many elements, and its owner takes no part in the
  // averaging.
  virtual std::unique_ptr<Link> Reach(std::string_view /*location*/) { return nullptr; }

  // How many links by Invite and Join there may be at a time, given the job's choice.
  virtual int MostLinks(api::Transport choice) const = 0;
  // Makes one end of a link to the member at `location`, which joins it with the text in
  // `invitation`. Both ends have to average at the same time. Null if there can be none.
  virtual std::unique_ptr<Link> Invite(std::string_view location, std::string& invitation) = 0;
  virtual std::unique_ptr<Link> Join(std::string_view invitation) = 0;
};

}  // namespace grapevine::links
