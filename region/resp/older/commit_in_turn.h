#pragma once
// Commits the groups of a transaction one after the other. This serves only a cluster that is being upgraded,
// whose older nodes cannot prepare updates.
//
// A failure can stop such a transaction between two groups. Destinations therefore commit before the sources
// of their data, and jobs before their queue entries.

#include <vector>

#include "region/resp/transactions/locked_groups.h"

namespace atolldb::resp {

// Requires: run() has succeeded for `step`.
Task<> commit_in_turn(Conversation& c, const TransactionPlan& plan, const Step& step, LockedGroups& locked);
// Returns a step for each group, which needs no lock. Requires: the step neither combines nor watches keys.
std::vector<Step> steps_in_turn(const TransactionPlan& plan, const Step& step);

}  // namespace atolldb::resp
