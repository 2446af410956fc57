#pragma once
// Defines which requests may wait at their node before they begin, and when a queue of such requests refuses
// them (docs/internals/replication.md, rule 77). As in CoDel (Nichols and Jacobson, 2012), only a wait that
// persists is a sign of overload.

#include <cstdint>
#include <optional>
#include <string>

#include "crdt/base/time.h"
#include "region/request/request.h"
#include "region/request/request_access.h"

namespace atolldb::region {

inline constexpr const char* kOverloaded = "this node is overloaded; try again soon";

// The Redis port puts this mark into Request::token if it runs a command for an HTTP or C++ client. That
// client has a timeout of its own, so the request must not become patient (region/core/state/patience.h).
inline constexpr BytesView kTimedMark = "t";

// Returns the longest wait after which a request can still be served. The request keeps a quarter of its
// timeout for its work, since a write that times out has an unknown outcome.
inline Duration longest_wait(uint32_t timeout_ms) {
  return Duration::millis(int64_t{timeout_ms != 0 ? timeout_ms : kDeadlineDefaultMs} * 3 / 4);
}

// Returns false for a request on which other requests may depend, such as the end of a lock, and for the
// requests of monitoring and maintenance.
bool may_be_deferred(const Request& request);

// Says what a node may do with a request for which it has no capacity.
enum class Deferral : uint8_t {
  none,       // The request begins at once.
  wait,       // The request waits, and is never refused, because it is part of a command or bulk load.
  refusable,  // The request waits, and its timeout starts when it begins.
  timed,      // The request is refusable, and its client's timeout is already running.
};

struct DeferredRequest {
  Bytes route;
  Request request;
  Who who = {};
  std::string from = {};
  Deferral deferral = Deferral::refusable;
  uint64_t connection = 0;  // This is set for the C++ library, which can have many deferred requests.
  // This is the start of the wait. A caller sets it if the request has waited behind another deferred
  // request.
  std::optional<Instant> since = {};
  bool is_refused = false;  // This is set when the request leaves its queue.
};

// Judges one queue in which connections wait in the order of their arrival. The queue becomes overloaded if
// it has been late for a whole period, keeps getting new requests, and would need two more periods for the
// waiting connections. Any smaller load, and any single burst, is only slowed down. Most clients do not
// repeat a refused command, so even an overloaded queue refuses only the requests that it cannot serve in
// time.
class OverloadWatch {
 public:
  static constexpr Duration kLongWait = Duration::seconds(1), kPeriod = Duration::seconds(2);
  // Refusals take time from a saturated event loop, so that loop may postpone them until this wait. Their
  // cost is then bounded, because a connection is refused at most once in this time.
  static constexpr Duration kOverdue = Duration::millis(4250);
  // Fewer clients are only slowed down, however much each of them sends.
  static constexpr size_t kClientsMin = 64;

  // Records that `served` connections have had their turn, while `clients` are in the queue.
  void note_served(Instant now, Duration waited, size_t clients, size_t served = 1);
  void note_refused() { ++refused_; }
  bool refuses(Instant now, Duration waited, uint32_t timeout_ms = kDeadlineDefaultMs) const {
    return is_overloaded_ && waited >= longest_wait(timeout_ms) && now - last_served_ <= kPeriod;
  }
  // Returns whether the last period has ended with long waits, even if nothing is refused.
  bool is_behind() const { return is_behind_; }

 private:
  Duration elapsed_;  // This member and the counts describe the present period.
  size_t served_ = 0, refused_ = 0, clients_at_start_ = 0;
  Instant last_served_{INT64_MIN / 2};
  bool is_overloaded_ = false, is_behind_ = false;
};

}  // namespace atolldb::region
