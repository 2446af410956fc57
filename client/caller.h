#pragma once
// The ways to carry out a call, which Client and Session share: run() waits for the reply, start() hands out
// a future or calls back, run_all() has many under way at once, at as many nodes as they belong to.
//
// Any number of threads may use one caller. A callback runs on the client's thread: it must not block, may
// start more, and may not run(), end the client or throw: the process would end. What a caller has under way
// is bounded (Options::in_flight_max); beyond it a call is rejected with Errc::busy, except by run_all(),
// which waits for its own.

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <future>
#include <memory>
#include <mutex>
#include <optional>
#include <type_traits>
#include <utility>
#include <vector>

#include "client/calls.h"
#include "client/reply.h"
#include "client/target.h"
#include "crdt/base/bytes.h"

namespace atolldb::client {

class Caller {
 public:
  template <typename T>
  using Then = std::function<void(Reply<T>&&)>;

  virtual ~Caller() = default;

  // Waits for the reply, for the call's deadline at most; one of several pages has a deadline for each.
  template <typename T>
  Reply<T> run(Call<T> call);
  template <typename T>
  std::future<Reply<T>> start(Call<T> call);
  // Calls back exactly once; at once, on this thread, when too much is under way.
  template <typename T>
  void start(Call<T> call, std::type_identity_t<Then<T>> then);
  // A reply for each call, in their order. Each succeeds or fails by itself.
  template <typename T>
  std::vector<Reply<T>> run_all(std::vector<Call<T>> calls);

  // One operation, waited for; calls.h says what each does and answers.
  Reply<Got> get(BytesView key) { return run(calls::get(key)); }
  Reply<Unit> set(BytesView key, BytesView value) { return run(calls::set(key, value)); }
  Reply<Unit> set(BytesView key, BytesView value, BytesView context) {
    return run(calls::set(key, value, context));
  }
  Reply<Unit> set_for(std::chrono::milliseconds lives, BytesView key, BytesView value) {
    return run(calls::set_for(lives, key, value));
  }
  Reply<bool> expire(BytesView key, std::chrono::milliseconds lives) {
    return run(calls::expire(key, lives));
  }
  Reply<bool> persist(BytesView key) { return run(calls::persist(key)); }
  Reply<Life> life(BytesView key) { return run(calls::life(key)); }
  Reply<Siblings> siblings(BytesView key) { return run(calls::siblings(key)); }
  Reply<Siblings> siblings(BytesView key, BytesView field) { return run(calls::siblings(key, field)); }
  Reply<int64_t> del(BytesView key) { return run(calls::del(key)); }
  Reply<std::optional<int64_t>> add(BytesView key, int64_t amount) { return run(calls::add(key, amount)); }
  Reply<int64_t> sadd(BytesView key, std::vector<Bytes> elements) {
    return run(calls::sadd(key, std::move(elements)));
  }
  Reply<int64_t> srem(BytesView key, std::vector<Bytes> elements) {
    return run(calls::srem(key, std::move(elements)));
  }
  Reply<std::vector<Bytes>> smembers(BytesView key) { return run(calls::smembers(key)); }
  Reply<bool> sismember(BytesView key, BytesView element) { return run(calls::sismember(key, element)); }
  Reply<int64_t> scard(BytesView key) { return run(calls::scard(key)); }
  Reply<int64_t> hset(BytesView key, const calls::Fields& fields) { return run(calls::hset(key, fields)); }
  Reply<Got> hget(BytesView key, BytesView field) { return run(calls::hget(key, field)); }
  Reply<int64_t> hdel(BytesView key, std::vector<Bytes> fields) {
    return run(calls::hdel(key, std::move(fields)));
  }
  Reply<calls::Fields> hgetall(BytesView key) { return run(calls::hgetall(key)); }
  Reply<int64_t> hlen(BytesView key) { return run(calls::hlen(key)); }
  Reply<std::optional<int64_t>> hadd(BytesView key, BytesView field, int64_t amount) {
    return run(calls::hadd(key, field, amount));
  }
  Reply<std::optional<Bytes>> add_decimal(BytesView key, BytesView amount) {
    return run(calls::add_decimal(key, amount));
  }
  Reply<std::optional<Bytes>> hadd_decimal(BytesView key, BytesView field, BytesView amount) {
    return run(calls::hadd_decimal(key, field, amount));
  }

