#include "crdt/rows/row_codec.h"

#include <algorithm>

#include "crdt/encoding/sizes.h"

namespace atolldb::crdt {

namespace {

// Appends, and keeps the order that makes bytes canonical.
void append(Reader& reader, std::vector<Live>& live, Live item) {
  if (!live.empty() && item.dot <= live.back().dot) reader.fail("dots out of order");
  live.push_back(std::move(item));
}

bool is_subject_of(const RowName& name, BytesView subject) {
  if (name.tag == RowTag::field) return subject.size() <= kElementBytesMax && field_row(subject) == name;
  if (name.tag == RowTag::element) return subject.size() <= kElementBytesMax && element_row(subject) == name;
  const Result<JournalRecord> record = decode_journal_record(subject);
  return record && name_of(*record) == name;
}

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

void write_siblings(Writer& writer, const std::vector<Live>& live) {
  const auto totals = std::count_if(live.begin(), live.end(), [](const Live& l) { return l.is_total(); });
  writer.array(3 * (live.size() - static_cast<size_t>(totals)));
  for (const Live& l : live) {
    if (l.is_total()) continue;
    write(writer, l.dot);
    if (l.standing) {
      writer.nil();
      writer.nil();
    } else {
      writer.uint(l.hlc.value);
      writer.bin(l.value);
    }
  }
}

std::vector<Live> read_siblings(Reader& reader, bool standing_allowed) {
  std::vector<Live> live;
  const size_t fields = reader.array();
  if (fields % 3 != 0) reader.fail("a sibling has three fields");
  for (size_t i = 0; i < fields && reader.ok(); i += 3) {
    Live item;
    item.dot = read_dot(reader);
    if (standing_allowed && reader.try_nil()) {
      reader.nil();
      item.standing = true;
    } else {
      item.hlc.value = reader.uint();
      item.value = reader.bin(kValueBytesMax);
    }
    append(reader, live, std::move(item));
  }
  return live;
}

void write_total(Writer& writer, const std::vector<Live>& live) {
  if (live.empty()) return writer.array(0);
  ensure(live.size() == 1, "an actor has one total a key");
  writer.array(3);
  writer.uint(live.front().dot.counter);
  writer.uint(live.front().started);
  writer.int128(live.front().sum);
}

std::vector<Live> read_total(Reader& reader, const Actor& actor) {
  const size_t fields = reader.array();
  if (fields == 0) return {};
  if (fields != 3) reader.fail("a total has three fields");
  Live item;
  item.dot = {actor, reader.uint(kDotCounterMax)};
  item.started = reader.uint(item.dot.counter);
  if (item.started == 0) reader.fail("a total starts at one of its actor's counters");
  item.sum = reader.int128();
  return {item};
}

void write_subject(Writer& writer, BytesView subject, const std::vector<Live>& live) {
  if (live.empty()) return writer.array(0);
  writer.array(1 + live.size());
  writer.bin(subject);
  for (const Live& l : live) write(writer, l.dot);
}

std::vector<Live> read_subject(Reader& reader, const RowName& name, Bytes& subject) {
  std::vector<Live> live;
  const size_t fields = reader.array();
  if (fields == 0) return live;
  if (fields == 1) reader.fail("a subject without dots");
  subject = reader.bin();
  if (reader.ok() && !is_subject_of(name, subject)) reader.fail("a subject that is not its row's");
  for (size_t i = 1; i < fields && reader.ok(); ++i) append(reader, live, {.dot = read_dot(reader)});
  return live;
}

void write(Writer& writer, const std::optional<Baseline>& baseline) {
  if (!baseline) return writer.nil();
  writer.array(2);
  writer.uint(baseline->counter);
  writer.int128(baseline->sum);
}

std::optional<Baseline> read_baseline(Reader& reader) {
  if (reader.try_nil()) return std::nullopt;
  reader.array_of(2);
  Baseline out;
  out.counter = reader.uint(kDotCounterMax);
  out.sum = reader.int128();
  if (out.counter == 0) reader.fail("a baseline observed at least one add");
  return out;
}

namespace {

// Whether it lowers what counts of that total.
bool bears(const Live& total, const std::optional<Baseline>& baseline) {
  return baseline && total.started <= baseline->counter;
}

const Live* total_of(const std::vector<Live>& live, const Actor& actor) {
  for (const Live& l : live)
    if (l.is_total() && l.dot.actor == actor) return &l;
  return nullptr;
}

void write_totals(Writer& writer, const std::vector<Live>& live, const Baselines* baselines) {
  const auto totals = std::count_if(live.begin(), live.end(), [](const Live& l) { return l.is_total(); });
  writer.array((baselines == nullptr ? 4 : 5) * static_cast<size_t>(totals));
  for (const Live& l : live) {
    if (!l.is_total()) continue;
    write(writer, l.dot.actor);
    writer.uint(l.dot.counter);
    writer.uint(l.started);
    writer.int128(l.sum);
    if (baselines == nullptr) continue;
    const std::optional<Baseline> baseline = baseline_of(*baselines, l.dot.actor);
    write(writer, bears(l, baseline) ? baseline : std::nullopt);
  }
}

// Merges the totals into the siblings, which are in order; at most one an actor.
void read_totals(Reader& reader, std::vector<Live>& live, Baselines* baselines) {
  const size_t width = baselines == nullptr ? 4 : 5;
  const size_t fields = reader.array();
  if (fields % width != 0) reader.fail("a field's total of another size");
  Actor previous;
  for (size_t i = 0; i < fields && reader.ok(); i += width) {
    Live item;
    item.dot.actor = read_actor(reader);
    item.dot.counter = reader.uint(kDotCounterMax);
    item.started = reader.uint(item.dot.counter);
    item.sum = reader.int128();
    if (item.started == 0) reader.fail("a total starts at one of its actor's counters");
    if (i > 0 && item.dot.actor <= previous) reader.fail("totals out of order");
    previous = item.dot.actor;
    if (baselines != nullptr) {
      const std::optional<Baseline> baseline = read_baseline(reader);
      if (baseline && (!bears(item, baseline) || item.dot.counter <= baseline->counter))
        reader.fail("a baseline that does not bear on its total");
      if (baseline && reader.ok()) baselines->push_back({item.dot.actor, *baseline});
    }
    if (reader.ok() && find(live, item.dot) != nullptr && item.started != item.dot.counter)
      reader.fail("one dot for a value and a total that began before it");
    if (reader.ok()) insert_sorted(live, std::move(item));
  }
}

std::vector<Live> read_field_of(Reader& reader, const RowName& row, Bytes& name, bool standing_allowed,
                                Baselines* baselines) {
  const size_t fields = reader.array();
  if (fields == 0) return {};
  if (fields != 3) reader.fail("a field has a name, siblings and totals");
  name = reader.bin(kElementBytesMax);
  if (reader.ok() && !is_subject_of(row, name)) reader.fail("a subject that is not its row's");
  std::vector<Live> live = read_siblings(reader, standing_allowed);
  read_totals(reader, live, baselines);
  if (live.empty()) reader.fail("a field without dots");
  return live;
}

}  // namespace

void write_field(Writer& writer, BytesView name, const std::vector<Live>& live, const Baselines& baselines) {
  if (live.empty()) return writer.array(0);
  writer.array(3);
  writer.bin(name);
  write_siblings(writer, live);
  write_totals(writer, live, &baselines);
}

std::vector<Live> read_field(Reader& reader, const RowName& row, Bytes& name, Baselines& baselines) {
  return read_field_of(reader, row, name, false, &baselines);
}

void write_field_part(Writer& writer, BytesView name, const std::vector<Live>& live) {
  if (live.empty()) return writer.array(0);
  writer.array(3);
  writer.bin(name);
  write_siblings(writer, live);
  write_totals(writer, live, nullptr);
}

std::vector<Live> read_field_part(Reader& reader, const RowName& row, Bytes& name) {
  return read_field_of(reader, row, name, true, nullptr);
}

void write(Writer& writer, const Baselines& baselines) {
  writer.array(3 * baselines.size());
  for (const ActorBaseline& b : baselines) {
    write(writer, b.actor);
    writer.uint(b.baseline.counter);
    writer.int128(b.baseline.sum);
  }
}

Baselines read_baselines(Reader& reader) {
  Baselines out;
  const size_t fields = reader.array();
  if (fields % 3 != 0) reader.fail("a baseline has three fields");
  for (size_t i = 0; i < fields && reader.ok(); i += 3) {
    ActorBaseline item;
    item.actor = read_actor(reader);
    item.baseline.counter = reader.uint(kDotCounterMax);
    item.baseline.sum = reader.int128();
    if (item.baseline.counter == 0) reader.fail("a baseline observed at least one add");
    if (!out.empty() && item.actor <= out.back().actor) reader.fail("baselines out of order");
    out.push_back(item);
  }
  return out;
}

void write_idle_baselines(Writer& writer, const std::vector<Live>& live, const Baselines& baselines) {
  Baselines idle;
  for (const ActorBaseline& b : baselines) {
    const Live* total = total_of(live, b.actor);
    if (total == nullptr || !bears(*total, b.baseline)) idle.push_back(b);
  }
  if (idle.empty()) return writer.nil();
  write(writer, idle);
}

void read_idle_baselines(Reader& reader, const std::vector<Live>& live, Baselines& baselines) {
  if (reader.try_nil()) return;
  const Baselines idle = read_baselines(reader);
  if (idle.empty()) reader.fail("no baselines are nil");
  for (const ActorBaseline& b : idle) {
    const Live* total = total_of(live, b.actor);
    if (total != nullptr && bears(*total, b.baseline)) reader.fail("an idle baseline that bears on a total");
    if (baseline_of(baselines, b.actor)) reader.fail("two baselines of one actor");
    if (reader.ok()) join_baseline(baselines, b.actor, b.baseline);
  }
}

RowName name_of(const JournalRecord& record) {
  if (record.field) return journal_row(record.loser, *record.field);
  return record.type == RowTag::element ? journal_row(record.loser, record.value) : journal_row(record.loser);
}

Bytes encode(const JournalRecord& record) {
  Bytes out;
  Writer writer(out);
  if (record.field) {
    writer.array(6);
    writer.uint(static_cast<uint64_t>(RowTag::field));
    write(writer, record.loser);
    writer.bin(*record.field);
    writer.uint(static_cast<uint64_t>(record.type));
  } else {
    writer.array(record.type == RowTag::element ? 3 : 4);
    writer.uint(static_cast<uint64_t>(record.type));
    write(writer, record.loser);
  }
  if (record.type == RowTag::total) {
    writer.uint(record.started);
    writer.int128(record.sum);
    return out;
  }
  if (record.type == RowTag::string) writer.uint(record.hlc.value);
  writer.bin(record.value);
  return out;
}

Result<JournalRecord> decode_journal_record(BytesView bytes) {
  Reader reader(bytes);
  JournalRecord out;
  size_t fields = reader.array();
  out.type = RowTag{static_cast<uint8_t>(reader.uint(UINT8_MAX))};
  out.loser = read_dot(reader);
  if (out.type == RowTag::field && fields == 6) {  // name and type stand before what a string's record has
    out.field = reader.bin(kElementBytesMax);
    out.type = RowTag{static_cast<uint8_t>(reader.uint(UINT8_MAX))};
    fields = 4;
  }
  if (out.type == RowTag::string && fields == 4) {
    out.hlc.value = reader.uint();
    out.value = reader.bin(kValueBytesMax);
  } else if (out.type == RowTag::total && fields == 4) {
    out.started = reader.uint(kDotCounterMax);
    out.sum = reader.int128();
  } else if (out.type == RowTag::element && fields == 3) {
    out.value = reader.bin(kElementBytesMax);
  } else {
    reader.fail("a journal record of no known type");
  }
  if (!reader.done()) return reader.error("journal record");
  return out;
}

}  // namespace atolldb::crdt
