#pragma once
// Names the hidden keys that hold the prepared updates and the decisions of transactions across groups (rule
// 108, "One commit across groups", in docs/internals/replication/commit.md).
//
// Such a key is a reply record (reply_records.h) with an inverted mark, so it is hidden in the same way, and
// lies in its owner's group. Its id consists of the transaction's id and the number of a chunk. The records
// of a partition have its lowest hashes, so that a new coordinator finds them with one short walk.

#include <cstdint>

#include "crdt/base/reply_records.h"

namespace atolldb {

inline constexpr size_t kTransactionIdBytes = 9;
// The records have this many hashes, from the partition's first hash on.
inline constexpr uint64_t kTransactionRecordHashes = uint64_t{1} << 24;

bool is_transaction_record(KeyView key);
// Requires: the id has kTransactionIdBytes.
Key transaction_record_of(KeyView owner, BytesView transaction_id, uint8_t chunk = 0);

// These two require is_transaction_record().
inline BytesView transaction_id_in(KeyView record) {
  return record.bytes().substr(kReplyRecordPrefix.size(), kTransactionIdBytes);
}
inline uint8_t chunk_number_in(KeyView record) {
  return static_cast<uint8_t>(record.bytes()[kReplyRecordPrefix.size() + kTransactionIdBytes]);
}

}  // namespace atolldb
