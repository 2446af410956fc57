#pragma once
// Writes the extents of a string (rule 84 of docs/internals/replication.md): its start value, its folded
// patches, and the changes in a cluster without patches. The update gets a part for each changed slot.

#include <map>

#include "crdt/replica/extent_losses.h"

namespace atolldb::crdt {

class BaseWriter {
 public:
  enum class Purpose : uint8_t {
    change,
    start,  // The layer has no head yet.
    copy,   // Likewise, but the start value repeats a value that other regions may have deleted.
    fold,
  };
  // The key and the delta must outlive the object.
  BaseWriter(const KeyState& key, ExtentBase stored, uint64_t layer, Hlc hlc, uint64_t until_ms,
             Purpose purpose, Delta& delta);

  // Makes `value` the start value of a new layer.
  void start_with(Bytes value);
  // Adds bytes of the start value, unless the slot has a value. Returns whether it has added any.
  bool add_original(uint64_t slot, const BitPlane& bits);

  uint64_t length() const { return length_; }
  bool writes_bytes() const { return writes_bytes_; }
  // The bytes behind the string's end are zeros.
  Bytes read(uint64_t offset, size_t count);
  // Makes the string at least this long.
  void grow(uint64_t length);
  void append(BytesView bytes);
  // The next three functions require that the string is long enough.
  void write(uint64_t offset, BytesView bytes);
  void set_bit(uint64_t bit, bool value);
  void set_bits(uint64_t slot, const BitPlane& ones);
  void finish();

 private:
  struct OpenSlot {
    ExtentSlot stored;
    Extent extent;
    bool is_changed = false;
  };

  bool is_new() const { return purpose_ == Purpose::start || purpose_ == Purpose::copy; }
  uint64_t lane() const;
  OpenSlot& open(uint64_t slot);
  Extent& change(uint64_t slot);
  void lengthen(uint64_t length);
  void add_parts(const ExtentSlot& stored, Extent& extent);
  void change_tail();

  const KeyState& key_;
  const ExtentBase stored_;
  const uint64_t layer_, until_ms_;
  const Hlc hlc_;
  const Extent::Line line_;
  const Purpose purpose_;
  Delta& delta_;
  uint64_t length_;
  LostRuns losers_;
  bool writes_bytes_ = false;
  Bytes converted_;
  std::map<uint64_t, OpenSlot> open_;
};

}  // namespace atolldb::crdt
