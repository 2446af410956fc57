#include "crdt/deltas/packed_items.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/deltas/delta_codec.h"
#include "crdt/encoding/back_references.h"
#include "crdt/encoding/codec.h"
#include "crdt/encoding/sizes.h"

namespace atolldb::crdt {

namespace {
constexpr size_t kPackedFields = 6, kItemsOfPackedBlockMax = 1'024, kPackedBlockBytes = 256U << 10;

// Returns nothing unless the part only removes values, or adds small values under the dot `provisional`.
std::optional<Part> read_packable(BytesView encoded, const Dot& provisional) {
  if (encoded.size() > kShortElementBytesMax) return std::nullopt;
  Reader reader(encoded);
  Part part = read_part(reader, 1);
  const auto is_new = [&provisional](const Live& l) { return l.is_added() && l.dot == provisional; };
  if (!reader.done() || !is_item(part.name.tag) || !part.after.empty() || !part.timers.empty() ||
      !std::ranges::all_of(part.live, is_new))
    return std::nullopt;
  return part;
}

std::vector<Part>& parts_of_section(Delta& delta, size_t section) {
  return section == 0 ? delta.parts : delta.more[section - 1].parts;
}
}  // namespace

bool ItemPacker::try_add(const Part& part, const Dot& provisional) {
  Bytes encoded;
  Writer writer(encoded);
  write(writer, part);
  if (!read_packable(encoded, provisional) ||
      !std::exchange(part.live.empty() ? has_left_part_ : has_left_value_, true))
    return false;
  if (blocks_.empty() || blocks_.back().count == kItemsOfPackedBlockMax ||
      blocks_.back().bytes.size() >= kPackedBlockBytes) {
    if (!blocks_.empty()) blocks_.back().bytes.shrink_to_fit();
    blocks_.push_back({.provisional = provisional});
    sample_.clear();
  }
  Writer(blocks_.back().bytes).bin(compress_like(sample_, encoded));
  ++blocks_.back().count;
  ++size_;
  sample_ = std::move(encoded);
  return true;
}

void ItemPacker::move_into(Delta& delta) {
  delta.omitted = std::exchange(size_, 0);
  delta.packed = std::exchange(blocks_, {});
}

void write(Writer& writer, const PackedItems& block) {
  Bytes head;
  Writer fields(head);
  fields.array(kPackedFields);
  for (const size_t number : {block.section, size_t{block.context}, block.count}) fields.uint(number);
  write(fields, block.provisional);
  writer.raw(head);
  writer.bin(block.bytes);
  writer.uint(hash_of(head, block.bytes).low);
}

PackedView PackedView::read(Reader& reader) {
  PackedView out;
  const BytesView all = reader.rest();
  reader.array_of(kPackedFields);
  out.head.section = reader.uint(UINT32_MAX);
  out.head.context = static_cast<uint32_t>(reader.uint(UINT32_MAX));
  out.head.count = reader.uint(kItemsOfPackedBlockMax);
  out.head.provisional = read_dot(reader);
  out.encoded_head = all.substr(0, all.size() - reader.rest().size());
  out.bytes = reader.bin(2 * kPackedBlockBytes);
  out.checksum = reader.uint();
  return out;
}

bool PackedView::is_intact() const { return head.count > 0 && hash_of(encoded_head, bytes).low == checksum; }

std::optional<std::vector<Part>> PackedView::unpack(const Dot& dot) const {
  std::vector<Part> parts;
  parts.reserve(head.count);
  Reader reader(bytes);
  for (Bytes sample, encoded; parts.size() < head.count; sample.swap(encoded)) {
    if (!expand_like(sample, reader.bin(), encoded)) return std::nullopt;
    std::optional<Part> part = read_packable(encoded, head.provisional);
    if (!part || (!parts.empty() && part->name <= parts.back().name)) return std::nullopt;
    if (part->context != Part::kNoContext) part->context = head.context;
    if (!canary("packed_dot_stays_provisional")) give_values_final_dot(*part, head.provisional, dot);
    parts.push_back(std::move(*part));
  }
  return reader.done() ? std::optional(std::move(parts)) : std::nullopt;
}

Status add_packed_items(BytesView blocks, size_t parts_max, Delta& delta) {
  Reader reader(blocks);
  std::vector<PackedView> views;
  size_t items = 0;
  if (delta.fold || !delta.dots.is_one_dot()) reader.fail("only an update of keys has packed items");
  for (size_t left = reader.array(), section = 0; left > 0 && reader.ok(); --left) {
    const PackedView& block = views.emplace_back(PackedView::read(reader));
    if (!block.is_intact()) reader.fail("packed items do not match their checksum");
    if (block.head.section < section || block.head.section > delta.more.size() ||
        block.head.context >= delta.contexts.size() || block.head.provisional.actor != delta.dot().actor)
      reader.fail("packed items belong to another update");
    section = block.head.section;
    items += block.head.count;
  }
  if (items == 0) reader.fail("a delta of version 5 has packed items");
  if (!reader.done()) return reader.error("delta");
  const bool omits = items > kUnpackedItemsMax || delta.rows() + items > parts_max;
  if (omits) delta.omitted += items;
  if (items > kUnpackedItemsMax) return ok();
  for (const PackedView& block : views) {
    std::optional<std::vector<Part>> unpacked = block.unpack(delta.dot());
    if (!unpacked) return {Errc::corrupt, "delta: found other bytes, expected packed items"};
    if (!omits) std::ranges::move(*unpacked, std::back_inserter(parts_of_section(delta, block.head.section)));
  }
  for (size_t section = 0; !omits && section <= delta.more.size(); ++section) {
    std::vector<Part>& parts = parts_of_section(delta, section);
    sort_parts(parts);
    if (std::ranges::adjacent_find(parts, {}, &Part::name) != parts.end())
      return {Errc::corrupt, "delta: found two parts of one row, expected one"};
  }
  return ok();
}

}  // namespace atolldb::crdt
