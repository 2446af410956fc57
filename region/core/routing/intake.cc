#include "region/core/routing/intake.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/core/operations/reply_sizes.h"
#include "region/request/refusal_pace.h"

namespace atolldb::region {

namespace {
// A request keeps a quarter of its timeout for its work, since a write that times out has an unknown outcome.
Duration longest_deferral(const DeferredRequest& deferred) {
  constexpr Duration kDeferredAtMost = Duration::seconds(30);
  if (deferred.deferral != Deferral::timed) return kDeferredAtMost;
  const bool is_repeated_soon = deferred.connection != 0 && is_read(deferred.request.op);
  return std::min(is_repeated_soon ? LargeAnswers::kAwaitedAtMost : kDeferredAtMost,
                  Duration::millis(int64_t{deferred.request.deadline_ms} * 3 / 4));
}
}  // namespace

// -- Counting

// A key that has not been read recently is measured only while such keys often turn out large.
size_t Intake::expected_bytes(const Request& read, const KeyPlace& place) const {
  if (const auto known = work_.answers.known_size(read_id(place.hash, read.op))) return *known;
  const size_t usual = work_.answers.unexpected_size();
  const Partition* partition = usual > 0 && read.op == Op::get ? partitions_.peek(place.partition) : nullptr;
  return partition == nullptr ? 0 : measure_key(node_, *partition, read.key).value_or(usual);
}

// A request that begins without room is not counted, so it cannot starve the queue that it has bypassed.
void Intake::count_read(Job& job) {
  const size_t bytes = expected_bytes(job.request, {job.partition, job.key_hash});
  if (bytes < LargeAnswers::kLargeBytes || !has_room(large_read) || !may_be_deferred(job.request)) return;
  work_.answers.reserve(node_.now.monotonic, job.to.turn, bytes);
  job.to.load.kind = LoadTicket::Kind::large_read;
}

void Intake::count_write(Job& job, size_t in_flight) {
  const size_t bytes = bytes_of(job.request);
  const bool is_large = bytes >= WriteWindows::kLargeBytes;
  if ((!is_large && in_flight < kUncountedRequests) || !work_.writes.has_room(is_large)) return;
  const Partition* partition = partitions_.peek(job.partition);
  const bool is_here = partition != nullptr && partition->coordinator() != nullptr;
  if (const auto coordinator = is_here ? std::optional(node_.self) : known_.likely(job.partition))
    job.to.load = work_.writes.add(node_.now.monotonic, *coordinator, bytes);
}

// -- Waiting

Intake::Kind Intake::kind_of(const Request& request) {
  if (is_read(request.op)) return large_read;
  return bytes_of(request) >= WriteWindows::kLargeBytes ? large_write : small_write;
}

bool Intake::has_room(size_t kind) const {
  if (node_.leaving) return true;  // The router tells the clients to use other nodes.
  return kind == large_read ? work_.answers.has_room() : work_.writes.has_room(kind == large_write);
}

bool Intake::lacks_room(const Request& request, bool has_turn) const {
  const Kind kind = kind_of(request);
  const bool is_first = has_turn || queues_[kind].waiters.empty() || canary("request_passes_deferred");
  if ((is_first && has_room(kind)) || !may_be_deferred(request)) return false;
  return kind != large_read || expected_bytes(request, locate_request(node_.topology.placement, request)) >=
                                   LargeAnswers::kLargeBytes;
}

void Intake::defer(Instant now, DeferredRequest&& deferred) {
  Request& request = deferred.request;
  if (request.deadline_ms == 0) request.deadline_ms = default_deadline_ms(request);
  const Duration most = longest_deferral(deferred);
  Queue& queue = queues_[kind_of(request)];
  if (deferred.connection == 0 || ++queue.of_connection[deferred.connection] == 1) ++queue.clients;
  queue.waiters.push_back({std::move(deferred), now, now + most});
  ++work_.load.deferred;
}

void Intake::dequeue(Queue& queue, std::list<Waiter>::iterator waiter, bool is_refused) {
  const uint64_t connection = waiter->deferred.connection;
  if (connection == 0 || --queue.of_connection[connection] == 0) {
    queue.of_connection.erase(connection);
    --queue.clients;
  }
  waiter->deferred.is_refused = is_refused;
  if (is_refused) work_.counted.note_overload(node_.now.monotonic, 1);
  due_.splice(due_.end(), queue.waiters, waiter);
}

bool Intake::has_due() const {
  if (work_.load.deferred == 0) return false;
  for (size_t kind = 0; kind < kKinds; ++kind)
    if (!queues_[kind].waiters.empty() && has_room(kind)) return true;
  return !due_.empty();
}

// Dequeues the oldest request for which there is room.
void Intake::serve_oldest(Instant now) {
  Queue* oldest = nullptr;
  for (size_t kind = 0; kind < kKinds; ++kind) {
    Queue& queue = queues_[kind];
    if (queue.waiters.empty() || !has_room(kind)) continue;
    if (oldest == nullptr || queue.waiters.front().since < oldest->waiters.front().since) oldest = &queue;
  }
  if (oldest == nullptr) return;
  Waiter& first = oldest->waiters.front();
  const Duration waited = now - first.since;
  oldest->watch.note_served(now, waited,
                            canary("bulk_load_is_overload") ? oldest->waiters.size() : oldest->clients);
  const bool is_timed = first.deferred.deferral == Deferral::timed, is_late = is_timed && now > first.until;
  if (is_timed && !is_late) first.deferred.request.deadline_ms -= static_cast<uint32_t>(waited.as_millis());
  dequeue(*oldest, oldest->waiters.begin(), is_late);
  // An overloaded queue refuses one request for every two that it serves.
  const auto next = oldest->waiters.begin();
  if (next != oldest->waiters.end() && next->deferred.deferral != Deferral::wait &&
      oldest->watch.refuses(now, now - next->since) && work_.prng.below(2) == 0)
    dequeue(*oldest, next, true);
}

std::optional<DeferredRequest> Intake::take(Instant now) {
  if (due_.empty()) serve_oldest(now);
  if (due_.empty()) return std::nullopt;
  DeferredRequest next = std::move(due_.front().deferred);
  due_.pop_front();
  --work_.load.deferred;
  return next;
}

void Intake::tick() {
  const Instant now = node_.now.monotonic;
  work_.answers.tick(now, node_.topology.is_stretched());
  work_.writes.tick(now, node_.peers.distance());
  const auto wait_of = [now](const Waiter& waiter) { return now - waiter.since; };
  for (Queue& queue : queues_) {
    if (queue.waiters.empty()) continue;
    // Refusing a large read costs next to nothing in comparison with its reply.
    const Duration unpaced =
        &queue == &queues_[large_read] ? Duration{} : wait_of_unpaced_refusals(queue.waiters, wait_of);
    for (auto next = queue.waiters.begin(); next != queue.waiters.end();) {
      const auto waiter = next++;
      if (waiter->deferred.deferral == Deferral::wait && !canary("half_done_command_refused")) continue;
      const Duration waited = wait_of(*waiter);
      const bool is_excess = (waited >= unpaced && queue.watch.refuses(now, waited)) ||
                             (canary("stall_is_overload") && waited >= OverloadWatch::kLongWait);
      if (is_excess) queue.watch.note_refused(now, queue.clients);
      if (is_excess || now > waiter->until) dequeue(queue, waiter, true);
    }
  }
}

}  // namespace atolldb::region
