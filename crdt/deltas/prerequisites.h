#pragma once
// An update of a transaction can name updates of other partitions as its *prerequisites*. Another region
// takes the update only when it has committed those (rule 117 of docs/internals/replication.md). The
// prerequisites are an envelope around the encoded update (docs/internals/formats/delta.md), and no merge
// depends on them.

#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"

namespace atolldb::crdt {

struct Prerequisite {
  PartitionId partition{};
  Dot dot;
  friend bool operator==(const Prerequisite&, const Prerequisite&) = default;
  void fields(auto& io) { io(partition, dot); }
};
using Prerequisites = std::vector<Prerequisite>;

// This is the beginning of the envelope: an array of three fields, and the version 6.
inline constexpr BytesView kPrerequisitesHead = "\x93\x06";
inline bool has_prerequisites(BytesView update) { return update.starts_with(kPrerequisitesHead); }

// Puts the envelope around an encoded update, unless the list is empty. Returns false, and changes nothing,
// if the result would exceed the size of an update.
[[nodiscard]] bool add_prerequisites(const Prerequisites& prerequisites, Bytes& update);
// The receiver of an update empties its list of prerequisites if a sync has brought one of them, because that
// sync may lack the moved data. Every replica then keeps what the update removes.
Bytes as_unordered(BytesView update);
inline constexpr BytesView kUnorderedHead = "\x93\x06\x90";
inline bool is_unordered(BytesView update) { return update.starts_with(kUnorderedHead); }
// Returns an empty list if the update has no valid envelope.
Prerequisites prerequisites_of(BytesView update);
// Returns the update inside the envelope, or no bytes if the envelope is broken. Requires:
// has_prerequisites().
BytesView enclosed_update(BytesView envelope);
inline BytesView without_prerequisites(BytesView update) {
  return has_prerequisites(update) ? enclosed_update(update) : update;
}

}  // namespace atolldb::crdt
