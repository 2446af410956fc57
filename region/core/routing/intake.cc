#include "region/core/routing/intake.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/core/operations/reply_sizes.h"

namespace atolldb::region {

namespace {
Duration longest_deferral(const DeferredRequest& deferred) {
  constexpr Duration kDeferredAtMost = Duration::seconds(30);
  if (deferred.deferral != Deferral::timed) return kDeferredAtMost;
  const bool is_repeated_soon = deferred.connection != 0 && is_read(deferred.request.op);
  return std::min(is_repeated_soon ? LargeAnswers::kAwaitedAtMost : kDeferredAtMost,
                  longest_wait(deferred.request.deadline_ms));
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
  if (bytes < LargeAnswers::kLargeBytes || !has_room(kReadWindow) || !may_be_deferred(job.request)) return;
  work_.answers.reserve(node_.now.monotonic, job.to.turn, bytes);
  job.to.load.kind = LoadTicket::Kind::large_read;
}

void Intake::count_write(Job& job, size_t in_flight) {
  const size_t bytes = bytes_of(job.request);
  const bool is_large = bytes >= WriteWindows::kLargeBytes;
  if (!is_large && in_flight < kUncountedRequests) return;
  const uint32_t window = window_of(is_large ? Kind::large_write : Kind::small_write, job.partition);
  // A write without a known coordinator has to reach the router, which finds one or reports the outage.
  if (window != WriteWindows::index_of({}, is_large) && work_.writes.has_room(window))
    job.to.load = work_.writes.add(node_.now.monotonic, window, bytes);
}

// -- Waiting

Intake::Kind Intake::kind_of(const Request& request) {
  if (is_read(request.op)) return Kind::large_read;
  return bytes_of(request) >= WriteWindows::kLargeBytes ? Kind::large_write : Kind::small_write;
}

uint32_t Intake::window_of(Kind kind, PartitionId partition) const {
  if (kind == Kind::large_read) return kReadWindow;
  const Partition* held = partitions_.peek(partition);
  const bool is_here =
      (held != nullptr && held->coordinator() != nullptr) || canary("coordinators_share_window");
  return WriteWindows::index_of(is_here ? node_.self : known_.likely(partition).value_or(NodeNumber{}),
                                kind == Kind::large_write);
}

bool Intake::has_room(uint32_t window) const {
  if (node_.leaving) return true;  // The router tells the clients to use other nodes.
  return window == kReadWindow ? work_.answers.has_room() : work_.writes.has_room(window);
}

// The coordinator may have changed during the wait, so the request's present window decides.
bool Intake::may_serve(const Queue& queue) const {
  if (queue.empty()) return false;
  const Waiter& first = queue.begin()->second;
  return has_room(window_of(first.kind, first.partition));
}

bool Intake::lacks_room(const Request& request, bool has_turn) const {
  const Kind kind = kind_of(request);
  const bool is_any_full = kind == Kind::large_read ? !has_room(kReadWindow) : work_.writes.is_any_full();
  if ((!is_any_full && (has_turn || work_.load.deferred == 0)) || !may_be_deferred(request)) return false;
  const KeyPlace place = locate_request(node_.topology.placement, request);
  const uint32_t window = window_of(kind, place.partition);
  const auto queue = queues_.find(window);
  const bool is_first =
      has_turn || queue == queues_.end() || queue->second.empty() || canary("request_passes_deferred");
  if (is_first && has_room(window)) return false;
  return kind != Kind::large_read || expected_bytes(request, place) >= LargeAnswers::kLargeBytes;
}

// A short pipeline of small writes waits only once, although its writes may need several windows.
void Intake::defer(Instant now, DeferredRequest&& deferred) {
  Request& request = deferred.request;
  if (request.deadline_ms == 0) request.deadline_ms = default_deadline_ms(request);
  const Kind kind = kind_of(request);
  const PartitionId partition = locate_request(node_.topology.placement, request).partition;
  const bool continues_turn =
      deferred.since && kind == Kind::small_write && deferred.deferral == Deferral::refusable;
  if (!continues_turn) deferred.since = now;
  const Instant since = *deferred.since, until = now + longest_deferral(deferred);
  Queue& queue = queues_[window_of(kind, partition)];
  Backlog& backlog = backlog_of(kind);
  if (deferred.connection == 0 || ++backlog.of_connection[deferred.connection] == 1) ++backlog.clients;
  queue.emplace_hint(queue.end(), since, Waiter{std::move(deferred), until, kind, partition, continues_turn});
  ++work_.load.deferred;
}

void Intake::dequeue(Queue& queue, Queue::iterator waiter, bool is_refused) {
  const uint64_t connection = waiter->second.deferred.connection;
  Backlog& backlog = backlog_of(waiter->second.kind);
  if (connection == 0 || --backlog.of_connection[connection] == 0) {
    backlog.of_connection.erase(connection);
    --backlog.clients;
  }
  waiter->second.deferred.is_refused = is_refused;
  if (is_refused) work_.counted.note_overload(node_.now.monotonic, 1);
  auto taken = queue.extract(waiter);
  if (!is_refused) taken.key() = Instant{INT64_MIN};  // The request goes ahead of the pending refusals.
  due_.insert(std::move(taken));
}

bool Intake::has_due() const {
  if (work_.load.deferred == 0) return false;
  return !due_.empty() ||
         std::ranges::any_of(queues_, [this](const auto& one) { return may_serve(one.second); });
}

void Intake::note_served(Instant now, const Waiter& waiter) {
  Instant oldest = now;
  for (const auto& [window, queue] : queues_)
    if (!queue.empty() && queue.begin()->second.kind == waiter.kind)
      oldest = std::min(oldest, queue.begin()->first);
  Backlog& backlog = backlog_of(waiter.kind);
  backlog.watch.note_served(now, now - oldest,
                            canary("bulk_load_is_overload") ? work_.load.deferred : backlog.clients,
                            waiter.continues_turn ? 0 : 1);
  if (backlog.watch.is_behind()) work_.counted.last_overload = now;
}

// Dequeues the oldest request for which there is room.
void Intake::serve_oldest(Instant now) {
  const auto since = [](const Queue& queue) { return queue.begin()->first; };
  Queue* oldest = nullptr;
  for (auto& [window, queue] : queues_)
    if (may_serve(queue) && (oldest == nullptr || since(queue) < since(*oldest))) oldest = &queue;
  if (oldest == nullptr) return;
  Waiter& first = oldest->begin()->second;
  const Duration waited = now - since(*oldest);
  note_served(now, first);
  const bool is_timed = first.deferred.deferral == Deferral::timed, is_late = is_timed && now > first.until;
  if (is_timed && !is_late) first.deferred.request.deadline_ms -= static_cast<uint32_t>(waited.as_millis());
  dequeue(*oldest, oldest->begin(), is_late);
}

std::optional<DeferredRequest> Intake::take(Instant now) {
  // While there is room, refusals get one call in eight. Overdue refusals get the other seven instead.
  // Small writes are exempt, because refusing one costs a third as much as serving it.
  const bool is_overdue = !due_.empty() && due_.begin()->second.kind != Kind::small_write &&
                          due_.begin()->first + OverloadWatch::kOverdue <= now &&
                          !canary("refusal_awaits_idle_loop");
  if (due_.empty() || (work_.prng.below(8) == 0) == is_overdue) serve_oldest(now);
  if (due_.empty()) return std::nullopt;
  DeferredRequest next = std::move(due_.begin()->second.deferred);
  due_.erase(due_.begin());
  --work_.load.deferred;
  return next;
}

void Intake::tick() {
  const Instant now = node_.now.monotonic;
  work_.answers.tick(now, node_.topology.is_stretched());
  work_.writes.tick(now, node_.peers.distance());
  for (auto& [window, queue] : queues_)
    for (auto next = queue.begin(); next != queue.end();) {
      const auto waiter = next++;
      if (waiter->second.deferred.deferral == Deferral::wait && !canary("half_done_command_refused"))
        continue;
      const Duration waited = now - waiter->first;
      OverloadWatch& watch = backlog_of(waiter->second.kind).watch;
      const uint32_t timeout_ms = waiter->second.deferred.request.deadline_ms;
      const bool is_excess =
          watch.refuses(now, canary("refusal_comes_early") ? waited * 4 : waited, timeout_ms) ||
          (canary("stall_is_overload") && waited >= OverloadWatch::kLongWait) ||
          (canary("any_backlog_is_overload") && watch.is_behind()) ||
          (canary("burst_is_overload") && watch.is_behind() && waited >= longest_wait(timeout_ms));
      if (is_excess) watch.note_refused();
      if (is_excess || now > waiter->second.until) dequeue(queue, waiter, true);
    }
}

}  // namespace atolldb::region
