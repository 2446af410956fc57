#pragma once
// The names of rows, and their keys in the store (docs/internals/formats/row.md):
//
//   partition 2 | SipHash of the key 8 | database and key length 2 | key 0..480 | tag 1 | id 16
//   (numbers big-endian; the database has 4 bits, the length 12)
//   `------------------- prefix: all rows of a key ---------------'
//
// A long key has kLongKeyMark in place of its length, and its fingerprint in place of its bytes
// (long_keys.h).
//
// Row order is tree order: partitions, then hashes, then keys. Within a key the tags put what a point read
// needs first. The store appends a chunk number of its own.

#include <algorithm>
#include <array>
#include <compare>
#include <cstdint>
#include <cstring>
#include <optional>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/key.h"
#include "crdt/base/placement.h"
#include "crdt/encoding/sizes.h"
#include "crdt/rows/catalog.h"

namespace atolldb::crdt {

using RowId = std::array<char, 16>;

// The id of an item that is named by its bytes: their XXH3-128, big-endian.
RowId hashed_id(BytesView item);
// Returns the id after which a walk must begin in order to include `id`.
Bytes id_before(RowId id);
// Returns evenly distributed bits of an item's row key, by which a collection can be sampled.
uint16_t sample_bits(BytesView row_key);
// The id of a row that is named by a packed actor or dot.
template <size_t kSize>
RowId padded_id(const std::array<char, kSize>& packed) {
  static_assert(kSize <= sizeof(RowId));
  RowId id{};
  std::copy(packed.begin(), packed.end(), id.begin());
  return id;
}

// A row within its key. Ordered as row keys are: as bytes.
struct RowName {
  RowTag tag{};
  RowId id{};
  friend bool operator==(const RowName&, const RowName&) = default;
  friend std::strong_ordering operator<=>(const RowName& a, const RowName& b) {
    if (a.tag != b.tag) return a.tag <=> b.tag;
    return std::memcmp(a.id.data(), b.id.data(), a.id.size()) <=> 0;
  }
};

constexpr RowName header_row() { return {RowTag::header, {}}; }
constexpr RowName string_row() { return {RowTag::string, {}}; }
// Of a string's sibling or total. One update may add many elements or set many fields, so that of theirs the
// id is XXH3-128 of the element or of the field's name, seeded with the dot's XXH3-64.
RowName journal_row(const Dot& loser);
RowName journal_row(const Dot& loser, BytesView item);

inline constexpr size_t kLongKeyMark = kShortKeyBytesMax + 1, kFingerprintBytes = 12;
// Returns the length of a long key and a second hash. With KeyPlace::hash, these identify the key.
Bytes fingerprint_of(uint64_t hash, KeyView key);
size_t size_in_fingerprint(BytesView fingerprint);
// Returns the size of the key or fingerprint in a row key, from the two bytes before it.
constexpr size_t key_size_of(uint64_t database_and_size) {
  const size_t size = database_and_size & 0xfff;
  return size == kLongKeyMark ? kFingerprintBytes : size;
}
// Requires: `prefix` begins with the prefix of a key.
constexpr bool is_of_long_key(BytesView prefix) {
  return static_cast<uint8_t>(prefix[11]) == (kLongKeyMark & 0xff) && (prefix[10] & 0xf) == kLongKeyMark >> 8;
}
// Returns the key in a prefix, or the fingerprint and the database of a long key.
KeyView key_in(BytesView prefix);
// Returns the prefix of a long key, given what key_in() returns for it.
Bytes long_key_prefix(const KeyPlace& place, KeyView fingerprint);

// Where all journal records of a key begin.
constexpr RowName journal_place() { return {RowTag::journal, {}}; }
// Returns whether the row key names a journal record.
inline bool is_in_journal(BytesView row_key) {
  return row_key.size() > sizeof(RowId) &&
         row_key[row_key.size() - sizeof(RowId) - 1] == static_cast<char>(RowTag::journal);
}
// Of a total's name.
Actor actor_of(const RowName& total);

// What all rows of a key begin with. All of them lie from the prefix up to key_end(prefix).
// The partition and the hash, with which the key's prefix begins.
std::array<char, 10> key_head(const KeyPlace& place);
Bytes key_prefix(const KeyPlace& place, KeyView key);
Bytes key_end(BytesView prefix);
// Holds both key_prefix() and key_end(). For a short key, it needs no allocation.
class KeyBounds {
 public:
  KeyBounds(const KeyPlace& place, KeyView key);
  BytesView prefix() const { return {bytes_.data(), size_}; }
  BytesView end() const { return {bytes_.data(), size_ + 1}; }

 private:
  std::array<char, 512> bytes_;
  size_t size_ = 0;
};
// Where the rows of one tag begin and end.
Bytes tag_begin(BytesView prefix, RowTag tag);
Bytes tag_end(BytesView prefix, RowTag tag);
// Where the rows of the first collection begin. The rows before them are the header and the key's value.
Bytes items_begin(BytesView prefix);
Bytes row_key(BytesView prefix, const RowName& name);

// All rows of a partition: partition_begin <= row key < partition_end.
Bytes partition_begin(PartitionId partition);
Bytes partition_end(PartitionId partition);
// The nodes of the partition's indexes (sort_indexes.h) lie behind its rows: partition_end <= key <
// indexes_end. They are ordered by the hash of their key, like the rows. The names of long keys are the last
// of these entries, from name_place(partition_begin()) on.
Bytes indexes_end(PartitionId partition);
// Converts a key's prefix to the store key of its name entry, and a bound of rows to a bound of such entries.
Bytes name_place(BytesView place);
// Reverses name_place(). Returns nothing for any other store key.
std::optional<Bytes> prefix_named_at(BytesView store_key);
// Where the indexes begin of the keys whose hash is that in a key's prefix, or in the beginning of a leaf.
Bytes index_place(BytesView place);
bool is_index_node(BytesView store_key);
// Reads the partition from a row key, or from its beginning.
PartitionId partition_of(BytesView row_key);

// All rows of a leaf lie from here up to the next one's beginning. Requires: leaf < kTreeLeaves.
Bytes leaf_begin(const Placement& placement, PartitionId partition, uint32_t leaf);

struct RowKeyParts {
  KeyPlace place;
  BytesView prefix;
  KeyView key;  // Of a long key, this is only the fingerprint; use find_key().
  RowName name;
};
// The views borrow from `row_key`. Nothing: it is no row key.
std::optional<RowKeyParts> parse_row_key(BytesView row_key);
// The name in a row key that the store has handed out.
RowName name_in(BytesView row_key);

}  // namespace atolldb::crdt
