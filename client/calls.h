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
#include <utility>
#include <vector>

#include "client/reply.h"
#include "crdt/base/bytes.h"
#include "crdt/base/result.h"
#include "region/request/request.h"

namespace atolldb::client {

// How many replicas take part in a call. docs/weak-quorums.md says what each setting gives and risks.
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
  // The response is a page: the next one begins at its cursor, which goes into args[0], until there is none.
  bool paged = false;

  static region::Request without_deadline() {
    region::Request request;
    request.deadline_ms = 0;  // the caller's
    return request;
  }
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
Call<std::optional<int64_t>> hadd(BytesView key, BytesView field, int64_t amount);  // as add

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
