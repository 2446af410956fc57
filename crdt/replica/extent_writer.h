#pragma once
// Builds one update of a string in extents (rule 84 of docs/internals/replication.md). With several regions
// a change adds patches, and otherwise it changes the extents. The update also replaces the head, so it meets
// a concurrent EXPIRE as a write of the whole string would.

#include <memory>
#include <optional>

#include "crdt/deltas/piece.h"
#include "crdt/replica/extent_base_writer.h"
#include "crdt/replica/extent_patch_writer.h"
#include "crdt/replica/mutation.h"

namespace atolldb::crdt {

class ExtentWriter {
 public:
  // The key must outlive the object. If the key shows no string in extents, call convert() or begin() next.
  ExtentWriter(const KeyState& key, const Dot& dot, Hlc hlc);
  ExtentWriter(const ExtentWriter&) = delete;
  ExtentWriter& operator=(const ExtentWriter&) = delete;

  // Replaces the key's value, if anything is changed afterwards. `stamp` is the timestamp of that value.
  // Regions that convert the same value get the same family.
  void convert(Bytes value, Hlc stamp);
  // Begins a string of zeros that expires at `until_ms`. With `clears`, the update removes all that the key
  // holds. `saved` names the string of a restore.
  void begin(uint64_t length, Hlc stamp, uint64_t until_ms, bool clears, uint64_t saved = 0);
  // Continues a staged layer.
  void resume(const LayerMark& mark, const Live& root, uint64_t saved, uint64_t until_ms);

  uint64_t layer() const { return layer_; }
  uint64_t length() const { return length_; }
  uint64_t content() const { return content_; }
  // The bytes behind the string's end are zeros. The result may lack the earlier writes of more than 64 bits.
  Bytes read(uint64_t offset, size_t count);
  // Makes the string at least this long.
  void grow(uint64_t length);
  // The next three functions lengthen the string as needed, and require at least one byte.
  void append(BytesView bytes);
  void write(uint64_t offset, BytesView bytes);
  // Writes a range or an increment. `bytes` are the string's new bytes that have the bits `from` up to `to`.
  void write_bits(Patch::Kind kind, uint64_t from, uint64_t to, BytesView bytes);
  // Adds bytes with which the string has begun, unless the slot has a value.
  void add_original(uint64_t slot, const BitPlane& bits);
  // Sets the bits in the extent itself, so that they need no patches. Requires: the string is long enough.
  void add_bits(uint64_t slot, const BitPlane& bits);
  // Gives a string that has just begun another family than that of its bytes.
  void join_family(uint64_t family);

  // Returns nothing if the string is unchanged.
  std::optional<Delta> finish();
  // Returns the update without a head, so that no read shows its extents.
  Delta finish_staged();
  // Returns an update that adds a string that has just begun, and removes no value.
  Delta finish_as_sibling();

 private:
  void open_layer(Hlc of_start, uint64_t until_ms, const LayerSource& source);
  bool prepare(uint64_t offset, BytesView bytes);
  Live next_head() const;
  Live with_flags(Live head) const;
  void replace_values(std::optional<Live> head);

  const KeyState& key_;
  const Dot dot_;
  const Hlc hlc_;
  bool uses_patches_;
  ExtentString stored_;  // This has no layers if the update begins the string.
  uint64_t layer_ = 0, length_;
  uint64_t family_ = 0, content_ = 0;  // The head's family is their sum.
  std::optional<Hlc> first_stamp_;     // This is set if the string has no head yet.
  bool clears_ = false, creates_key_ = false, has_changes_ = false;
  bool has_wide_writes_ = false, has_added_bits_ = false;
  std::vector<Live> stubs_;
  Delta delta_;
  std::unique_ptr<BaseWriter> base_;
  PatchWriter patches_;
};

// Replaces the key by the string that has these items (crdt/deltas/extent_items.h). See begin() for `clears`.
Result<Mutation> store_extents(const KeyState& key, const std::vector<PieceItem>& items, bool clears,
                               const Dot& dot, Hlc hlc);
// Returns the number by which the marks of this region's staged layers name the saved string.
uint64_t number_of_restore(const Replica& replica, const PutBack& put);
// Implements put_back() for a checked piece of the kind `extents`. `stamp` is the timestamp for a new head.
Result<Mutation> put_back_extents(Replica& replica, const PutBack& put, Hlc stamp, const Dot& dot, Hlc hlc);

}  // namespace atolldb::crdt
