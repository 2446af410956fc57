// One bin. Numbers have 7 bits a byte, the lowest first; a set upper bit says that more follow.
//
//   for each node:       its number, how many starts follow
//     for each start:    four times the base, plus 2 where the start is not the next one, plus 1 where there
//                        are intervals; how much higher the start is, if not by one; its random part (4
//                        bytes, big-endian); how many intervals follow, if any
//       for each:        how many counters are missing before it, less one; how many it has, less one
//
// A range has the base 0 and no intervals, which no other entry has. In place of its random part comes 0 for
// a floor that ends with its start; otherwise 1, the random part, and the two halves of the width.
#include "crdt/encoding/packed_dots.h"

#include <algorithm>

#include "crdt/base/big_endian.h"
#include "crdt/encoding/codec.h"

namespace atolldb::crdt {

namespace {

void put(Bytes& out, uint64_t number) {
  for (; number >= 0x80; number >>= 7) out.push_back(static_cast<char>(number | 0x80));
  out.push_back(static_cast<char>(number));
}

class Numbers {
 public:
  explicit Numbers(BytesView bytes) : rest_(bytes) {}

  bool done() const { return rest_.empty(); }
  // Something was missing, or larger than it may be.
  bool failed() const { return failed_; }
  uint64_t next(uint64_t max) {
    uint64_t out = 0;
    for (int shift = 0; shift < 63; shift += 7) {
      const uint8_t byte = byte_or_fail();
      out |= static_cast<uint64_t>(byte & 0x7f) << shift;
      if (byte < 0x80) {
        failed_ = failed_ || out > max || (byte == 0 && shift > 0);
        return failed_ ? 0 : out;
      }
    }
    failed_ = true;
    return 0;
  }
  uint32_t random() {
    uint32_t out = 0;
    for (int i = 0; i < 4; ++i) out = out << 8 | byte_or_fail();
    return out;
  }

 private:
  uint8_t byte_or_fail() {
    if (rest_.empty()) {
      failed_ = true;
      return 0;
    }
    const auto byte = static_cast<uint8_t>(rest_.front());
    rest_.remove_prefix(1);
    return byte;
  }

  BytesView rest_;
  bool failed_ = false;
};

void put_range(Bytes& out, uint32_t start_before, const DotSet::Entry& range) {
  put(out, 2);
  put(out, range.actor.start - start_before);
  const bool is_whole_floor = range.is_floor() && range.actor.random == UINT32_MAX;
  put(out, is_whole_floor ? 0 : 1);
  if (is_whole_floor) return;
  append_big_endian(out, range.actor.random, 4);
  put(out, range.width >> 32);
  put(out, range.width & UINT32_MAX);
}

// The range is left without counters if its width is impossible.
void read_range(Numbers& numbers, DotSet::Entry& range) {
  if (numbers.next(1) == 0) {
    range.actor.random = UINT32_MAX;
    range.width = rank_of(range.actor);
  } else {
    range.actor.random = numbers.random();
    range.width = numbers.next(UINT32_MAX) << 32;
    range.width |= numbers.next(UINT32_MAX);
  }
  if (range.width != 0 && range.width <= rank_of(range.actor)) range.base = kDotCounterMax;
}

void put_entry(Bytes& out, uint32_t start_before, const DotSet::Entry& entry) {
  if (entry.width != 0) return put_range(out, start_before, entry);
  const bool next = entry.actor.start == start_before + 1;
  put(out, entry.base << 2 | (next ? 0 : 2) | (entry.above.empty() ? 0 : 1));
  if (!next) put(out, entry.actor.start - start_before);
  append_big_endian(out, entry.actor.random, 4);
  if (!entry.above.empty()) put(out, entry.above.size());
  uint64_t last = entry.base;
  for (const DotSet::Interval& i : entry.above) {
    put(out, i.first - last - 2);
    put(out, i.last - i.first);
    last = i.last;
  }
}

DotSet::Entry read_entry(Numbers& numbers, NodeNumber node, uint32_t start_before) {
  DotSet::Entry entry;
  entry.actor.node = node;
  const uint64_t head = numbers.next(4 * kDotCounterMax + 3);
  const uint64_t higher = (head & 2) == 0 ? 1 : numbers.next(UINT32_MAX - start_before);
  entry.actor.start = start_before + static_cast<uint32_t>(higher);
  if (head == 2) {
    read_range(numbers, entry);
    return entry;
  }
  entry.actor.random = numbers.random();
  uint64_t last = entry.base = head >> 2;
  uint64_t left = (head & 1) == 0 ? 0 : numbers.next(kDotCounterMax);
  for (; left > 0 && !numbers.failed(); --left) {
    const uint64_t first = last + 2 + numbers.next(kDotCounterMax);
    last = first + numbers.next(kDotCounterMax);
    entry.above.push_back({first, last});
  }
  return entry;
}

}  // namespace

[[gnu::flatten]] void write_packed(Writer& writer, const DotSet& set) {
  Bytes out;
  out.reserve(12 * set.entries().size());
  for (auto at = set.entries().begin(); at != set.entries().end();) {
    const NodeNumber node = at->actor.node;
    const auto end =
        std::find_if(at, set.entries().end(), [&](const auto& e) { return e.actor.node != node; });
    put(out, raw(node));
    put(out, static_cast<uint64_t>(end - at));
    for (uint32_t start = 0; at != end; start = (at++)->actor.start) put_entry(out, start, *at);
  }
  writer.bin(out);
}

[[gnu::flatten]] DotSet read_packed(Reader& reader) {
  Numbers numbers(reader.bin());
  DotSet out;
  while (!numbers.done() && !numbers.failed() && reader.ok()) {
    const auto node = NodeNumber{static_cast<uint16_t>(numbers.next(UINT16_MAX))};
    uint32_t start = 0;
    for (uint64_t left = numbers.next(UINT32_MAX); left > 0 && !numbers.failed(); --left) {
      DotSet::Entry entry = read_entry(numbers, node, start);
      start = entry.actor.start;
      const bool in_order = out.entries().empty() || out.entries().back().actor < entry.first_actor();
      if (!in_order || entry.last() == 0 || entry.last() > kDotCounterMax) {
        reader.fail("a packed dot set out of order");
        return out;
      }
      out.append(std::move(entry));
    }
  }
  if (numbers.failed()) reader.fail("a packed dot set is cut short");
  return out;
}

DotSet read_any_form(Reader& reader) {
  return reader.is_array() ? read_dot_set(reader) : read_packed(reader);
}

}  // namespace atolldb::crdt
