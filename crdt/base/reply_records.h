#pragma once
// Names the hidden keys that hold the replies to writes with idempotency keys (docs/internals/replication.md,
// rule 58). The name of such a reply record consists of a prefix, an id, and the key that was written, which
// is the record's owner. A record lies in its owner's group, so one update can write both.
//
// The id ends with a mark, which is a checksum of the id's beginning. A name without that mark is a user's
// key, or an unmarked record, which only clusters of format 12 wrote.

#include "crdt/base/key.h"

namespace atolldb {

inline constexpr BytesView kReplyRecordPrefix = "\377atoll:reply:";
inline constexpr size_t kReplyRecordIdBytes = 16;
inline constexpr size_t kReplyRecordHeadBytes = kReplyRecordPrefix.size() + kReplyRecordIdBytes;

inline bool has_record_shape(KeyView key) {
  return key.size() >= kReplyRecordHeadBytes && key.starts_with(kReplyRecordPrefix);
}

// These two require has_record_shape(). An id is random unless it is ASCII, or mostly repeats its bytes.
bool has_record_mark(KeyView key);
bool has_random_record_id(KeyView key);

inline bool is_reply_record(KeyView key) { return has_record_shape(key) && has_record_mark(key); }

// Requires: has_record_shape().
inline KeyView owner_of_record(KeyView record) {
  return {record.bytes().substr(kReplyRecordHeadBytes), record.database()};
}

// Requires: the id has kReplyRecordIdBytes.
Key reply_record_of(KeyView owner, BytesView id);
Key unmarked_record_of(KeyView owner, BytesView id);

}  // namespace atolldb
