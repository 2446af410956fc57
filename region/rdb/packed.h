#pragma once
// The compact encodings in which Redis stores a small collection, or a node of a list, as one string.

#include <cstdint>
#include <optional>

#include "region/rdb/input.h"

namespace atolldb::rdb {

enum class Packing : uint8_t { intset, zipmap, ziplist, listpack };

const char* name_of(Packing packing);

// Yields the elements in their order, and numbers as decimal text. Malformed bytes may show only after some
// elements.
class Unpacker {
 public:
  // Borrows the bytes.
  Unpacker(Packing packing, BytesView bytes);

  // Returns false at the end, and at malformed bytes.
  bool next(Bytes& element);
  // Returns whether next() has reached the end of well-formed bytes.
  bool is_whole() const;

 private:
  Bytes element_after(uint8_t first);
  void expect(bool holds);

  const Packing packing_;
  Input in_;
  std::optional<uint64_t> announced_;
  uint64_t count_ = 0;
  uint64_t size_ = 0;  // of an intset's numbers, or of a ziplist's previous entry
  bool has_ended_ = false;
};

std::optional<int64_t> integer_in(BytesView element);

}  // namespace atolldb::rdb
