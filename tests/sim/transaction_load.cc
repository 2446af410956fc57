#include "tests/sim/transaction_load.h"

#include "crdt/base/ensure.h"

namespace atolldb::sim {

namespace {

// A key serves for this many operations of the plan, so that one open operation leaves few others unjudged.
constexpr uint32_t kOperationsOfKey = 100;
// This many commands make a transaction pause several times where nodes clear in small steps.
constexpr size_t kCommandsOfLongTransaction = 40;

void run_transaction(PlannedOperation& op, Bytes commands) {
  op.op = region::Op::transaction;
  op.value = std::move(commands);
}

Bytes inline_command(const char* name, const Bytes& key, const Bytes& arguments = {}) {
  return name + (" " + key) + " " + arguments + "\r\n";
}

// Mostly nothing; sometimes enough reads for a pause.
Bytes padding(const Bytes& key, Prng& dice) {
  Bytes out;
  for (size_t i = dice.chance(1, 3) ? kCommandsOfLongTransaction : 0; i > 0; --i)
    out += inline_command("TYPE", key);
  return out;
}

}  // namespace

TransactionKind transaction_kind_of(const Bytes& key) {
  size_t kind = 0;
  while (kind < kTransactionKindNames.size() && !key.ends_with(kTransactionKindNames[kind])) ++kind;
  ensure(kind < kTransactionKindNames.size(), "a key of transactions ends with its kind");
  return static_cast<TransactionKind>(kind);
}

bool begins_with_watch(region::Op op, const Bytes& key) {
  return op == region::Op::transaction && is_transacted(key) &&
         transaction_kind_of(key) == TransactionKind::watched;
}

void draw_transaction(PlannedOperation& op, const Bytes& prefix, uint32_t keys, bool reads, Prng& dice) {
  const auto kind = static_cast<TransactionKind>(dice.below(kTransactionKindNames.size()));
  op.key = prefix + std::to_string(dice.below(keys)) + "g" + std::to_string(op.id / kOperationsOfKey);
  if (kind == TransactionKind::swapped || kind == TransactionKind::collected)
    op.key += "r" + std::to_string(op.region);
  op.key += kTransactionKindNames[static_cast<size_t>(kind)];
  const Bytes& key = op.key;
  const Bytes name = std::to_string(op.id);
  if (kind == TransactionKind::record && reads) {
    op.op = region::Op::transaction_read;
    op.value = inline_command("HGET", key, "a") + inline_command("HGET", key, "b");
  } else if (kind == TransactionKind::record) {
    run_transaction(op, inline_command("DEL", key) + inline_command("HSET", key, "a " + name) +
                            padding(key, dice) + inline_command("HSET", key, "b " + name));
  } else if (kind == TransactionKind::collected && dice.chance(2, 3)) {
    op.op = region::Op::hset;
    op.elements = {name, "1"};
  } else if (kind == TransactionKind::collected) {
    run_transaction(op, inline_command("HKEYS", key) + padding(key, dice) + inline_command("DEL", key));
  } else if (kind == TransactionKind::watched && dice.chance(1, 3)) {
    op.op = region::Op::set;
    op.value = name;
  } else {
    run_transaction(op, inline_command("GET", key) + inline_command("SET", key, name));
  }
}

}  // namespace atolldb::sim
