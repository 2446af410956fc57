#pragma once
// Recognizes names that have come before, in one megabyte of memory. It never fails to recognize the latest
// name. It forgets an earlier name after about 100,000 further names on average.

#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "crdt/base/bytes.h"

namespace atolldb::rdb {

class Repeats {
 public:
  // Returns whether the name was added before with the same scope, such as the number of a database.
  bool add(uint64_t scope, BytesView name) {
    const uint64_t hash = hash_of(scope, name);
    return std::exchange(hashes_[hash % hashes_.size()], hash) == hash;
  }
  bool has(uint64_t scope, BytesView name) const {
    const uint64_t hash = hash_of(scope, name);
    return hashes_[hash % hashes_.size()] == hash;
  }

 private:
  static uint64_t hash_of(uint64_t scope, BytesView name) {
    return std::hash<BytesView>()(name) + scope * 0x9e3779b97f4a7c15;
  }

  std::vector<uint64_t> hashes_ = std::vector<uint64_t>(size_t{1} << 17);
};

}  // namespace atolldb::rdb
