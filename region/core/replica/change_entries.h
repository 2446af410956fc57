#pragma once
// The entries of a ChangeIndex, one for each update (docs/internals/formats/records.md).

#include <optional>
#include <vector>

#include "crdt/encoding/wire.h"
#include "crdt/replica/replica.h"

namespace atolldb::region {

// The keys of an update with more rows are reported whole, so that its entry stays small.
inline constexpr size_t kNamedRowsMax = 5'000;

// An entry whose update has erased a range of a cache begins with this key, which no reader is shown. The
// keys that the replica had in the range follow. Another replica may have had other keys there.
inline constexpr BytesView kErasedRangeMark = "atoll:topology:erased-range";

// Describes the changes that an update has made to one key. The views borrow from the block.
struct KeyOfChange {
  KeyView key;
  // From this time on, the key has to be reported whole, because expiry may have made a reader's copy differ
  // in other rows. The time is 0 for strings and clears, and kNever if no TTL is involved.
  uint64_t whole_from_ms = 0;
  BytesView packed_rows;
  std::vector<crdt::RowName> rows() const;
};

struct ChangeEntry {
  Dot dot;
  std::vector<KeyOfChange> keys;
  std::optional<crdt::Fold> fold;
};

// Decodes the entries of one block.
class ChangeEntries {
 public:
  explicit ChangeEntries(BytesView block) : reader_(block) {}
  // Returns nullptr at the end. The entry is valid until the next call.
  const ChangeEntry* next();

 private:
  crdt::Reader reader_;
  ChangeEntry entry_;
};

inline constexpr size_t kPackedRowBytes = 1 + sizeof(crdt::RowId);
void append_packed(Bytes& out, const crdt::RowName& row);
// Requires that `bytes` has at least kPackedRowBytes.
crdt::RowName unpack_row(BytesView bytes);

// An entry consists of its head, followed by its keys or, if it has no keys, by its fold.
void append_entry_head(Bytes& block, const Dot& dot, bool names_actor, size_t keys);
void append_fold(Bytes& block, const crdt::Fold& fold);
void append_whole_key(Bytes& block, KeyView key);
// Requires that `data` has not merged the section yet, and that the section omits no parts.
void append_section(Bytes& block, const crdt::Replica& data, const crdt::SectionView& section,
                    uint64_t now_ms);

}  // namespace atolldb::region
