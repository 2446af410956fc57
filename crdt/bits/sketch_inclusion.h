#pragma once
// Compares two HyperLogLog sketches, for restores.

#include "crdt/bits/sketch.h"

namespace atolldb::crdt {

// Returns whether both values are sketches, and merging `other` would change `sketch`.
inline bool adds_to_sketch(BytesView other, BytesView sketch) {
  if (!is_sketch(other) || !is_sketch(sketch)) return false;
  Sketch united;
  united.merge(sketch);
  const Bytes before = united.encode();
  united.merge(other);
  return united.encode() != before;
}

}  // namespace atolldb::crdt
