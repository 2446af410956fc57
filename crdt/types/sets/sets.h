#pragma once
// Sets: add-wins observed-remove sets (Shapiro et al., 2011), without tombstones (Bieniusa et al., 2012).
// Each element is a row, so an addition costs the same in a set of ten elements and in a set of a million.
//
// Every function returns Errc::too_large for a key that exceeds its limit, and mutators also for an element.
// All but replace() return Errc::wrong_type if the key has another type. A mutator changes nothing; it
// returns the update under the fresh `dot`.

#include <vector>

#include "crdt/replica/data_type.h"

namespace atolldb::crdt {

RowName element_row(BytesView element);

namespace sets {

extern const CollectionType& kType;
extern const PieceType& kPieces;

Result<bool> contains(Replica& replica, KeyView name, BytesView element);
Result<uint64_t> count(Replica& replica, KeyView name);

struct Members {
  std::vector<Bytes> elements;
  Bytes next;  // the position at which the next page begins; empty after the last page
};
// Returns a page of elements in row order, from behind the position `after`, or from the start if that is
// empty. The page ends with `limit` elements, or once they have `bytes_max` bytes (but see may_end_page()).
Result<Members> members(Replica& replica, KeyView name, BytesView after, size_t limit,
                        size_t bytes_max = 8u << 20);

Result<Mutation> add(Replica& replica, KeyView name, const std::vector<BytesView>& elements, const Dot& dot,
                     Hlc hlc);
Result<Mutation> remove(Replica& replica, KeyView name, const std::vector<BytesView>& elements,
                        const Dot& dot, Hlc hlc);
// Replaces everything that the key holds, of any type, with this set. With more than `parts_max` elements,
// the delta may be an outline, which holds views of them.
Result<Mutation> replace(Replica& replica, KeyView name, const std::vector<BytesView>& elements,
                         const Dot& dot, Hlc hlc, size_t parts_max = SIZE_MAX);

}  // namespace sets

}  // namespace atolldb::crdt
