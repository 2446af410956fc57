#pragma once
// The part of the slow log that the replication protocol sees. A request carries a Trace, which the protocol
// updates whenever the request begins to wait. No decision of the protocol depends on a trace.

#include <array>
#include <cstdint>
#include <span>
#include <utility>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/time.h"

namespace atolldb::slow {

// The causes are sent over the network in this order. `queue` gets all time that no other cause explains.
enum class Cause : uint8_t { log_sync, replica, checkpoint, page_fault, queue };
inline constexpr std::array kCauseNames{"log_sync", "replica", "checkpoint", "page_fault", "queue"};
inline constexpr size_t kCauses = kCauseNames.size();

struct Trace {
  // Ends the present wait, and begins the next. A wait for `log_sync` may go on for replicas after the sync.
  void wait_for(Cause next, Instant now) {
    const auto now_us = static_cast<uint32_t>(((now - arrived).ns + 999) / 1'000);
    if (cause != Cause::queue) ended_us[static_cast<size_t>(cause)] += now_us - since_us;
    since_us = now_us;
    cause = next;
  }
  Instant since() const { return arrived + Duration::micros(since_us); }

  Instant arrived;                               // This is zero if the request has not passed the router.
  uint32_t since_us = 0;                         // The present wait began this long after the arrival.
  std::array<uint32_t, kCauses - 1> ended_us{};  // the earlier waits, by cause
  Cause cause = Cause::queue;
};

// Receives the traces of answered requests. Only the daemon has an observer (tracer.h).
class Observer {
 public:
  using Message = std::pair<NodeNumber, Bytes>;

  virtual ~Observer() = default;
  // `mark` is Request::correlation. `via` has forwarded the request, and is 0 for this node's own clients.
  virtual void note_answered(uint64_t mark, NodeNumber via, NodeNumber served_by, const Trace& trace) = 0;
  // Reports the log's positions as the replies leave. Each non-empty message has to precede those replies.
  virtual std::span<const Message> note_output(uint64_t log_end, uint64_t log_synced) = 0;
  virtual void handle_message(NodeNumber from, BytesView message) = 0;
};

}  // namespace atolldb::slow
