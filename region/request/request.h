#pragma once
// What a client asks of a node, and what it is told. operations.def lists the operations. The wire form is in
// request_codec.h (docs/internals/formats/client.md); the client library and the daemon share both.

#include <cstdint>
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
    65'536;  // members or fields: a node works through a request in one turn
inline constexpr uint32_t kDeadlineMaxMs = 600'000;

inline constexpr int64_t kScriptResp3 = 1;  // the client speaks version 3 of the Redis protocol
inline constexpr int64_t kScriptCheck = 2;  // the text is only compiled

// What has to hold for a set or hset to be carried out. Where it does not, nothing happens: Response::number
// is 0.
enum class Condition : uint8_t {
  none = 0,
  absent = 1,   // there is no such key, or field
  present = 2,  // there is
};

inline constexpr uint64_t kExpiryMsMax = (uint64_t{1} << 48) - 1;  // as far as stamps reach

// When what a write stores expires.
struct Expiry {
  // On the wire: never renumber.
  enum class Kind : uint8_t {
    none = 0,  // never
    keep = 1,  // when what was there would have
    in = 2,    // so many milliseconds from now, by the clock of who coordinates the key
    at = 3,    // milliseconds since 1970
  };
  Kind kind = Kind::none;
  uint64_t ms = 0;
  bool gives_deadline() const { return kind == Kind::in || kind == Kind::at; }
  friend bool operator==(const Expiry&, const Expiry&) = default;
};

// Conditions of `expire`, together: the key has no deadline, has one, or one that is earlier or later.
inline constexpr int64_t kIfNone = 1, kIfAny = 2, kIfLater = 4, kIfEarlier = 8;

// What the first letter of a value of `siblings` says of the rest.
inline constexpr char kSibling = '=';     // a value as it was set; the first is the one that GET shows
inline constexpr char kAdded = '+';       // decimal: what counts of the adds
inline constexpr char kTypeBehind = '?';  // "set" or "map": given to the key at the same time, and not shown

inline constexpr char kPresent = '=';  // first letter of a value of `hmget` that is there

// What such a value says behind its first letter, if it is this one. A node of another version may send
// values with other letters, or with none.
inline std::optional<BytesView> after_letter(char letter, BytesView value) {
  return value.starts_with(letter) ? std::optional(value.substr(1)) : std::nullopt;
}

// Names one increment so that a retry counts once (docs/internals/replication.md, rule 14). It names the
// region, the epoch that the client knew when it made it, and a nonce. `made_ms` orders ids for forgetting
// them.
struct RequestId {
  RegionId region{};
  Epoch epoch;
  uint64_t made_ms = 0;  // Response::stamp_ms; 0: not known yet, and never carried out
  uint64_t nonce = 0;
  friend auto operator<=>(const RequestId&, const RequestId&) = default;
};

// What a session is told by a region that has not got all yet that the session has seen elsewhere.
enum class OnBehind : uint8_t {
  wait = 0,    // until the deadline, then rejected with Errc::behind and Response::behind
  stale = 1,   // what is there, marked stale; a write goes ahead
  refuse = 2,  // rejected so at once: for those who would rather ask another region
};

// Added to Request::w: other nodes may stand in for replicas that are away (docs/concepts/weak-quorums.md).
inline constexpr uint8_t kSloppy = 0x80;

// Programs that were compiled with earlier versions of this header pass requests to the shared library. So a
// new member may only take the padding at the end, and the library has to overwrite it.
struct Request {
  uint64_t correlation = 0;  // chosen by the client, repeated in the response
  Op op = Op::ping;
  Key key;  // empty, it names a database for what is asked of all keys
  Bytes value;
  std::vector<Bytes> args;
  int64_t amount = 0;  // The increment of `add` and `hadd`. Other operations pack their arguments into it.
  Condition condition = Condition::none;
  Expiry expiry;          // set, expire, getex
  bool want_old = false;  // set: the value that was there comes back, and must have been a string
  std::optional<RequestId> id;
  uint32_t attempt = 1;    // of this id: 1 the first time it leaves the client, more for every retry
  uint8_t r = 0, w = 0;    // 0 = the topology's
  bool local = false;      // R=1 at exactly this node, stale and marked so
  bool forwarded = false;  // by a node of the region: not forwarded again
  uint32_t deadline_ms = kDeadlineDefaultMs;
  // Of a session: the answer says at which stamp it was given, so that it can be waited for elsewhere.
  bool session = false;
  OnBehind on_behind = OnBehind::wait;
  Bytes token;  // from clients: what the session has seen; empty: nothing yet. Makes the request one of a
                // session
  Seen seen;    // what the token says. Set by the door that has verified it, and never taken from clients
  bool by_user = false;  // came in at the Redis or HTTP port; never taken from clients, either
  // The request is of a transaction that holds keys, and does not wait for holds (request_transaction.h).
  bool passes_holds = false;
  // The request is part of a command that reads and then writes, or of a transaction. It goes to the
  // coordinator whatever its R and W are. This member is not encoded.
  bool needs_quorum = false;
};

