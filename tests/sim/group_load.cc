#include "tests/sim/group_load.h"

#include "region/request/request_transaction.h"
#include "tests/sim/script_key.h"

namespace atolldb::sim {

namespace {

// A bank serves for this many operations of the plan, which bounds its lists and the checker's work.
constexpr uint32_t kOperationsOfBank = 250;
constexpr size_t kBitsMax = 60, kTransferArguments = 8;
constexpr BytesView kWatchesFirst = "watch";

// The loop makes the script pause where nodes work in small steps.
constexpr const char* kBankTransfer = R"lua(
local bank, entry = KEYS[1]:match('.*:'), ARGV[5] .. '/'
local function book(account, amount)
  local key = bank .. 'a' .. account
  if account == '3' then redis.call('HINCRBY', key, 'balance', amount)
  elseif account == '2' then redis.call('INCRBY', key, amount)
  else redis.call('SET', key, (redis.call('GET', key) or 0) + amount) end
  redis.call('RPUSH', bank .. 'h' .. account, entry)
  if account ~= '0' then return end
  redis.call('SET', bank .. 'l0', ARGV[5], 'PX', ARGV[7])
  redis.call('HSET', bank .. 'l1', 'by', ARGV[5])
  redis.call('PEXPIRE', bank .. 'l1', ARGV[7])
end
entry = entry .. redis.call('LLEN', bank .. 'h' .. ARGV[3])
book(ARGV[1], -ARGV[4])
for i = 1, ARGV[6] do end
if ARGV[8] == 'fail' then error('as planned') end
book(ARGV[2], ARGV[4]))lua";

constexpr const char* kBankMove = R"lua(
local item = redis.call('LPOP', KEYS[1])
if item then redis.call('RPUSH', KEYS[1]:match('.*:') .. 'taken', item) end)lua";

// Each argument is a command. A semicolon follows each reply.
constexpr const char* kBankRead = R"lua(
local out = ''
for _, command in ipairs(ARGV) do
  local words = {}
  for word in command:gmatch('%S+') do words[#words + 1] = word end
  local reply = redis.call(unpack(words)) or ''
  out = out .. (type(reply) == 'table' and table.concat(reply, ' ') or reply) .. ';'
end
return out)lua";

Bytes bank_key(const Bytes& bank, char kind, size_t index) {
  return bank + ":" + kind + std::to_string(index);
}

void draw_bank_read(PlannedOperation& op, const Bytes& bank, Prng& dice) {
  std::vector<Bytes> commands;
  commands.reserve(kBankKeys);
  for (size_t i = 0; i + 1 < kAccounts; ++i) commands.push_back("GET " + bank_key(bank, 'a', i));
  commands.push_back("HGET " + bank_key(bank, 'a', kAccounts - 1) + " balance");
  for (size_t i = 0; i < kAccounts; ++i) commands.push_back("LRANGE " + bank_key(bank, 'h', i) + " 0 -1");
  for (size_t i = 0; i < kJobs; ++i) commands.push_back("GET " + bank_key(bank, 'j', i));
  commands.insert(commands.end(),
                  {"GET " + bank + ":bits", "LRANGE " + bank + ":queue 0 -1",
                   "LRANGE " + bank + ":taken 0 -1", "GET " + bank + ":l0", "HGET " + bank + ":l1 by"});
  op.key = bank_key(bank, 'h', dice.below(kAccounts));
  if (dice.chance(1, 4)) {
    op.op = region::Op::script_read;
    op.value = kBankRead;
    op.elements = std::move(commands);
    return;
  }
  op.op = region::Op::transaction_read;
  for (const Bytes& command : commands) op.value += command + "\r\n";
}

Bytes booking(const Bytes& bank, size_t account, const Bytes& amount, const Bytes& name) {
  const Bytes key = bank_key(bank, 'a', account);
  return (account + 1 == kAccounts ? "HINCRBY " + key + " balance " : "INCRBY " + key + " ") + amount +
         "\r\nRPUSH " + bank_key(bank, 'h', account) + " " + name + "\r\n";
}

Bytes leasing(const Bytes& bank, const Bytes& name, const Bytes& ttl_ms) {
  return "SET " + bank + ":l0 " + name + " PX " + ttl_ms + "\r\nHSET " + bank + ":l1 by " + name +
         "\r\nPEXPIRE " + bank + ":l1 " + ttl_ms + "\r\n";
}

