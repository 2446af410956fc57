#pragma once
// Builds one update of a string in extents (rule 84 of docs/internals/replication.md). The update has a part
// for each slot that it changes. It also replaces the head, so it meets a concurrent SET, DEL or EXPIRE as a
// write of the whole string would.

#include <map>
#include <optional>

#include "crdt/deltas/piece.h"
#include "crdt/replica/extent_losses.h"
#include "crdt/replica/mutation.h"

namespace atolldb::crdt {

class ExtentWriter {
 public:
  // The key must outlive the object. If the key shows no string in extents, call convert() or begin() next.
  ExtentWriter(const KeyState& key, const Dot& dot, Hlc hlc);

  // Replaces the key's value, if anything is changed afterwards. `stamp` is the timestamp of that value.
  // Regions that convert the same value get the same family.
  void convert(Bytes value, Hlc stamp);
  // Begins an empty string that expires at `until_ms`. With `clears`, the update removes all that the key
  // holds.
  void begin(uint64_t family, Hlc stamp, uint64_t until_ms, bool clears);
  // Continues a staged layer, whose root has the timestamp `stamp`.
  void resume(uint64_t layer, uint64_t family, Hlc stamp, uint64_t until_ms);

  uint64_t layer() const { return layer_; }
  uint64_t length() const { return length_; }
  Status check_arrived() const { return stored_.check_arrived(); }
  // The bytes behind the string's end are zeros.
  Bytes read(uint64_t offset, size_t count);
  // Makes the string at least this long.
  void grow(uint64_t length);
  void append(BytesView bytes);
  // The next three functions require that the string is long enough.
  void write(uint64_t offset, BytesView bytes);
  void set_bit(uint64_t bit, bool value);
  // Adds bytes with which the string has begun, unless the slot has a value.
  void add_original(uint64_t slot, const BitPlane& bits);

  // Returns nothing if the string is unchanged.
  std::optional<Delta> finish();
  // Returns the update without a head, so that no read shows its extents.
  Delta finish_staged();

 private:
  struct OpenSlot {
    ExtentSlot stored;
    Extent extent;
    bool is_changed = false;
  };

  OpenSlot& open(uint64_t slot);
  Extent& change(uint64_t slot);
  void lengthen(uint64_t length);
  void add_parts(const ExtentSlot& stored, Extent& extent);
  void add_extents();
  Live next_head() const;
  void replace_values(std::optional<Live> head);

  const KeyState& key_;
  const Dot dot_;
  const Hlc hlc_;
  const Extent::Line line_;
  ExtentString stored_;  // This has no layers if the update begins the string.
  uint64_t layer_, length_, until_ms_;
  uint64_t family_ = 0;
  std::optional<Hlc> first_stamp_;  // This is set if the string has no head yet.
  LostRuns losers_;
  bool clears_ = false, creates_key_ = false, writes_bytes_ = false, has_changes_ = false;
  Bytes converted_;
  std::map<uint64_t, OpenSlot> open_;
  Delta delta_;
};

// Replaces the key by the string that has these items (crdt/deltas/extent_items.h). See begin() for `clears`.
Result<Mutation> store_extents(const KeyState& key, const std::vector<PieceItem>& items, bool clears,
                               const Dot& dot, Hlc hlc);
// Implements put_back() for a checked piece of the kind `extents`. `stamp` is the timestamp for a new head.
Result<Mutation> put_back_extents(Replica& replica, const PutBack& put, Hlc stamp, const Dot& dot, Hlc hlc);

}  // namespace atolldb::crdt
