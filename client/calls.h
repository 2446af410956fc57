#pragma once
// Every operation as a value that is made now and carried out later: alone or with many others, waiting for
// the reply or not, by a Client or a Session (caller.h).
//
//   auto sum = client.start(calls::add("visits", 1));                                // a future
//   client.start(calls::get("cart"), [](Reply<Got>&& reply) { ... });                // a callback
//   auto replies = client.run_all(std::vector{calls::get("a"), calls::get("b")});    // a batch
//
// A call owns its bytes. Limits: keys 1 to 480 bytes, values 16 MiB, members and fields 64 KiB each, 32 MiB
// and 2^18 arguments a call; beyond them it is rejected.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/reply.h"
#include "crdt/base/bytes.h"
#include "crdt/base/result.h"
#include "region/request/request.h"
#include "region/request/request_zset.h"

namespace atolldb::client {

// How many replicas take part in a call. docs/concepts/weak-quorums.md says what each setting gives and
// risks.
struct Quorum {
  uint8_t r = 0, w = 0;  // 0: the topology's
  bool sloppy = false;   // other nodes may stand in for replicas that are away

  void apply_to(region::Request& request) const {
    request.r = r;
    // A W beyond 127 stays too large for every region, and is refused.
    request.w = static_cast<uint8_t>(std::min<int>(w, region::kSloppy - 1) + (sloppy ? region::kSloppy : 0));
  }
};

template <typename T>
struct Call {
  // Its r, w (quorums), local and deadline_ms may be changed before it is carried out.
  region::Request request = without_deadline();
  // Moves what a response that is done brings into the value.
  void (*take)(region::Response& response, T& value) = nullptr;
  // The response is a page: the next one begins at its cursor, until there is none.
  bool paged = false;

  static region::Request without_deadline() {
    region::Request request;
    request.deadline_ms = 0;  // the caller's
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
// Over the siblings that the context names; what came meanwhile stands beside the new value. Errc::corrupt:
// not a context.
Call<Unit> set(BytesView key, BytesView value, BytesView context);
Call<Siblings> siblings(BytesView key);
// Values of a map's field, as `set` and `siblings` above do it for a string.
Call<Unit> hset(BytesView key, BytesView field, BytesView value, BytesView context);
Call<Siblings> siblings(BytesView key, BytesView field);
// These calls resolve a conflict of a member's score, or of a list's item, whose position is the `field` of
// its conflict. `siblings` reads both as fields. Errc::not_found: the item is gone.
Call<Unit> zadd(BytesView key, const ScoredMember& member, BytesView context);
Call<Unit> lset(BytesView key, BytesView position, BytesView item, BytesView context);
// The key, whatever its type. Keys deleted: 0 or 1.
Call<int64_t> del(BytesView key);

// ---- keys that expire
// The value goes after that time, by the clock of who coordinates the key; at once if it is not above 0.
Call<Unit> set_for(std::chrono::milliseconds lives, BytesView key, BytesView value);
// Lets a key of any type expire. False: there is none. A time that is not above 0 deletes the key.
Call<bool> expire(BytesView key, std::chrono::milliseconds lives);
Call<bool> persist(BytesView key);  // false: it had no deadline
Call<Life> life(BytesView key);

// ---- counters: strings that are numbers, or absent
// Counts exactly once, however often it is sent. The sum; nothing when a retry found that it had counted
// already: then the sum of that moment is not kept.
Call<std::optional<int64_t>> add(BytesView key, int64_t amount);
// Adds a decimal number such as "0.1" or "-2.5e3", and otherwise works like `add`. The sum is exact text.
Call<std::optional<Bytes>> add_decimal(BytesView key, BytesView amount);

// ---- sets
Call<int64_t> sadd(BytesView key, std::vector<Bytes> elements);  // elements that were new
Call<int64_t> srem(BytesView key, std::vector<Bytes> elements);  // elements that were there
Call<std::vector<Bytes>> smembers(BytesView key);  // in the order of the rows; each page as it stands then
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
// A long range is read in pages, each as it stands then.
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
// Inserts beside the first item that equals `pivot`. The new length, 0 without the key, or -1 without the
// pivot.
Call<int64_t> linsert_before(BytesView key, BytesView pivot, BytesView item);
Call<int64_t> linsert_after(BytesView key, BytesView pivot, BytesView item);
// Removes the first `count` equal items, the last ones if `count` is negative, or all if it is 0. How many
// went.
Call<int64_t> lrem(BytesView key, BytesView item, int64_t count = 0);
Call<int64_t> ltrim(BytesView key, int64_t first, int64_t last);  // keeps that range; how many items went

// ---- conflicts, of all keys
Call<ConflictPage> conflicts(BytesView from = {});  // a page; from: the `next` of the one before
// Whole, by its id or how that begins: none, or several where that is too little. Errc::invalid: no id.
Result<Call<std::vector<Conflict>>> conflict(BytesView id);
// Writes its value back, over the one that was shown beside it. False: somebody has put it right. A sum that
// was lost comes back in the region alone that had counted it.
Call<bool> restore(const Conflict& conflict);
// Removes the record of a lost value. False: it is gone.
Call<bool> drop(const Conflict& conflict);

}  // namespace atolldb::client::calls
