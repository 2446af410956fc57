#pragma once
// A checked write is a transaction of one write, before which the coordinator checks an idempotency key and
// entity tags (docs/internals/replication.md, rule 58). Only a node's own HTTP port may cause one.
//
// The transaction has the flag arg::HasChecks, and args[0] holds its encoded WriteChecks. The response's
// `values` are a CheckResult of one byte, the write's reply, and the context of the written string.

#include <optional>
#include <string>
#include <vector>

#include "crdt/base/siphash.h"
#include "region/request/request.h"

namespace atolldb::region {

inline constexpr uint64_t kReplyKeptMs = 3'600'000;
inline constexpr size_t kRecordedReplyBytesMax = 1U << 20;

// Returns the strong entity tag of a value, with its quotes. The tag depends only on the value's bytes.
std::string entity_tag_of(BytesView value);

// Holds the entity tags of If-Match and If-None-Match, or "*". The list of a missing header is empty.
struct Preconditions {
  std::vector<Bytes> match, none_match;

  bool any() const { return !match.empty() || !none_match.empty(); }
  // `tag` is nothing if the target is absent, and empty if the target exists without a tag.
  bool passes_match(const std::optional<std::string>& tag) const;
  bool passes_none_match(const std::optional<std::string>& tag) const;
};

struct WriteChecks {
  Bytes record_id = {};             // This is empty without an idempotency key.
  Bytes fingerprint = {};           // A retry has the same fingerprint as its original.
  uint64_t kept_ms = kReplyKeptMs;  // With 0, an existing record is replayed, but none is written.
  Preconditions preconditions = {};
  std::vector<Bytes> field = {};  // The preconditions apply to this one field, or else to the key's string.
  bool is_command = false;        // The transaction's value is a Redis command instead of an encoded Request.
  void fields(auto& io) {
    io(record_id, fingerprint, kept_ms, preconditions.match, preconditions.none_match, field, is_command);
  }
};

// These numbers are sent between nodes, so they must never change.
enum class CheckResult : uint8_t {
  unchecked = 0,
  ran = 1,
  replayed = 2,
  reused = 3,          // The record belongs to another request.
  reply_not_kept = 4,  // The write has run earlier, and its reply was too large for the record.
};
// The reply is empty if a precondition has failed.
inline constexpr size_t kCheckedReplyAt = 1, kCheckedContextAt = 2;

Bytes record_id_of(const SipKey& seed, BytesView user, BytesView idempotency_key);
Bytes fingerprint_of_parts(const std::vector<BytesView>& parts);

Bytes encode_checks(const WriteChecks& checks);
Result<WriteChecks> decode_checks(BytesView bytes);
// Turns a request that has only its options, such as quorums and timeout, into the transaction for `write`.
Request checked_write(Request options, const Request& write, const WriteChecks& checks);
CheckResult check_result_of(const Response& response);

}  // namespace atolldb::region
