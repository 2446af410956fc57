#pragma once
// Lists: sequences whose items have fixed, densely ordered ids (Logoot; Weiss, Urso and Molli, 2009), and
// observed-remove semantics. Each item is a row, and the order of the rows is the order of the list, so
// either end is reached in constant time. An item is a register without totals: concurrent LSETs leave
// siblings. tests/model/list_model.py is the executable specification.
//
// An index counts from 0 at the left end, or from -1 at the right end. Every function returns
// Errc::wrong_type if the key has another type, and Errc::too_large for a key or value that exceeds its
// limit. A mutator changes nothing; it returns the update under the fresh `dot`.

#include <optional>
#include <vector>

#include "crdt/replica/data_type.h"
#include "crdt/types/registers/register.h"

namespace atolldb::crdt::lists {

extern const CollectionType& kType;
extern const PieceType& kPieces;

enum class End : uint8_t { left, right };

// The most items that one call pushes, or removes without returning them. Their update is made in one event.
inline constexpr size_t kChangedMax = 300'000;
// The most items that one call finds.
inline constexpr size_t kItemsMax = 1U << 20;
// The most items that one call returns. A page also ends with the item that takes it to kPageBytes.
inline constexpr size_t kReturnedMax = 65'536, kPageBytes = 8U << 20;
inline constexpr size_t kPoppedBytesMax = kValueBytesMax;

// Both indexes are included, and may lie beyond the ends.
struct Range {
  int64_t first = 0, last = -1;
};

// -- Reading (list_reads.cc)

Result<uint64_t> count(Replica& replica, KeyView name);
Result<std::optional<Bytes>> get(Replica& replica, KeyView name, int64_t index);

struct Page {
  std::vector<Bytes> items;
  Bytes next;           // the cursor of the next page; empty after the last page
  uint64_t length = 0;  // of the list
};
// Returns up to `limit` items of the range, or goes on behind `cursor` if that is not empty. Errc::invalid.
// With `prefers_whole`, the first page of a range of more than `limit` items has only one item.
Result<Page> page(Replica& replica, KeyView name, const Range& range, BytesView cursor, size_t limit,
                  bool prefers_whole = false);

struct Search {
  End from = End::left;
  uint64_t skipped = 0;          // matches before the first one that is returned
  uint64_t wanted = UINT64_MAX;  // matches
  uint64_t compared = UINT64_MAX;
};
// Returns the indexes of the items that equal `value`, counted from the left.
Result<std::vector<uint64_t>> find(Replica& replica, KeyView name, BytesView value, const Search& search);

// Conflicts name an item by its row id in hexadecimal, as if it were a field.
std::optional<RowName> row_of_field(BytesView field);
Result<Siblings> siblings(Replica& replica, KeyView name, BytesView field);

// -- Writing (list_writes.cc)

// The writer of one update.
struct Writing {
  KeyView key;
  Dot dot;
  Hlc hlc;
  // The same update has deleted the key, so the new items form a version (crdt/replica/list_versions.h).
  bool is_whole = false;
};

// Mutation::count is the new length.
Result<Mutation> push(Replica& replica, const Writing& by, End end, const std::vector<BytesView>& values,
                      bool only_if_exists = false);
// Mutation::values are the removed items, and `found` says whether the key existed.
Result<Mutation> pop(Replica& replica, const Writing& by, End end, uint64_t wanted);
// Mutation::value is the item, if `found`. The item gets a new id.
Result<Mutation> move(Replica& replica, const Writing& by, End from, End to);
// Errc::not_found: there is no such key or item.
Result<Mutation> set(Replica& replica, const Writing& by, int64_t index, BytesView value);
// Replaces the siblings that `named` lists, and keeps the others (rule 3). Errc::not_found: the item is gone.
Result<Mutation> set_with_context(Replica& replica, const Writing& by, BytesView field, BytesView value,
                                  const NamedContext& named);
// Inserts on that `side` of the first item that equals `pivot`. Mutation::count is the new length, 0 without
// a key, or -1 without a pivot. Errc::too_large: no position is left between the two neighbours.
Result<Mutation> insert(Replica& replica, const Writing& by, End side, BytesView pivot, BytesView value);
// Removes the first `wanted` items that equal `value`. Mutation::count is their number.
// With a cursor, which is empty at first, the call examines one portion of the list. Mutation::value is then
// the next cursor, or empty at the end.
Result<Mutation> remove(Replica& replica, const Writing& by, End from, uint64_t wanted, BytesView value,
                        std::optional<BytesView> cursor = std::nullopt);
// Removes all items outside the range. Mutation::count is their number.
Result<Mutation> trim(Replica& replica, const Writing& by, const Range& kept);

}  // namespace atolldb::crdt::lists
