#include "tests/sim/zset_load.h"

#include <array>
#include <cmath>

#include "region/request/request_zset.h"

namespace atolldb::sim {

namespace {

constexpr std::array<std::string_view, 4> kSortedKindNames{":queue", ":board", ":sum", ":window"};
constexpr uint32_t kBoardMembers = 3;

// Long members make the index grow beyond one node.
constexpr const char* kSlideWindow = R"(
local key = KEYS[1]
if ARGV[3] == 'delete' then redis.call('del', key) end
redis.call('zremrangebyrank', key, 0, -13)
redis.call('zadd', key, ARGV[2], string.rep('w', 120) .. ARGV[1])
redis.call('zincrby', key, ARGV[2], 'shared')
if ARGV[3] == 'expire' then redis.call('pexpire', key, 1500) end
local all = redis.call('zrange', key, 0, -1, 'withscores')
if #all ~= 2 * redis.call('zcard', key) then return 0 end
for i = 1, #all, 2 do
  if redis.call('zscore', key, all[i]) ~= all[i + 1] then return 0 end
end
return 1)";

void read_all_members(PlannedOperation& op) {
  op.op = region::Op::zrange;
  op.elements = {region::kByRank, "0", "-1"};
}

Bytes increment_number(uint32_t number) {
  return score_text(std::ldexp(kFirstIncrement, static_cast<int>(2 * (number % kIncrementsOfKey))));
}

void draw_for_queue(PlannedOperation& op, bool reads, Prng& dice) {
  if (reads) return read_all_members(op);
  if (dice.chance(2, 5)) {
    op.op = region::Op::zpop;
    op.elements = {"min"};
    op.amount = 1;
    return;
  }
  op.op = region::Op::zadd_if;
  op.elements = {std::to_string(op.id) + Bytes(60, '.'), std::to_string(dice.below(50))};
  op.amount = region::kOnlyNew;
}

}  // namespace

SortedKind sorted_kind_of(const Bytes& key) {
  size_t kind = 0;
  while (kind < kSortedKindNames.size() && !key.ends_with(kSortedKindNames[kind])) ++kind;
  ensure(kind < kSortedKindNames.size(), "a key of sorted sets ends with its kind");
  return static_cast<SortedKind>(kind);
}

// A board or sum is left for a new key when its increments are used up.
void SortedSetLoad::draw(PlannedOperation& op, const Bytes& prefix, uint32_t regions, bool reads,
                         bool deletes, Prng& dice) {
  using region::Op;
  constexpr std::array kKindsDrawn{SortedKind::queue, SortedKind::queue, SortedKind::board, SortedKind::board,
                                   SortedKind::board, SortedKind::sum,   SortedKind::window};
  const SortedKind kind = kKindsDrawn[dice.below(kKindsDrawn.size())];
  const auto use_key = [&](uint64_t number) {
    op.key = prefix + std::to_string(number) + Bytes(kSortedKindNames[static_cast<size_t>(kind)]);
  };
  switch (kind) {
    case SortedKind::queue:
      use_key(op.region % regions);
      return draw_for_queue(op, reads, dice);
    case SortedKind::board:
      use_key(boards_ / (kIncrementsOfKey * kBoardMembers));
      if (reads) return read_all_members(op);
      op.op = !deletes ? Op::zincrby : dice.chance(1, 4) ? Op::del : Op::zrem;
      if (op.op != Op::del) op.elements = {"m" + std::to_string(boards_ % kBoardMembers)};
      if (!deletes) op.value = increment_number(boards_++ / kBoardMembers);
      return;
    case SortedKind::sum:
      use_key(sums_ / kIncrementsOfKey);
      op.op = reads ? Op::get : deletes ? Op::del : Op::add_decimal;
      if (op.op == Op::add_decimal) op.value = increment_number(sums_++);
      return;
    case SortedKind::window:
      use_key(0);
      op.op = Op::script;
      op.value = kSlideWindow;
      op.elements = {std::to_string(op.id), std::to_string(dice.below(20)) + ".5",
                     deletes             ? "delete"
                     : dice.chance(1, 6) ? "expire"
                                         : "keep"};
      return;
  }
}

}  // namespace atolldb::sim
