#pragma once
// Names the hidden keys that hold the replies to writes with idempotency keys (docs/internals/replication.md,
// rule 58). The name of such a reply record consists of a prefix, an id, and the key that was written, which
// is the record's owner. A record lies in its owner's group, so one update can write both.

#include "crdt/base/key.h"

namespace atolldb {

inline constexpr BytesView kReplyRecordPrefix = "\377atoll:reply:";
inline constexpr size_t kReplyRecordIdBytes = 16;
inline constexpr size_t kReplyRecordHeadBytes = kReplyRecordPrefix.size() + kReplyRecordIdBytes;

inline bool is_reply_record(KeyView key) {
  return key.size() >= kReplyRecordHeadBytes && key.starts_with(kReplyRecordPrefix);
}

// Requires: is_reply_record().
inline KeyView owner_of_record(KeyView record) {
  return {record.bytes().substr(kReplyRecordHeadBytes), record.database()};
}

// Requires: the id has kReplyRecordIdBytes.
inline Key reply_record_of(KeyView owner, BytesView id) {
  return {Bytes(kReplyRecordPrefix).append(id).append(owner.bytes()), owner.database()};
}

}  // namespace atolldb
