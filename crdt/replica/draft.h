#pragma once
// One key of a replica as it would be after some writes, and the one update that has their effect
// (docs/internals/data-model.md, Several writes as one update). The replica itself stays as it is.
//
// Each write is made and merged as ever, under a provisional dot, in a copy of the replica whose rows lie
// over the stored ones. The update has seen what any of the writes had seen, and adds what is left of them
// under one dot.

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "crdt/replica/data_type.h"
#include "crdt/replica/replica.h"
#include "crdt/rows/changed_rows.h"
#include "crdt/rows/row_window.h"

namespace atolldb::crdt {

class Draft final : private Rows {
 public:
  // Hears of each row that is read or written, which is empty where there is none. False: walks end early,
  // and the draft is of no use any more.
  using Meter = std::function<bool(BytesView row, bool written)>;

  // `replica` outlives the draft, and merges no update of the key meanwhile. `dot` is the first provisional
  // dot: its actor issues neither this dot nor a higher one while the draft exists.
  Draft(const Replica& replica, KeyView key, const Dot& dot, DotSharing sharing, Meter meter);
  Draft(const Draft&) = delete;
  Draft& operator=(const Draft&) = delete;

  // The replica to read from and to call mutators on, with next_dot().
  Replica& data() { return *data_; }
  Dot next_dot() const { return {dot_.actor, dot_.counter + writes_}; }
  void apply(const Delta& delta);
  // Applies a write that sets or deletes the whole key. Earlier writes leave no trace.
  void replace(const Delta& delta);
  // The latest deadline that has made a difference; 0: none has.
  uint64_t passed() const { return std::max(passed_, data_->passed()); }

  // The update under `dot`, a fresh dot of the draft's actor. Nothing: the key is as it was.
  std::optional<Delta> update(const Dot& dot);
  std::optional<Delta> update() { return update(dot_); }
  // Does the work of update() for so many rows in advance, and frees their memory. Returns whether all rows
  // are done. The draft can then no longer be read or written, and yields its update only once.
  bool prepare_update(size_t rows);
  // How many rows the update would change.
  size_t rows_changed() const { return prepared_.size() + seen_.size(); }

 private:
  bool get(BytesView row_key, Bytes& row) override;
  void put(BytesView row_key, Bytes&& row, bool is_new) override;
  void erase(BytesView row_key) override;
  void walk(BytesView from, BytesView to, const std::function<bool(BytesView, BytesView)>& visit) override;
  void walk_live(BytesView prefix, BytesView from, BytesView to, const Visitor& visit) override;
  void walk_back(BytesView from, BytesView to, const Visitor& visit) override;
  void walk_live_back(BytesView prefix, BytesView from, BytesView to, const Visitor& visit) override;
  std::optional<SinceClear> since_clear(BytesView prefix, const Actor& actor) override;

  bool count(BytesView row_key, BytesView row, bool written) const;
  template <bool kBack, typename WalkStored>
  void walk_over(BytesView from, BytesView to, const Visitor& visit, const WalkStored& walk_stored);
  void narrow_list();
  void begin();
  bool is_own(const Dot& dot) const { return dot.actor == dot_.actor && dot.counter >= dot_.counter; }
  std::optional<Baseline> before_own_adds(const RowName& name) const;
  void give_dot(Timer& timer, const Dot& dot) const;
  Part part_for(const Part& seen) const;

  const Replica& replica_;
  const Key key_;
  const KeyRows stored_;  // the key in `replica_`
  const Dot dot_;
  const DotSharing sharing_;
  const Meter meter_;
  ChangedRows rows_;
  RowWindow list_;  // The stored items of the list outside this window have been erased.
  size_t erased_items_ = 0;
  std::unique_ptr<Replica> data_;
  std::map<RowName, Part> seen_;  // what the writes had seen of each row; no values
  std::vector<Part> prepared_;    // the update's first parts, whose rows have left `seen_`
  DotSet after_;                  // the updates that the writes must follow
  uint64_t writes_ = 0, passed_ = 0;
};

}  // namespace atolldb::crdt
