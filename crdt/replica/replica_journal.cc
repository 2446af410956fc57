// The conflict journal: how its records go. They come with the updates that overwrite something unseen
// (DataType::remove_row).
#include <algorithm>

#include "crdt/replica/journal.h"
#include "crdt/replica/replica_impl.h"

namespace atolldb::crdt {

namespace {
// More than this, and the records of a key are counted at once.
constexpr size_t kManyRecords = 32, kManyBytes = 64u << 10, kLargeValue = 1u << 20;
constexpr size_t kGoneAtOnceMax = 1000;  // a journal from before there was a bound shrinks step by step

// One update in 32, whichever others its actor has in between.
bool counts_now(const Dot& dot) { return dot.counter * 0x9e3779b97f4a7c15u >> 59 == 0; }

struct Told {  // a record that is there
  Hlc hlc;     // of a string's value; the others have none
  Dot loser;
  size_t bytes = 0;
  RowName name;
};
// Of those without a stamp only one node's can be told apart.
bool is_newer(const Told& a, const Told& b) {
  if (a.hlc != b.hlc) return a.hlc > b.hlc;
  return std::pair(a.loser.actor.start, a.loser.counter) > std::pair(b.loser.actor.start, b.loser.counter);
}
}  // namespace

Result<Mutation> Replica::expire(KeyView key, const std::vector<RowName>& records, const Dot& dot, Hlc) {
  if (Status checked = check_key(key); !checked) return checked.error();
  const KeyRows rows(*this, key);
  Mutation out;
  Delta delta = rows.begin_delta(dot);
  remove_records(rows, records, delta);
  out.count = static_cast<int64_t>(delta.parts.size());
  if (out.count == 0) return out;
  sort_parts(delta.parts);
  out.delta = std::move(delta);
  return out;
}

// A hot key that two regions write to would have a record for every other write, for ever.
size_t Replica::bound_journal(Delta& delta) const {
  size_t records = 0, bytes = 0, written = 0;
  for (const Part& part : delta.parts) {
    for (const Live& l : part.live) written += l.value.size();
    if (part.name.tag == RowTag::journal && !part.live.empty()) ++records, bytes += part.subject.size();
  }
  // Large values have to fit an exchange's frame together with what is here of them.
  const bool much = records >= kManyRecords || bytes >= kManyBytes || written >= kLargeValue;
  if (!much && (records == 0 || !counts_now(delta.dot()))) return 0;
  const KeyRows key(*this, delta.key);
  std::vector<Told> stamped, others;
  const auto visit = [&](BytesView row_key, BytesView row_bytes) {
    const RowName name = parse_row_key(row_key)->name;
    const auto by_name = [](const Part& part, const RowName& other) { return part.name < other; };
    const auto same = std::lower_bound(delta.parts.begin(), delta.parts.end(), name, by_name);
    const Row row = decode_stored(name, row_bytes);
    if (row.live.empty() || (same != delta.parts.end() && same->name == name)) return true;
    const JournalRecord record = stored_record(row);
    (record.hlc == Hlc{} ? others : stamped).push_back({record.hlc, record.loser, row_bytes.size(), name});
    ++records, bytes += row_bytes.size();
    return true;
  };
  key.walk_stored(RowTag::journal, std::cref(visit));
  std::sort(stamped.begin(), stamped.end(), is_newer);
  std::sort(others.begin(), others.end(), is_newer);
  size_t gone = 0;
  while ((records > kJournalRecordsMax || bytes > kJournalBytesMax) && gone < kGoneAtOnceMax &&
         stamped.size() + others.size() > 0) {
    std::vector<Told>& more = stamped.size() >= others.size() ? stamped : others;
    const Told& oldest = more.back();
    if (const auto row = key.get(oldest.name)) delta.parts.push_back(key.seen_part(oldest.name, *row));
    --records, bytes -= oldest.bytes;
    more.pop_back();
    ++gone;
  }
  if (gone > 0 && delta.contexts.empty()) delta.contexts.push_back(clock_);
  if (gone > 0) sort_parts(delta.parts);
  return gone;
}

}  // namespace atolldb::crdt
