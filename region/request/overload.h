#pragma once
// Defines which requests may wait at their node before they begin, and when a queue of such requests refuses
// them (docs/internals/replication.md, rule 77). As in CoDel (Nichols and Jacobson, 2012), the sign of
// overload is a long wait that persists, and not a long queue.

#include <algorithm>
#include <cstdint>
#include <string>

#include "crdt/base/time.h"
#include "region/request/request.h"
#include "region/request/request_access.h"

namespace atolldb::region {

inline constexpr const char* kOverloaded = "this node is overloaded; try again soon";

// Returns false for a request on which other requests may depend, such as the end of a lock, and for the
// requests of monitoring and maintenance.
bool may_be_deferred(const Request& request);

// Says what a node may do with a request for which it has no capacity.
enum class Deferral : uint8_t {
  none,       // The request begins at once.
  wait,       // The request waits, and is never refused, because its command may be half done.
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
  bool is_refused = false;  // This is set when the request leaves its queue.
};

// Judges one queue that is served in the order of arrival.
class OverloadWatch {
 public:
  static constexpr Duration kLongWait = Duration::seconds(1);
  // Fewer clients are only slowed down, however much each of them sends.
  static constexpr size_t kClientsMin = 64;

  // Records that a request begins after its wait, while `clients` are in the queue. A pause between two such
  // calls counts only in part, so that a stall or a failover does not pass for overload.
  void note_served(Instant now, Duration waited, size_t clients) {
    if (waited < kLongWait || clients < kClientsMin) return;
    late_for_ = now - last_late_ > kLasts ? Duration{} : late_for_ + std::min(now - last_late_, kPauseMax);
    last_late_ = now;
  }
  bool refuses(Instant now, Duration waited) const {
    return waited >= kLongWait && late_for_ >= kLasts && now - last_late_ <= kLasts;
  }
  // Refusals shorten the waits, so they keep the state of overload alive.
  void note_refused(Instant now, size_t clients) {
    if (clients >= kClientsMin) last_late_ = now;
  }

 private:
  static constexpr Duration kLasts = Duration::seconds(2), kPauseMax = Duration::millis(250);

  Duration late_for_;
  Instant last_late_{INT64_MIN / 2};
};

}  // namespace atolldb::region
