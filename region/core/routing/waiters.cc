#include "region/core/routing/waiters.h"

#include <algorithm>
#include <string>

#include "region/core/routing/job.h"
#include "region/request/arguments.h"

namespace atolldb::region {

namespace {
// A longer timeout counts as none.
constexpr int64_t kWaitMsMax = int64_t{100} * 365 * 24 * 3'600'000;
}  // namespace

// The Redis port or Gate::adopt_wait() has checked the user's rights to the keys, and has set `by_user`.
std::optional<Wait> Waiters::wait_or_refuse(const ReplyTo& to, const Request& request) const {
  const std::optional<Wait> wait = request.by_user ? Wait::decode(request.value) : std::nullopt;
  if (!wait) reject(node_, work_, to, Errc::invalid, "only clients of the Redis port can wait for items");
  return wait;
}

void Waiters::begin(const ReplyTo& to, const Request& request) {
  const std::optional<Wait> wait = wait_or_refuse(to, request);
  if (!wait) return;
  if (const auto earlier = waiters_.find(wait->connection); earlier != waiters_.end())
    end(earlier, WaitEnd::abandoned);
  size_t weight = 0;
  const size_t step = wait->kind == Wait::For::stream || wait->kind == Wait::For::move ? 2 : 1;
  for (size_t i = 0; i < request.args.size(); i += step) weight += key_weight(request.args[i]);
  if (keys_ + weight > kKeysMax)
    return reject(
        node_, work_, to, Errc::busy,
        "the blocked clients of this node would wait for more than " + std::to_string(kKeysMax) +
            " keys together, where long keys count several times; wait for fewer keys, or use another node");
  const int64_t timeout_ms = arg::TimeoutMs::of(request);
  const bool is_timed = timeout_ms > 0 && timeout_ms < kWaitMsMax;
  Waiter& waiter = waiters_[wait->connection];
  waiter = {to, *wait, {}, is_timed ? node_.now.monotonic + Duration::millis(timeout_ms) : Instant::never()};
  std::set<BytesView> named;
  for (size_t i = 0; i + step <= request.args.size(); i += step)
    if (named.insert(request.args[i]).second)
      waiter.keys.emplace_back(KeyView(request.args[i], request.key.database()),
                               step == 2 ? request.args[i + 1] : Bytes());
  for (const auto& [key, reader] : waiter.keys) keys_ += key_weight(key);
  timeouts_.emplace(waiter.until, wait->connection);
  tell_replicas(waiter, ItemWait::Step::waits);
}

void Waiters::end_by_request(const ReplyTo& to, const Request& request) {
  const std::optional<Wait> wait = wait_or_refuse(to, request);
  if (!wait) return;
  if (WaitEndArg::of(request) == WaitEnd::woken) {
    tell_replicas({to, *wait, {{request.key, Bytes()}}, Instant::never()}, ItemWait::Step::declined);
    return respond(node_, work_, to, {});
  }
  const auto at = waiters_.find(wait->connection);
  const bool found = at != waiters_.end();
  if (found) end(at, WaitEndArg::of(request).value_or(WaitEnd::timed_out));
  respond(node_, work_, to, {.found = found});
}

void Waiters::end(All::iterator at, WaitEnd how, BytesView key) {
  const Waiter& waiter = at->second;
  tell_replicas(waiter, ItemWait::Step::ended);
  respond(node_, work_, waiter.to, {.value = Bytes(key), .number = static_cast<int64_t>(how)});
  for (const auto& [awaited, reader] : waiter.keys) keys_ -= key_weight(awaited);
  timeouts_.erase({waiter.until, at->first});
  waiters_.erase(at);
}

void Waiters::on(NodeNumber from, const ItemWait& wait) {
  if (wait.step != ItemWait::Step::ready) return wake_ups_.on(from, wait);
  const auto at = waiters_.find(wait.connection);
  if (at != waiters_.end() && at->second.wait.since_us == wait.since_us &&
      std::ranges::any_of(at->second.keys, [&](const auto& one) { return one.first == wait.key; }))
    return end(at, WaitEnd::woken, wait.key.bytes());
  ItemWait declined = wait;
  declined.step = ItemWait::Step::declined;
  send(from, declined);
}

void Waiters::send(NodeNumber to, const ItemWait& wait) {
  if (to == node_.self)
    on(to, wait);
  else if (node_.peers.up(to))
    work_.out.send(to, wait);
}

void Waiters::tell_replicas(const Waiter& waiter, ItemWait::Step step) {
  for (const auto& [key, reader] : waiter.keys) {
    ItemWait wait{step, key, waiter.wait.connection, waiter.wait.since_us,
                  waiter.wait.kind == Wait::For::sorted_set};
    for (const NodeNumber replica : node_.replicas(node_.topology.placement.place(key).partition)) {
      // An older node would take a destination for the reader of a stream.
      const Peer* peer = waiter.wait.kind == Wait::For::move ? node_.peers.find(replica) : nullptr;
      wait.reader = peer == nullptr || has_feature(*peer, Feature::woken_moves) ? reader : Bytes();
      send(replica, wait);
    }
  }
}

void Waiters::wake() {
  wake_ups_.run([this](NodeNumber to, const ItemWait& ready) { send(to, ready); });
}

void Waiters::tick() {
  const Instant now = node_.now.monotonic;
  while (next_timeout() <= now) end(waiters_.find(timeouts_.begin()->second), WaitEnd::timed_out);
  if (now < next_repeat_) return;
  next_repeat_ = now + kRepeatEvery;
  work_.awaited.expire(now);
  for (const auto& [connection, waiter] : waiters_) tell_replicas(waiter, ItemWait::Step::waits);
}

}  // namespace atolldb::region
