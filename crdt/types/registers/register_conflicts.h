#pragma once
// The conflicts of a register: how its hidden siblings and totals are journalled, listed and written back
// (docs/internals/data-model.md, Journal records).

#include <functional>
#include <vector>

#include "crdt/types/registers/register.h"

namespace atolldb::crdt {

// -- Journal records

// Returns the record of a sibling or total. `beside` includes the register's total of the same actor, if
// there is one. The record says that it is from a key's value; an item's type then sets `row` and `field`.
JournalRecord record_of(const Live& l, const std::vector<Live>& beside);
// Returns the record of a sibling or total of the key's value.
JournalRecord record_of(const Live& l, const KeyState& key);
// These implement DataType::is_loss() and DataType::describe_lost().
bool is_register_loss(const JournalRecord& record, const std::vector<Live>& live);
void describe_register_loss(JournalRecord&& record, Conflict& conflict);

// -- Listing

// Sets what the conflict says about the winning value.
void describe_winner(const Register& shown, Conflict& conflict);
// Adds a sibling or total that `shown` hides to the register's conflicts. All hidden totals are one conflict.
void add_open_conflict(const Register& shown, JournalRecord&& hidden, std::vector<Conflict>& conflicts);

// -- Writing back

// Whether the caller of `request` has seen the winning value, or accepts any.
bool has_seen_winner(const WriteBack& request, const Register& shown);
// Completes `write`, which sets the value of the request's conflict again. The write then removes the
// conflict's record, and adds the records `unseen`.
void finish_write_back(const KeyRows& key, const WriteBack& request, std::vector<Part>&& unseen,
                       Mutation& write);
// Adds that part of a lost sum which no earlier call has brought back. `item` is the row id of the item that
// held the sum, or zero for a key's value. `add` is the mutator that increments the register.
Result<Mutation> write_back_sum(Replica& replica, const WriteBack& request, const RowId& item,
                                const std::function<Result<Mutation>(const Amount&)>& add);
Error conflict_gone();

}  // namespace atolldb::crdt
