#pragma once
// A client's requests to a node, and the responses. operations.def lists the operations. The encoding is in
// request_codec.h (docs/internals/formats/client.md); the client library and the daemon share both.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/key.h"
#include "crdt/base/result.h"
#include "region/request/operations.h"
#include "region/request/request_token.h"

namespace atolldb::region {

inline constexpr uint8_t kClientProtocolVersion = 1;
inline constexpr uint32_t kDeadlineDefaultMs = 5'000;
inline constexpr size_t kElementsMax =
    65'536;  // members or fields per request, since a request runs in one event loop iteration
inline constexpr uint32_t kDeadlineMaxMs = 600'000;

inline constexpr int64_t kScriptResp3 = 1;  // the client speaks version 3 of the Redis protocol
inline constexpr int64_t kScriptCheck = 2;  // the script is compiled but not run

// The precondition of a `set` or `hset`. If it does not hold, nothing is written and Response::number is 0.
enum class Condition : uint8_t {
  none = 0,
  absent = 1,   // The key or field must not exist.
  present = 2,  // The key or field must exist.
};

inline constexpr uint64_t kExpiryMsMax = (uint64_t{1} << 48) - 1;  // the latest time that a timestamp holds

// Specifies when a written value expires.
struct Expiry {
  // On the wire: never renumber.
  enum class Kind : uint8_t {
    none = 0,    // never
    keep = 1,    // at the previous value's expiry time
    in = 2,      // `ms` milliseconds from now, by the clock of the key's coordinator
    at = 3,      // milliseconds since 1970
    stored = 4,  // at a data time that was read with arg::StoredTimes
  };
  Kind kind = Kind::none;
  uint64_t ms = 0;
  bool gives_deadline() const { return kind >= Kind::in; }
  friend bool operator==(const Expiry&, const Expiry&) = default;
};

// Combinable conditions of `expire`: the key has no TTL, has a TTL, or the new expiry is later or earlier.
inline constexpr int64_t kIfNone = 1, kIfAny = 2, kIfLater = 4, kIfEarlier = 8;

// Each value in a `siblings` response begins with one of these tags.
inline constexpr char kSibling = '=';     // a value as it was set; GET returns the first of these
inline constexpr char kAdded = '+';       // the sum of the increments that still count, in decimal
inline constexpr char kTypeBehind = '?';  // a concurrently written, hidden type, such as "set" or "map"

inline constexpr char kPresent = '=';  // tags the value of an existing field in an `hmget` response

// Returns the rest of a value whose tag is `letter`, and otherwise nothing. A node of another version may
// send values with other tags, or with none.
inline std::optional<BytesView> after_letter(char letter, BytesView value) {
  return value.starts_with(letter) ? std::optional(value.substr(1)) : std::nullopt;
}

// Identifies one increment so that a retry counts once (docs/internals/replication.md, rule 14). `epoch` is
// the epoch that the client knew when it created the id. Nodes forget ids in the order of `made_ms`.
struct RequestId {
  RegionId region{};
  Epoch epoch;
  uint64_t made_ms = 0;  // from Response::stamp_ms; while it is 0 (unknown), the request is never applied
  uint64_t nonce = 0;
  friend auto operator<=>(const RequestId&, const RequestId&) = default;
};

// Selects what a region does if it still lacks writes that the session has seen in other regions.
enum class OnBehind : uint8_t {
  wait = 0,    // waits until the timeout, then rejects with Errc::behind and Response::behind
  stale = 1,   // returns the local data, marked as stale; a write proceeds
  refuse = 2,  // rejects like `wait` but at once, for clients that would rather ask another region
};

// Added to Request::w: other nodes may stand in for replicas that are away (docs/concepts/weak-quorums.md).
inline constexpr uint8_t kSloppy = 0x80;

// Programs that were compiled with earlier versions of this header pass requests to the shared library. So a
// new member may only take the padding at the end, and the library has to overwrite it.
struct Request {
  uint64_t correlation = 0;  // chosen by the client, repeated in the response
  Op op = Op::ping;
  Key key;  // For an operation on all keys, the key is empty and only selects the database.
  Bytes value;
  std::vector<Bytes> args;
  int64_t amount = 0;  // The increment of `add` and `hadd`. Other operations pack their arguments into it.
  Condition condition = Condition::none;
  Expiry expiry;          // set, expire, getex
  bool want_old = false;  // For `set`: return the previous value, which must be a string.
  std::optional<RequestId> id;
  uint32_t attempt = 1;    // 1 when the client first sends this id, and higher for each retry
  uint8_t r = 0, w = 0;    // 0 selects the topology's quorum.
  bool local = false;      // Reads only this node's replica (R=1). The response is marked as stale.
  bool forwarded = false;  // A node of the region has forwarded the request, so no node forwards it again.
  uint32_t deadline_ms = kDeadlineDefaultMs;
  // The request belongs to a session. Its response carries a timestamp that other regions can wait for.
  bool session = false;
  OnBehind on_behind = OnBehind::wait;
  Bytes token;  // The client's session token, or empty. A token makes the request part of a session.
  Seen seen;    // The decoded token. The client port sets this after verifying the token; clients cannot.
  bool by_user = false;  // The request arrived at the Redis or HTTP port. Clients cannot set this either.
  // The transaction already holds locks, so this request does not wait for any (request_transaction.h).
  // On a pop, the flag says that its blocked client has been woken.
  bool passes_holds = false;
  // The request is part of a command that reads and then writes, or of a transaction. It goes to the
  // coordinator whatever its R and W are. This member is not encoded.
  bool needs_quorum = false;
  // From 2 on, a write is acknowledged only once this many regions hold it, including the client's region.
  uint8_t regions = 0;
  // A script's source that is shared with a cache. It takes the place of `value`, also in the encoding.
  std::shared_ptr<const Bytes> source = {};
};

inline const Bytes& value_or_source(const Request& request) {
  return request.source ? *request.source : request.value;
}

inline bool is_sloppy(const Request& request) { return (request.w & kSloppy) != 0; }
// Returns the request's W, or 0 if the topology's W applies.
inline uint32_t write_quorum(const Request& request) { return request.w & (kSloppy - 1U); }

// Estimates the memory that a waiting request occupies, so that queues can enforce their limits.
inline size_t bytes_of(const Request& request) {
  size_t bytes = sizeof request + request.key.size() + value_or_source(request).size();
  for (const Bytes& arg : request.args) bytes += sizeof arg + arg.size();
  return bytes + request.seen.size() * sizeof(SeenIn);
}

// Returns the timeout for a request whose sender has set none. Large requests get more time, because every
// replica has to write them to a disk that may be busy.
inline uint32_t default_deadline_ms(const Request& request) {
  return kDeadlineDefaultMs + static_cast<uint32_t>(bytes_of(request) >> 20) * 1'000;
}

// Returns whether the request only removes data. A full disk accepts such requests while its reserve lasts.
inline bool removes(const Request& request) {
  return has_trait(request.op, op_table::kRemoves) ||
         (has_trait(request.op, op_table::kRemovesIfEmpty) && request.args.empty());
}

enum class Outcome : uint8_t {
  done = 0,
  rejected = 1,  // The request has had no effect, and never will.
  unknown = 2,   // The request may have taken effect, or may later. A retry must reuse its request id.
};

// How far a region is behind what a session has seen.
struct Behind {
  RegionId region{};  // the region whose writes are missing
  uint64_t ms = 0;    // the session's timestamp minus the latest one known to be covered; 0 if unknown
  friend bool operator==(const Behind&, const Behind&) = default;
};

struct Response {
  uint64_t correlation = 0;
  Outcome outcome = Outcome::done;
  Errc code = Errc::invalid;  // valid unless the outcome is `done`
  std::string message;        // a human-readable error, unless the outcome is `done`
  bool found = false;  // get, hget, sismember, siblings, type, getdel: a value exists; set: one existed
  bool stale = false;  // The read used less than the topology's R, or the region lags behind the session.
  bool follows_failure = false;  // The port has refused the request after a failed write. This is never sent.
  Errc cause{};                  // This refines `code` for Atoll's own use, or is 0 (crdt/base/causes.h).
  // get, hget, add, hadd (decimal), inspect, status, digest (JSON); smembers, hgetall and scan: next cursor;
  // siblings: the context; set, getdel: the previous value; keys: the next cursor
  Bytes value;
  std::vector<Bytes> values;  // smembers, hgetall, siblings, scan, smismember, hmget, sample, spop, keys
  // del, sadd, srem, scard, hset, hdel, hlen, set, expire: a count; append, setrange: bytes; keys: a bit for
  // each database in which keys were found; get: the TTL in milliseconds, or 0 without a TTL
  int64_t number = 0;
  uint32_t hidden = 0;  // get: the number of siblings besides the returned value
  // The partition's epoch and time, if the answering node knows them. The next request id is built from both.
  Epoch epoch;
  uint64_t stamp_ms = 0;         // the current time, for RequestId::made_ms
  NodeNumber coordinator{};      // the partition's coordinator, if known
  NodeNumber node{};             // the node that answered
  uint64_t seen = 0;             // in a session: the response's timestamp in the answering region
  Bytes token;                   // for clients: `seen` as a token, to merge into theirs (request_token.h)
  std::optional<Behind> behind;  // the session's lag, with Errc::behind or a stale response
};

inline size_t bytes_of_values(const Response& response) {
  size_t bytes = response.value.size();
  for (const Bytes& value : response.values) bytes += value.size();
  return bytes;
}

}  // namespace atolldb::region
