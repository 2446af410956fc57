#pragma once
// A *draft* buffers the writes of a script or transaction to one key, and turns them into one update
// (docs/internals/data-model.md, Several writes as one update). The underlying replica does not change.
//
// Each write is built and merged as usual, under a provisional dot, in a private replica whose rows overlay
// the stored rows. The final update has one dot. It supersedes whatever any of the writes superseded, and
// adds the values that remain after the last write.
//
// A draft of more than Origin::packed_from rows is *large*. It spills its items into compressed blocks, and
// its update has packed items. An item that the writes have changed is either in `seen_` or in `spilled_`.

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "crdt/deltas/packed_items.h"
#include "crdt/replica/data_type.h"
#include "crdt/replica/replica.h"
#include "crdt/rows/changed_rows.h"
#include "crdt/rows/index_changes.h"
#include "crdt/rows/row_gaps.h"
#include "crdt/rows/spilled_items.h"

namespace atolldb::crdt {

// Replaces the provisional dots in the delta of one key, which are those from `first` on, by `dot`.
void give_final_dot(Delta& delta, const Dot& first, const Dot& dot);

// The progress of a clear whose items go in portions. It stays valid while only those portions change the
// key.
struct ClearProgress {
  bool spares_values = false;  // The portions take only the rows without a live dot.
  size_t collection = 0;       // This is an index in kCollections.
  Bytes next = {};             // The next portion begins at this row, or else with the collection.
  std::map<RowTag, std::set<RowId>> left = {};  // The clear itself has to visit these items.
  bool has_stored_item = false, has_shown_item = false;
  bool journals = false;  // The portions also take the items that need journal records.
  // These two describe the portions since the caller has last reset them.
  size_t update_bytes = 0;
  bool has_journalled = false;
};

class Draft final : private Rows {
 public:
  // A callback for each row that is read or written; `row` is empty if the row is absent. If the callback
  // returns false, walks end early, and the draft must be discarded.
  using Meter = std::function<bool(BytesView row, bool written)>;

  // `replica` must outlive the draft, and merge no update of the key meanwhile. `dot` is the first
  // provisional dot: its actor must issue neither this dot nor a higher one while the draft exists.
  Draft(const Replica& replica, KeyView key, const Dot& dot, DotSharing sharing, Meter meter);
  Draft(const Draft&) = delete;
  Draft& operator=(const Draft&) = delete;

  // Returns the private replica. Callers read from it, and run mutators on it with next_dot().
  Replica& data() { return *data_; }
  Dot next_dot() const { return {dot_.actor, dot_.counter + writes_}; }
  void apply(const Delta& delta);
  // Applies a write that sets or deletes the whole key. Earlier writes leave no trace.
  void replace(const Delta& delta);
  // Does the work of a clear in advance for up to `rows` items, and returns true at the end. The next write
  // must be that clear, and the draft must not be read before it.
  bool prepare_clear(ClearProgress& progress, size_t rows);
  // Returns the latest expiry time of the values that the draft has hidden as expired, or 0.
  uint64_t passed() const { return std::max(passed_, data_->passed()); }

  // Returns the combined update under `dot`, an unused dot of the draft's actor, or nothing without writes.
  std::optional<Delta> update(const Dot& dot);
  std::optional<Delta> update() { return update(dot_); }
  // Does the work of update() in advance for up to `rows` rows, and frees their memory. Returns whether all
  // rows are done. Afterwards the draft cannot be read or written, and update() may be called only once.
  bool prepare_update(size_t rows);
  // Frees up to `rows` rows of a draft that is being discarded. Returns whether all rows are freed.
  bool discard(size_t rows);
  // How many rows the update would change.
  size_t rows_changed() const { return prepared_.size() + seen_.size() + spilled_.size() + packer_.size(); }
  bool is_large() const { return is_large_; }
  // Returns whether the update needs no new disk space. A large draft may wrongly return false.
  bool only_removes();
  const SpilledItems& spilled() const { return spilled_; }