void draw_bank_transfer(PlannedOperation& op, const Bytes& bank, Prng& dice) {
  std::vector<size_t> accounts{0, 1, 2, 3};
  for (size_t i = kAccounts; i > 1; --i) std::swap(accounts[i - 1], accounts[dice.below(i)]);
  const Bytes amount = std::to_string(1 + dice.below(99)), name = std::to_string(op.id);
  const bool is_script = dice.chance(3, 5), watches = !is_script && dice.chance(1, 2);
  const Bytes ttl_ms = std::to_string(1 + dice.below(uint64_t{16} << dice.below(8)));
  const BytesView manner = watches ? kWatchesFirst : "go";
  for (size_t i = 0; i < 3; ++i) op.elements.push_back(std::to_string(accounts[i]));
  op.elements.insert(op.elements.end(), {amount, name, dice.chance(1, 6) ? "3000" : "0", ttl_ms,
                                         Bytes(is_script && dice.chance(1, 12) ? kFail : manner)});
  op.key = bank_key(bank, 'h', accounts[dice.below(3)]);
  op.op = is_script ? region::Op::script : region::Op::transaction;
  op.value = is_script
                 ? kBankTransfer
                 : booking(bank, accounts[0], "-" + amount, name) + booking(bank, accounts[1], amount, name);
  if (!is_script && (accounts[0] == 0 || accounts[1] == 0)) op.value += leasing(bank, name, ttl_ms);
  if (const auto transfer = transfer_of(op.elements); transfer && watches)
    op.value.insert(0, watch_of(bank, *transfer).reads);
}

void draw_bank_move(PlannedOperation& op, const Bytes& bank, Prng& dice) {
  const bool is_script = dice.chance(1, 2);
  op.key = bank + ":queue";
  op.op = is_script ? region::Op::script : region::Op::transaction;
  op.value = is_script ? kBankMove : "LMOVE " + op.key + " " + bank + ":taken LEFT RIGHT\r\n";
}

}  // namespace

std::optional<Transfer> transfer_of(const std::vector<Bytes>& elements) {
  if (elements.size() != kTransferArguments) return std::nullopt;
  return Transfer{std::stoul(elements[0]),
                  std::stoul(elements[1]),
                  std::stoul(elements[2]),
                  std::stoll(elements[3]),
                  Duration::millis(std::stoll(elements[6])),
                  elements.back() == kFail,
                  elements.back() == kWatchesFirst};
}

// Transfers change the first key, plain increments the second key, and its TTL the third key.
BankWatch watch_of(const Bytes& bank, const Transfer& transfer) {
  const std::vector<Bytes> keys{bank_key(bank, 'h', transfer.witness), bank + ":bits", bank + ":l0"};
  return {keys, "LLEN " + keys[0] + "\r\nGET " + keys[1] + "\r\nGET " + keys[2] + "\r\n"};
}

void widen_to_group(region::Request& request) {
  if (region::is_transaction(request.op)) request.args.assign(region::kTransactionTextsFrom, {});
  region::use_group(request, {});
  region::declare_key(request, request.key);
}

void GroupLoad::draw_plain(PlannedOperation& op, const Bytes& bank, Prng& dice) {
  const uint64_t choice = dice.below(3);
  if (choice == 0 && jobs_[bank] < kJobs) {
    op.op = region::Op::set;
    op.key = bank_key(bank, 'j', jobs_[bank]++);
    op.value = std::to_string(op.id);
  } else if (choice == 1 && bits_[bank] < kBitsMax) {
    op.op = region::Op::add;
    op.key = bank + ":bits";
    op.amount = int64_t{1} << bits_[bank]++;
  } else {
    op.op = region::Op::rpush;
    op.key = bank + ":queue";
    op.elements = {std::to_string(op.id)};
  }
}

void GroupLoad::draw(PlannedOperation& op, const Bytes& prefix, uint32_t banks, uint32_t regions, bool reads,
                     Prng& dice) {
  uint32_t generation = op.id / kOperationsOfBank;
  if (reads && generation > 0 && dice.chance(1, 5)) --generation;
  const uint64_t number = dice.below(banks), home = reads ? dice.below(regions) : op.region;
  const Bytes name = std::to_string(number) + "g" + std::to_string(generation);
  const Bytes bank = prefix + ((number + generation) % 2 == 0 ? "{" + name + "}" : name) +
                     (dice.chance(1, 5) ? "shared" : "r" + std::to_string(home));
  if (reads) return draw_bank_read(op, bank, dice);
  if (dice.chance(1, 2)) return draw_bank_transfer(op, bank, dice);
  if (dice.chance(1, 5) && !is_shared_bank(bank)) return draw_bank_move(op, bank, dice);
  draw_plain(op, bank, dice);
}

}  // namespace atolldb::sim
