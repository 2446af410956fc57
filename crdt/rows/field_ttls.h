#pragma once
// The TTLs of hash fields (rule 10 of tests/model/EXPIRY.md). They depend on nothing but the field's row.
//
// Each value has the expiry time that its field had when the value was written. HEXPIRE and HPERSIST add a
// *field timer*, which overrides that time for the values that it names. A field timer is stored as a
// sibling, so merges, clears and syncs need no rule for it. Its `value` holds the packed dots that it names,
// its `hlc` says since when the field has lived, and its `field_until_ms` is the time that it gives.

#include <algorithm>
#include <optional>
#include <vector>

#include "crdt/rows/row.h"

namespace atolldb::crdt {

inline bool has_field_ttl(const Live& l) {
  return l.is_field_timer || l.field_until_ms != kNever ||
         (!l.earlier.empty() && std::ranges::any_of(l.earlier, &EarlierSum::by_field_ttl));
}
inline bool any_field_ttl(const std::vector<Live>& live) { return std::ranges::any_of(live, has_field_ttl); }

std::vector<Dot> names_in(const Live& timer);
void set_names(Live& timer, std::vector<Dot> names);

// These return when a value of the stored row, or an earlier sum of a total, expires by its field's TTL.
uint64_t field_deadline(const Row& row, const Live& l);
uint64_t field_deadline(const Row& row, const Live& total, const EarlierSum& earlier);
// Whether `l` is a value without a TTL of its own, which a timer ends without having seen it.
bool has_only_concurrent_ttl(const Row& row, const Live& l);
// These return Live::since_ms for a sibling that keeps the TTL of the stored row, and for a new total.
uint64_t since_of_sibling(const Row& row, uint64_t now_ms);
uint64_t since_of_total(const Row& row, uint64_t now_ms);
// Whether the expiry time of the value `l` may come from this timer.
bool decides_about(const Live& timer, const Row& row, const Live& l);
// Removes from the row the timers that make no difference to its values, and returns them.
std::vector<Live> take_idle_timers(Row& row);

struct FieldTimes {
  uint64_t first_ms = kNever;  // From then on, the row holds something that can be removed.
  uint64_t last_ms = kNever;   // From then on, the field is absent.
};
// Returns nothing if the row has nothing to do with the TTLs of fields.
std::optional<FieldTimes> field_times(const Row& row);

}  // namespace atolldb::crdt
