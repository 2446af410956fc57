// The work that a replica does in bounded steps: merging a large update, sweeping cleared rows, and counting.
//
// When an update is merged in steps (docs/internals/data-model.md, Merges in steps), the first step adds its
// dot to the version vector, and merges all rows of its first key except the items. Later steps decode and
// merge the items, and then treat the further keys likewise.
//
// The result equals that of a single merge for two reasons. Nothing else changes the keys meanwhile. And no
// row of a key retains a context, from which the update's dot would be trimmed before its items are merged.
#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/replica/key_fencing.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {

namespace {
std::vector<Part> without_items(const std::vector<Part>& parts) {
  std::vector<Part> out;
  std::ranges::copy_if(parts, std::back_inserter(out),
                       [](const Part& part) { return !is_item(part.name.tag); });
  return out;
}

std::map<size_t, Part> fence_parts_of(const Delta& delta) {
  std::map<size_t, Part> out;
  for (size_t i = 0; i <= delta.more.size(); ++i)
    if (const Part* part = find_fence_part(delta.section(i).parts)) out.emplace(i, *part);
  return out;
}
}  // namespace

bool Replica::has_only_covered_rows(KeyView key) const {
  if (!scans_.empty() || pull_ || ahead_.any(clock_)) return false;
  if (waiting_.empty()) return true;
  const Bytes prefix = locate(key).prefix;
  const auto waiting = waiting_.rows().lower_bound(prefix);
  return waiting == waiting_.rows().end() || !waiting->first.starts_with(prefix);
}

bool Replica::may_merge_in_steps(const Delta& delta) const {
  return !steps_ && !delta.any_key([this](KeyView key) { return !has_only_covered_rows(key); });
}

void Replica::begin_steps(const Delta& delta, SharedBytes encoded, const Merged& merged) {
  ensure(may_merge_in_steps(delta), "an update is merged in steps only where that changes nothing");
  Delta rest{delta.key, delta.dots, delta.after, delta.contexts, without_items(delta.parts)};
  apply(rest);
  merged(rest.section(0), true);
  rest.parts.clear();
  for (const Section& section : delta.more) rest.more.push_back({section.key, without_items(section.parts)});
  steps_ = std::make_unique<Steps>(Steps{std::move(rest), EncodedItems(std::move(encoded))});
  steps_->fence_parts = fence_parts_of(delta);
  const auto adds_item = [](const Part& part) { return is_item(part.name.tag) && !part.live.empty(); };
  for (size_t i = 0; i <= delta.more.size(); ++i)
    if (std::ranges::any_of(delta.section(i).parts, adds_item)) steps_->adding.push_back(i);
}

Replica::UnfinishedMerge Replica::unfinished_merge() const {
  if (!steps_) return {};
  return {steps_->rest.update(), steps_->section, steps_->rest.left_in(steps_->section)};
}

Status Replica::resume_steps(Bytes&& update, size_t section, size_t left) {
  constexpr size_t kSkippedAtOnce = 1'024;
  Result<Delta> delta = decode_outline(update, 0);
  if (!delta) return delta.error();
  EncodedItems rest(std::move(update));
  if (!clock_.covers(delta->dots) || section > delta->more.size() || left > rest.left_in(section))
    return {Errc::corrupt, "a checkpoint has another update than the one that it has half merged"};
  if (canary("resumed_merge_skips_item") && left > 1) --left;
  std::map<size_t, Part> fence_parts = fence_parts_of(*delta);
  delta->parts.clear();
  for (Section& one : delta->more) one.parts = without_items(one.parts);
  if (section > 0 && left < rest.left_in(section)) delta->more[section - 1].parts.clear();
  for (size_t i = 0; i <= section; ++i)
    for (const size_t kept = i < section ? 0 : left; rest.left_in(i) > kept;)
      rest.take(i, std::min(kSkippedAtOnce, rest.left_in(i) - kept));
  steps_ =
      std::make_unique<Steps>(Steps{std::move(*delta), std::move(rest), section, {}, std::move(fence_parts)});
  return ok();
}

// The dot enters the version vector last, so all retained contexts keep it until then.
bool Replica::apply_in_portions(const Delta& delta, BytesView encoded, size_t rows_max,
                                const Merged& merged) {
  ensure(!has_half_merged_key(delta), "an update is applied to whole keys");
  if (clock_.covers(delta.dots)) return true;
  EncodedItems rest{Bytes(encoded)};
  const DotSet no_dots = canary("portion_joins_dot") ? delta.dots : DotSet();
  for (size_t i = 0; i <= delta.more.size(); ++i) {
    const Key& key = delta.section(i).key;
    for (std::vector<Part> parts = without_items(delta.section(i).parts);; parts = rest.take(i, rows_max)) {
      merge_key(locate(key), delta.contexts, parts, &no_dots, find_fence_part(delta.section(i).parts));
      merged({key, parts}, rest.left_in(i) > 0);
      if (rest.left_in(i) == 0) break;
    }
  }
  clock_.join(delta.dots);
  if (scans_.empty()) strip_covered(delta.dots);
  return !rest.has_dropped();
}

