#pragma once
// Checks that a counter includes the number that a backup has saved (docs/internals/backup.md). The check
// does not use the code with which a put-back computes what to write, so that it does not share its faults.

#include "crdt/causality/hlc.h"
#include "crdt/deltas/delta.h"
#include "crdt/rows/row.h"

namespace atolldb::tools::backup {

struct SavedNumber {
  Bytes text;
  crdt::Hlc stamp;            // A put-back gives the number this timestamp.
  crdt::NamedContext totals;  // The number includes these.

  // Whether the restored value and the saved increments that still count do not add up to the number.
  // The answer is false if the counter has a value of its own, or if its totals do not tell.
  bool is_wrong_in(const crdt::Row& counter) const;
};

}  // namespace atolldb::tools::backup
