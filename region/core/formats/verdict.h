#pragma once
// The verdict on a conditional write (docs/internals/replication.md, rule 12) says whether the write holds,
// which epoch decided that, and what the write depended on. Nodes of version 0.2.0 use that condition to
// judge a late write again.

#include <cstdint>

#include "crdt/base/ids.h"

namespace atolldb::region {

// These numbers are stored on disk, and are never reused.
enum class Verdict : uint8_t {
  none = 0,        // The write depends on nothing.
  absent = 1,      // The write holds, because the key or field did not exist.
  present = 2,     // The write holds, because the key or field existed.
  unchanged = 3,   // The write holds, and was computed from the value that it found.
  superseded = 4,  // The write adds no value and overwrites nothing.
};

// A committed verdict has this epoch, so that it outranks the verdicts of all real epochs.
inline constexpr Epoch kFinal{UINT64_MAX, {}, 0};

// Returns whether the write waits for its verdict to be committed. Until then the write has no effect.
constexpr bool is_pending(Verdict verdict, const Epoch& judged) {
  return verdict != Verdict::none && judged != kFinal;
}

}  // namespace atolldb::region
