#pragma once
// A *patch* is a change of a string that has not been folded into the string's extents yet (rule 84 of
// docs/internals/replication.md). It holds only the bits that were written, under the dot of their update, so
// a delete removes exactly the changes that it has seen.
//
// A write has one patch in each extent that it touches, and each of them describes the whole write. All
// positions count bits.

#include <functional>
#include <tuple>
#include <vector>

#include "crdt/replica/key_rows.h"
#include "crdt/rows/extent_ids.h"

namespace atolldb::crdt {

inline constexpr uint64_t kExtentBits = 8 * kExtentBytes;
constexpr uint64_t bytes_for_bits(uint64_t bits) { return (bits + 7) / 8; }

struct Patch {
  // On disk: never renumber.
  enum class Kind : uint8_t {
    set_bit = 0,
    clear_bit = 1,
    growth = 2,  // The string reaches `to`, and no bit is written.
    range = 3,
    increment = 4,  // This range conflicts even with an equal range.
    append = 5,
    cut = 6,  // The appends of the run are lost from `from` on. Those up to `to` may have been removed.
  };
  // On disk: never renumber.
  enum class Role : uint8_t {
    plain = 0,
    start = 1,      // The range was written into an empty string. Equal starts are one write.
    transient = 2,  // The region's next write of the same range removes this version.
    // The patch repeats a transient version for another region, which has written over that version. It shows
    // if that write beats the later versions, and is never a conflict.
    copy = 3,
  };
  Kind kind = Kind::range;
  Role role = Role::plain;
  uint16_t region = 0;
  uint64_t from = 0, to = 0;  // These positions enclose the whole write.
  uint64_t first = 0;         // This patch begins here.
  uint32_t run = 0;           // A *run* is a series of consecutive appends by one actor.
  // Unless `parent` is 0, the write counts only if that run counts up to the position `need`.
  uint32_t parent = 0;
  uint64_t need = 0;
  uint64_t digest = 0;  // This is a hash of all bits of a range. A cut has its run's winner here.
  Bytes seen = {};      // This is the writer's packed version vector, without the writer's node.
  Bytes bytes = {};     // These bytes begin with the byte that has the bit `first`.
  Hlc stamp = {};       // The timestamp exceeds those of the overlapping patches that the writer had.
  Dot dot = {};
  RowName row = {};
  Dot original = {};    // A copy repeats a write of this update.
  uint16_t keeper = 0;  // This region has made the copy.
  // A copy spares the bits of these later writes, which may be folded before it arrives. They have no bytes,
  // and ascend by `from`.
  std::vector<Patch> holes = {};
  NodeNumber winner = {};  // LostPatches sets this field, which is not stored.

  uint64_t end() const { return std::min(to, (first / kExtentBits + 1) * kExtentBits); }
  bool is_bit() const { return kind <= Kind::clear_bit; }
  bool is_append() const { return kind == Kind::append; }
  bool is_copy() const { return role == Role::copy; }
  const Dot& writer() const { return is_copy() ? original : dot; }
  bool has_range_of(const Patch& other) const { return from == other.from && to == other.to; }
  // Writes take effect in this order. The patches of one write have the same order.
  auto order() const { return std::tuple(stamp, region, from, is_copy(), dot); }
  bool is_same_start_as(const Patch& other) const;
  bool has_seen(const Patch& other) const;
  bool is_concurrent_with(const Patch& other) const;
  // Writes the patch over `out`, which holds the string's bytes from the byte `offset` on.
  void apply(uint64_t offset, Bytes& out) const;

  // The rows of an *area* have the same region, and patches of similar widths in the order of `first`.
  static constexpr std::array<uint64_t, 6> kWidthOfShape{1, 1, 1, 64, 1024, kExtentBits};
  uint64_t shape() const;
  // Different `choice`s give a range or a bit different rows.
  RowName row_in(uint64_t layer, uint64_t choice = 0) const;
  Part addition() const;
  Part removal() const;
  // Reads any bytes safely.
  static Patch decode(const RowName& name, const Live& value);
};

using PatchVisitor = std::function<bool(Patch&&)>;
// Visits the layer's patches from the slot `first` to the slot `last`, backwards if `last` is lower. Returns
// false if the visitor has done so. The visitor may read rows. The first round reads `at_once` rows.
bool scan_patches(const KeyRows& key, uint64_t layer, uint64_t first, uint64_t last,
                  const PatchVisitor& visit, size_t at_once = 4);

}  // namespace atolldb::crdt
