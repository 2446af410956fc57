#pragma once
// Draws operations of the load `sorted_sets`. The word at a key's end says what is done to the key.

#include "crdt/base/prng.h"
#include "tests/sim/plan.h"

namespace atolldb::sim {

enum class SortedKind : uint8_t {
  queue,   // One region adds unique members with NX, pops the lowest, and reads all of them.
  board,   // All regions increment, remove and read a few members.
  sum,     // All regions add decimal numbers to a string, delete it and read it.
  window,  // All regions run a script that changes the key, and compares its ranges with its scores.
};
SortedKind sorted_kind_of(const Bytes& key);

// Each increment of a member or string is another power of four, so a sum tells which increments it includes,
// and how often. The first increment is this one.
inline constexpr double kFirstIncrement = 1.0 / 64;
inline constexpr uint32_t kIncrementsOfKey = 24;
// What the script of a window returns if all is well.
inline constexpr std::string_view kWindowAgrees = ":1\r\n";

// Owned by the plan's load, which asks for operations in the order of their ids.
class SortedSetLoad {
 public:
  void draw(PlannedOperation& op, const Bytes& prefix, uint32_t regions, bool reads, bool deletes,
            Prng& dice);

 private:
  uint32_t boards_ = 0, sums_ = 0;  // the increments that were drawn for each kind
};

}  // namespace atolldb::sim
