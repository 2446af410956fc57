#pragma once
// Requests whose session has seen more of another region than is committed here
// (docs/internals/replication.md, rule 18). They wait until that region's updates have arrived, as the client
// has chosen.

#include <list>
#include <optional>

#include "region/core/operations/replies.h"

namespace atolldb::region {

class SessionWaits {
 public:
  struct Waiter {
    Request request;
    ReplyTo to;
    Instant deadline;
    size_t bytes = 0;
  };

  SessionWaits(const NodeState& node, Work& work, const Partition& partition, const Replies& replies)
      : node_(node), work_(work), partition_(partition), replies_(replies) {}

  bool empty() const { return waiters_.empty(); }
  // Of the regions that the session has seen, the one of which most is missing here.
  std::optional<Behind> behind(const Request& request) const { return most_missing(request, true); }
  // True: the request waits, or was answered, because this region is behind its session.
  bool hold(const Request& request, const ReplyTo& to, Instant deadline);
  // Takes out those for which everything is here.
  std::list<Waiter> take_ready();
  // Answers those whose deadline has passed, and asks other regions again for what the others wait for.
  void tick();
  // Hands all of them back to the router: they have not begun, and whoever coordinates now takes them.
  void return_all();

 private:
  // The same without the regions that are gone, since waiting would bring nothing of theirs.
  std::optional<Behind> awaited(const Request& request) const { return most_missing(request, false); }
  std::optional<Behind> most_missing(const Request& request, bool with_gone) const;
  crdt::Hlc covered_of(RegionId region) const;
  bool is_gone(RegionId region) const { return node_.revision.step_of(region) == topology::RegionStep::gone; }
  void want_watermarks(const Request& request);
  Response too_far_behind(const Request& request, const Behind& behind) const;
  void forget(const Waiter& waiter) const;

  const NodeState& node_;
  Work& work_;
  const Partition& partition_;
  const Replies& replies_;
  std::list<Waiter> waiters_;
};

}  // namespace atolldb::region
