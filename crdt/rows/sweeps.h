#pragma once
// The background clears, or *sweeps*, of one replica (docs/internals/data-model.md, Clears in steps). To
// merge the clear of a large collection, a replica only records the dots that the clear has seen. Reads
// ignore those dots from then on, and Replica::sweep() erases them in bounded steps.
//
// A range delete in the memtable would not do: it would also erase values that the clear had not seen, and
// the digests of the erased rows could not be subtracted from the Merkle tree.
//
// Invariants:
// - Every reader passes item rows through strip(), so the clear appears to take effect at once.
// - A cleared dot is in the version vector or in the header's retained context, and both keep it from being
//   added again. Cleared dots therefore lie only in rows that existed when the clear was merged.
// - The lists in Sweep::live have a bounded total length.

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
  DotSet cleared;      // the dots that the clears remove; totals are removed by baselines instead
  Bytes cursor;        // the key of the last row that was swept, or empty
  bool again = false;  // Another clear has arrived meanwhile, and needs a second pass.
  // If set, lists all rows that may hold a visible value, so that reads can skip the other, unswept rows. The
  // list is dropped at a restart, and when it grows too large.
  std::optional<std::set<RowName>> live;
  DotSet erased = {};  // A fence also removes the totals with these dots.
  // No item before this row key and the cursor has a live dot. A restart resets it to the first item.
  Bytes first_kept = {};

  // Removes the cleared dots from a row, and returns whether it had any. The dots are not added to the row's
  // context, because the header's context applies to all items.
  bool strip(const RowName& name, Row& row) const;
};

class Sweeps {
 public:
  using ByPrefix = std::map<Bytes, Sweep, std::less<>>;
  static constexpr size_t kLiveNamesMax = 4096;  // This limits the total size of all Sweep::live lists.

  bool empty() const { return sweeps_.empty(); }
  const ByPrefix& all() const { return sweeps_; }
  // Returns the sweep of the key with this prefix, or null.
  const Sweep* find(BytesView prefix) const;
  // Applies the key's sweep to a row, if the key has one. Returns whether the row has changed.
  bool strip(BytesView prefix, const RowName& name, Row& row) const;

  // Records a clear that has seen the dots `seen`. `takes_all` means that the replica holds no other dots.
  void begin(const Bytes& prefix, const DotSet& seen, bool takes_all);
  // Records that a fence has erased the key, whose items hold only dots of `held`.
  void begin_erasure(const Bytes& prefix, const DotSet& held);
  // Records that an item row was stored or erased.
  void note_item(BytesView prefix, const RowName& name, bool is_live);
  // advance() and end_pass() record the progress of the key's sweep.
  // `first_kept` is the row key of the step's first row that still has a live dot, or empty.
  void advance(const Bytes& prefix, Bytes&& cursor, BytesView first_kept);
  void end_pass(const Bytes& prefix);
  // Returns a copy that is limited to one key.
  Sweeps of_key(const Bytes& prefix) const;

  // A checkpoint keeps the sweeps in the replica's state.
  void write(Writer& writer) const;
  static Sweeps read(Reader& reader, PartitionId partition);
  // From format 17 on, the state also has each sweep's `erased`.
  void write_erased(Writer& writer) const;
  void read_erased(Reader& reader);

 private:
  void forget_live(Sweep& sweep);

  ByPrefix sweeps_;
  size_t live_names_ = 0;  // the total length of all Sweep::live lists
};

}  // namespace atolldb::crdt
