#include "crdt/rows/row.h"

#include <algorithm>

#include "crdt/base/big_endian.h"
#include "crdt/encoding/codec.h"
#include "crdt/encoding/sizes.h"
#include "crdt/rows/row_codec.h"

namespace atolldb::crdt {

namespace {

// Version 2 has deadlines or timers. Rows without are written in version 1.
constexpr uint64_t kRowVersionPlain = 1, kRowVersion = 2;
constexpr size_t kRowFields = 5;  // version, deadlines, live, baseline, context
constexpr char kEmptyArray = '\x90';

void write_live(Writer& writer, const Row& row, RowTag tag) {
  switch (tag) {
    case RowTag::header:
      return writer.array(0);
    case RowTag::string:
      return write_siblings(writer, row.live);
    case RowTag::total:
      return write_total(writer, row.live);
    case RowTag::element:
    case RowTag::journal:
      return write_subject(writer, row.subject, row.live);
    case RowTag::field:
      return write_field(writer, row.subject, row.live, row.baselines);
  }
}

void read_live(Reader& reader, const RowName& name, Row& row) {
  switch (name.tag) {
    case RowTag::header:
      if (reader.array() != 0) reader.fail("a header has no live dots");
      break;
    case RowTag::string:
      row.live = read_siblings(reader, false);
      break;
    case RowTag::total:
      row.live = read_total(reader, actor_of(name));
      break;
    case RowTag::element:
    case RowTag::journal:
      row.live = read_subject(reader, name, row.subject);
      break;
    case RowTag::field:
      row.live = read_field(reader, name, row.subject, row.baselines);
      break;
  }
}

// Passes over what stands before a row's live dots.
void pass_head(Reader& reader) {
  reader.array_of(kRowFields);
  if (reader.uint() == kRowVersionPlain)
    reader.uint();
  else
    reader.skip();
}

RowLayout layout_of(BytesView bytes) {
  Reader reader(bytes);
  pass_head(reader);
  RowLayout out;
  out.live = reader.offset();
  reader.skip();
  out.baseline = reader.offset();
  reader.skip();
  out.context = reader.offset();
  ensure(reader.ok(), "only rows that were written by encode() are digested");
  return out;
}

// Whether the baseline behind a live total lowers what counts of it.
bool bears(BytesView live_and_baseline) {
  Reader reader(live_and_baseline);
  reader.array_of(3);
  reader.uint();
  const uint64_t started = reader.uint();
  reader.int128();
  const std::optional<Baseline> baseline = read_baseline(reader);
  return baseline && started <= baseline->counter;
}

}  // namespace

std::optional<Baseline> later(const std::optional<Baseline>& a, const std::optional<Baseline>& b) {
  if (!a) return b;
  if (!b) return a;
  if (a->counter != b->counter) return a->counter > b->counter ? a : b;
  return a->sum >= b->sum ? a : b;
}

std::optional<Baseline> baseline_of(const Baselines& baselines, const Actor& actor) {
  for (const ActorBaseline& b : baselines)
    if (b.actor == actor) return b.baseline;
  return std::nullopt;
}

bool join_baseline(Baselines& into, const Actor& actor, const Baseline& baseline) {
  const auto at = std::lower_bound(into.begin(), into.end(), actor,
                                   [](const ActorBaseline& b, const Actor& a) { return b.actor < a; });
  if (at == into.end() || at->actor != actor) {
    into.insert(at, {actor, baseline});
    return true;
  }
  const Baseline joined = *later(at->baseline, baseline);
  if (joined == at->baseline) return false;
  at->baseline = joined;
  return true;
}

bool join_baselines(Baselines& into, const Baselines& from) {
  bool changed = false;
  for (const ActorBaseline& b : from) changed = join_baseline(into, b.actor, b.baseline) || changed;
  return changed;
}

namespace {
bool bears_on_total(const Row& row, const ActorBaseline& b) {
  return std::ranges::any_of(row.live, [&](const Live& l) { return l.is_total() && l.dot.actor == b.actor; });
}
}  // namespace

void drop_old_baselines(Row& row) {
  if (row.live.empty()) row.baseline.reset();
  std::erase_if(row.baselines, [&](const ActorBaseline& b) { return !bears_on_total(row, b); });
}

uint64_t old_baselines(const Row& row) {
  if (row.baseline && row.live.empty()) return row.baseline->counter;
  uint64_t out = 0;
  for (const ActorBaseline& b : row.baselines) {
    if (bears_on_total(row, b)) continue;
    constexpr uint64_t kPrime = 0x100000001b3;
    for (const uint64_t word : {uint64_t{raw(b.actor.node)}, uint64_t{b.actor.start}, b.baseline.counter})
      out = (out ^ word) * kPrime + 1;
  }
  return out;
}

bool join_totals(std::vector<Live>& live, const Baselines& baselines) {
  const auto void_total = [&](const Live& l) {
    if (!l.is_total()) return false;
    const std::optional<Baseline> baseline = baseline_of(baselines, l.dot.actor);
    if (baseline && l.dot.counter <= baseline->counter) return true;
    return std::any_of(live.begin(), live.end(), [&](const Live& other) {
      return other.is_total() && other.dot.actor == l.dot.actor && other.dot.counter > l.dot.counter;
    });
  };
  std::vector<Dot> gone;
  for (const Live& l : live)
    if (void_total(l)) gone.push_back(l.dot);
  return std::erase_if(live, [&](const Live& l) {
           return l.is_total() && std::find(gone.begin(), gone.end(), l.dot) != gone.end();
         }) > 0;
}

const Live* find(const std::vector<Live>& live, const Dot& dot) {
  const auto it =
      std::lower_bound(live.begin(), live.end(), dot, [](const Live& l, const Dot& d) { return l.dot < d; });
  return it != live.end() && it->dot == dot ? &*it : nullptr;
}

const Live* Row::find(const Dot& dot) const { return crdt::find(live, dot); }

const Live* find_like(const std::vector<Live>& live, const Live& like) {
  const Live* found = find(live, like.dot);
  if (found == nullptr || found->is_total() == like.is_total()) return found;
  return found != &live.back() && found[1].dot == like.dot ? found + 1 : nullptr;
}

void insert_sorted(std::vector<Live>& live, Live item) {
  const auto it = std::lower_bound(live.begin(), live.end(), item, [](const Live& a, const Live& b) {
    return a.dot != b.dot ? a.dot < b.dot : !a.is_total() && b.is_total();
  });
  live.insert(it, std::move(item));
}

const Timer* find(const std::vector<Timer>& timers, const Dot& dot) {
  const auto it = std::ranges::find(timers, dot, &Timer::dot);
  return it == timers.end() ? nullptr : &*it;
}

void insert_sorted(std::vector<Timer>& timers, Timer timer) {
  timers.insert(std::ranges::lower_bound(timers, timer.dot, {}, &Timer::dot), std::move(timer));
}

uint64_t Row::first_deadline() const {
  uint64_t out = kNever;
  for (const Live& l : live) out = std::min(out, l.until_ms);
  for (const Timer& timer : timers) out = std::min(out, timer.until_ms);
  return out;
}

Bytes encode(const Row& row, const RowName& name, RowLayout* layout) {
  Bytes out;
  size_t size = 64 + row.subject.size();
  for (const Live& l : row.live) size += 40 + l.value.size();
  out.reserve(size);
  Writer writer(out);
  writer.array(kRowFields);
  if (const Deadlines deadlines(row.live, row.timers); deadlines.any()) {
    writer.uint(kRowVersion);
    deadlines.write(writer);
  } else {
    writer.uint(kRowVersionPlain);
    writer.uint(0);
  }
  RowLayout at;
  at.live = out.size();
  write_live(writer, row, name.tag);
  at.baseline = out.size();
  if (name.tag == RowTag::field)
    write_idle_baselines(writer, row.live, row.baselines);
  else
    write(writer, row.baseline);
  at.context = out.size();
  write(writer, row.context);
  if (layout != nullptr) *layout = at;
  return out;
}

Result<Row> decode_row(const RowName& name, BytesView bytes) {
  Reader reader(bytes);
  const size_t fields = reader.array();
  const uint64_t version = reader.uint();
  if (reader.ok() && version != kRowVersionPlain && version != kRowVersion)
    return {Errc::version, "row: version " + std::to_string(version) + ", expected 1 or 2"};
  if (fields != kRowFields) reader.fail("a row has 5 fields");
  Row row;
  if (version == kRowVersionPlain) {
    if (reader.uint() != 0) reader.fail("a deadline in version 1");
    read_live(reader, name, row);
  } else {
    const BytesView deadlines = reader.value();
    read_live(reader, name, row);
    read_deadlines(reader, deadlines, name.tag, row.live, row.timers);
  }
  if (name.tag == RowTag::field)
    read_idle_baselines(reader, row.live, row.baselines);
  else
    row.baseline = read_baseline(reader);
  if (row.baseline && name.tag != RowTag::total) reader.fail("only totals have baselines");
  if (row.baseline && !row.live.empty() && row.live.front().dot.counter <= row.baseline->counter)
    reader.fail("a total that its baseline has voided");
  row.context = read_dot_set(reader);
  if (!reader.done()) return reader.error("row");
  return row;
}

bool holds_live(BytesView bytes) {
  Reader reader(bytes);
  pass_head(reader);
  ensure(reader.ok(), "only rows that were written by encode() are looked into");
  return !reader.rest().starts_with(kEmptyArray);
}

uint64_t latest_deadline(BytesView bytes) {
  // Most have one value with a deadline, and no timers. Walks pass many of them.
  constexpr BytesView kOneDeadline("\x95\x02\x92\x91\xcf", 5);
  constexpr size_t kTimersAt = kOneDeadline.size() + sizeof(uint64_t);
  if (bytes.size() > kTimersAt && bytes.starts_with(kOneDeadline) && bytes[kTimersAt] == kEmptyArray) {
    const uint64_t until_ms = read_big_endian({bytes.data() + kOneDeadline.size(), sizeof(uint64_t)});
    return (until_ms & kTimedBit) != 0 ? 0 : until_ms;
  }
  Reader reader(bytes);
  reader.array_of(kRowFields);
  reader.uint();
  reader.array_of(2);
  const size_t values = reader.array();
  uint64_t latest = 0;
  for (size_t i = 0; i < values; ++i) {
    const uint64_t until_ms = reader.uint();
    if ((until_ms & kTimedBit) != 0) return 0;
    latest = std::max(latest, until_ms == 0 ? kNever : until_ms);
  }
  const size_t timers = reader.array();
  ensure(reader.ok(), "only rows that were written by encode() are looked into");
  return timers > 0 ? 0 : latest;
}

bool is_plain_field(BytesView bytes) {
  if (is_dated(bytes)) return false;
  Reader reader(bytes);
  pass_head(reader);
  if (reader.array() != 3) return false;  // no live dot
  reader.skip();                          // the name
  const bool one = reader.array() == 3;   // of a sibling: dot, stamp, value
  for (int i = 0; one && i < 3; ++i) reader.skip();
  const bool plain = one && reader.array() == 0 && reader.try_nil();  // totals, idle baselines
  return plain && reader.rest() == BytesView(&kEmptyArray, 1);
}

std::optional<Digest> digest_of_row(BytesView row_key, RowTag tag, BytesView bytes) {
  return digest_of_row(row_key, tag, bytes, layout_of(bytes));
}

std::optional<Digest> digest_of_row(BytesView row_key, RowTag tag, BytesView bytes, const RowLayout& at) {
  if (bytes[at.live] == kEmptyArray && !is_dated(bytes)) return std::nullopt;
  if (tag == RowTag::total && bears(bytes.substr(at.live, at.context - at.live)))
    return hash_of(row_key, bytes.substr(0, at.context));
  return hash_of(row_key, bytes.substr(0, at.baseline));
}

}  // namespace atolldb::crdt
