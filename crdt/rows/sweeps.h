#pragma once
// The clears in steps that one replica has under way (docs/internals/data-model.md, Clears in steps). A
// replica merges the clear of a large collection by remembering the dots that the clear has seen. Those dots
// no longer count in the collection's rows, and Replica::sweep() removes them in bounded steps.
//
// Erasing the range in the memtable instead would lose what the clear had not seen, and nobody would know the
// sum of the erased rows' digests.
//
// Invariants:
// - Whoever reads an item row passes it through strip(), so the rows seem to have gone at once.
// - A cleared dot is in the version vector or in the header's retained context, and both keep it from being
//   added again. Cleared dots therefore lie only in rows that existed when the clear was merged.
// - The lists of live rows have a bounded total length.

#include <map>
#include <optional>
#include <set>

#include "crdt/base/bytes.h"
#include "crdt/causality/dot_set.h"
#include "crdt/encoding/wire.h"
#include "crdt/rows/row.h"
#include "crdt/rows/row_key.h"

namespace atolldb::crdt {

struct Sweep {
  DotSet cleared;      // the dots that no longer count; totals are removed by baselines instead
  Bytes cursor;        // the key of the last row that was swept, or empty
  bool again = false;  // Another clear has arrived meanwhile, and needs a second pass.
  // The only rows that may hold a dot which still counts, if they are known. Reads use this list to skip the
  // unswept rows. It is forgotten at a restart, and when it grows too large.
  std::optional<std::set<RowName>> live;

  // Removes the cleared dots from a row, and returns whether it had any. They leave no context in the row,
  // because the header's context applies to all rows.
  bool strip(const RowName& name, Row& row) const;
};

class Sweeps {
 public:
  using ByPrefix = std::map<Bytes, Sweep, std::less<>>;

  bool empty() const { return sweeps_.empty(); }
  const ByPrefix& all() const { return sweeps_; }
  // Returns the sweep of the key with this prefix, or null.
  const Sweep* find(BytesView prefix) const;
  // Applies the key's sweep to a row, if the key has one. Returns whether the row has changed.
  bool strip(BytesView prefix, const RowName& name, Row& row) const;

  // Records a clear that has seen the dots `seen`. It `takes_all` if the replica holds no other dots.
  void begin(const Bytes& prefix, const DotSet& seen, bool takes_all);
  // Records that an item row with a live dot was stored.
  void note_live(BytesView prefix, const RowName& name);
  // These record the progress of the first sweep, which is the one that runs.
  void advance(Bytes&& cursor) { sweeps_.begin()->second.cursor = std::move(cursor); }
  void end_pass();
  // Returns a copy that is limited to one key.
  Sweeps of_key(const Bytes& prefix) const;

  // A checkpoint keeps the sweeps in the replica's state.
  void write(Writer& writer) const;
  static Sweeps read(Reader& reader, PartitionId partition);

 private:
  void forget_live(Sweep& sweep);

  ByPrefix sweeps_;
  size_t live_names_ = 0;  // the total length of the lists of live rows
};

}  // namespace atolldb::crdt
