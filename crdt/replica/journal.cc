#include "crdt/replica/journal.h"

#include <algorithm>

#include "crdt/base/size_limits.h"
#include "crdt/replica/data_type.h"
#include "crdt/replica/extent_losses.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {

namespace {
// An update that reaches one of these limits always makes bound_journal() check the journal's size.
constexpr size_t kManyRecords = 32, kManyBytes = 64u << 10, kLargeValue = 1u << 20;
constexpr size_t kRecordPartBytes = 64;  // A part is at most this much longer than its record.
constexpr size_t kGoneAtOnceMax = 1000;  // An oversized journal of an older version shrinks in steps.

// Picks one update in 32 by a hash of its counter, so that interleaved writes to other keys cause no bias.
bool counts_now(const Dot& dot) { return dot.counter * 0x9e3779b97f4a7c15u >> 59 == 0; }

struct BoundedRecord {
  Hlc hlc;  // Only the values of strings have a timestamp.
  Dot loser;
  size_t bytes = 0;
  RowName name;
};
// Records without a timestamp are ordered by their dots, which is the true order only within one node.
bool is_newer(const BoundedRecord& a, const BoundedRecord& b) {
  if (a.hlc != b.hlc) return a.hlc > b.hlc;
  return std::pair(a.loser.actor.start, a.loser.counter) > std::pair(b.loser.actor.start, b.loser.counter);
}

std::vector<Part> records_of_superseded(const std::vector<Part>& parts) {
  std::vector<Part> records;
  for (const Part& part : parts)
    if (type_of(part.name.tag) != Type::none) data_type(part.name.tag).journal_superseded(part, records);
  sort_parts(records);
  return records;
}
}  // namespace

Part journal_part(const Dot& dot, const JournalRecord& record) {
  Part part;
  part.name = name_of(record);
  part.subject = encode(record);
  part.live.push_back({.dot = dot, .until_ms = record.until_ms});
  return part;
}

JournalRecord stored_record(const Row& row) {
  Result<JournalRecord> record = decode_journal_record(row.subject);
  ensure(record.has_value(), "a stored journal record was validated");
  return std::move(record).value();
}

void walk_journal(const KeyRows& key, const std::function<bool(JournalRecord&&, const Row&)>& visit) {
  const auto look = [&](BytesView row_key, BytesView bytes) {
    if (!holds_live(bytes)) return true;
    const RowName name = name_in(row_key);
    Row row = decode_stored(name, bytes);
    key.strip(name, row);
    return row.live.empty() || visit(stored_record(row), row);
  };
  key.walk_stored(RowTag::journal, std::cref(look));
}

bool is_loss(const JournalRecord& record, const std::vector<Live>& live) {
  return data_type(record.row).is_loss(record, live);
}

Conflict conflict_of(const JournalRecord& record) {
  return {.row = record.row,
          .field = record.field,
          .dot = record.loser,
          .hlc = record.hlc,
          .until_ms = record.until_ms};
}

Conflict lost_conflict(JournalRecord&& record, const std::vector<Live>& live) {
  Conflict out = conflict_of(record);
  out.lost = true;
  data_type(out.row).describe_lost(std::move(record), out);
  const bool names_winner = !out.by.empty();
  for (const Live& l : live) {
    if (!names_winner) out.by.push_back(l.dot);
    out.has_expired |= l.since_ms != 0;
    out.until_ms = l.until_ms;  // Every dot of the record carries the lost value's expiry time.
  }
  return out;
}

void remove_records(const KeyRows& key, const std::vector<RowName>& records, Delta& delta) {
  for (const RowName& name : records) {
    const std::optional<Row> row = key.get(name);
    if (!row || row->live.empty()) continue;
    if (delta.contexts.empty()) delta.contexts.push_back(key.clock());
    delta.parts.push_back(key.seen_part(name, *row));
  }
}

// -- Declared in crdt/deltas

RowName record_row(const Conflict& conflict) {
  return row_type(conflict.row).record_name(conflict.dot, conflict.field, conflict.value);
}

std::vector<Conflict> written_down(const std::vector<Part>& parts) {
  std::vector<Conflict> out;
  for (const Part& part : parts) {
    if (part.name.tag != RowTag::journal || part.live.empty()) continue;
    Result<JournalRecord> record = decode_journal_record(part.subject);
    if (!record || !is_loss(*record, part.live)) continue;
    record->value.clear();
    out.push_back(lost_conflict(std::move(*record), part.live));
  }
  return out;
}

Delta superseded(const Delta& delta) {
  Delta out{.key = delta.key, .dots = delta.dots, .parts = records_of_superseded(delta.parts)};
  for (const Section& section : delta.more)
    if (std::vector<Part> records = records_of_superseded(section.parts); !records.empty())
      out.more.push_back({section.key, std::move(records)});
  return out;
}

