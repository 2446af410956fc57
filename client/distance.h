#pragma once
// Measures the distances to the regions while a client that names no region is being opened.

#include "client/loop.h"
#include "client/ranking.h"

namespace atolldb::client {

// Returns the round trip of a ping to each region's nearest node. Blocks until every region has answered, for
// at most two seconds, and for at most half a second after the first answer.
RoundTrips measure_round_trips(Loop& loop);

}  // namespace atolldb::client
