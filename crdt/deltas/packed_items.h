#pragma once
// A large update carries most of its items in compressed blocks (docs/internals/formats/delta.md). A draft
// packs the blocks in steps, before the update has its dot. A replica verifies only their checksums when the
// update arrives, and unpacks them as it merges. No event therefore encodes or decodes all items.
//
// Invariants:
// - The packer has read each part back, so a block with the right checksum is readable.
// - The unpacked parts of an update suffice for ready(), only_removes(), journals() and the checks of sizes.

#include <optional>
#include <vector>

#include "crdt/deltas/delta.h"
#include "crdt/deltas/prerequisites.h"
#include "crdt/encoding/wire.h"

namespace atolldb::crdt {

// A decoded delta omits its packed items if there are more than this.
inline constexpr size_t kUnpackedItemsMax = 8'192;
// This is the beginning of an encoded update with packed items: an array of three fields, and the version 5.
inline constexpr BytesView kPackedUpdateHead = "\x93\x05";
inline bool has_packed_items(BytesView update) {
  return without_prerequisites(update).starts_with(kPackedUpdateHead);
}

class ItemPacker {
 public:
  // Packs the part of an item, whose values have the dot `provisional`. Returns false if the part has to stay
  // unpacked. Requires: the parts ascend.
  bool try_add(const Part& part, const Dot& provisional);
  size_t size() const { return size_; }
  void move_into(Delta& delta);

 private:
  std::vector<PackedItems> blocks_;
  Bytes sample_;
  size_t size_ = 0;
  bool has_left_part_ = false, has_left_value_ = false;
};

void write(Writer& writer, const PackedItems& block);

// A block within an encoded update.
struct PackedView {
  PackedItems head;  // Its `bytes` are empty.
  BytesView encoded_head, bytes;
  uint64_t checksum = 0;

  static PackedView read(Reader& reader);
  bool is_intact() const;
  // Returns the sorted parts under the update's dot, or nothing if the block is malformed.
  std::optional<std::vector<Part>> unpack(const Dot& dot) const;
};

// Verifies the blocks of the decoded `delta`. Adds their items if the delta then has at most `parts_max`
// parts, and counts them as omitted otherwise.
Status add_packed_items(BytesView blocks, size_t parts_max, Delta& delta);

}  // namespace atolldb::crdt