  Reply<int64_t> zadd(BytesView key, const std::vector<ScoredMember>& members) {
    return run(calls::zadd(key, members));
  }
  Reply<std::optional<double>> zincrby(BytesView key, BytesView member, double amount) {
    return run(calls::zincrby(key, member, amount));
  }
  Reply<int64_t> zrem(BytesView key, std::vector<Bytes> members) {
    return run(calls::zrem(key, std::move(members)));
  }
  Reply<int64_t> zremrange(BytesView key, const MemberRange& range) {
    return run(calls::zremrange(key, range));
  }
  Reply<std::optional<double>> zscore(BytesView key, BytesView member) {
    return run(calls::zscore(key, member));
  }
  Reply<std::optional<int64_t>> zrank(BytesView key, BytesView member, bool descending = false) {
    return run(calls::zrank(key, member, descending));
  }
  Reply<int64_t> zcard(BytesView key) { return run(calls::zcard(key)); }
  Reply<int64_t> zcount(BytesView key, const MemberRange& range) { return run(calls::zcount(key, range)); }
  Reply<std::vector<ScoredMember>> zrange(BytesView key, const MemberRange& range = {},
                                          const RangeOrder& order = {}) {
    return run(calls::zrange(key, range, order));
  }
  Reply<std::vector<ScoredMember>> zpopmin(BytesView key, int64_t count = 1) {
    return run(calls::zpopmin(key, count));
  }
  Reply<std::vector<ScoredMember>> zpopmax(BytesView key, int64_t count = 1) {
    return run(calls::zpopmax(key, count));
  }

  Reply<int64_t> lpush(BytesView key, std::vector<Bytes> items) {
    return run(calls::lpush(key, std::move(items)));
  }
  Reply<int64_t> rpush(BytesView key, std::vector<Bytes> items) {
    return run(calls::rpush(key, std::move(items)));
  }
  Reply<std::vector<Bytes>> lpop(BytesView key, int64_t count = 1) { return run(calls::lpop(key, count)); }
  Reply<std::vector<Bytes>> rpop(BytesView key, int64_t count = 1) { return run(calls::rpop(key, count)); }
  Reply<int64_t> llen(BytesView key) { return run(calls::llen(key)); }
  Reply<std::vector<Bytes>> lrange(BytesView key, int64_t first = 0, int64_t last = -1) {
    return run(calls::lrange(key, first, last));
  }
  Reply<std::optional<Bytes>> lindex(BytesView key, int64_t index) { return run(calls::lindex(key, index)); }
  Reply<Unit> lset(BytesView key, int64_t index, BytesView item) {
    return run(calls::lset(key, index, item));
  }
  Reply<int64_t> linsert_before(BytesView key, BytesView pivot, BytesView item) {
    return run(calls::linsert_before(key, pivot, item));
  }
  Reply<int64_t> linsert_after(BytesView key, BytesView pivot, BytesView item) {
    return run(calls::linsert_after(key, pivot, item));
  }
  Reply<int64_t> lrem(BytesView key, BytesView item, int64_t count = 0) {
    return run(calls::lrem(key, item, count));
  }
  Reply<int64_t> ltrim(BytesView key, int64_t first, int64_t last) {
    return run(calls::ltrim(key, first, last));
  }

  // These pop from the first key that has an item, or else wait for one. They return nothing after `timeout`,
  // which may be 0 or milliseconds::max(). A wait continues through failovers. It is rejected with
  // Errc::version by a node before version 0.8.
  Reply<std::optional<PoppedItem>> blpop(const std::vector<Bytes>& keys, std::chrono::milliseconds timeout);
  Reply<std::optional<PoppedItem>> brpop(const std::vector<Bytes>& keys, std::chrono::milliseconds timeout);
  Reply<std::optional<PoppedMember>> bzpopmin(const std::vector<Bytes>& keys,
                                              std::chrono::milliseconds timeout);
  Reply<std::optional<PoppedMember>> bzpopmax(const std::vector<Bytes>& keys,
                                              std::chrono::milliseconds timeout);
  // These work like calls::xread and calls::xreadgroup, and wait in the same way. `after` may be "$".
  Reply<StreamEntries> await_entries(BytesView key, BytesView after, uint64_t count,
                                     std::chrono::milliseconds timeout);
  Reply<StreamEntries> await_group_entries(BytesView key, BytesView group, BytesView consumer, uint64_t count,
                                           std::chrono::milliseconds timeout);

  Reply<Unit> hset(BytesView key, BytesView field, BytesView value, BytesView context) {
    return run(calls::hset(key, field, value, context));
  }
  Reply<Unit> zadd(BytesView key, const ScoredMember& member, BytesView context) {
    return run(calls::zadd(key, member, context));
  }
  Reply<Unit> lset(BytesView key, BytesView position, BytesView item, BytesView context) {
    return run(calls::lset(key, position, item, context));
  }
  Reply<ConflictPage> conflicts(BytesView from = {}) { return run(calls::conflicts(from)); }
  Reply<std::vector<Conflict>> conflict(BytesView id);
  Reply<bool> restore(const Conflict& conflict) { return run(calls::restore(conflict)); }
  Reply<bool> drop(const Conflict& conflict) { return run(calls::drop(conflict)); }

  Reply<RedisValue> redis(std::vector<Bytes> command) { return run(calls::redis(std::move(command))); }

  // Batches: each key by itself, nothing is atomic over several. A key that is named twice by mset gets one
  // of the two values.
  std::vector<Reply<Got>> mget(const std::vector<Bytes>& keys);
  std::vector<Reply<Unit>> mset(const calls::Fields& values);  // key, value

