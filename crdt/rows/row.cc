#include "crdt/rows/row.h"

#include <algorithm>
#include <tuple>

#include "crdt/encoding/codec.h"
#include "crdt/encoding/sizes.h"
#include "crdt/rows/fences.h"
#include "crdt/rows/row_codec.h"
#include "crdt/rows/row_type.h"

namespace atolldb::crdt {

namespace {

// Version 2 has deadlines or timers. Rows without are written in version 1.
constexpr uint64_t kRowVersionPlain = 1, kRowVersion = 2;
constexpr size_t kRowFields = 5;  // version, deadlines, live, baseline, context
constexpr char kEmptyArray = '\x90', kNil = '\xc0';

[[gnu::flatten]] BytesView pass_deadlines(Reader& reader) {
  const BytesView lone = reader.rest().substr(0, kLoneDeadlineBytes);
  return lone_deadline_in(lone) != 0 && reader.try_raw(lone) ? lone : reader.value();
}

RowLayout layout_of(BytesView bytes) {
  Reader reader(bytes);
  skip_to_live(reader);
  RowLayout out;
  out.live = reader.offset();
  reader.skip();
  out.baseline = reader.offset();
  reader.skip();
  out.context = reader.offset();
  ensure(reader.ok(), "only rows that were written by encode() are digested");
  return out;
}

}  // namespace

void skip_to_live(Reader& reader) {
  reader.array_of(kRowFields);
  if (reader.uint() == kRowVersionPlain)
    reader.uint();
  else
    pass_deadlines(reader);
}

std::optional<Baseline> later(const std::optional<Baseline>& a, const std::optional<Baseline>& b) {
  if (!a) return b;
  if (!b) return a;
  const bool a_wins = std::tie(a->counter, b->since, a->sum) >= std::tie(b->counter, a->since, b->sum);
  Baseline out = a_wins ? *a : *b;
  const Baseline& other = a_wins ? *b : *a;
  std::erase_if(out.anchors, [&other](uint64_t anchor) {
    return anchor <= other.counter && !other.is_folded() &&
           !std::ranges::binary_search(other.anchors, anchor);
  });
  return out;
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

// Returns a number that changes when the baseline rises or loses an anchor.
uint64_t version_of(const Baseline& b) {
  if (b.is_delete_mark()) return static_cast<uint64_t>(b.sum >> 32);
  return b.counter + b.anchors.size() * (kDotCounterMax + 1);
}
}  // namespace

void drop_old_baselines(Row& row) {
  if (row.live.empty()) row.baseline.reset();
  std::erase_if(row.baselines, [&](const ActorBaseline& b) { return !bears_on_total(row, b); });
}

uint64_t old_baselines(const Row& row) {
  if (row.baseline && row.live.empty()) return version_of(*row.baseline);
  constexpr uint64_t kPrime = 0x100000001b3;
  uint64_t out = 0;
  for (const KeyFence& fence : row.key_fences)
    for (const uint64_t word : {fence.stamp, uint64_t{raw(fence.dot.actor.node)}, fence.dot.counter})
      out = (out ^ word) * kPrime + 1;
  for (const ActorBaseline& b : row.baselines) {
    if (bears_on_total(row, b)) continue;
    for (const uint64_t word : {uint64_t{raw(b.actor.node)}, uint64_t{b.actor.start}, version_of(b.baseline)})
      out = (out ^ word) * kPrime + 1;
  }
  return out;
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
  for (const Live& l : live) {
    out = std::min(out, l.until_ms);
    for (const EarlierSum& earlier : l.earlier)
      if (const auto removed = baseline_of(l.dot.actor);
          !earlier.by_field_ttl && (!removed || removed->counter < earlier.counter))
        out = std::min(out, earlier.until_ms);
  }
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
  if (const Deadlines deadlines(row.live, row.timers); deadlines.any() || !row.fences.empty()) {
    writer.uint(kRowVersion);
    row.fences.empty() ? deadlines.write(writer) : write_fenced(writer, deadlines, row.fences, row.hidden);
  } else {
    writer.uint(kRowVersionPlain);
    writer.uint(0);
  }
  RowLayout at;
  at.live = out.size();
  const RowType& type = row_type(name.tag);
  type.write_live(writer, row);
  at.baseline = out.size();
  row.key_fences.empty() ? type.write_baselines(writer, row) : write(writer, row.key_fences);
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
  const RowType& type = row_type(name.tag);
  Row row;
  if (version == kRowVersionPlain) {
    if (reader.uint() != 0) reader.fail("a deadline in version 1");
    type.read_live(reader, name, row);
  } else {
    BytesView deadlines = pass_deadlines(reader);
    type.read_live(reader, name, row);
    if (holds_fences(deadlines)) deadlines = read_fenced(reader, deadlines, name.tag, row.fences, row.hidden);
    if (!deadlines.empty()) read_deadlines(reader, deadlines, name.tag, row.live, row.timers);
  }
  if (name.tag == RowTag::total && name == fence_row()) {
    row.key_fences = read_key_fences(reader);
    if (!row.live.empty() || std::ranges::any_of(row.key_fences, &KeyFence::is_range))
      reader.fail("a fence row holds only the fences of its own key");
  } else {
    type.read_baselines(reader, row);
  }
  row.context = read_dot_set(reader);
  if (!reader.done()) return reader.error("row");
  return row;
}

Row decode_stored(const RowName& name, BytesView bytes) {
  Result<Row> row = decode_row(name, bytes);
  ensure(row.has_value(), "the store hands out rows as they were put");
  return std::move(row).value();
}

bool holds_live(BytesView bytes) {
  Reader reader(bytes);
  skip_to_live(reader);
  ensure(reader.ok(), "only rows that were written by encode() are looked into");
  return !reader.rest().starts_with(kEmptyArray);
}

uint64_t latest_deadline(BytesView bytes) {
  if (const uint64_t lone_ms = lone_deadline_of(bytes); lone_ms != 0) return lone_ms;
  Reader reader(bytes);
  reader.array_of(kRowFields);
  reader.uint();
  if (reader.array() != 2) return 0;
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

std::optional<RowDigest> digest_of_row(BytesView row_key, RowTag tag, BytesView bytes) {
  return digest_of_row(row_key, tag, bytes, layout_of(bytes));
}

std::optional<RowDigest> digest_of_row(BytesView row_key, RowTag tag, BytesView bytes, const RowLayout& at) {
  if (bytes[at.live] == kEmptyArray && !is_dated(bytes)) return std::nullopt;
  if (bytes[at.baseline] != kNil &&
      row_type(tag).digests_baselines(bytes.substr(at.live, at.context - at.live)))
    return row_digest_of(row_key, bytes.substr(0, at.context));
  return row_digest_of(row_key, bytes.substr(0, at.baseline));
}

}  // namespace atolldb::crdt
