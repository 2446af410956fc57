#pragma once
// Keeps the erased nodes of maps for reuse, together with the memory of their strings. The partitions of a
// node share their spares, so that the next spare is still in the processor's cache. Each spare returns on
// its own, so an entry that stays for long holds no memory but its own.

#include <utility>
#include <vector>

#include "crdt/base/key.h"

namespace atolldb::region {

inline constexpr size_t kSparesMax = 1024;
// An entry whose strings hold more memory than this is freed.
inline constexpr size_t kSpareBytesMax = 512;

template <typename Map>
class SpareNodes {
 public:
  using Handle = typename Map::node_type;

  // The caller has to overwrite the key and the value, which may be those of an erased entry.
  Handle take() {
    if (spares_.empty()) {
      Map one;
      return one.extract(one.try_emplace(typename Map::key_type()).first);
    }
    Handle out = std::move(spares_.back());
    spares_.pop_back();
    return out;
  }
  void keep(Handle&& erased, size_t string_bytes) {
    if (string_bytes <= kSpareBytesMax && spares_.size() < kSparesMax) spares_.push_back(std::move(erased));
  }
  size_t size() const { return spares_.size(); }

 private:
  std::vector<Handle> spares_;
};

// Copies a key into the memory that `to` already has.
inline void overwrite_key(Key& to, KeyView from) {
  Bytes bytes = std::exchange(to, {}).bytes();
  bytes.assign(from.bytes());
  to = Key(std::move(bytes), from.database());
}

}  // namespace atolldb::region
