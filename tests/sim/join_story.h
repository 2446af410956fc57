#pragma once
// Spare machines join with tokens, beside a plan's clients and under its faults (rule 62 of
// docs/internals/replication.md). The invitations, the messages, the nodes' handler and their agreement are
// the product's. A machine joins a region, replaces a node, or founds a region. Two machines hold each token,
// and the operator revokes some tokens and lets others expire. The judge requires the following:
//
// - Only one holder of a token gets the cluster's secrets, and only when an agreed revision has its claim.
// - A token that has expired, or was revoked before any claim, yields no secrets.
// - No other topology change drops an invitation or a claim, or brings a revoked invitation back.
// - Every join ends after the faults, unless the topology still has a lost region.

#include <functional>

#include "tests/sim/checkers/checker.h"
#include "tests/sim/faults.h"

namespace atolldb::sim {

// Starts the operator and the machines, which the returned function owns. That function lets the joins end
// after the faults, and judges them. Requires: each region has a spare machine.
std::function<Verdict()> begin_join_story(World& world, const Plan& plan, Faults& faults);

}  // namespace atolldb::sim
