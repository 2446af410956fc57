#pragma once
// Decides which expiry time counts for each value of one key, and which values have expired at a given time
// (rule 1 of tests/model/EXPIRY.md). Each value has an expiry time of its own. Timers in the key's string row
// override that time for the values that they reach.
//
// A key that is written after it has expired begins a new *life*. The values and timers of earlier lives stay
// in the rows until no region can extend their TTL, so this class also keeps the lives of a key apart.

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "crdt/causality/dot_set.h"
#include "crdt/rows/item_writes.h"
#include "crdt/rows/row.h"

namespace atolldb::crdt {

// False, except under the canary that lets the timer of a counter outlive a SET and take later increments.
bool timers_outlive_writes();

// Whether a timer without names reaches the value only while the key holds the timer's anchor.
bool depends_on_anchor(const Timer& timer, const Live& l);

// Whether `l` is a sibling of a string that has no TTL, and takes the TTL that is given to the write `root`.
inline bool has_root(const Live& l, const Dot& root) { return l.until_ms == kNever && l.builds_on(root); }

class Lifetimes {
 public:
  // Reports whether a timer is anchored, which means that no concurrent update has deleted the key. It is
  // called only for values that the timer's writer had not seen, and at most once for each timer.
  using HoldsAnchor = std::function<bool(const TimerScope&)>;

  Lifetimes() = default;
  // `string` is the key's stored string row. Its `rootless` heads pass their TTLs only to each other, because
  // a cleanup may remove them at any time (rule 84 of docs/internals/replication.md).
  Lifetimes(const Row& string, uint64_t now_ms, HoldsAnchor holds_anchor,
            const std::vector<Dot>& rootless = {});

  // The timers are sorted by `since`.
  const std::vector<Timer>& timers() const { return timers_; }
  bool has_passed(uint64_t until_ms) const { return until_ms <= now_ms_; }
  bool is_in_force(const Timer& timer) const { return !has_passed(timer.until_ms); }
  // Returns the latest expiry time that timers give to items, or nothing if there are no such timers.
  std::optional<uint64_t> of_items() const;
  // Whether items may outlive of_items(), because the anchor of the latest timer is gone.
  bool items_may_outlive() const;
  // Returns the latest expiry time among the timers of items that have passed, or 0 if none has passed.
  uint64_t items_ended_at() const;
  // Whether all the summarized items have expired, and none of them needs a journal record.
  bool have_expired(const ItemWrites& items) const;
  // Like have_expired(), but the items may need journal records.
  bool have_ended(const ItemWrites& items) const;

  struct Expiry {
    uint64_t until_ms = kNever;
    // True if the time comes from timers whose writers had not seen the value, and the value's writer had
    // expected a later time. The removal of such a value writes a journal record.
    bool is_concurrent = false;
    // A total can include increments from earlier lives. These fields give their sum and their expiry time.
    std::optional<Baseline> expired_sum = {};
    uint64_t expired_sum_ms = 0;
    // `until_ms` is the earlier of these times, which the TTLs of the key and of the field give.
    uint64_t of_key_ms = kNever, of_field_ms = kNever;
  };
  // `l` is a live dot of the stored row.
  Expiry expiry_of(RowTag tag, const Row& row, const Live& l) const;
  // Whether the timers alone would have ended the value, whatever siblings keep it alive.
  bool timers_have_ended(RowTag tag, const Live& l) const;

  // Takes timers and expired values out of a stored row, and gives the other values the expiry time that
  // counts. An expired sum becomes the total's baseline. Other dots that the replica's `clock` lacks go to
  // the row's context. Returns whether the row differs from the stored row.
  bool strip(const RowName& name, Row& row, const DotSet& clock);
  // Returns the latest expiry time of what strip() has taken out, or 0.
  uint64_t passed() const { return passed_; }

 private:
  struct Sibling {
    Dot dot;
    Hlc hlc;
    uint64_t until_ms = kNever, renewed_ms = 0, since_ms = 0;
    uint64_t kin = 0;  // Unless this is 0, the siblings with the same number are read as one value.
    bool is_reached_by_root = false;  // Timers apply to the sibling, although none of them has seen it.
    bool is_rootless = false;

    bool affects(const Sibling& other) const {
      return !is_rootless || (other.is_rootless && kin == other.kin);
    }
  };
  // An `unanchored` timer would be `concurrent` if the key still held its anchor.
  enum class Reach : uint8_t { none, known, concurrent, unanchored };

  bool name_by_root(const Row& string, size_t sibling);
  bool name_created(const Row& string, size_t sibling);
  bool is_anchored(size_t timer) const;
  Reach reach(size_t timer, RowTag tag, const Live& l) const;
  std::optional<Expiry> latest_timer(RowTag tag, const Live& l, uint64_t shortened_to_ms) const;
  std::optional<Expiry> given_by_timers(RowTag tag, const Live& l) const;
  Expiry expiry_by_key(RowTag tag, const Row& row, const Live& l) const;
  Expiry expiry_of_value(RowTag tag, const Live& l) const;
  Expiry expiry_by_timers(RowTag tag, const Live& l) const;
  uint64_t named_end(const Dot& sibling, uint64_t own_ms) const;
  uint64_t extended_end(const Sibling& sibling) const;

  uint64_t now_ms_ = 0, passed_ = 0;
  std::vector<Timer> timers_;
  std::vector<Sibling> siblings_;  // listed only if there are timers or several siblings
  HoldsAnchor holds_anchor_;
  mutable std::vector<std::optional<bool>> anchored_;  // the answers of holds_anchor_, by timer
};

}  // namespace atolldb::crdt
