// Keeps the number of keys in each database (docs/internals/data-model.md, Key counts). A change of rows adds
// or removes its key if the changed rows gain their first value or lose their last, and no other row has one.
#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {

void Replica::count_key(BytesView prefix, int sign, KeyView key) {
  if (is_copy_ || (sign < 0 && canary("removed_key_counts"))) return;
  if (const std::optional<uint8_t> counter = counter_of(rows_, prefix, key))
    digests_.account_key(prefix, *counter, sign);
}

// `last` is the row key of the last of the `changed` rows. Requires: none of them has been stored yet.
bool Replica::has_other_value(const At& at, const RowFilter& is_changed, size_t changed, BytesView last,
                              bool is_loss) const {
  const bool ends_with_item = is_item(name_in(last).tag);
  if (ends_with_item &&
      counts_.known_values(*this, last.substr(0, last.size() - sizeof(RowId))) > (is_loss ? changed : 0))
    return true;
  const Sweep* sweep = sweeps_.find(at.prefix);
  const BytesView swept = sweep != nullptr ? sweep->cursor : BytesView();
  const BytesView first =
      sweep == nullptr || sweep->first_kept.empty() ? swept : std::min<BytesView>(swept, sweep->first_kept);
  // Large removals go through the items in order, so the remaining values follow the removed ones.
  return has_value_row(rows_, at.prefix, is_changed, is_loss && ends_with_item ? last : swept, first);
}

// `rows` are sorted, and are about to be stored. `are_all` says that no other row of the key holds a value.
void Replica::count_change(const At& at, std::span<const HeldRow> rows, bool are_all) {
  if (is_copy_) return;
  const auto keeps_value = [](const HeldRow& held) {
    return held.changed ? holds_value(held.name.tag, held.row) : held.held_value;
  };
  const bool had = std::ranges::any_of(rows, &HeldRow::held_value);
  if (had == std::ranges::any_of(rows, keeps_value)) return;
  const auto is_held = [&rows](const RowName& name) {
    return std::ranges::binary_search(rows, name, {}, &HeldRow::name);
  };
  if (are_all || !has_other_value(at, std::cref(is_held), rows.size(), rows.back().row_key, had))
    count_key(at.prefix, had ? -1 : 1, at.key);
}

}  // namespace atolldb::crdt
