#include "crdt/replica/version_summaries.h"

#include "crdt/base/big_endian.h"
#include "crdt/replica/list_versions.h"
#include "crdt/replica/replica.h"
#include "crdt/rows/row_codec.h"

namespace atolldb::crdt {

namespace {

// Adds the row to the summary, or subtracts it if `sign` is -1. Returns the hash of the row's value if the
// row is an item of the version.
std::optional<Digest> count_in_summary(VersionSummary& summary, int sign, const Sweep* sweep,
                                       const RowName& name, Row row) {
  if (sweep != nullptr) sweep->strip(name, row);
  if (!ListVersion::of(name)) {
    summary.inserted += row.live.empty() ? 0 : sign;
    return std::nullopt;
  }
  const Live* winner = nullptr;
  for (const Live& l : row.live)
    if (!l.superseded && (winner == nullptr || l.hlc >= winner->hlc)) winner = &l;
  if (winner == nullptr) return std::nullopt;
  const Digest hash = hash_of({}, winner->value);
  summary.items += sign;
  sign > 0 ? summary.values += hash : summary.values -= hash;
  return hash;
}

VersionSummary read_summary(const Replica& replica, BytesView prefix, const ListVersion& version) {
  const Sweep* sweep = replica.sweeps().find(prefix);
  VersionSummary summary;
  Digest& sequence = summary.sequence.emplace();
  Bytes link;
  const auto visit = [&](BytesView key, BytesView bytes) {
    const RowName name = name_in(key);
    const std::optional<Digest> hash = count_in_summary(summary, 1, sweep, name, decode_stored(name, bytes));
    if (!hash) return true;
    link.clear();
    for (const uint64_t word : {sequence.high, sequence.low, hash->high, hash->low})
      atolldb::append_big_endian(link, word);
    sequence = hash_of({}, link);
    return true;
  };
  replica.rows().walk_live(prefix, row_key(prefix, {RowTag::item, version.first_id()}),
                           row_key(prefix, {RowTag::item, version.last_id()}) + '\0', std::cref(visit));
  return summary;
}

}  // namespace

// A draft keeps no summary, because its meter may end a walk early.
VersionSummary VersionSummaries::summarize(const Replica& replica, BytesView prefix,
                                           const ListVersion& version, bool with_sequence) {
  if (base_ != nullptr)
    return differs_from_base_ ? read_summary(replica, prefix, version)
                              : base_->counts().versions().summarize(*base_, prefix, version, with_sequence);
  const Bytes first = row_key(prefix, {RowTag::item, version.first_id()});
  const auto at = kept_.find(first);
  const bool is_kept = at != kept_.end();
  if (is_kept && (at->second.sequence || !with_sequence)) return at->second;
  const VersionSummary summary = read_summary(replica, prefix, version);
  if (summary.items + summary.inserted < kKeptFromItems) return summary;
  // The other versions of this key are needed next, so a summary at the far end makes room.
  if (!is_kept && kept_.size() == kKeptMax)
    kept_.erase(kept_.begin()->first.starts_with(prefix) ? std::prev(kept_.end()) : kept_.begin());
  kept_[first] = summary;
  return summary;
}

void VersionSummaries::note_change(const Replica& replica, BytesView row_key, const Row& row) {
  if (kept_.empty() && base_ == nullptr) return;
  RowName name{RowTag::item, {}};
  row_key.copy(name.id.data(), name.id.size(), row_key.size() - name.id.size());
  const std::optional<RowId> first = ListVersion::first_id_around(name.id);
  if (!first) return;
  differs_from_base_ = true;
  const BytesView prefix = row_key.substr(0, row_key.size() - name.id.size() - 1);
  const auto at = kept_.find(crdt::row_key(prefix, {RowTag::item, *first}));
  if (at == kept_.end()) return;
  const Sweep* sweep = replica.sweeps().find(prefix);
  VersionSummary& summary = at->second;
  const auto before = count_in_summary(summary, -1, sweep, name, stored_row(replica.rows(), prefix, name));
  if (count_in_summary(summary, 1, sweep, name, row) != before) summary.sequence.reset();
  if (summary.items == 0) kept_.erase(at);
}

void VersionSummaries::forget(BytesView prefix) {
  differs_from_base_ = true;
  for (auto at = kept_.lower_bound(prefix); at != kept_.end() && at->first.starts_with(prefix);)
    at = kept_.erase(at);
}

}  // namespace atolldb::crdt
