#pragma once
// Admits the requests of this node's clients at the pace at which the region answers them
// (docs/internals/replication.md, rule 77). A write waits here while its coordinator's window is full
// (WriteWindows), and a large read while many large replies are expected (LargeAnswers). Owned by Router.
//
// Invariants:
// - A waiting request has not begun, so it can be refused without any effect.
// - Each queue is served in the order of arrival, and no queue waits for another queue.
// - The client ports bound the waiting requests. A port that keeps a connection's order submits nothing
//   behind a waiting request.

#include <array>
#include <map>
#include <optional>

#include "region/core/replica/held_partitions.h"
#include "region/core/routing/job.h"
#include "region/core/routing/known_coordinators.h"
#include "region/request/overload.h"

namespace atolldb::region {

class Intake {
 public:
  Intake(const NodeState& node, Work& work, const HeldPartitions& partitions, const KnownCoordinators& known)
      : node_(node), work_(work), partitions_(partitions), known_(known) {}

  // `has_turn` says that the request's connection has just left a queue, and may go on while there is room.
  bool must_defer(const Request& request, bool has_turn) const {
    return (work_.load.deferred > 0 || work_.writes.is_any_full() || work_.answers.expects_any()) &&
           lacks_room(request, has_turn);
  }
  void defer(Instant now, DeferredRequest&& deferred);
  // Returns whether take() would return a request.
  bool has_due() const;
  // Returns the next request that has to begin or to be refused now.
  std::optional<DeferredRequest> take(Instant now);
  void tick();

  // Counts a request of this node's clients as it begins, while `in_flight` other requests are unanswered.
  void count(Job& job, size_t in_flight) {
    if (is_read(job.request.op)) {
      job.to.load.id = read_id(job.key_hash, job.request.op);
      if (work_.answers.expects_any()) count_read(job);
    } else if (in_flight >= kUncountedRequests || job.request.value.size() >= WriteWindows::kLargeBytes ||
               !job.request.args.empty()) {
      count_write(job, in_flight);
    }
  }

 private:
  static constexpr size_t kUncountedRequests = 1024;
  static constexpr uint32_t kReadWindow = UINT32_MAX;  // All other windows belong to WriteWindows.
  enum class Kind : uint8_t { small_write, large_write, large_read };
  struct Waiter {
    DeferredRequest deferred;
    Instant until;
    Kind kind;
    PartitionId partition;
    bool continues_turn;  // The connection has already left a queue after this wait.
  };
  using Queue = std::multimap<Instant, Waiter>;  // by DeferredRequest::since
  // The queues of one kind are judged together, because a pipeline passes through several of them.
  struct Backlog {
    std::map<uint64_t, size_t> of_connection;  // counts the waiters by DeferredRequest::connection
    size_t clients = 0;
    OverloadWatch watch;
  };

  static uint64_t read_id(uint64_t key_hash, Op op) { return key_hash + static_cast<uint8_t>(op); }
  static Kind kind_of(const Request& request);
  uint32_t window_of(Kind kind, PartitionId partition) const;
  bool has_room(uint32_t window) const;
  bool may_serve(const Queue& queue) const;
  bool lacks_room(const Request& request, bool has_turn) const;
  size_t expected_bytes(const Request& read, const KeyPlace& place) const;
  void count_read(Job& job);
  void count_write(Job& job, size_t in_flight);
  void dequeue(Queue& queue, Queue::iterator waiter, bool is_refused);
  Backlog& backlog_of(Kind kind) { return backlogs_.at(static_cast<size_t>(kind)); }
  void note_served(Instant now, const Waiter& waiter);
  void serve_oldest(Instant now);

  const NodeState& node_;
  Work& work_;
  const HeldPartitions& partitions_;
  const KnownCoordinators& known_;
  std::map<uint32_t, Queue> queues_;  // by window
  std::array<Backlog, 3> backlogs_;   // by kind
  Queue due_;                         // These requests have left their queues, and wait for take().
};

}  // namespace atolldb::region
