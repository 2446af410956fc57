#pragma once
// The writers of feed_story.h. They send Redis commands of all types from all regions to a few keys, and
// ignore the replies, because the story compares readers with replicas.

#include "tests/sim/plan.h"

namespace atolldb::sim {

// The keys of one group begin with this text.
inline constexpr const char* kFeedGroup = "g{1}";
// Every TTL of the writers is shorter than this, or outlasts the run.
inline constexpr Duration kFeedTtlMax = Duration::seconds(3);

void schedule_feed_writes(World& world, const Plan& plan);

// Returns a machine of the region, and a running one if there is any.
uint32_t draw_machine_of(const World& world, uint32_t region, Prng& dice);

}  // namespace atolldb::sim
