#pragma once
// Redis clients of transactions across groups, which run beside a plan's clients and under its faults (rule
// 108, "One commit across groups", in docs/internals/replication/commit.md).
//
// Every writing transaction appends its name to some lists, so the lists show the order of the transactions.
// All regions share the lists, the accounts and the sets of SMOVE. The judge takes each region's share of
// the replies, and demands:
// - The region's transactions and its plain commands are strictly serializable (serial_order.h).
// - An audit, which reads all keys, shows the exact effects of the transactions whose names it shows.
//   SMOVE, LMOVE and RENAMENX neither lose a token nor double it.
// - A token that a surviving region has shown outlasts the region that has made it (rule 117).
// - Each cut of the change feed has all of a transaction's names in its lists, or none (rule 118).
// - After the faults, no record, lock or reserved dot is left.

#include <functional>

#include "tests/sim/checkers/checker.h"
#include "tests/sim/faults.h"
#include "tests/sim/plan.h"
#include "tests/sim/world.h"

namespace atolldb::sim {

// Starts the clients, which the returned function owns. That function judges them after the faults have
// ended.
std::function<Verdict()> begin_commit_story(World& world, const Plan& plan, const Faults& faults);

// Returns whether the running machine stores a record of a transaction.
bool stores_transaction_record(World& world, uint32_t machine);

}  // namespace atolldb::sim
