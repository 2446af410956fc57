#pragma once
// An exchange by difference leaves out equal leaves (rule 16 of docs/internals/data-model.md). The receiver
// sends a sum for each leaf of its hash tree; the sender names those that are equal, and sends the rows of
// the others.

#include <bitset>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/placement.h"
#include "crdt/causality/dot_set.h"

namespace atolldb::crdt {

using Leaves = std::bitset<kTreeLeaves>;

// One sum for each leaf, over all that must be equal there.
using LeafSums = std::vector<uint64_t>;

struct Difference {
  Leaves equal;  // leaves of which the exchange does not speak
  DotSet had;    // the receiver's clock when it said what it has in them; empty: the exchange is complete
  // The sums that it sent. Empty: they are not known any more, for its process has restarted.
  LeafSums sums = {};
};

// 32 bytes, the first leaf's bit first. Another number of bytes names no leaf.
Bytes to_bytes(const Leaves& leaves);
Leaves leaves_of(BytesView bytes);
// 8 bytes for each leaf. Anything else is read as no sums.
Bytes to_bytes(const LeafSums& sums);
LeafSums sums_of(BytesView bytes);

// Equal clocks have equal hashes.
uint64_t hash_of_clock(const DotSet& clock);

}  // namespace atolldb::crdt
