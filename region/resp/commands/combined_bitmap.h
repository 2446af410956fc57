#pragma once
// The result of BITOP so far. It holds only the extents that are not all zeros, in their packed form. Sources
// enter and the result leaves in portions, so that the command can pause.

#include <map>

#include "crdt/deltas/extent_items.h"

namespace atolldb::resp {

class CombinedBitmap {
 public:
  enum class Operation : uint8_t { both, any, odd };

  // This includes crdt::kBytesOfExtentItem for each extent.
  size_t bytes() const { return bytes_; }
  size_t extents() const { return extents_.size(); }
  uint64_t length() const { return length_; }

  // Adds the next items of a source (crdt/deltas/extent_items.h). end_source() follows the last items.
  void add(Operation operation, const crdt::Piece& piece);
  void end_source(Operation operation);
  // Inverts the next `count` extents, and returns true at the bitmap's end.
  bool invert(size_t count);

  // Removes and returns up to `count` items. The first call begins with the item of the length.
  crdt::Piece take_items(size_t count);
  Bytes whole() const;

 private:
  void skip_to(Operation operation, uint64_t slot);
  crdt::BitPlane take(uint64_t slot);
  void put(uint64_t slot, const crdt::BitPlane& bits);

  std::map<uint64_t, Bytes> extents_;
  uint64_t length_ = 0, inverted_bytes_ = 0;
  uint64_t next_slot_ = 0;  // The present source has passed all earlier slots.
  size_t bytes_ = 0;
  bool has_given_length_ = false;
};

}  // namespace atolldb::resp
