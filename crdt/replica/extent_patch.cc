#include "crdt/replica/extent_patch.h"

#include "crdt/encoding/codec.h"
#include "crdt/encoding/packed_dots.h"
#include "crdt/replica/extent_layers.h"

namespace atolldb::crdt {
namespace {

constexpr uint64_t kPatchBitsMax = 8 * kBitmapBytesMax, kKindsOfRole = 8;

void write_description(Writer& writer, const Patch& patch) {
  const uint64_t type = static_cast<uint64_t>(patch.kind) + kKindsOfRole * static_cast<uint64_t>(patch.role);
  for (const uint64_t number : {type, uint64_t{patch.region}, patch.from, patch.to - patch.from,
                                uint64_t{patch.parent}, patch.need, patch.digest})
    writer.uint(number);
  if (patch.is_copy()) write(writer, patch.original);
}

void read_description(Reader& reader, Patch& patch) {
  const uint64_t type = reader.uint();
  patch.kind = std::min(static_cast<Patch::Kind>(type % kKindsOfRole), Patch::Kind::increment);
  patch.role = std::min(static_cast<Patch::Role>(type / kKindsOfRole), Patch::Role::copy);
  patch.region = static_cast<uint16_t>(reader.uint());
  patch.from = std::min(reader.uint(), kPatchBitsMax - 1);
  patch.to = std::clamp(patch.from + reader.uint(), patch.from + 1, kPatchBitsMax);
  patch.parent = static_cast<uint32_t>(reader.uint());
  patch.need = reader.uint();
  patch.digest = reader.uint();
  if (patch.is_copy()) patch.original = read_dot(reader);
}

void apply_between(const Patch& patch, uint64_t from, uint64_t to, uint64_t offset, Bytes& out) {
  const uint64_t last = std::min({to, patch.end(), 8 * (offset + out.size())});
  for (uint64_t bit = std::max(from, 8 * offset); bit < last;) {
    char& byte = out[bit / 8 - offset];
    if (bit % 8 == 0 && bit + 8 <= last) {
      bit += 8 * patch.bytes.copy(&byte, (last - bit) / 8, bit / 8 - patch.first / 8);
      continue;
    }
    const int mask = 0x80 >> bit % 8;
    byte = static_cast<char>((byte & ~mask) | (patch.bytes[bit / 8 - patch.first / 8] & mask));
    ++bit;
  }
}

}  // namespace

bool Patch::is_same_start_as(const Patch& other) const {
  return role == Role::start && other.role == role && region != other.region && has_range_of(other) &&
         digest == other.digest;
}

// The writes of one region follow each other.
bool Patch::has_seen(const Patch& other) const {
  if (order() <= other.order()) return false;
  Reader reader(seen);
  return region == other.region || read_packed(reader).contains(other.writer());
}

bool Patch::is_concurrent_with(const Patch& other) const {
  return region != other.region && !has_seen(other) && !other.has_seen(*this);
}

void Patch::apply(uint64_t offset, Bytes& out) const {
  uint64_t next = first;
  for (const Patch& hole : holes) {
    apply_between(*this, next, hole.from, offset, out);
    next = std::max(next, hole.to);
  }
  apply_between(*this, next, to, offset, out);
}

uint64_t Patch::shape() const {
  auto number = static_cast<uint64_t>(std::min(kind, Kind::range));
  while (kWidthOfShape.at(number) < end() - first) ++number;
  return number;
}

RowName Patch::row_in(uint64_t layer, uint64_t choice) const {
  if (kind >= Kind::append) return extent_row(layer, is_append() ? append_slot(run, first) : cut_slot(run));
  return extent_row(layer, area_slot(shape(), region, first) + choice % kPatchSlotsOfBit);
}

Part Patch::addition() const {
  Bytes value;
  Writer writer(value);
  write_description(writer, *this);
  if (is_copy()) {
    writer.uint(keeper);
    writer.uint(holes.size());
  }
  for (const Patch& hole : holes) {
    write_description(writer, hole);
    writer.uint(hole.stamp.value);
  }
  writer.bin(seen);
  writer.raw(bytes);
  return part_with_value(row, {.dot = dot, .hlc = stamp, .value = std::move(value)});
}

Part Patch::removal() const {
  Part part{.name = row};
  part.extra.insert(dot);
  return part;
}

Patch Patch::decode(const RowName& name, const Live& value) {
  const uint64_t slot = slot_in(name.id);
  Patch patch{.first = std::min(bit_of_patch(slot), kPatchBitsMax - 1),
              .run = slot >= kFirstRunSlot ? run_in(slot) : 0,
              .stamp = value.hlc,
              .dot = value.dot,
              .row = name};
  Reader reader(value.value);
  read_description(reader, patch);
  if (slot >= kFirstRunSlot) patch.kind = slot == cut_slot(patch.run) ? Kind::cut : Kind::append;
  if (patch.kind == Kind::cut) patch.first = patch.from;
  patch.from = std::min(patch.from, patch.first);
  patch.to = std::max(patch.to, patch.first + 1);
  if (patch.is_copy()) patch.keeper = static_cast<uint16_t>(reader.uint());
  for (uint64_t left = patch.is_copy() ? reader.uint() : 0; left > 0 && reader.ok(); --left) {
    Patch& hole = patch.holes.emplace_back();
    read_description(reader, hole);
    hole.stamp = Hlc{reader.uint()};
  }
  patch.seen = reader.bin();
  if (patch.kind == Kind::cut) return patch;
  patch.bytes = reader.rest();
  patch.bytes.resize(bytes_for_bits(patch.end()) - patch.first / 8);
  return patch;
}

// Walks cannot be nested, so each round reads some rows, and visits them afterwards.
bool scan_patches(const KeyRows& key, uint64_t layer, uint64_t first, uint64_t last,
                  const PatchVisitor& visit, size_t at_once) {
  constexpr size_t kPatchesAtOnceMax = 256;
  const bool descends = last < first;
  for (std::vector<Patch> found;; at_once = std::min(4 * at_once, kPatchesAtOnceMax)) {
    found.clear();
    const auto add = [&](BytesView row_key, BytesView bytes) {
      const RowName name = name_in(row_key);
      for (const Row row = decode_stored(name, bytes); const Live& value : row.live)
        found.push_back(Patch::decode(name, value));
      return found.size() < at_once;
    };
    key.walk_items_between(RowTag::extent, extent_row(layer, std::min(first, last)).id,
                           extent_row(layer, std::max(first, last)).id, descends, std::cref(add));
    const uint64_t reached = found.size() < at_once ? last : slot_in(found.back().row.id);
    for (Patch& patch : found)
      if (!visit(std::move(patch))) return false;
    if (reached == last) return true;
    first = descends ? reached - 1 : reached + 1;
  }
}

}  // namespace atolldb::crdt
