#include "crdt/rows/row_codec.h"

#include <algorithm>

#include "crdt/base/big_endian.h"
#include "crdt/rows/extent_ids.h"
#include "crdt/rows/row_type.h"
#include "crdt/rows/totals.h"

namespace atolldb::crdt {

namespace {

constexpr size_t kTimerFields = 4;  // dot, since, until, names
constexpr size_t kEarlierSumFields = 3, kScopeFields = 2, kAnchoredScopeFields = 5;
constexpr uint64_t kCopiedSumBit = kTimedBit << 1;

void write_deadline(Writer& writer, uint64_t until_ms, bool timed = false) {
  writer.uint((until_ms == kNever ? 0 : until_ms) | (timed ? kTimedBit : 0));
}

void read_own_deadline(Reader& reader, RowTag tag, Live& l) {
  const bool may_have_bit = tag == RowTag::string || (is_item(tag) && !l.is_total());
  const uint64_t coded = reader.uint(may_have_bit ? kDeadlineMax | kTimedBit : kDeadlineMax);
  (is_item(tag) ? l.superseded : l.timed) = (coded & kTimedBit) != 0;
  l.until_ms = (coded & kDeadlineMax) == 0 ? kNever : coded & kDeadlineMax;
}

uint64_t read_deadline(Reader& reader) {
  const uint64_t until_ms = reader.uint(kDeadlineMax);
  return until_ms == 0 ? kNever : until_ms;
}

Timer read_timer(Reader& reader) {
  Timer out;
  out.dot = read_dot(reader);
  out.since.value = reader.uint();
  out.until_ms = read_deadline(reader);
  out.of_items = reader.try_nil();
  const size_t names = out.of_items ? 0 : reader.array();
  for (size_t i = 0; i < names && reader.ok(); ++i) {
    out.names.push_back(read_dot(reader));
    if (i > 0 && out.names[i] <= out.names[i - 1]) reader.fail("a timer's values out of order");
  }
  return out;
}

bool has_own_deadline(const Live& l) { return l.until_ms != kNever || l.timed || l.superseded; }
bool has_scope(const Timer& timer) { return timer.scope.has_value(); }

// A basis shares an array with the renewal time, whose two highest bits mark a head and a copied sum.
void write_renewal(Writer& writer, const Live& l) {
  if (!l.basis.empty()) writer.array(1 + 2 * l.basis.size());
  writer.uint(l.renewed_ms | (l.is_head() ? kTimedBit : 0) | (l.is_copied_sum ? kCopiedSumBit : 0));
  for (const BasisWrite& earlier : l.basis) {
    write(writer, earlier.dot);
    writer.int128(earlier.sum);
  }
}

void read_renewal(Reader& reader, Live& l) {
  const bool has_basis = reader.is_array();
  const size_t fields = has_basis ? reader.array() : 1;
  if (has_basis && (fields < 3 || fields % 2 == 0 || l.is_total()))
    reader.fail("a basis belongs to a sibling, and has two fields for each write");
  const uint64_t coded = reader.uint(kDeadlineMax | kTimedBit | kCopiedSumBit);
  l.renewed_ms = coded & kDeadlineMax;
  l.is_copied_sum = (coded & kCopiedSumBit) != 0;
  if ((coded & kTimedBit) != 0) l.form = ValueForm::head;
  for (size_t i = 1; i < fields && reader.ok(); i += 2)
    l.basis.push_back({read_dot(reader), reader.int128()});
}

void write_life(Writer& writer, const Live& l) {
  const bool has_field_time = l.is_field_timer || l.field_until_ms != kNever || l.since_ms != 0;
  writer.array((has_field_time ? 2 : 1) + (l.since_ms != 0 ? 1 : 0) + kEarlierSumFields * l.earlier.size());
  write_renewal(writer, l);
  if (has_field_time) write_deadline(writer, l.field_until_ms, l.is_field_timer);
  if (l.since_ms != 0) writer.uint(l.since_ms);
  for (const EarlierSum& earlier : l.earlier) {
    writer.uint(earlier.counter);
    writer.int128(earlier.sum);
    write_deadline(writer, earlier.until_ms, earlier.by_field_ttl);
  }
}

void read_field_time(Reader& reader, Live& l) {
  const uint64_t coded = reader.uint(kDeadlineMax | kTimedBit);
  l.is_field_timer = (coded & kTimedBit) != 0;
  l.field_until_ms = (coded & kDeadlineMax) == 0 ? kNever : coded & kDeadlineMax;
  if (l.is_field_timer &&
      (l.is_total() || (l.superseded && l.until_ms != kNever) || l.value.size() % kDotBytes != 0))
    reader.fail("an invalid TTL of a field");
}

void read_life(Reader& reader, Live& l) {
  const size_t fields = reader.array();
  if (fields == 0) reader.fail("a value's life has one to three times, and three fields for each sum");
  const size_t times = (fields - 1) % kEarlierSumFields + 1;
  read_renewal(reader, l);
  if (times >= 2) read_field_time(reader, l);
  if (times == 3) l.since_ms = reader.uint(kDeadlineMax);
  if ((times == 2 && !has_field_ttl(l)) || (times == 3 && l.since_ms == 0))
    reader.fail("a value's life ends with an empty time");
  for (size_t i = times; i < fields && reader.ok(); i += kEarlierSumFields) {
    const uint64_t lowest = l.earlier.empty() ? l.started : l.earlier.back().counter + 1;
    EarlierSum earlier{reader.uint(kDotCounterMax), reader.int128(), reader.uint(kDeadlineMax | kTimedBit)};
    earlier.by_field_ttl = (earlier.until_ms & kTimedBit) != 0;
    earlier.until_ms &= kDeadlineMax;
    if (!l.is_total() || earlier.counter < lowest || earlier.counter >= l.dot.counter ||
        earlier.until_ms == 0)
      reader.fail("an earlier sum that is not of its total");
    if (is_decimal_sum(earlier.sum) && !is_decimal_sum(l.sum))
      reader.fail("a decimal sum of an integer total");
    l.earlier.push_back(earlier);
  }
}

void write_scope(Writer& writer, const std::optional<TimerScope>& scope) {
  if (!scope) return writer.nil();
  const bool has_anchor = scope->anchor.counter != 0;
  const bool has_flag = scope->trusts_marks || scope->is_closed;
  writer.array((has_anchor ? kAnchoredScopeFields : kScopeFields) + (has_flag ? 1 : 0));
  write(writer, scope->seen);
  writer.boolean(scope->renews);
  if (has_flag) writer.boolean(scope->trusts_marks);
  if (!has_anchor) return;
  writer.uint(static_cast<uint64_t>(scope->anchor_row.tag));
  writer.bin({scope->anchor_row.id.data(), scope->anchor_row.id.size()});
  write(writer, scope->anchor);
}

std::optional<TimerScope> read_scope(Reader& reader) {
  if (reader.try_nil()) return std::nullopt;
  const size_t fields = reader.array();
  const bool has_flag = fields == kScopeFields + 1 || fields == kAnchoredScopeFields + 1;
  if (!has_flag && fields != kScopeFields && fields != kAnchoredScopeFields)
    reader.fail("a scope has 2, 3, 5 or 6 fields");
  TimerScope scope;
  scope.seen = read_dot_set(reader);
  scope.renews = reader.boolean();
  scope.trusts_marks = has_flag && reader.boolean();
  scope.is_closed = has_flag && !scope.trusts_marks;
  if (fields < kAnchoredScopeFields) return scope;
  if (scope.is_closed) reader.fail("a closed timer has an anchor");
  const uint64_t tag = reader.uint(UINT8_MAX);
  const BytesView id = reader.bin();
  scope.anchor = read_dot(reader);
  scope.anchor_row.tag = RowTag{static_cast<uint8_t>(tag)};
  if (id.size() == sizeof(RowId) && is_row_tag(tag) && type_of(scope.anchor_row.tag) != Type::none)
    std::ranges::copy(id, scope.anchor_row.id.begin());
  else
    reader.fail("an anchor in no row of a value");
  return scope;
}

// Reads the third field of the deadlines. Returns whether it says anything.
bool read_lives(Reader& reader, std::vector<Live>& live, std::vector<Timer>& timers) {
  const auto values = std::ranges::count(live, false, &Live::standing);
  reader.array_of(static_cast<size_t>(values) + timers.size());
  for (Live& l : live)
    if (!l.standing) read_life(reader, l);
  for (Timer& timer : timers) timer.scope = read_scope(reader);
  return std::ranges::any_of(live, has_life_fields) || std::ranges::any_of(timers, has_scope);
}

// Returns what is wrong, or nullptr.
const char* take_deadlines(BytesView bytes, RowTag tag, std::vector<Live>& live, std::vector<Timer>& timers) {
  Reader reader(bytes);
  const size_t sections = reader.array();
  if (sections != 2 && sections != 3) return "deadlines have 2 or 3 fields";
  const size_t own = reader.array();
  bool any = false;
  if (own > 0) {
    size_t left = own;
    for (Live& l : live) {
      if (l.standing) continue;
      if (left-- == 0) return "values without a deadline beside others";
      read_own_deadline(reader, tag, l);
      any = any || has_own_deadline(l);
    }
    if (left > 0 || !any) return "deadlines without their values";
  }
  const size_t fields = reader.array();
  if (fields % kTimerFields != 0 || (fields > 0 && tag != RowTag::string)) return "timers out of place";
  for (size_t i = 0; i < fields && reader.ok(); i += kTimerFields) {
    Timer timer = read_timer(reader);
    if (!timers.empty() && timer.dot <= timers.back().dot) return "timers out of order";
    if (find(live, timer.dot) != nullptr) return "one dot for a value and a timer";
    timers.push_back(std::move(timer));
  }
  const bool has_lives = sections == 3 && read_lives(reader, live, timers);
  if (!reader.done() || has_lives != (sections == 3)) return "deadlines that cannot be read";
  for (const Live& l : live)
    if (l.superseded && l.until_ms == kNever && !l.is_field_timer)
      return "a superseded value without a deadline";
  for (const Live& l : live)
    if (l.is_head() && (tag != RowTag::string || !is_head_value(l.value)))
      return "an invalid head of a string";
  for (Live& l : live)  // The bit in the deadline of a head without layers marks a stub.
    if (l.timed && l.is_head() && layers_of(l).empty()) std::swap(l.timed, l.superseded);
  if (has_lives && tag != RowTag::string && tag != RowTag::field && tag != RowTag::scored &&
      std::ranges::any_of(live, &Live::is_copied_sum))
    return "a copied sum outside a string, field or score";
  if (has_lives && tag != RowTag::field && tag != RowTag::journal && any_field_ttl(live))
    return "the TTL of a field outside a hash";
  return any || has_lives || !timers.empty() ? nullptr : "deadlines that say nothing";
}

}  // namespace

void Deadlines::write(Writer& writer) const {
  const auto of_value = [](const Live& l) { return !l.standing; };
  const bool own = std::ranges::any_of(live_, has_own_deadline);
  const bool has_lives =
      std::ranges::any_of(live_, has_life_fields) || std::ranges::any_of(timers_, has_scope);
  const auto values = static_cast<size_t>(std::ranges::count_if(live_, of_value));
  writer.array(has_lives ? 3 : 2);
  writer.array(own ? values : 0);
  for (const Live& l : live_)
    if (own && of_value(l)) write_deadline(writer, l.until_ms, l.timed || l.superseded);
  writer.array(kTimerFields * timers_.size());
  for (const Timer& timer : timers_) {
    crdt::write(writer, timer.dot);
    writer.uint(timer.since.value);
    write_deadline(writer, timer.until_ms);
    if (timer.of_items) {
      writer.nil();
      continue;
    }
    writer.array(timer.names.size());
    for (const Dot& name : timer.names) crdt::write(writer, name);
  }
  if (!has_lives) return;
  writer.array(values + timers_.size());
  for (const Live& l : live_)
    if (of_value(l)) write_life(writer, l);
  for (const Timer& timer : timers_) write_scope(writer, timer.scope);
}

void append_lone_deadline(Bytes& out, uint64_t until_ms) {
  append_big_endian(out.append(kLoneDeadlineHead), until_ms);
  Writer(out).array(0);
}

[[gnu::flatten]] uint64_t lone_deadline_in(BytesView bytes) {
  if (bytes.size() < kLoneDeadlineBytes || !bytes.starts_with(kLoneDeadlineHead) ||
      bytes[kLoneDeadlineBytes - 1] != '\x90')
    return 0;
  const uint64_t until_ms = read_big_endian({bytes.data() + kLoneDeadlineHead.size(), sizeof(uint64_t)});
  return fits_lone_deadline(until_ms) ? until_ms : 0;
}

void read_deadlines(Reader& reader, BytesView bytes, RowTag tag, std::vector<Live>& live,
                    std::vector<Timer>& timers) {
  if (!reader.ok()) return;
  if (const char* wrong = take_deadlines(bytes, tag, live, timers)) reader.fail(wrong);
}

void write_subject(Writer& writer, BytesView subject, const std::vector<Live>& live) {
  if (live.empty()) return writer.array(0);
  writer.array(1 + live.size());
  writer.bin(subject);
  for (const Live& l : live) write(writer, l.dot);
}

std::vector<Live> read_subject(Reader& reader, Bytes& subject) {
  std::vector<Live> live;
  const size_t fields = reader.array();
  if (fields == 0) return live;
  if (fields == 1) reader.fail("a subject without dots");
  subject = reader.bin();
  for (size_t i = 1; i < fields && reader.ok(); ++i) append_in_order(reader, live, {.dot = read_dot(reader)});
  return live;
}

RowName name_of(const JournalRecord& record) {
  return row_type(record.row).record_name(record.loser, record.field, record.value);
}

Bytes encode(const JournalRecord& record) {
  const RowType& type = row_type(record.row);
  Bytes out;
  Writer writer(out);
  writer.array(type.format.record_fields);
  writer.uint(static_cast<uint64_t>(record.row));
  write(writer, record.loser);
  type.write_record(writer, record);
  return out;
}

Result<JournalRecord> decode_journal_record(BytesView bytes) {
  Reader reader(bytes);
  JournalRecord out;
  const size_t fields = reader.array();
  const uint64_t tag = reader.uint(UINT8_MAX);
  out.row = out.type = RowTag{static_cast<uint8_t>(tag)};
  out.loser = read_dot(reader);
  if (fields > 0 && is_row_tag(tag) && fields == row_type(out.row).format.record_fields)
    row_type(out.row).read_record(reader, out);
  else
    reader.fail(kUnknownRecord);
  if (!reader.done()) return reader.error("journal record");
  return out;
}

}  // namespace atolldb::crdt
