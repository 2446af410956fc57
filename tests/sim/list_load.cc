#include "tests/sim/list_load.h"

namespace atolldb::sim {

namespace {
// A queue serves for this many operations of the plan, which bounds its length and the checker's work.
constexpr uint32_t kOperationsOfQueue = 250;

constexpr const char* kReplaceList = R"(
local old = redis.call('LRANGE', KEYS[1], 0, -1)
redis.call('DEL', KEYS[1])
for _, item in ipairs(ARGV) do redis.call('RPUSH', KEYS[1], item) end
return ' ' .. table.concat(old, ' ') .. ' ')";
}  // namespace

void draw_list(PlannedOperation& op, const Bytes& prefix, uint32_t keys, bool reads, bool pops, Prng& dice) {
  op.key = prefix + std::to_string(dice.below(keys)) + "g" + std::to_string(op.id / kOperationsOfQueue);
  const bool is_shared = dice.chance(1, 3), is_replaced = op.id % 3 == 0;
  op.key += is_replaced ? ":replaced" : is_shared ? ":shared" : "r" + std::to_string(op.region);
  if (reads) {
    op.op = region::Op::lrange;
    op.elements = {"0", "-1"};
  } else if (pops && is_replaced) {
    op.op = region::Op::script;
    op.value = kReplaceList;
    op.elements = {std::to_string(op.id) + "x", std::to_string(op.id) + "y"};
    if (dice.chance(1, 4)) op.elements.pop_back();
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