 private:
  bool get(BytesView row_key, Bytes& row) override;
  void put(BytesView row_key, Bytes&& row, bool is_new) override;
  void erase(BytesView row_key) override;
  void walk(BytesView from, BytesView to, const std::function<bool(BytesView, BytesView)>& visit) override;
  void skim(BytesView from, BytesView to, const Visitor& visit) override;
  void walk_summaries(BytesView from, BytesView to, const Visitor& visit) override;
  BytesView view_chunk(BytesView row_key, size_t& offset) override;
  void walk_live(BytesView prefix, BytesView from, BytesView to, const Visitor& visit) override;
  void walk_back(BytesView from, BytesView to, const Visitor& visit) override;
  void walk_live_back(BytesView prefix, BytesView from, BytesView to, const Visitor& visit) override;
  std::optional<SinceClear> since_clear(BytesView prefix, const Actor& actor) override;

  template <bool kOutlines>
  void skim_over(BytesView from, BytesView to, const Visitor& visit);
  template <bool kOutlines>
  void skim_beneath(BytesView from, BytesView to, const Visitor& visit);
  bool get_beneath(BytesView row_key, Bytes& row) const;
  bool read_unmetered(BytesView row_key, Bytes& row) const;
  void postpone_indexing(BytesView row_key, bool is_new, size_t row_bytes);
  void index_members();
  void index_long_members();
  bool count(BytesView row_key, BytesView row, bool written) const;
  bool is_idle(BytesView row_key, BytesView row) const;
  template <bool kBack, bool kLive, bool kOutlines = false, typename WalkStored>
  void walk_over(BytesView from, BytesView to, const Visitor& visit, const WalkStored& walk_stored);
  void begin();
  bool is_own(const Dot& dot) const { return dot.actor == dot_.actor && dot.counter >= dot_.counter; }
  std::optional<Baseline> before_own_adds(const Part& seen) const;
  Part part_for(const Part& seen) const;
  void spill();
  void unspill(const Bytes& key, SpilledItems::Item&& item);
  void unspill_rows_of(const Delta& delta);
  size_t pack_first_spilled();
  bool clear_portion(const KeyState& key, ClearProgress& progress, size_t rows);
  void note_cleared(const Delta& delta);

  const Replica& replica_;
  const Key key_;
  const KeyRows stored_;  // the key in `replica_`
  const Dot dot_;
  const DotSharing sharing_;
  const Meter meter_;
  // Each command begins with a walk over the first rows of the key, so the draft keeps what is stored there.
  struct FirstRows {
    std::vector<std::pair<Bytes, Bytes>> rows;
    bool are_all = true;

    bool reaches(BytesView row_key) const {
      return are_all || (!rows.empty() && row_key <= rows.back().first);
    }
    template <typename WalkStored>
    void walk(BytesView from, BytesView to, const Visitor& visit, const WalkStored& walk_stored) const;
  };
  std::optional<FirstRows> first_stored_;
  ChangedRows rows_;         // An erased row has an empty value, so that walks can count it.
  RowGaps erased_;           // ranges without rows
  RowGaps idle_;             // ranges without live items
  UnindexedRows unindexed_;  // the changed members that the index of a sorted set does not reflect yet
  bool is_indexing_ = false;
  std::unique_ptr<Replica> data_;
  std::map<RowName, Part> seen_;  // for each row, the dots and baselines that the writes had seen
  std::vector<Part> prepared_;    // the parts that prepare_update() has built and taken out of `seen_`
  bool closes_timers_ = false;
  DotSet after_;  // the updates that the writes must follow
  uint64_t writes_ = 0, passed_ = 0;

  SpilledItems spilled_{stored_.prefix()};  // These items lie beneath `rows_`.
  std::vector<RowId> long_members_;         // The index still lacks these new members.
  ItemPacker packer_;
  uint64_t portions_ = 0;    // So many of the writes come from prepare_clear().
  uint64_t cleared_at_ = 0;  // This was `writes_` when prepare_clear() ended.
  bool has_added_ = false;
  bool is_large_ = false, is_packing_ = false, has_cleared_stored_ = false;
};

}  // namespace atolldb::crdt
