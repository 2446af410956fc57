#include "crdt/encoding/codec.h"

#include <algorithm>
#include <bit>
#include <cstring>

namespace atolldb::crdt {

namespace {

constexpr size_t kActorsAhead = 16;  // the most entries that are preallocated, whatever a header claims

template <int kWidth>
void put_big_endian(char* to, uint64_t value) {
  const uint64_t swapped = std::byteswap(value << (64 - 8 * kWidth));
  std::memcpy(to, &swapped, kWidth);
}

template <int kWidth>
uint64_t get_big_endian(const char* from) {
  uint64_t value = 0;
  std::memcpy(&value, from, kWidth);
  return std::byteswap(value) >> (64 - 8 * kWidth);
}

void pack_actor(const Actor& actor, char* to) {
  put_big_endian<2>(to, raw(actor.node));
  put_big_endian<4>(to + 2, actor.start);
  put_big_endian<4>(to + 6, actor.random);
}

Actor actor_at(const char* from) {
  return {NodeNumber{static_cast<uint16_t>(get_big_endian<2>(from))},
          static_cast<uint32_t>(get_big_endian<4>(from + 2)),
          static_cast<uint32_t>(get_big_endian<4>(from + 6))};
}

// Reads and validates the intervals of one entry, or the width of a range.
void read_above(Reader& reader, DotSet::Entry& entry) {
  const size_t numbers = reader.array();
  if (numbers % 2 != 0) {
    if (numbers == 1 && entry.base == kDotCounterMax) entry.width = reader.uint(rank_of(entry.actor));
    if (entry.width == 0) reader.fail("an interval is a pair of counters");
    return;
  }
  if (entry.base == 0 && numbers == 0) reader.fail("an actor without dots");
  uint64_t last = entry.base;
  for (size_t i = 0; i < numbers && reader.ok(); i += 2) {
    const uint64_t from = reader.uint(kDotCounterMax), to = reader.uint(kDotCounterMax);
    if (from < last + 2 || to < from) reader.fail("intervals out of order, or not apart");
    if (reader.ok()) entry.above.push_back({from, to});
    last = to;
  }
}

}  // namespace

std::array<char, kActorBytes> pack(const Actor& actor) {
  std::array<char, kActorBytes> out;
  pack_actor(actor, out.data());
  return out;
}

std::array<char, kDotBytes> pack(const Dot& dot) {
  std::array<char, kDotBytes> out;
  pack_actor(dot.actor, out.data());
  put_big_endian<6>(out.data() + kActorBytes, dot.counter);
  return out;
}

Actor unpack_actor(BytesView packed) {
  ensure(packed.size() == kActorBytes, "a packed actor has 10 bytes");
  return actor_at(packed.data());
}

Dot unpack_dot(BytesView packed) {
  ensure(packed.size() == kDotBytes, "a packed dot has 16 bytes");
  return {actor_at(packed.data()), get_big_endian<6>(packed.data() + kActorBytes)};
}

void write(Writer& writer, const Actor& actor) {
  const auto packed = pack(actor);
  writer.bin({packed.data(), packed.size()});
}

void write(Writer& writer, const Dot& dot) {
  const auto packed = pack(dot);
  writer.bin({packed.data(), packed.size()});
}

[[gnu::flatten]] void write(Writer& writer, const DotSet& set) {
  writer.array(3 * set.entries().size());
  for (const DotSet::Entry& entry : set.entries()) {
    write(writer, entry.actor);
    writer.uint(entry.base);
    if (entry.width != 0) {
      writer.array(1);
      writer.uint(entry.width);
      continue;
    }
    writer.array(2 * entry.above.size());
    for (const DotSet::Interval& i : entry.above) {
      writer.uint(i.first);
      writer.uint(i.last);
    }
  }
}

[[gnu::flatten]] Actor read_actor(Reader& reader) {
  const BytesView packed = reader.bin();
  if (packed.size() == kActorBytes) return actor_at(packed.data());
  reader.fail("an actor has 10 bytes");
  return {};
}

[[gnu::flatten]] Dot read_dot(Reader& reader) {
  const BytesView packed = reader.bin();
  if (packed.size() != kDotBytes) {
    reader.fail("a dot has 16 bytes");
    return {};
  }
  const Dot dot = unpack_dot(packed);
  if (dot.counter == 0) reader.fail("a dot's counter begins at 1");
  return dot;
}

[[gnu::flatten]] DotSet read_dot_set(Reader& reader) {
  DotSet set;
  const size_t fields = reader.array();
  if (fields % 3 != 0) reader.fail("an entry of a dot set has three fields");
  set.reserve(std::min(fields / 3, kActorsAhead));
  for (size_t i = 0; i < fields && reader.ok(); i += 3) {
    DotSet::Entry entry;
    entry.actor = read_actor(reader);
    entry.base = reader.uint(kDotCounterMax);
    read_above(reader, entry);
    if (i > 0 && entry.first_actor() <= set.entries().back().actor) reader.fail("actors out of order");
    if (reader.ok()) set.append(std::move(entry));
  }
  return set;
}

void encode(const DotSet& set, Bytes& out) {
  Writer writer(out);
  write(writer, set);
}

}  // namespace atolldb::crdt
