#pragma once
// Represents each operation as a value that a Client or a Session (caller.h) executes later, alone or in a
// batch, and synchronously or asynchronously.
//
//   auto sum = client.start(calls::add("visits", 1));                                // a future
//   client.start(calls::get("cart"), [](Reply<Got>&& reply) { ... });                // a callback
//   auto replies = client.run_all(std::vector{calls::get("a"), calls::get("b")});    // a batch
//
// A call owns its bytes. A call is rejected if it exceeds a limit: 1 byte to 64 KiB per key, 16 MiB per
// value, member or field name, and 32 MiB and 2^18 arguments per call.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/reply.h"
#include "crdt/base/bytes.h"
#include "crdt/base/redis_value.h"
#include "crdt/base/result.h"
#include "region/request/request.h"
#include "region/request/request_zset.h"

namespace atolldb::client {

// Sets how many replicas take part in a call. docs/concepts/weak-quorums.md explains the trade-offs.
struct Quorum {
  uint8_t r = 0, w = 0;  // 0 selects the topology's quorum.
  bool sloppy = false;   // Other nodes may stand in for unreachable replicas.
  uint8_t regions = 0;   // A write is acknowledged only once this many regions hold it.

  void apply_to(region::Request& request) const {
    if (regions != 0) request.regions = regions;
    request.r = r;
    // A W beyond 127 stays too large for every region, and is refused.
    request.w = static_cast<uint8_t>(std::min<int>(w, region::kSloppy - 1) + (sloppy ? region::kSloppy : 0));
  }
};

template <typename T>
struct Call {
  // The request's r, w (quorums), local and deadline_ms may be changed before the call is executed.
  region::Request request = without_deadline();
  // Moves the result of a successful response into `value`.
  void (*take)(region::Response& response, T& value) = nullptr;
  // If this is set, further pages are requested until a response has no cursor.
  bool paged = false;

  static region::Request without_deadline() {
    region::Request request;
    request.deadline_ms = 0;  // 0 selects the timeout of the Client or Session.
    return request;
  }
};

// Some consecutive members of a sorted set, whose order is by score, and then by the member's bytes. The
// default is all members.
struct MemberRange {
  enum class Bound : uint8_t { included, excluded };

  // Both ranks are included. 0 is the first member, and -1 the last.
  static MemberRange ranks(int64_t first, int64_t last) {
    return {region::kByRank, std::to_string(first), std::to_string(last)};
  }
  // The bounds may be infinite.
  static MemberRange scores(double min, double max, Bound of_min = Bound::included,
                            Bound of_max = Bound::included) {
    return {region::kByScore, (of_min == Bound::excluded ? "(" : "") + score_text(min),
            (of_max == Bound::excluded ? "(" : "") + score_text(max)};
  }
  // The bounds are those of ZRANGEBYLEX, such as "[a", "(b", "-" and "+". All scores must be equal.
  static MemberRange names(BytesView min, BytesView max) { return {region::kByLex, Bytes(min), Bytes(max)}; }

  Bytes kind = region::kByRank, lower = "0", upper = "-1";
};

// Which members of a range are returned, and in which order.
struct RangeOrder {
  bool descending = false;  // The highest member comes first, and ranks count from that member.
  int64_t offset = 0;       // The number of members to skip.
  int64_t count = -1;       // The most members to return. A negative count means all.
};

}  // namespace atolldb::client

