#pragma once
// An increment with W = 1 that a replica hands off as a hint after leaving the ring (rule 41 of
// docs/internals/replication.md). The increment keeps its dot and its running total, which includes its
// actor's earlier increments. The partition may meanwhile have deleted those, and forgotten the delete.

#include <algorithm>
#include <optional>

#include "crdt/base/big_endian.h"
#include "crdt/replica/key_rows.h"

namespace atolldb::region {

class LateIncrement {
 public:
  // Returns nothing if the update is not an increment. `delta` must outlive the returned object.
  static std::optional<LateIncrement> of(crdt::Delta& delta) {
    for (crdt::Part& part : delta.parts)
      if (const auto total = std::ranges::find_if(part.live, &crdt::Live::is_total); total != part.live.end())
        return LateIncrement(delta.key, part, *total);
    return std::nullopt;
  }

  // Requires: the replica has merged the increment.
  bool is_deleted_at(const crdt::Replica& data) const { return !counts_at(data, total_.dot.counter); }

  // Returns whether the running total contains increments that the replica has deleted. Requires: the replica
  // has all updates that the increment depends on.
  bool contains_deleted(const crdt::Replica& data) const {
    return previous() != 0 && !counts_at(data, previous());
  }

  // Returns the running total before this increment, as 16 bytes. Subtracting the amount would not do,
  // because decimal sums are rounded. Requires: the replica has created the increment, but has not merged it
  // yet.
  Bytes sum_before_at(const crdt::Replica& data) const {
    Uint128 sum = 0;
    const crdt::Row row = previous() == 0 ? crdt::Row() : crdt::KeyRows(data, key_).stored(part_.name);
    for (const crdt::Live& live : row.live)
      if (live.is_total() && live.dot.actor == total_.dot.actor) sum = static_cast<Uint128>(live.sum);
    Bytes out;
    for (const int shift : {64, 0}) append_big_endian(out, static_cast<uint64_t>(sum >> shift));
    return out;
  }

  // Marks the earlier increments as deleted (adds their baseline), so that only this increment counts.
  void exclude_earlier(BytesView sum_before) {
    Uint128 sum = 0;
    for (const char byte : sum_before) sum = sum << 8 | static_cast<unsigned char>(byte);
    const crdt::Baseline baseline{previous(), static_cast<Int128>(sum)};
    if (crdt::is_item(part_.name.tag))
      crdt::join_baseline(part_.baselines, total_.dot.actor, baseline);
    else
      part_.baseline = crdt::later(part_.baseline, baseline);
  }

 private:
  LateIncrement(KeyView key, crdt::Part& part, const crdt::Live& total)
      : key_(key), part_(part), total_(total) {}

  // Returns the dot counter of the previous increment in the same running total, or 0.
  uint64_t previous() const { return part_.after.empty() ? part_.after_add : part_.after.front().counter; }

  bool counts_at(const crdt::Replica& data, uint64_t counter) const {
    const Actor& actor = total_.dot.actor;
    const crdt::Row row = crdt::KeyRows(data, key_).stored(part_.name);
    const auto baseline = crdt::later(row.baseline, crdt::baseline_of(row.baselines, actor));
    if (baseline && baseline->counter >= counter) return false;
    return std::ranges::any_of(row.live, [&](const crdt::Live& live) {
      return live.is_total() && live.dot.actor == actor && live.started <= counter &&
             counter <= live.dot.counter;
    });
  }

  KeyView key_;
  crdt::Part& part_;
  const crdt::Live& total_;
};

}  // namespace atolldb::region