Result<Mutation> expire_records(const Replica& replica, KeyView key, const std::vector<RowName>& records,
                                const Dot& dot) {
  if (Status checked = check_key(key); !checked) return checked.error();
  const KeyRows rows(replica, key);
  Mutation out;
  Delta delta = rows.begin_delta(dot);
  remove_records(rows, records, delta);
  out.count = static_cast<int64_t>(delta.parts.size());
  if (out.count == 0) return out;
  sort_parts(delta.parts);
  out.delta = std::move(delta);
  return out;
}

namespace {
size_t drop_surplus_of(std::vector<Part>& parts) {
  const size_t kept_max = limit_of(SizeLimit::update_bytes, kDeltaBytesMax) / 2;
  size_t bytes = 0;
  std::vector<BoundedRecord> own;
  for (const Part& part : parts) {
    if (part.name.tag != RowTag::journal || part.live.empty()) continue;
    const JournalRecord record = decode_journal_record(part.subject).value();
    own.push_back({record.hlc, record.loser, part.subject.size() + kRecordPartBytes, part.name});
    bytes += own.back().bytes;
  }
  std::ranges::stable_sort(own, is_newer);
  std::vector<RowName> dropped;
  for (; own.size() > 1 && bytes > kept_max; own.pop_back()) {
    dropped.push_back(own.back().name);
    bytes -= own.back().bytes;
  }
  std::ranges::sort(dropped);
  return std::erase_if(parts,
                       [&](const Part& part) { return std::ranges::binary_search(dropped, part.name); });
}

// Without this bound, a hot key that two regions write would keep a record of every second write.
size_t bound_journal_of(const Replica& replica, const Delta& delta, KeyView of_key,
                        std::vector<Part>& parts) {
  size_t records = 0, bytes = 0, written = 0;
  for (const Part& part : parts) {
    for (const Live& l : part.live) written += l.value.size() + counted_name_bytes(part.subject.size());
    if (part.name.tag == RowTag::journal && !part.live.empty()) ++records, bytes += part.subject.size();
  }
  // A large value triggers the check, too, because it must fit into one sync frame together with its journal.
  const bool much = records >= kManyRecords || bytes >= kManyBytes || written >= kLargeValue;
  if (!much && (records == 0 || !counts_now(delta.dot()))) return 0;
  const auto truncated = std::ranges::count_if(parts, [](const Part& part) {
    return part.name.tag == RowTag::journal && !part.live.empty() && is_partial_loss(part.subject);
  });
  const KeyRows key(replica, of_key);
  std::vector<BoundedRecord> stamped, others;
  const auto visit = [&](BytesView row_key, BytesView row_bytes) {
    const RowName name = parse_row_key(row_key)->name;
    const Row row = decode_stored(name, row_bytes);
    if (row.live.empty() || std::ranges::binary_search(parts, name, {}, &Part::name)) return true;
    const JournalRecord record = stored_record(row);
    (record.hlc == Hlc{} ? others : stamped).push_back({record.hlc, record.loser, row_bytes.size(), name});
    ++records, bytes += row_bytes.size();
    return true;
  };
  key.walk_stored(RowTag::journal, std::cref(visit));
  std::sort(stamped.begin(), stamped.end(), is_newer);
  std::sort(others.begin(), others.end(), is_newer);
  size_t gone = 0;
  // The last record stays at any size, or the loser of a conflict between large bitmaps would go at once.
  while ((records > kJournalRecordsMax || (bytes > kJournalBytesMax && records > 1)) &&
         gone < kGoneAtOnceMax && stamped.size() + others.size() > 0) {
    std::vector<BoundedRecord>& more = stamped.size() >= others.size() ? stamped : others;
    const BoundedRecord& oldest = more.back();
    if (const auto row = key.get(oldest.name)) parts.push_back(key.seen_part(oldest.name, *row));
    --records, bytes -= oldest.bytes;
    more.pop_back();
    ++gone;
  }
  if (gone > 0) sort_parts(parts);
  return gone + static_cast<size_t>(truncated);
}
}  // namespace

size_t drop_surplus_records(Delta& delta) {
  size_t dropped = drop_surplus_of(delta.parts);
  for (Section& section : delta.more) dropped += drop_surplus_of(section.parts);
  return dropped;
}

void drop_new_records(Delta& delta) {
  const auto is_new = [](const Part& part) { return part.name.tag == RowTag::journal && !part.live.empty(); };
  std::erase_if(delta.parts, is_new);
  for (Section& section : delta.more) std::erase_if(section.parts, is_new);
}

size_t bound_journal(const Replica& replica, Delta& delta) {
  size_t gone = bound_journal_of(replica, delta, delta.key, delta.parts);
  for (Section& section : delta.more) gone += bound_journal_of(replica, delta, section.key, section.parts);
  if (gone > 0 && delta.contexts.empty()) delta.contexts.push_back(replica.clock());
  return gone;
}

}  // namespace atolldb::crdt
