#pragma once
// A verdict is the decision whether a conditional write, such as SET NX, takes effect ("holds"). It also
// names the deciding epoch and the write's condition (docs/internals/replication.md, rule 12). Nodes of
// version 0.2.0 check that condition again if the write appears only after a failover.

#include <cstdint>

#include "crdt/base/ids.h"

namespace atolldb::region {

// These numbers are stored on disk, and are never reused.
enum class Verdict : uint8_t {
  none = 0,        // The write is unconditional.
  absent = 1,      // The write holds, because the key or field did not exist.
  present = 2,     // The write holds, because the key or field existed.
  unchanged = 3,   // The write holds, and was computed from the value that it found.
  superseded = 4,  // The write adds no value and overwrites nothing.
};

// A committed verdict carries this epoch, so that it outranks the verdicts of all real epochs.
inline constexpr Epoch kFinal{UINT64_MAX, {}, 0};

// Returns whether the write is conditional and its verdict is not committed. Such a write has no effect yet.
constexpr bool is_pending(Verdict verdict, const Epoch& judged) {
  return verdict != Verdict::none && judged != kFinal;
}

}  // namespace atolldb::region
