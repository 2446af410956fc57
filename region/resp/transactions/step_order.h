#pragma once
// A group's step normally runs at the position of its last write (transaction_plan.h). A later write of one
// group, such as an EXPIRE, could thus put that group behind a step that depends on it. These functions delay
// the dependent steps (docs/internals/replication.md, rule 50).

#include <deque>
#include <functional>
#include <span>
#include <tuple>
#include <vector>

#include "region/resp/transactions/transaction_plan.h"

namespace atolldb::resp {

inline auto place_of(const Step& step) { return std::tuple(step.position, step.rank, step.turn); }

// Moves the first step behind the second step, and behind all steps that were moved there before.
using DelayStep = std::function<void(Step& step, const Step& behind)>;

struct RenamedKey {
  Step *source, *destination;
  uint32_t command = 0;  // Only add_copies() needs this index.
};
// A copy whose source is then written may be a rename, as in COPY and DEL. This appends such copies to
// `renames`, unless they would form a cycle.
void add_copies(std::vector<RenamedKey>& renames, std::span<const RenamedKey> copies);
// Lets each destination commit before its source, so that a failure between the two loses no value. Returns
// false if the renames form a cycle.
bool delay_sources(std::span<const RenamedKey> renames, const DelayStep& delay);
// Lets a step with a queue entry follow the steps with earlier writes, and sets Step::entry. If two steps
// need to follow each other, the step that writes a string or hash before its entries goes first.
void delay_entries(std::deque<Step>& steps, const std::vector<QueuedCommand>& commands,
                   const DelayStep& delay);

// A transaction locks at most this many groups to hide entries, because it renews each lock once a second.
inline constexpr size_t kHidingGroupsMax = 4'096;
// Takes steps in their final order. Keeps an entry from running beside an earlier write of another kind. With
// `may_hide`, an entry that runs before such a write stays locked against reads until that write is done.
void guard_entries(std::deque<Step>& steps, const TransactionPlan& plan, bool may_hide);
// A write can overtake an earlier command of another group, and could then not be undone if that command were
// refused. This marks the overtaken groups, and inserts the steps that try them first.
void add_dry_runs(std::deque<Step>& steps, const TransactionPlan& plan);
// Returns whether a command such as MGET uses keys without locking them while the transaction hides entries.
// Two such transactions could wait for each other.
bool uses_unlocked_keys(const std::deque<Step>& steps, const TransactionPlan& plan);
// Returns whether an MSET or DEL does the same while keys are locked for a command that combines them.
bool writes_unlocked_keys(const std::deque<Step>& steps, const TransactionPlan& plan);

}  // namespace atolldb::resp
