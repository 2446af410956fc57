#include "tests/sim/list_load.h"

namespace atolldb::sim {

namespace {
// A queue serves for this many operations of the plan, which bounds its length and the checker's work.
constexpr uint32_t kOperationsOfQueue = 250;
}  // namespace

void draw_list(PlannedOperation& op, const Bytes& prefix, uint32_t keys, bool reads, bool pops, Prng& dice) {
  op.key = prefix + std::to_string(dice.below(keys)) + "g" + std::to_string(op.id / kOperationsOfQueue);
  op.key += dice.chance(1, 3) ? ":shared" : "r" + std::to_string(op.region);
  if (reads) {
    op.op = region::Op::lrange;
    op.elements = {"0", "-1"};
  } else if (pops) {
    op.op = region::Op::lpop;
    op.amount = dice.chance(1, 4) ? 2 : 1;
  } else {
    op.op = region::Op::rpush;
    op.elements = {std::to_string(op.id) + "a"};
    if (dice.chance(1, 4)) op.elements.push_back(std::to_string(op.id) + "b");
  }
}

}  // namespace atolldb::sim
