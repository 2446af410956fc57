#pragma once
// Maps the hash of a key to a timestamp at or above that of the key's last update on this node (rule 110 of
// docs/internals/replication.md). Keys share slots, and a slot never falls, so a collision can only make a
// timestamp too high. The table is allocated with the first update.

#include <algorithm>
#include <cstdint>
#include <vector>

#include "crdt/causality/hlc.h"

namespace atolldb::region {

class KeyStamps {
 public:
  // `slots` is a power of two, and the same in every call.
  void raise(uint64_t key_hash, crdt::Hlc stamp, size_t slots) {
    if (slots_.empty()) slots_.resize(slots);
    crdt::Hlc& slot = slots_[key_hash & (slots_.size() - 1)];
    slot = std::max(slot, stamp);
  }
  crdt::Hlc of(uint64_t key_hash) const {
    return slots_.empty() ? crdt::Hlc{} : slots_[key_hash & (slots_.size() - 1)];
  }

 private:
  std::vector<crdt::Hlc> slots_;
};

}  // namespace atolldb::region
