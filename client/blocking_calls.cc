// The pops and stream reads that wait (rule 43 of docs/internals/replication.md). The wait takes nothing, so
// it may be lost and repeated at any node. The pop is an ordinary guarded write, which takes effect once.

#include <atomic>

#include "client/caller.h"
#include "client/internals.h"
#include "client/make_call.h"
#include "region/request/request_library.h"
#include "region/request/request_list.h"

namespace atolldb::client {
namespace {

using std::chrono::milliseconds;
using WaitKind = region::Wait::For;

class ItemWait {
 public:
  // `awaited` has the arguments of Op::await_items, and begins with a key.
  ItemWait(Caller& caller, WaitKind kind, std::vector<Bytes> awaited, milliseconds timeout)
      : caller_(caller), kind_(kind), awaited_(std::move(awaited)), end_(end_of_wait(timeout)) {}

  // Calls `take` with each key that may have items, until it fails or returns something.
  template <typename T, typename Take>
  Reply<T> run(const Take& take) {
    while (std::chrono::steady_clock::now() < end_) {
      const Reply<region::Response> woken = caller_.run(raw_call(request()));
      if (is_from_node_without_waits(woken.code, woken.message))
        return rejection<T>({Errc::version,
                             "the node is older than version 0.8, and cannot wait for items; "
                             "upgrade the cluster, or use a call that does not wait"});
      if (woken.rejected()) return outcome_of<T>(woken);
      if (!woken.done() || woken.value.number != static_cast<int64_t>(region::WaitEnd::woken)) continue;
      if (Reply<T> taken = take(woken.value.value); !taken.done() || taken.value != T{}) return taken;
    }
    return {};
  }

 private:
  region::Request request() const {
    const auto now = std::chrono::steady_clock::now();
    const auto waited_us = static_cast<uint64_t>((now - began_) / std::chrono::microseconds(1));
    const int64_t wait_ms = std::clamp<int64_t>(std::chrono::ceil<milliseconds>(end_ - now).count(), 1,
                                                region::kLibraryWaitMsMax);
    region::Request wait{.op = region::Op::await_items,
                         .key = Key(awaited_.front()),
                         .value = region::Wait{id_, waited_us, kind_}.encode(),
                         .args = awaited_,
                         .deadline_ms = region::kDeadlineDefaultMs + static_cast<uint32_t>(wait_ms)};
    region::arg::TimeoutMs::set(wait, wait_ms);
    return wait;
  }

  static inline std::atomic<uint64_t> next_id_{0};

  Caller& caller_;
  const WaitKind kind_;
  const std::vector<Bytes> awaited_;
  const uint64_t id_ = next_id_.fetch_add(1, std::memory_order_relaxed);
  const std::chrono::steady_clock::time_point began_ = std::chrono::steady_clock::now(), end_;
};

template <typename Popped, typename Items>
Reply<std::optional<Popped>> pop_or_wait(Caller& caller, WaitKind kind, const std::vector<Bytes>& keys,
                                         milliseconds timeout, Call<Items> (*pop)(BytesView, int64_t)) {
  using Value = std::optional<Popped>;
  if (keys.empty())
    return rejection<Value>({Errc::invalid, "found no key to pop from, expected at least one"});
  const auto take = [&](BytesView key, BytesView mark) {
    Reply<Items> popped = caller.run(calls::with_value(mark, pop(key, 1)));
    Reply<Value> reply = outcome_of<Value>(popped);
    if (!popped.value.empty()) reply.value = Popped{Bytes(key), std::move(popped.value.front())};
    return reply;
  };
  ItemWait wait(caller, kind, keys, timeout);
  for (const Bytes& key : keys)
    if (Reply<Value> reply = take(key, region::kPopMayBlock); !reply.done() || reply.value) return reply;
  return wait.run<Value>([&](BytesView key) { return take(key, kPopIsWoken); });
}

Reply<StreamEntries> read_or_wait(Caller& caller, Call<StreamEntries> read, Bytes reader,
                                  milliseconds timeout) {
  ItemWait wait(caller, WaitKind::stream, {read.request.key.bytes(), std::move(reader)}, timeout);
  if (Reply<StreamEntries> reply = caller.run(read); !reply.done() || !reply.value.empty()) return reply;
  region::arg::IsWoken::set(read.request, true);
  return wait.run<StreamEntries>([&](BytesView) { return caller.run(read); });
}

}  // namespace

Reply<std::optional<PoppedItem>> Caller::blpop(const std::vector<Bytes>& keys, milliseconds timeout) {
  return pop_or_wait<PoppedItem>(*this, WaitKind::list, keys, timeout, calls::lpop);
}

Reply<std::optional<PoppedItem>> Caller::brpop(const std::vector<Bytes>& keys, milliseconds timeout) {
  return pop_or_wait<PoppedItem>(*this, WaitKind::list, keys, timeout, calls::rpop);
}

Reply<std::optional<PoppedMember>> Caller::bzpopmin(const std::vector<Bytes>& keys, milliseconds timeout) {
  return pop_or_wait<PoppedMember>(*this, WaitKind::sorted_set, keys, timeout, calls::zpopmin);
}

Reply<std::optional<PoppedMember>> Caller::bzpopmax(const std::vector<Bytes>& keys, milliseconds timeout) {
  return pop_or_wait<PoppedMember>(*this, WaitKind::sorted_set, keys, timeout, calls::zpopmax);
}

// The position is the full id for which `after` stands.
Reply<StreamEntries> Caller::await_entries(BytesView key, BytesView after, uint64_t count,
                                           milliseconds timeout) {
  const Reply<region::Response> position =
      run(raw_call({.op = region::Op::xposition, .key = Key(key), .args = {Bytes(after)}, .deadline_ms = 0}));
  if (!position.done()) return outcome_of<StreamEntries>(position);
  const Bytes& id = position.value.value;
  return read_or_wait(*this, calls::xread(key, id, count), region::kPlainReader + id, timeout);
}

Reply<StreamEntries> Caller::await_group_entries(BytesView key, BytesView group, BytesView consumer,
                                                 uint64_t count, milliseconds timeout) {
  return read_or_wait(*this, calls::xreadgroup(key, group, consumer, count),
                      region::kGroupReader + Bytes(group), timeout);
}

}  // namespace atolldb::client
