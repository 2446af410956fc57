#pragma once
// Admits the requests of this node's clients at the pace at which the region answers them
// (docs/internals/replication.md, rule 77). A write waits here while a window of its size is full
// (WriteWindows), and a large read while many large replies are expected (LargeAnswers). Owned by Router.
//
// Invariants:
// - A waiting request has not begun, so it can be refused without any effect.
// - Each queue is served in the order of arrival, and no queue waits for another queue.
// - The client ports bound the waiting requests. A port that keeps a connection's order submits nothing
// behind
//   a waiting request.

#include <array>
#include <list>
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
  enum Kind : uint8_t { small_write, large_write, large_read, kKinds };
  struct Waiter {
    DeferredRequest deferred;
    Instant since, until;
  };
  struct Queue {
    std::list<Waiter> waiters;
    std::map<uint64_t, size_t> of_connection;  // counts the waiters by DeferredRequest::connection
    size_t clients = 0;
    OverloadWatch watch;
  };

  static uint64_t read_id(uint64_t key_hash, Op op) { return key_hash + static_cast<uint8_t>(op); }
  static Kind kind_of(const Request& request);
  bool has_room(size_t kind) const;
  bool lacks_room(const Request& request, bool has_turn) const;
  size_t expected_bytes(const Request& read, const KeyPlace& place) const;
  void count_read(Job& job);
  void count_write(Job& job, size_t in_flight);
  void dequeue(Queue& queue, std::list<Waiter>::iterator waiter, bool is_refused);
  void serve_oldest(Instant now);

  const NodeState& node_;
  Work& work_;
  const HeldPartitions& partitions_;
  const KnownCoordinators& known_;
  std::array<Queue, kKinds> queues_;
  std::list<Waiter> due_;  // These requests have left their queues, and wait for take().
};

}  // namespace atolldb::region