bool Replica::take_step(size_t rows_max, const Merged& merged) {
  // Clearing `steps_` during the step lets the merge and the callback read the half-merged keys.
  std::unique_ptr<Steps> steps = std::move(steps_);
  Delta& delta = steps->delta;
  size_t& section = steps->section;
  const DotSet clock = clock_;
  while (rows_max > 0 && section <= delta.more.size()) {
    const Key& key = delta.section(section).key;
    std::vector<Part> parts = std::exchange(section == 0 ? delta.parts : delta.more[section - 1].parts, {});
    if (!parts.empty()) {
      clock_.subtract(delta.dots);
      merge_section(delta, {key, parts});
      clock_ = clock;  // If the dot lies beneath a floor by now, this makes the floor one entry again.
    }
    const size_t left = steps->rest.left_in(section);
    // The sweep could not list so many new items, so every read would have to pass the cleared rows.
    if (parts.empty() && left > Sweeps::kLiveNamesMax && std::ranges::binary_search(steps->adding, section))
      if (const Bytes prefix = locate(key).prefix; sweeps_.find(prefix) != nullptr) {
        sweep_key(prefix, rows_max);
        break;
      }
    std::vector<Part> items = steps->rest.take(section, rows_max);
    const auto fences = steps->fence_parts.find(section);
    in_step_ = true;
    merge_key(locate(key), delta.contexts, items, &delta.dots,
              fences != steps->fence_parts.end() ? &fences->second : nullptr);
    in_step_ = false;
    if (rows_.indexes_any()) rows_.note_step(locate(key).prefix, delta, {key, items});
    items.insert(items.begin(), std::make_move_iterator(parts.begin()), std::make_move_iterator(parts.end()));
    merged({key, items}, steps->rest.left_in(section) > 0);
    rows_max -= std::clamp<size_t>(left - steps->rest.left_in(section), 1, rows_max);
    if (steps->rest.left_in(section) == 0) ++section;
  }
  if (section > delta.more.size()) return !steps->rest.has_dropped();
  steps_ = std::move(steps);
  return true;
}

// Erases the cleared dots from up to `rows_max` rows of the first key that has a background clear. If no
// key has one, trims the contexts that a sync has left.
void Replica::sweep(size_t rows_max) {
  if (sweeps_.empty()) return strip_rows(waiting_.take(retained(), rows_max));
  sweep_key(sweeps_.all().begin()->first, rows_max);
}

std::optional<RowRange> Replica::next_to_sweep() const {
  if (sweeps_.empty()) return std::nullopt;
  const auto& [prefix, sweep] = *sweeps_.all().begin();
  return RowRange{std::max(sweep.cursor, items_begin(prefix)), key_end(prefix)};
}

void Replica::sweep_key(const Bytes& prefix, size_t rows_max) {
  remembered_.reset();
  const Sweep& sweep = sweeps_.all().at(prefix);
  At at{{}, prefix, 0};
  std::vector<HeldRow> cleared;
  size_t looked_at = 0;
  Bytes last, first_kept;
  const auto visit = [&](BytesView key, BytesView bytes) {
    if (looked_at >= rows_max) return false;
    looked_at += held_weight(bytes);
    last = key;
    const std::optional<RowKeyParts> parts = parse_row_key(key);
    ensure(parts.has_value(), "the store holds row keys");
    at.leaf = placement_.leaf_of(parts->place.hash);
    HeldRow held = held_row(*parts, key, bytes, true);
    held.changed = sweep.strip(held.name, held.row);
    if (first_kept.empty() && !held.row.live.empty()) first_kept = key;
    if (held.changed) cleared.push_back(std::move(held));
    return true;
  };
  for (const Collection& collection : kCollections) {
    const Bytes begin = tag_begin(prefix, collection.tag), end = tag_end(prefix, collection.tag);
    const Bytes from = sweep.cursor < begin ? begin : sweep.cursor + '\0';
    if (from < end && looked_at < rows_max) rows_.walk(from, end, std::cref(visit));
  }
  store(at, cleared);
  keep_name(at.prefix);
  sweeps_.advance(prefix, std::move(last), first_kept);
  if (looked_at < rows_max || canary("sweep_ends_early")) {
    counts_.drop_uncleared(prefix);
    sweeps_.end_pass(prefix);
  }
}

std::optional<RowRange> Replica::next_to_count() const {
  return counts_.has_work() ? counts_.next_rows(partition_) : named_.next_rows();
}

size_t Replica::count_on(size_t rows_max, const std::function<bool()>& met_damage) {
  if (!counts_.has_work()) return named_.step(rows_, rows_max, met_damage);
  return counts_.step(*this, rows_max, met_damage);
}

}  // namespace atolldb::crdt
