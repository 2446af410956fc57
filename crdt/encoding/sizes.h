#pragma once
// Sizes that every edge keeps to, so that what one path takes no other refuses.

#include <cstddef>

#include "crdt/base/key.h"

namespace atolldb::crdt {

using atolldb::kElementBytesMax;
using atolldb::kKeyBytesMax;
inline constexpr size_t kValueBytesMax = 16u << 20;
// Returns the bytes of a field's name that count toward the size of each of the field's values. A name and a
// value then fit into one frame, and all concurrent values fit into one delta as journal records.
constexpr size_t counted_name_bytes(size_t name_bytes) {
  return name_bytes > kShortElementBytesMax ? name_bytes - kShortElementBytesMax : 0;
}
// Values that a set with context leaves standing beside its own, in number and with it in bytes: so much is
// the share of one region in what stands at a key.
inline constexpr size_t kSiblingsMax = 1000;
inline constexpr size_t kSiblingsBytesMax = kValueBytesMax;
// Of a key's conflict journal; the oldest records go.
inline constexpr size_t kJournalRecordsMax = 1000;
inline constexpr size_t kJournalBytesMax = 8u << 20;
// The concurrent values of one key or field, from all regions together (region/core/state/value_share.h).
inline constexpr size_t kRowValuesBytesMax = 7 * kSiblingsBytesMax;
// An update that replaces all concurrent values of a key takes them along into the journal.
// Log records, rows and frames between nodes hold this, and what is told beside it.
inline constexpr size_t kDeltaBytesMax = kRowValuesBytesMax + (16u << 20);
// Of a set that one update stores over whatever is there: merging it is one event.
inline constexpr size_t kStoredMembersMax = 65'536;
// Collections of more rows are cleared in steps (crdt/rows/sweeps.h).
inline constexpr size_t kClearedAtOnceMax = 1000;

}  // namespace atolldb::crdt