namespace atolldb::client::calls {

using Fields = std::vector<std::pair<Bytes, Bytes>>;  // field, value

// Gives a call other quorums: client.run(calls::with({.w = 1}, calls::add("visits", 1))).
template <typename T>
Call<T> with(const Quorum& quorum, Call<T> call) {
  quorum.apply_to(call.request);
  return call;
}

// ---- strings
Call<Got> get(BytesView key);
Call<Unit> set(BytesView key, BytesView value);
// Overwrites the siblings that the context names. Values written since then become siblings of the new value.
// Fails with Errc::corrupt if the context is malformed.
Call<Unit> set(BytesView key, BytesView value, BytesView context);
Call<Siblings> siblings(BytesView key);
// These calls do for a hash field what `set` and `siblings` above do for a string.
Call<Unit> hset(BytesView key, BytesView field, BytesView value, BytesView context);
Call<Siblings> siblings(BytesView key, BytesView field);
// These calls resolve a conflict of a member's score, or of a list's item, whose position is the `field` of
// its conflict. `siblings` reads both as fields. Errc::not_found: the item is gone.
Call<Unit> zadd(BytesView key, const ScoredMember& member, BytesView context);
Call<Unit> lset(BytesView key, BytesView position, BytesView item, BytesView context);
// Deletes a key of any type, and returns the number of deleted keys (0 or 1).
Call<int64_t> del(BytesView key);

// ---- keys that expire
// Sets a value with a TTL, measured by the coordinator's clock. A TTL of 0 or less expires the value at once.
Call<Unit> set_for(std::chrono::milliseconds lives, BytesView key, BytesView value);
// Sets the TTL of a key of any type, or returns false if the key is absent. A TTL of 0 or less deletes it.
Call<bool> expire(BytesView key, std::chrono::milliseconds lives);
Call<bool> persist(BytesView key);  // Returns false if the key had no TTL.
Call<Life> life(BytesView key);

// ---- conditional writes, which return whether they have written. A condition holds within one region. The
// key gets the TTL `lives`, or none.
using Lifetime = std::optional<std::chrono::milliseconds>;
Call<bool> set_if_absent(BytesView key, BytesView value, Lifetime lives = {});
Call<bool> set_if_present(BytesView key, BytesView value, Lifetime lives = {});
Call<bool> set_if_equal(BytesView key, BytesView expected, BytesView value, Lifetime lives = {});
Call<bool> hset_if_absent(BytesView key, BytesView field, BytesView value);
Call<bool> del_if_equal(BytesView key, BytesView expected);  // This runs a script.

// ---- counters: strings that are numbers, or absent
// Applies the increment exactly once, even if it is retried. Returns the new value, or nothing if a retry
// finds the increment already applied, because the value of that moment is not kept.
Call<std::optional<int64_t>> add(BytesView key, int64_t amount);
// Adds a decimal number such as "0.1" or "-2.5e3", and otherwise works like `add`. The sum is exact text.
Call<std::optional<Bytes>> add_decimal(BytesView key, BytesView amount);

// ---- sets
Call<int64_t> sadd(BytesView key, std::vector<Bytes> elements);  // elements that were new
Call<int64_t> srem(BytesView key, std::vector<Bytes> elements);  // elements that were there
Call<std::vector<Bytes>> smembers(BytesView key);  // in storage order; pages are read at different times
Call<bool> sismember(BytesView key, BytesView element);
Call<int64_t> scard(BytesView key);

// ---- maps, whose fields are strings
Call<int64_t> hset(BytesView key, const Fields& fields);  // fields that were new
Call<Got> hget(BytesView key, BytesView field);
Call<int64_t> hdel(BytesView key, std::vector<Bytes> fields);  // fields that were there
Call<Fields> hgetall(BytesView key);                           // as smembers
Call<int64_t> hlen(BytesView key);
Call<std::optional<int64_t>> hadd(BytesView key, BytesView field, int64_t amount);          // as add
Call<std::optional<Bytes>> hadd_decimal(BytesView key, BytesView field, BytesView amount);  // as add_decimal

// ---- sorted sets. A score may be infinite. Errc::invalid: a score is NaN.
Call<int64_t> zadd(BytesView key, const std::vector<ScoredMember>& members);          // members that were new
Call<std::optional<double>> zincrby(BytesView key, BytesView member, double amount);  // as add
Call<int64_t> zrem(BytesView key, std::vector<Bytes> members);        // members that were there
Call<int64_t> zremrange(BytesView key, const MemberRange& range);     // members that were removed
Call<std::optional<double>> zscore(BytesView key, BytesView member);  // nothing: there is no such member
Call<std::optional<int64_t>> zrank(BytesView key, BytesView member, bool descending = false);  // likewise
Call<int64_t> zcard(BytesView key);
Call<int64_t> zcount(BytesView key, const MemberRange& range);
// A long range is read in pages, which do not form a snapshot.
Call<std::vector<ScoredMember>> zrange(BytesView key, const MemberRange& range = {},
                                       const RangeOrder& order = {});
// Removes and returns up to `count` members. After an unknown outcome, the members may be gone.
Call<std::vector<ScoredMember>> zpopmin(BytesView key, int64_t count = 1);
Call<std::vector<ScoredMember>> zpopmax(BytesView key, int64_t count = 1);

// ---- lists. An index counts from 0 at the left end, or from -1 at the right end. The client never repeats a
// write whose outcome is unknown.
Call<int64_t> lpush(BytesView key, std::vector<Bytes> items);  // the new length
Call<int64_t> rpush(BytesView key, std::vector<Bytes> items);  // the new length
// Removes and returns up to `count` items, without waiting for any.
Call<std::vector<Bytes>> lpop(BytesView key, int64_t count = 1);
Call<std::vector<Bytes>> rpop(BytesView key, int64_t count = 1);
Call<int64_t> llen(BytesView key);
Call<std::vector<Bytes>> lrange(BytesView key, int64_t first = 0, int64_t last = -1);  // as zrange
Call<std::optional<Bytes>> lindex(BytesView key, int64_t index);  // nothing: there is no such item
Call<Unit> lset(BytesView key, int64_t index, BytesView item);    // Errc::not_found: there is no such item
// Inserts beside the first item that equals `pivot`. Returns the new length, 0 if the key is absent, or -1 if
// the pivot is absent.
Call<int64_t> linsert_before(BytesView key, BytesView pivot, BytesView item);
Call<int64_t> linsert_after(BytesView key, BytesView pivot, BytesView item);
// Removes the first `count` equal items, the last ones if `count` is negative, or all if it is 0. Returns the
// number of removed items.
Call<int64_t> lrem(BytesView key, BytesView item, int64_t count = 0);
Call<int64_t> ltrim(BytesView key, int64_t first, int64_t last);  // keeps that range; counts removed items

// ---- streams. An id is a text such as "1700000000000-0", and a count of 0 means no limit.
// Returns the new entry's id. With `length_max`, the oldest entries beyond that number are removed.
Call<Bytes> xadd(BytesView key, const Fields& fields, std::optional<uint64_t> length_max = {});
Call<int64_t> xlen(BytesView key);
Call<int64_t> xdel(BytesView key, std::vector<Bytes> ids);  // entries that were there
// These three read a long result in pages, which do not form a snapshot.
Call<StreamEntries> xrange(BytesView key, BytesView first = "-", BytesView last = "+", uint64_t count = 0);
Call<StreamEntries> xrevrange(BytesView key, BytesView last = "+", BytesView first = "-", uint64_t count = 0);
Call<StreamEntries> xread(BytesView key, BytesView after, uint64_t count);
// Also creates the stream if it is absent. "$" stands for the stream's last id.
Call<Unit> xgroup_create(BytesView key, BytesView group, BytesView after = "$");
// Delivers entries that the group has not delivered yet. It may return fewer than `count` although more wait.
Call<StreamEntries> xreadgroup(BytesView key, BytesView group, BytesView consumer, uint64_t count);
Call<int64_t> xack(BytesView key, BytesView group, std::vector<Bytes> ids);  // entries that were pending
// Gives the consumer a page of the entries that have been pending for at least `idle`.
Call<ScanPage<StreamEntry>> xautoclaim(BytesView key, BytesView group, BytesView consumer,
                                       std::chrono::milliseconds idle, BytesView from = {});

// ---- scans, which read one page. `from` is empty, or the previous page's `next`. A whole scan returns every
// key or item that exists from its beginning to its end.
Call<ScanPage<TypedKey>> scan(BytesView from = {});  // the keys of the client's database
Call<ScanPage<Bytes>> sscan(BytesView key, BytesView from = {});
Call<ScanPage<Fields::value_type>> hscan(BytesView key, BytesView from = {});
Call<ScanPage<ScoredMember>> zscan(BytesView key, BytesView from = {});

// ---- scripts and messages
// Runs a Lua script exactly once, on the group of the first key. An error that the script raises rejects the
// call, and becomes its message. So does an error that the script returns, unless the script may have
// written. That error becomes the value. The script cannot publish.
Call<RedisValue> eval(BytesView source, const std::vector<Bytes>& keys, std::vector<Bytes> arguments = {});
// Returns the number of subscribers. If the node that was asked fails, the outcome is unknown.
Call<int64_t> publish(BytesView channel, BytesView message);

// ---- any Redis command that needs no connection of its own, such as {"XADD", "events", "*", "a", "1"}
// An error reply rejects the call, and becomes its message. Only the error of a command that has run, such as
// a script, becomes a value. If the node that was asked fails, the outcome is unknown, even for a read.
Call<RedisValue> redis(std::vector<Bytes> command);

// ---- conflicts, of all keys
Call<ConflictPage> conflicts(BytesView from = {});  // Reads one page. `from` is the previous page's `next`.
// Returns in full all conflicts whose id begins with `id`. Fails with Errc::invalid if `id` is malformed.
Result<Call<std::vector<Conflict>>> conflict(BytesView id);
// Writes the conflict's value back over the winning value that was listed with it. Returns false if the
// conflict is already resolved. Lost increments can be restored only in the region that counted them.
Call<bool> restore(const Conflict& conflict);
// Removes the record of a lost value. Returns false if the record is already gone.
Call<bool> drop(const Conflict& conflict);

}  // namespace atolldb::client::calls
