#pragma once
// Runs that follow the health of nodes through outages (rule 109 of docs/internals/replication.md). They are
// a part of failover_runs(), and throw std::runtime_error if an expectation does not hold.

#include <cstdint>

namespace atolldb::sim {

// The last node of a region is `down` within 5 s. So are the nodes of a region that lacks some quorums.
void quorum_is_lost_and_returns(uint64_t seed);
// A region is ready only after it has fetched 20 MB over a slow link, and within 3 s after that.
void region_returns_with_backlog(uint64_t seed);
// A paused region also returns only with its backlog, although it has old heartbeats in its queues.
void paused_region_returns(uint64_t seed);
// One hung disk makes its node `avoid`, and two make the region `down` within 8 s.
void disks_hang(uint64_t seed);
// A rolling restart, a killed node, a cut and lasting lag take no region out of service.
void serving_region_stays_ready(uint64_t seed);
// A region is ready within 6 s after the survivor has died, and after all regions have restarted.
void survivor_dies_during_return(uint64_t seed);
// A region whose return is cut off is ready, and steps back when the serving region is heard again.
void return_is_cut_off(uint64_t seed);
// A node that hears no other region waits with the rest of its returning region.
void deaf_node_returns(uint64_t seed);
// A region returns with the writes of a dead or unreachable region, which a third region passes on.
void third_region_is_absent(uint64_t seed);
// The return also waits for the writes of a dead region that an operator gives up meanwhile.
void third_region_is_given_up(uint64_t seed);
// A region that has caught up stays ready when a dead region comes back with further writes.
void third_region_comes_back(uint64_t seed);
// The return waits for the writes of a serving region that dies before they have all arrived.
void third_region_fails_late(uint64_t seed);
// A region that has caught up with one region steps back for a long backlog of another serving region.
void isolated_region_is_heard(uint64_t seed);
// A region that became ready during a cut steps back while it fetches the writes of a dead region.
void relay_follows_cut(uint64_t seed);
// After a short pause, a returning region waits for a new round of the relay.
void pause_interrupts_relay(uint64_t seed);
// A cut that begins just after a start, while a region is still provisional, takes no region out of service.
void cut_follows_start(uint64_t seed);
// Such a cut also starts no relay, which would carry the writes that are made during the cut.
void cut_precedes_reports(uint64_t seed);
// A region whose quorum comes and goes every 5 s returns at most three times in two minutes.
void quorum_flaps(uint64_t seed);
// A site of a stretched cluster is `down` while it is cut off, and is never `returning`.
void cut_off_site_is_down(uint64_t seed);

}  // namespace atolldb::sim
