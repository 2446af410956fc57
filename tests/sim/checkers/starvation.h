#pragma once
// Checks that no partition starves (rule 97): in an undisturbed cluster, each update that W replicas have
// logged reaches every other region within seconds. G3 only requires that it arrives after the load has
// ended.

#include "tests/sim/checkers/checker.h"
#include "tests/sim/plan.h"

namespace atolldb::sim {

// `on_slow_links` is the time that the plan's values may need on the links between regions.
Verdict check_starvation(const Evidence& evidence, const Plan& plan, Duration on_slow_links);

}  // namespace atolldb::sim
