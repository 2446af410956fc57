#include "crdt/types/registers/plain_rows.h"

#include <algorithm>

#include "crdt/encoding/codec.h"
#include "crdt/rows/row_codec.h"
#include "crdt/types/registers/register.h"
#include "crdt/types/registers/register_codec.h"

namespace atolldb::crdt {

namespace {

// A row begins with one of these heads. The deadlines of a dated row follow its head.
constexpr BytesView kPlainRowHead("\x95\x01\x00", 3), kDatedRowHead("\x95\x02", 2);

// Writes a dot set that holds only this dot.
void write_alone(Writer& writer, const Dot& dot) {
  writer.array(3);
  write(writer, dot.actor);
  writer.uint(dot.counter == 1 ? 1 : 0);
  writer.array(dot.counter == 1 ? 0 : 2);
  for (int i = 0; dot.counter > 1 && i < 2; ++i) writer.uint(dot.counter);
}

// Returns a dot with the counter 0 if the dot set does not hold exactly one dot.
Dot read_alone(Reader& reader) {
  if (reader.array() != 3) return {};
  const Actor actor = read_actor(reader);
  const uint64_t base = reader.uint();
  const size_t bounds = reader.array();
  if (bounds == 0) return {actor, base == 1 ? 1U : 0U};
  const uint64_t first = reader.uint(kDotCounterMax);
  return {actor, bounds == 2 && base == 0 && reader.uint() == first && first > 1 ? first : 0};
}

}  // namespace

[[gnu::flatten]] std::optional<BytesView> read_plain_string(BytesView row) {
  if (!row.starts_with(kPlainRowHead)) return std::nullopt;
  Reader reader(row.substr(kPlainRowHead.size()));
  if (reader.array() != 3) return std::nullopt;
  reader.bin();   // the dot
  reader.uint();  // the timestamp
  const BytesView value = reader.bin();
  return reader.ok() && reader.rest() == kPlainRowTail ? std::optional(value) : std::nullopt;
}

[[gnu::flatten]] std::optional<LoneString> read_lone_string(BytesView row) {
  const uint64_t until_ms = lone_deadline_of(row);
  if (until_ms == 0) return std::nullopt;
  Reader reader(row.substr(is_dated(row) ? kDatedRowHead.size() + kLoneDeadlineBytes : kPlainRowHead.size()));
  if (reader.array() != 3) return std::nullopt;
  LoneString found{read_dot(reader), until_ms};
  reader.uint();  // the timestamp
  found.value = reader.bin();
  return reader.rest() == kPlainRowTail ? std::optional(found) : std::nullopt;
}

[[gnu::flatten]] bool read_lone_value(Reader& reader, RowTag tag, LoneItem& item) {
  const bool is_element = tag == RowTag::element, is_field = !is_element && tag != RowTag::item;
  if (reader.array() != (is_element ? 2U : 3U)) return false;
  if (tag != RowTag::item) item.subject = reader.bin(kElementBytesMax);
  if (is_field && reader.array() != 3) return false;
  item.dot = read_dot(reader);
  if (is_element) return reader.ok();
  item.hlc.value = reader.uint();
  item.value = reader.bin(kValueBytesMax);
  const bool has_totals = is_field && reader.array() != 0;
  return !has_totals && reader.ok();
}

std::optional<LoneItem> read_lone_item(RowTag tag, BytesView row) {
  LoneItem item;
  item.until_ms = lone_deadline_of(row);
  if (item.until_ms == 0) return std::nullopt;
  Reader reader(row.substr(is_dated(row) ? kDatedRowHead.size() + kLoneDeadlineBytes : kPlainRowHead.size()));
  if (!read_lone_value(reader, tag, item) || reader.rest() != kPlainRowTail) return std::nullopt;
  return item;
}

std::optional<std::pair<BytesView, BytesView>> read_plain_field(BytesView row) {
  Reader reader(row);
  if (!reader.try_raw(kPlainRowHead) || reader.array() != 3) return std::nullopt;
  const BytesView name = reader.bin();
  if (reader.array() != 3) return std::nullopt;
  reader.bin();   // the dot
  reader.uint();  // the timestamp
  const BytesView value = reader.bin();
  const bool has_totals = reader.array() != 0;
  if (has_totals || !reader.ok() || reader.rest() != kPlainRowTail) return std::nullopt;
  return std::pair(name, value);
}

std::optional<PlainTotal> read_plain_total(Reader& reader) {
  if (reader.array() != 3) return std::nullopt;
  const Live total = read_total(reader, {});
  if (!reader.ok() || is_decimal_sum(total.sum)) return std::nullopt;
  return PlainTotal{total.dot.counter, total.started, total.sum};
}

std::optional<TotalRow> read_total_row(BytesView row) {
  constexpr BytesView kNoEntries("\x90", 1);
  Reader reader(row);
  if (!reader.try_raw(kPlainRowHead)) return std::nullopt;
  const bool has_total = !reader.try_raw(kNoEntries);
  const std::optional<PlainTotal> live = has_total ? read_plain_total(reader) : std::nullopt;
  if (has_total && !live) return std::nullopt;
  const std::optional<Baseline> baseline = read_baseline(reader);
  if (!reader.ok() || reader.rest() != kNoEntries) return std::nullopt;
  Register shown;
  if (live) shown.count({.started = live->started, .sum = live->sum}, baseline);
  return TotalRow{live, baseline.has_value(), shown.sum};
}

RowDigest digest_of_plain(BytesView row_key, BytesView row) {
  return row_digest_of(row_key, row.substr(0, row.size() - kPlainRowTail.size()));
}

Bytes encode_lone_row(BytesView live, uint64_t until_ms) {
  Bytes row;
  const size_t head_bytes =
      until_ms == kNever ? kPlainRowHead.size() : kDatedRowHead.size() + kLoneDeadlineBytes;
  row.reserve(head_bytes + live.size() + kPlainRowTail.size());
  if (until_ms == kNever)
    row.append(kPlainRowHead);
  else
    append_lone_deadline(row.append(kDatedRowHead), until_ms);
  row.append(live).append(kPlainRowTail);
  return row;
}

bool has_only_earlier_unseen(const DotSet& clock, const DotSet& seen, const Dot& dot) {
  return std::ranges::all_of(clock.entries(), [&](const DotSet::Entry& here) {
    if (here.actor == dot.actor) return here.last() < dot.counter;
    const DotSet::Entry* there = seen.find(here.actor);
    return there != nullptr && *there == here;
  });
}

PlainRow enter_plain(Replica& replica, const KeyPlace& place, Bytes&& row_key,
                     const std::optional<RowDigest>& before, BytesView live, const Dot& dot,
                     uint64_t until_ms) {
  PlainRow out{std::move(row_key), encode_lone_row(live, until_ms)};
  replica.apply_row(place, out.key, before, digest_of_plain(out.key, out.row), dot);
  return out;
}

[[gnu::flatten]] void write(Writer& writer, const PlainHead& head, bool has_deadline) {
  const bool names_database = has_deadline || head.key.database() != 0;
  writer.array(names_database ? 6 : 5);
  writer.uint(has_deadline ? 3 : names_database ? 2 : 1);
  writer.bin(head.key.bytes());
  if (names_database) writer.uint(head.key.database());
  write_alone(writer, head.dot);
}

[[gnu::flatten]] std::optional<PlainHead> read_plain_head(Reader& reader, bool has_deadline) {
  const size_t fields = reader.array();
  if ((fields != 6 && (fields != 5 || has_deadline)) || reader.uint() != (has_deadline ? 3 : fields - 4))
    return std::nullopt;
  const BytesView key = reader.bin(kShortKeyBytesMax);  // A long key also needs its name entry.
  const auto database = static_cast<uint8_t>(fields == 6 ? reader.uint(kDatabases - 1) : 0);
  const Dot dot = read_alone(reader);
  if (!reader.ok() || dot.counter == 0 || (fields == 6 && !has_deadline && database == 0))
    return std::nullopt;
  return PlainHead{KeyView(key, database), dot};
}

}  // namespace atolldb::crdt
