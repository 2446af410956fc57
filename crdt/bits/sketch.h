#pragma once
// HyperLogLog sketches in the string format of Redis (docs/internals/formats/row.md). The algorithm is that
// of Flajolet, Fusy, Gandouet and Meunier (2007). The estimator is from Ertl, "New cardinality estimation
// algorithms for HyperLogLog sketches" (2017).

#include <array>
#include <cstdint>

#include "crdt/base/bytes.h"
#include "crdt/base/result.h"

namespace atolldb::crdt {

// Returns whether the value is a well-formed sketch. Other values cost only a comparison of four bytes.
bool is_sketch(BytesView value);
// Returns the error of Redis for a value that is no sketch.
Status check_sketch(BytesView value);

class Sketch {
 public:
  static constexpr size_t kRegisters = 16'384;
  // A *mark* is what an element contributes: the index of a register in two bytes, and a rank in one.
  static constexpr size_t kMarkBytes = 3;

  static void append_mark(Bytes& marks, BytesView element);
  // Adds the marks to an encoded sketch, and returns whether it has changed. Requires: is_sketch(value).
  static bool add_marks(Bytes& value, BytesView marks);

  // Raises each register to that of `value`. Requires: is_sketch(value).
  void merge(BytesView value);
  int64_t estimate() const;
  // The result is sparse if it is small, and no merged sketch was dense. It has no cached count.
  Bytes encode() const;

 private:
  bool append_sparse(Bytes& out) const;

  std::array<uint8_t, kRegisters> ranks_{};
  bool is_dense_ = false;
};

}  // namespace atolldb::crdt
