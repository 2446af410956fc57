#pragma once
// Queues the requests whose session has seen updates of another region that are not committed here (rule 18
// of docs/internals/replication.md). Such a request waits for those updates if its client has chosen so.

#include <list>
#include <optional>

#include "region/core/quorum/term.h"

namespace atolldb::region {

class SessionWaits {
 public:
  struct Waiter {
    Request request;
    ReplyTo to;
    Instant deadline;
    size_t bytes = 0;
  };

  explicit SessionWaits(Term& term) : term_(term) {}

  bool empty() const { return waiters_.empty(); }
  // Returns the region of which this replica lacks the most, compared with the request's session, or nothing.
  std::optional<Behind> behind(const Request& request) const { return most_missing(request, true); }
  // Returns true if the request was queued or refused because this region is behind the request's session.
  bool hold(const Request& request, const ReplyTo& to, Instant deadline);
  // Removes and returns the requests whose awaited updates have all arrived.
  std::list<Waiter> take_ready();
  // Answers the requests that have timed out, and asks again for the watermarks that the others await.
  void tick();
  // Returns all requests to the router. They have not begun, so the next coordinator can take them.
  void return_all();

 private:
  // Works like behind(), but ignores regions that are gone, because no more of their updates will arrive.
  std::optional<Behind> awaited(const Request& request) const { return most_missing(request, false); }
  std::optional<Behind> most_missing(const Request& request, bool with_gone) const;
  crdt::Hlc covered_of(RegionId region) const;
  bool is_gone(RegionId region) const {
    return term_.node.revision.step_of(region) == topology::RegionStep::gone;
  }
  void want_watermarks(const Request& request);
  Response too_far_behind(const Request& request, const Behind& behind) const;
  void forget(const Waiter& waiter) const;

  Term& term_;
  std::list<Waiter> waiters_;
};

}  // namespace atolldb::region
