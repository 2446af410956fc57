#include "tests/sim/script_load.h"

#include "tests/sim/digits.h"
#include "tests/sim/script_key.h"

namespace atolldb::sim {

namespace {

constexpr const char* kReadString = "return redis.call('GET', KEYS[1]) or ''";
constexpr const char* kReadMap = "return table.concat(redis.call('HGETALL', KEYS[1]), ' ')";

constexpr const char* kTakeTicket = R"(
local takers = (redis.call('GET', KEYS[1]) or '') .. ARGV[1] .. ' '
redis.call('SET', KEYS[1], takers)
if ARGV[2] then error('on purpose') end
return takers)";

// The lease outlasts every run, however far the clocks are off.
constexpr const char* kUseLock = R"(
local holder = redis.call('GET', KEYS[1]) or ''
if ARGV[1] == 'acquire' then
  redis.call('SET', KEYS[1], ARGV[2], 'NX', 'PX', 360000000)
elseif holder == ARGV[2] and ARGV[1] == 'extend' then
  redis.call('PEXPIRE', KEYS[1], 720000000)
elseif holder == ARGV[2] then
  redis.call('DEL', KEYS[1])
end
if ARGV[3] then error('on purpose') end
return holder)";

constexpr const char* kFold = R"(
local sum = redis.call('GET', KEYS[1]) or '0'
redis.call('SET', KEYS[1], sum)
return sum)";

constexpr const char* kCopy = R"(
for _, field in ipairs(redis.call('HKEYS', KEYS[1])) do
  if field:sub(1, 1) == 'w' then redis.call('HSETNX', KEYS[1], 'c' .. field:sub(2), '1') end
end
return table.concat(redis.call('HGETALL', KEYS[1]), ' '))";

// A sum may have more bits than a number of Lua, so the script returns its text.
constexpr const char* kHitLimiter = R"(
redis.call('SET', KEYS[1], ARGV[1], 'NX')
redis.call('INCRBY', KEYS[1], ARGV[2])
if ARGV[3] then error('on purpose') end
return redis.call('GET', KEYS[1]))";

constexpr const char* kTransfer = R"(
redis.call('HINCRBY', KEYS[1], 'to', ARGV[1])
if ARGV[2] then error('on purpose') end
redis.call('HINCRBY', KEYS[1], 'from', '-' .. ARGV[1])
return table.concat(redis.call('HGETALL', KEYS[1]), ' '))";

// A key serves for this many operations of the plan. That bounds lists, digits and searches. Regions race
// for a limiter's start value only while its key is new.
uint32_t operations_per_key(ScriptKind kind) {
  return kind == ScriptKind::limiter || kind == ScriptKind::copies ? 100 : 400;
}

void run_script(PlannedOperation& op, const char* text, std::vector<Bytes> arguments = {}) {
  op.op = region::Op::script;
  op.value = text;
  op.elements = std::move(arguments);
}

// Half of the writes of these two kinds are plain ones. False: this one is to be a script.
bool draw_plain_write(PlannedOperation& op, ScriptKind kind, Prng& dice) {
  if ((kind != ScriptKind::folded && kind != ScriptKind::copies) || dice.chance(1, 2)) return false;
  if (kind == ScriptKind::folded) {
    op.op = region::Op::add;
    op.amount = digit(op.region);
  } else {
    op.op = region::Op::hset;
    op.elements = {"w" + std::to_string(op.id), "1"};
  }
  return true;
}

void draw_writing_script(PlannedOperation& op, ScriptKind kind, Prng& dice) {
  static constexpr std::array kVerbs{"acquire", "acquire", "extend", "release", "release"};
  const Bytes amount = std::to_string(digit(op.region));
  switch (kind) {
    case ScriptKind::folded:
      return run_script(op, kFold);
    case ScriptKind::copies:
      return run_script(op, kCopy);
    case ScriptKind::tickets:
      run_script(op, kTakeTicket, {std::to_string(op.id)});
      break;
    case ScriptKind::lock:
    case ScriptKind::wide_lock:
      run_script(op, kUseLock, {kVerbs[dice.below(kVerbs.size())], std::to_string(1 + op.client % 3)});
      break;
    case ScriptKind::limiter:
      run_script(op, kHitLimiter, {std::to_string(kLimiterStart), amount});
      break;
    case ScriptKind::transfer:
      run_script(op, kTransfer, {amount});
      break;
  }
  if (dice.chance(1, 10)) op.elements.emplace_back(kFail);
}

}  // namespace

void draw_script(PlannedOperation& op, const Bytes& prefix, uint32_t keys, uint32_t regions, bool reads,
                 Prng& dice) {
  const auto kind = static_cast<ScriptKind>(dice.below(kScriptKindNames.size()));
  op.key = prefix + std::to_string(dice.below(keys)) + "g" + std::to_string(op.id / operations_per_key(kind));
  const bool looks_abroad = reads && kind == ScriptKind::tickets;
  if (has_one_region(kind)) op.key += "r" + std::to_string(looks_abroad ? dice.below(regions) : op.region);
  op.key += kScriptKindNames[static_cast<size_t>(kind)];
  if (reads) {
    op.op = region::Op::script_read;
    op.value = kind == ScriptKind::copies || kind == ScriptKind::transfer ? kReadMap : kReadString;
  } else if (!draw_plain_write(op, kind, dice)) {
    draw_writing_script(op, kind, dice);
  }
}

}  // namespace atolldb::sim
