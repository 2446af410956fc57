#include "region/core/replica/backlog.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/causality/restrict.h"
#include "crdt/deltas/prerequisites.h"
#include "region/core/replica/receipts.h"

namespace atolldb::region {

bool outcomes_enter_epochs() { return !canary("outcome_enters_no_epoch"); }

// An outcome proves that the epoch which decided the write (`judged`) has begun to serve, because that
// epoch's coordinator applied no decision before W replicas had all its decisions (rule 12).
Epoch epoch_of_outcome(const Epoch& written, const Epoch& judged) {
  return outcomes_enter_epochs() ? judged : written;
}

std::optional<Backlog::Sendable> Backlog::read(storage::LogPosition at) const {
  auto bytes = store_.read_log(at);
  if (!bytes) return std::nullopt;
  Sendable out;
  out.record_bytes = std::move(*bytes);
  auto record = decode_record(out.record_bytes);
  if (!record || !std::holds_alternative<DeltaRecord>(*record)) return std::nullopt;
  out.record = std::get<DeltaRecord>(*record);
  if (out.record.delta.size() >= LargeUpdates::kBytesMin)  // The receiver's merge will be slow.
    if (const auto head = crdt::decode_head(out.record.delta))
      work_.large_updates.note(node_.now.monotonic, head->rows);
  if (out.record.verdict == Verdict::none) return out;
  return with_verdict(std::move(out), at);
}

std::optional<Backlog::Sendable> Backlog::borrow(const Entry& entry) const {
  std::optional<Sendable> out = read(entry);
  if (!out || out->record.delta.size() < node_.clears.huge_bytes_min || out->outcome) return out;
  const ConditionalWrites::Pending* pending = conditional_.find_pending(entry.dot);
  const SharedBytes held = pending != nullptr ? pending->delta : data_.unfinished_merge().update;
  DeltaRecord& record = out->record;
  if (BytesView(held) != record.delta || !record.sum_before.empty()) return out;
  out->request_id = std::make_unique<Bytes>(record.request_id);
  record.request_id = *out->request_id;
  record.delta = held;
  Bytes().swap(out->record_bytes);
  return out;
}

// The page cache still has what was written last.
bool Backlog::is_recent(storage::LogPosition at) const {
  return at.value + store_.log_segment_bytes() > store_.log_end().value;
}

// The following groups are requested too, so that a stream rarely has to wait for them.
bool Backlog::awaits_disk(uint64_t sequence) const {
  constexpr uint64_t kGroups = 3;
  if (is_recent(at(sequence).at)) return false;
  const uint64_t first = sequence / kReadAheadEntries * kReadAheadEntries;
  std::vector<storage::LogPosition> records;
  bool waits = false;
  for (uint64_t group = first; group < first + kGroups * kReadAheadEntries; group += kReadAheadEntries) {
    records.clear();
    for (uint64_t one = std::max(group, begin()); one < std::min(group + kReadAheadEntries, end()); ++one)
      if (const storage::LogPosition position = at(one).at; !is_recent(position)) records.push_back(position);
    if (awaits_disk(records) && group == first) waits = true;
  }
  return waits;
}

bool Backlog::awaits_disk(std::span<const storage::LogPosition> records) const {
  bool waits = false;
  for (size_t first = 0; first < records.size() && !is_recent(records[first]); first += kReadAheadEntries)
    waits |= store_.read_log_ahead(
        records.subspan(first, std::min<size_t>(kReadAheadEntries, records.size() - first)));
  return waits;
}

// A superseded write is sent as another delta than the logged one.
void Backlog::keep_newest(const region::Entry& logged) {
  static_assert(RecentDeltas::kDeltaBytesMax < LargeUpdates::kBytesMin, "read() has to count large updates");
  const Entry entry = at(end() - 1);
  if (node_.region_of(entry.dot.actor.node) == node_.region && logged.verdict != Verdict::superseded)
    work_.recent_deltas.add(entry.at, logged.delta);
}

// A later verdict has a newer record. A write that this replica has not applied may have any outcome.
BytesView Backlog::find_recent(const Entry& entry) const {
  if (!is_newest(entry) || (entry.conditional && !conditional_.carried_out(entry.dot))) return {};
  return work_.recent_deltas.find(entry.at);
}

std::optional<crdt::Hlc> Backlog::read_stamp(const Entry& entry) const {
  const auto bytes = store_.read_log(newest(entry.dot, entry.at));
  if (!bytes) return std::nullopt;
  const auto record = decode_record(*bytes);
  if (!record || !std::holds_alternative<DeltaRecord>(*record)) return std::nullopt;
  return std::get<DeltaRecord>(*record).stamp;
}

// Returns a conditional write in its latest state. Returns nothing if a sync has brought the write's result
// as rows, because the log then lacks that result.
std::optional<Backlog::Sendable> Backlog::with_verdict(Sendable&& out, storage::LogPosition at) const {
  const auto head = crdt::decode_head(out.record.delta);
  if (!head) return std::nullopt;
  const Dot dot = head->dot;
  if (const auto latest = newest(dot, at); latest != at) return read(latest);
  if (!is_pending(out.record.verdict, out.record.judged) || conditional_.waits(dot)) return std::move(out);
  if (!conditional_.carried_out(dot)) {
    if (data_.clock().contains(dot)) return std::nullopt;
    return std::move(out);
  }
  out.record.epoch = epoch_of_outcome(out.record.epoch, out.record.judged);
  out.record.judged = kFinal;
  if (out.record.verdict == Verdict::superseded) {
    const auto delta = crdt::decode_update(out.record.delta);
    if (!delta) return std::nullopt;
    out.outcome = std::make_unique<Bytes>(crdt::encode(Receipts::superseded(*delta, out.record.request_id)));
    out.record.delta = *out.outcome;
  }
  return std::move(out);
}

// Only updates of this region are tracked. An update of another region is already on W disks in that region,
// and a third region may lack it for a long time.
void Backlog::note_journalled(const crdt::Delta& delta) {
  if (!crdt::journals(delta) || node_.region_of(delta.dot().actor.node) != node_.region) return;
  for (const auto& [key, parts] : delta.sections())
    if (crdt::journals(parts)) journalled.note(key, delta.dot(), delta.after, dots());
}

void Backlog::note_prerequisites(const Dot& dot, BytesView update) {
  if (!crdt::has_prerequisites(update) || node_.region_of(dot.actor.node) != node_.region) return;
  if (confirmed_.covers(dependent)) dependent.clear();
  dependent.insert(dot.actor, 1, dot.counter);
}

bool Backlog::note_ages() {
  if (!node_.has_other_regions()) return false;
  const bool is_first = !std::exchange(has_noted_ages_, true);
  if (ages.groups().empty() && confirmed_.covers(data_.clock())) return false;
  crdt::DotSet waiting = crdt::restrict_to(
      data_.clock(), [this](const Actor& actor) { return node_.region_of(actor.node) == node_.region; });
  waiting.subtract(confirmed_);
  // Updates replayed from the log are older than this process, so the first call looks up their time.
  const uint64_t now_ms = node_.data_time_ms();
  return ages.note(waiting, is_first ? oldest_ms(waiting).value_or(now_ms) : now_ms);
}

// The time is exact while the log still has the update. Otherwise `ages` gives an estimate.
std::optional<uint64_t> Backlog::oldest_ms(const crdt::DotSet& among) const {
  constexpr uint64_t kLookedAtMax = 1'000;  // Enough, since entries that all regions have are soon dropped.
  const std::optional<uint64_t> noted = ages.oldest_ms(among);
  const uint64_t last = std::min(end(), begin() + kLookedAtMax);
  for (uint64_t sequence = begin(); sequence < last; ++sequence) {
    const Entry entry = at(sequence);
    if (!among.contains(entry.dot)) continue;
    if (noted && entry.bytes >= node_.clears.huge_bytes_min) break;  // Reading would copy the update.
    // A new huge update is missing in `ages` for at most a second.
    const HugeUpdate::Logged* huge = work_.huge_update.find(node_.now.monotonic);
    if (huge != nullptr && huge->at == entry.at) return node_.data_time_ms();
    const auto stamp = read_stamp(entry);
    if (!stamp) break;
    const uint64_t logged_ms = stamp->wall_ms();
    return dots().covers(among) ? logged_ms : std::min(logged_ms, noted.value_or(logged_ms));
  }
  return noted;
}

}  // namespace atolldb::region
