#include "wan/core/reach.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::wan {

bool Reach::handle_link(Now now, NodeNumber peer, bool up) {
  Link& link = links_[peer];
  link.up = up;
  link.since = now.monotonic;
  link.unheard = Instant{INT64_MIN / 2};  // what was said of the connection before
  return !std::exchange(link.renewed, false) || up;
}

std::vector<NodeNumber> Reach::handle_tick(Now now, const std::function<Signs(NodeNumber)>& signs_of) {
  std::vector<NodeNumber> unheard;
  now_ = now.monotonic;
  if (now_ < next_) return unheard;
  next_ = now_ + kEvery;
  for (auto& [peer, link] : links_) {
    if (!link.up) continue;
    const Signs signs = signs_of(peer);
    if (!signs.heard) unheard.push_back(peer);
    if (signs.sending || (signs.heard && !is_unheard(link))) {
      link.since = now_;
      link.patience = kPatience;
      continue;
    }
    // Where only the peer is silent, its own connection may be at fault, and it has been told.
    if (now_ - link.since < (is_unheard(link) ? link.patience : link.patience * 3)) continue;
    if (canary("dead_connection_kept")) continue;
    link.since = now_;
    link.patience = std::min(link.patience * 2, kPatienceMax);
    link.renewed = true;
    renewals_.push_back(peer);
  }
  return unheard;
}

bool Reach::reaches(NodeNumber peer) const {
  const auto link = links_.find(peer);
  return link != links_.end() && link->second.up && !is_unheard(link->second);
}

}  // namespace atolldb::wan