 protected:
  // Takes the request and calls back exactly once. False: too many under way; the request is as it was.
  // deadline_ms 0: the caller's own.
  [[nodiscard]] virtual bool submit(region::Request&& request, Callback callback) = 0;
  // Ends the process on the thread that calls back, which would wait for itself.
  virtual void check_may_wait() const = 0;

  // The reply of one blocking call. The calling thread may drive the client's connections while it waits.
  class Awaited {
   public:
    Awaited();
    // Neither function may be inline: the application and the library can have different standard libraries,
    // whose waits and notifications do not work together.
    void end();
    void wait();

   private:
    enum State : uint32_t { kUnanswered, kSleeping, kAnswered };
    std::atomic<uint32_t> state_{kUnanswered};
  };

 private:
  // Calls of one batch that have no reply yet.
  class Open {
   public:
    void add();
    void end();
    size_t ended();
    // Until more have ended than that. False: none is open but the one that was added last.
    bool wait_past(size_t ended);
    void wait_for_all();

   private:
    std::mutex mutex_;
    std::condition_variable changed_;
    size_t added_ = 0, ended_ = 0;
  };
  template <typename T>
  struct Work {
    Call<T> call;
    Then<T> then;
    T value{};
    bool stale = false;
    std::optional<region::Behind> behind = {};
  };

  template <typename T>
  bool go(const std::shared_ptr<Work<T>>& work);
  template <typename T>
  void take(const std::shared_ptr<Work<T>>& work, region::Response&& response);
  template <typename T>
  static Reply<T> busy();
  // The arguments of a range are its bounds, so its cursor is the request's value.
  static Bytes& cursor_of(region::Request& request) {
    const bool is_range = request.op == region::Op::zrange || request.op == region::Op::lrange;
    return is_range ? request.value : request.args[0];
  }
};

// ---- how

template <typename T>
bool Caller::go(const std::shared_ptr<Work<T>>& work) {
  const auto answered = [this, work](region::Response&& response) { take(work, std::move(response)); };
  if (!work->call.paged) return submit(std::move(work->call.request), answered);
  region::Request page = work->call.request;
  return submit(std::move(page), answered);
}

template <typename T>
void Caller::take(const std::shared_ptr<Work<T>>& work, region::Response&& response) {
  // Nodes before version 0.6 send Errc::unreplicated without the write's result.
  const bool has_result =
      response.outcome == region::Outcome::done ||
      (response.code == Errc::unreplicated &&
       (response.found || response.number != 0 || !response.value.empty() || !response.values.empty()));
  work->stale |= response.stale;
  if (response.behind) work->behind = response.behind;
  if (has_result) {
    Bytes cursor = work->call.paged ? std::move(response.value) : Bytes();
    work->call.take(response, work->value);
    if (!cursor.empty()) {
      cursor_of(work->call.request) = std::move(cursor);
      if (!go(work)) work->then(busy<T>());
      return;
    }
  }
  Reply<T> reply;
  reply.outcome = response.outcome;
  reply.code = response.code;
  reply.message = std::move(response.message);
  reply.node = response.node;
  reply.stale = work->stale;
  reply.behind = work->behind;
  if (has_result) reply.value = std::move(work->value);
  work->then(std::move(reply));
}

template <typename T>
Reply<T> Caller::busy() {
  Reply<T> reply;
  reply.outcome = region::Outcome::rejected;
  reply.code = Errc::busy;
  reply.message = "the client has reached its limit of requests in flight";
  return reply;
}

template <typename T>
void Caller::start(Call<T> call, std::type_identity_t<Then<T>> then) {
  const auto work = std::make_shared<Work<T>>(Work<T>{std::move(call), std::move(then)});
  if (!go(work)) work->then(busy<T>());
}

template <typename T>
std::future<Reply<T>> Caller::start(Call<T> call) {
  const auto promise = std::make_shared<std::promise<Reply<T>>>();
  std::future<Reply<T>> future = promise->get_future();
  start<T>(std::move(call), [promise](Reply<T>&& reply) { promise->set_value(std::move(reply)); });
  return future;
}

template <typename T>
Reply<T> Caller::run(Call<T> call) {
  check_may_wait();
  Reply<T> out;
  Awaited awaited;
  start<T>(std::move(call), [&](Reply<T>&& reply) {
    out = std::move(reply);
    awaited.end();
  });
  awaited.wait();
  return out;
}

template <typename T>
std::vector<Reply<T>> Caller::run_all(std::vector<Call<T>> calls) {
  check_may_wait();
  std::vector<Reply<T>> replies(calls.size());
  Open open;
  for (size_t i = 0; i < calls.size(); ++i) {
    const auto work = std::make_shared<Work<T>>(Work<T>{std::move(calls[i]), [&, i](Reply<T>&& reply) {
                                                          replies[i] = std::move(reply);
                                                          open.end();
                                                        }});
    open.add();
    for (size_t ended = open.ended(); !go(work); ended = open.ended()) {
      if (open.wait_past(ended)) continue;
      work->then(busy<T>());
      break;
    }
  }
  open.wait_for_all();
  return replies;
}

}  // namespace atolldb::client
