#pragma once
// A conflict: a value that some update wrote and that a plain read of its key does not show. It is *open*
// while it stands behind the value that is shown, and *lost* once an update overwrote it without having seen
// it; then the conflict journal has it.

#include <optional>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/causality/hlc.h"
#include "crdt/deltas/delta.h"
#include "crdt/rows/row_key.h"

namespace atolldb::crdt {

struct Conflict {
  bool lost = false;
  bool has_expired = false;  // An EXPIRE that had not seen the value has removed it.
  RowTag row{};  // the tag of the row that holds or held the value; its data type restores the conflict
  Hidden what = Hidden::value;
  std::optional<Bytes> field;  // of a map, that holds the value
  Bytes value;                 // none of a whole set or map
  Dot dot;                     // the update that wrote it; of a whole set or map one of them
  Hlc hlc;                     // of a value that was set; the others have no time
  uint64_t until_ms = kNever;  // when the value expires
  std::vector<Dot> by;         // of a lost one: the updates that overwrote it; of an open sum: the other adds
  // The value that a read shows in its place now, and the update that wrote it. Empty where there is none.
  Bytes shown;
  Dot shown_dot;
  Hlc shown_hlc;
};

// The conflicts that an update wrote down because it overwrote values unseen; without the values.
std::vector<Conflict> written_down(const std::vector<Part>& parts);

// The row of the journal that a conflict has, or will have when it is overwritten unseen. Requires: it is no
// whole set or map.
RowName record_row(const Conflict& conflict);

}  // namespace atolldb::crdt
