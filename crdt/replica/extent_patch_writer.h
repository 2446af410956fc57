#pragma once
// Turns the writes of one command into patches (rule 84 of docs/internals/replication.md). ExtentWriter owns
// this object.

#include <map>
#include <set>

#include "crdt/replica/extent_losses.h"

namespace atolldb::crdt {

class PatchWriter {
 public:
  // `bytes` begin with the byte that has the bit `from`. A command has at most one append.
  void add(Patch::Kind kind, uint64_t from, uint64_t to, BytesView bytes,
           Patch::Role role = Patch::Role::plain);
  // Writes the added bit fields over `out`, which holds the string's bytes from the byte `offset` on.
  void apply(uint64_t offset, Bytes& out) const;
  bool empty() const { return writes_.empty(); }
  // Returns the length in bytes that the writes need.
  uint64_t length() const { return length_; }
  // Appends the patches, the layer's mark, and the removals of the patches that become unnecessary.
  void finish(const KeyState& key, const ExtentString& string, uint64_t layer, Hlc hlc, Delta& delta);

 private:
  using Range = std::pair<uint64_t, uint64_t>;

  void add_patches(const KeyState& key, uint64_t layer, std::vector<Patch> patches, bool may_collide,
                   Delta& delta);

  // Each entry holds all bytes of its write. Until finish(), its timestamp only counts the writes.
  std::map<Range, Patch> writes_;
  uint64_t count_ = 0, length_ = 0;
  Hlc next_stamp_;
  std::set<RowName> rows_;
};

}  // namespace atolldb::crdt