inline bool is_sloppy(const Request& request) { return (request.w & kSloppy) != 0; }
// The W that the request names; 0: the topology's.
inline uint32_t write_quorum(const Request& request) { return request.w & (kSloppy - 1U); }

// The memory that it takes while it waits, for the bounds of those who keep some waiting.
inline size_t bytes_of(const Request& request) {
  size_t bytes = sizeof request + request.key.size() + request.value.size();
  for (const Bytes& arg : request.args) bytes += sizeof arg + arg.size();
  return bytes + request.seen.size() * sizeof(SeenIn);
}

// How long it may take where its sender does not say: what is large has to be written by every replica, to
// disks that may have much else to do.
inline uint32_t default_deadline_ms(const Request& request) {
  return kDeadlineDefaultMs + static_cast<uint32_t>(bytes_of(request) >> 20) * 1'000;
}

// Whether it leaves less behind than was there: then it is taken on a full disk, too, as far as its reserve
// reaches.
inline bool removes(const Request& request) {
  return has_trait(request.op, op_table::kRemoves) ||
         (has_trait(request.op, op_table::kRemovesIfEmpty) && request.args.empty());
}

enum class Outcome : uint8_t {
  done = 0,
  rejected = 1,  // certainly nothing happened, and nothing of it will
  unknown = 2,   // it may have happened or may yet; retry with the same request id where there is one
};

// How far a region is behind what a session has seen.
struct Behind {
  RegionId region{};  // of which something is missing
  uint64_t ms = 0;    // from the last stamp that is known to be covered to the session's; 0: none is known
  friend bool operator==(const Behind&, const Behind&) = default;
};

struct Response {
  uint64_t correlation = 0;
  Outcome outcome = Outcome::done;
  Errc code = Errc::invalid;  // when not done
  std::string message;        // when not done: a sentence for a person
  bool found = false;  // get, hget, sismember, siblings, type, getdel: there is a value; set: there was
  bool stale = false;  // answered below the topology's R, or before what the session has seen is here
  // get, hget, add, hadd (decimal), inspect, status, digest (JSON); smembers, hgetall and scan: next cursor;
  // siblings: the context; set, getdel: the value that was there; keys: the next place
  Bytes value;
  std::vector<Bytes> values;  // smembers, hgetall, siblings, scan, smismember, hmget, sample, spop, keys
  // del, sadd, srem, scard, hset, hdel, hlen, set, expire: how many; append, setrange: bytes; keys: a bit for
  // each database that keys were met of; get: milliseconds to live, 0: for ever
  int64_t number = 0;
  uint32_t hidden = 0;  // get: siblings behind the value
  // Of the partition, where the answering node knows them: they name the next request id.
  Epoch epoch;
  uint64_t stamp_ms = 0;     // the time that request ids are made at now
  NodeNumber coordinator{};  // of the partition, where known
  NodeNumber node{};         // who answered
  uint64_t seen = 0;         // in a session: the stamp of the answer, in the region that answered
  Bytes token;               // to clients: the same as a token of one piece, to be joined (request_token.h)
  std::optional<Behind> behind;  // of Errc::behind in a session, and of a stale answer
};

inline size_t bytes_of_values(const Response& response) {
  size_t bytes = response.value.size();
  for (const Bytes& value : response.values) bytes += value.size();
  return bytes;
}

}  // namespace atolldb::region
