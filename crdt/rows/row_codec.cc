#include "crdt/rows/row_codec.h"

#include <algorithm>

#include "crdt/rows/row_type.h"

namespace atolldb::crdt {

namespace {

constexpr size_t kTimerFields = 4;  // dot, since, until, names

void write_deadline(Writer& writer, uint64_t until_ms, bool timed = false) {
  writer.uint((until_ms == kNever ? 0 : until_ms) | (timed ? kTimedBit : 0));
}

void read_own_deadline(Reader& reader, RowTag tag, Live& l) {
  const uint64_t coded = reader.uint(tag == RowTag::string ? kDeadlineMax | kTimedBit : kDeadlineMax);
  l.timed = (coded & kTimedBit) != 0;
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

// Returns what is wrong, or nullptr.
const char* take_deadlines(BytesView bytes, RowTag tag, std::vector<Live>& live, std::vector<Timer>& timers) {
  Reader reader(bytes);
  reader.array_of(2);
  const size_t own = reader.array();
  bool any = false;
  if (own > 0) {
    size_t left = own;
    for (Live& l : live) {
      if (l.standing) continue;
      if (left-- == 0) return "values without a deadline beside others";
      read_own_deadline(reader, tag, l);
      any = any || l.until_ms != kNever || l.timed;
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
  if (!reader.done()) return "deadlines that cannot be read";
  return any || !timers.empty() ? nullptr : "deadlines that say nothing";
}

}  // namespace

void Deadlines::write(Writer& writer) const {
  const auto of_value = [](const Live& l) { return !l.standing; };
  const bool own = std::ranges::any_of(live_, [](const Live& l) { return l.until_ms != kNever || l.timed; });
  writer.array(2);
  writer.array(own ? static_cast<size_t>(std::ranges::count_if(live_, of_value)) : 0);
  for (const Live& l : live_)
    if (own && of_value(l)) write_deadline(writer, l.until_ms, l.timed);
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
