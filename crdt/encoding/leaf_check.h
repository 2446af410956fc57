#pragma once
// Whether the rows of a partition are those that its digests speak of. A row tells by itself whether it is
// damaged. One that is gone, or an older one that a disk has brought back, shows in the sum of its leaf
// alone.

#include <optional>
#include <utility>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/encoding/digest.h"

namespace atolldb::crdt {

// Is shown a partition's rows in their order, a part of them at a time, and told what changes in between.
class LeafCheck {
 public:
  LeafCheck() = default;
  // Begins behind a position, inside this leaf: of that one the sum is not known, and nothing is said.
  LeafCheck(BytesView position, uint32_t leaf) : at_(position), leaf_(leaf), whole_(false) {}

  // All positions up to here have been shown; empty: none.
  const Bytes& at() const { return at_; }
  void reach(Bytes&& position) { at_ = std::move(position); }

  // The next row, as it lies in the store. `kept`: the digests of all leaves. Those that have ended with this
  // row, or were passed over, and have another one, are differing.
  void show(uint32_t leaf, const std::optional<Digest>& row, const std::vector<Digest>& kept) {
    // A new row can appear between at() and the leaves that were left out. Its leaf has already been checked.
    if (leaf < leaf_) return;
    pass(leaf, kept);
    if (row) sum_ += *row;
  }
  // All rows of the leaves before this one have been shown, but for those that were left out.
  void pass(uint32_t leaf, const std::vector<Digest>& kept) {
    for (; leaf_ < leaf; ++leaf_) {
      if (whole_ && sum_ != kept[leaf_]) differing_.push_back(leaf_);
      begin_leaf();
    }
  }
  // The rows before this leaf are not shown. Requires: pass() has been told of those that were.
  void leave_out(uint32_t until) {
    if (leaf_ >= until) return;
    leaf_ = until;
    begin_leaf();
  }
  // One of the leaf's rows will be shown again.
  void take_back(const std::optional<Digest>& row) {
    if (row) sum_ -= *row;
  }
  // That was the last row.
  void end(const std::vector<Digest>& kept) { pass(static_cast<uint32_t>(kept.size()), kept); }
  std::vector<uint32_t> take_differing() { return std::exchange(differing_, {}); }

  void change(uint32_t leaf, BytesView row_key, const std::optional<Digest>& before,
              const std::optional<Digest>& after) {
    if (leaf != leaf_ || row_key > at_) return;
    if (before) sum_ -= *before;
    if (after) sum_ += *after;
  }

  // Lists what a checkpoint keeps (fields.h). Requires: the differing leaves have been taken.
  void fields(auto& io) { io(at_, leaf_, sum_.high, sum_.low, whole_); }

 private:
  void begin_leaf() {
    sum_ = {};
    whole_ = true;
  }

  Bytes at_;
  uint32_t leaf_ = 0;
  Digest sum_;         // of the leaf's rows up to there
  bool whole_ = true;  // from its first row on
  std::vector<uint32_t> differing_;
};

}  // namespace atolldb::crdt
