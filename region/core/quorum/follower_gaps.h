#pragma once
// Decides what the stream sends to a follower that lacks updates which only a sync can bring (rule 116 of
// docs/internals/replication/syncs.md). Each update that such a follower merges retains its causal context in
// memory until the sync has ended, so the follower gets as few updates as the quorum allows.

#include "region/core/quorum/term.h"

namespace atolldb::region {

// Updates Follower::gap, and moves the follower's stream accordingly. Requires: the lane is closed.
void follow_gap(Term& term, Follower& follower);

}  // namespace atolldb::region
