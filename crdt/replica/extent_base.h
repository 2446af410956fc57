#pragma once
// Reads the *base* of a string: its extents, without its patches (crdt/rows/extent_ids.h defines the terms).
// Replicas merge extent rows like any other rows, so a slot can have several values in each layer. A read
// combines those values. Extent rows have no expiry times.
//
// A slot has competing lines or tails only if several regions have changed extents directly, before format
// 16.

#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "crdt/replica/key_rows.h"
#include "crdt/rows/extent_ids.h"

namespace atolldb::crdt {

// The merged values of one slot.
struct ExtentSlot {
  struct Version {
    Extent extent;
    Dot dot;  // The dot and the timestamp are those of the latest write.
    Hlc hlc;
    std::vector<std::pair<RowName, Dot>> values;

    // Returns whether the version holds a direct change, and the deletes have not seen that change.
    bool is_unseen_change(const DotSet& deleted) const;
  };
  uint64_t number = 0;
  // Holds one version for each line (crdt/bits/extent.h), with the winning version first. The unchanged bytes
  // of the start value are no version of their own if another line has replaced them.
  std::vector<Version> versions = {};

  void add(const RowName& row, const Live& value);
  uint64_t end() const { return versions.empty() ? 0 : versions.front().extent.end; }
  // Returns the winner's bytes, as far as a string of this length has them. If the string reaches beyond the
  // winner's end, the losers supply the rest.
  BitPlane bits(uint64_t length = UINT64_MAX) const;
};

class ExtentBase {
 public:
  // The key must outlive the object.
  ExtentBase(const KeyRows& key, std::vector<uint64_t> layers, uint64_t reach_of_heads = 0)
      : key_(&key), layers_(std::move(layers)), reach_of_heads_(reach_of_heads) {}

  const std::vector<uint64_t>& layers() const { return layers_; }
  uint64_t length() const { return measures().length; }
  uint64_t reach_of_heads() const { return reach_of_heads_; }
  bool has_tail() const { return measures().has_tail; }
  // Returns the end of the directly appended bytes.
  uint64_t tail_end() const { return measures().tail_end; }
  // Returns a timestamp that is at least as late as that of every patch that was folded into the extents.
  Hlc stamp() const { return measures().stamp; }
  // Returns whether the string ends before its winning tail, because appended bytes are missing.
  bool is_cut() const { return measures().is_cut; }
  ExtentSlot slot(uint64_t number) const;
  // Visits the slots that have values, until the visitor returns false. The visitor may read rows.
  void walk(uint64_t first, uint64_t last, const std::function<bool(const ExtentSlot&)>& visit) const;
  // Visits the slots behind the string's end, which a losing APPEND has left.
  void walk_surplus(const std::function<bool(const ExtentSlot&)>& visit) const;
  bool has_surplus() const;
  // Works like substr().
  Bytes bytes(uint64_t offset, uint64_t count) const;

 private:
  struct Measures {
    uint64_t length = 0, tail_end = 0;
    Hlc stamp;
    bool has_tail = false, is_cut = false;
  };
  const Measures& measures() const;
  uint64_t first_gap(uint64_t from, uint64_t to) const;
  void demote_deleted(ExtentSlot& slot) const;

  const KeyRows* key_;
  std::vector<uint64_t> layers_;
  uint64_t reach_of_heads_;
  mutable std::optional<Measures> measures_;
  mutable std::optional<std::vector<DotSet>> deletes_;
};

}  // namespace atolldb::crdt
