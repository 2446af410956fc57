#pragma once
// Runs of a stretched region (rule 71 of docs/internals/replication.md). They are a part of failover_runs(),
// and throw std::runtime_error if an expectation does not hold. The seed chooses the layout: three replicas,
// five replicas, three replicas among six nodes, or a fixed home with forwarding nodes at a second site.

#include <cstdint>

namespace atolldb::sim {

// Sites are cut off, fail and become the home, with jitter, packet loss and wrong clocks. All replies are
// linearizable, and the connected sites get theirs within five seconds.
void sites_survive_faults(uint64_t seed);
// The home moves under constant load, and gets its partitions back after a cut.
void home_moves_under_load(uint64_t seed);
// An uncontended write takes at most 1.3 round trips at home, and 2.3 elsewhere.
void sites_need_few_round_trips(uint64_t seed);
// Requests that need one round trip each do not time out in the queue of their key.
void busy_key_serves_all_sites(uint64_t seed);
// Thirty producers reach most of the rate that their distance allows, whatever they send beside idle workers.
void producers_share_round_trips(uint64_t seed);
// Thirty requests each push an item and then look at or take the key's items. Each finds that a blocked
// client has got the previous item, and together they need only a few round trips.
void pops_alternate_with_requests(uint64_t seed);
// One packet in a hundred is lost for an hour.
void packet_loss_causes_no_election(uint64_t seed);

}  // namespace atolldb::sim
