#pragma once
// Rare states that a set of runs must have reached to be worth anything, and how often it did.

#include <array>
#include <cstdint>
#include <string_view>

namespace atolldb::sim {

enum class Probe : uint8_t {
  takeover,                 // a coordinator became active
  takeover_with_in_flight,  // and found updates that were not known to be settled
  write_deposed,            // a write waited at a coordinator that was deposed
  epoch_refused,            // a message below the promised epoch was turned away
  handover,                 // a coordinator handed its partition to a more preferred replica
  exchange_completed,
  exchange_in_chunks,
  exchange_overtaken,  // deltas entered at the sender while it scanned
  exchange_abandoned,
  exchange_by_difference,
  start_forgotten,
  memory_lost,
  memory_regained,
  too_few_kept_theirs,  // it was regained from all that were left
  newcomer_stopped,     // a clone, beside its original
  passed_over_stopped,  // an original whose clone had taken over
  automatic_change,     // a steward began to change a ring
  partition_reset,
  fold,  // a coordinator folded finished starts
  checkpoint,
  outbox_cut,
  write_refused_full,
  removed_from_reserve,
  journal_row_written,
  sibling_kept,
  shared_read,           // a shared read answered a GET
  writes_batched,        // several guarded writes shared an update
  retry_found,           // an increment was found by its request id
  request_id_behind,     // a first attempt named another epoch
  relayed,               // a message of another region went through the wrong node
  detour,                // a node began to reach a peer through a third region
  backlog_sync,          // a sync has replaced a replication backlog
  stream_delivery,       // a consumer group delivered an entry
  feed_change,           // a reader of the feed got a change outside a reset
  users_changed,         // a change of the users was acknowledged
  machine_joined,        // a machine that had presented a token began to vote
  put_back,              // a piece of a backup was restored
  time_repaired,         // the operator acted on a node that waited for clocks
  range_fenced,          // a coordinator replaced the fences of a range of a cache
  fence_left,            // an acknowledged delete left a fence
  key_evicted,           // a node reported evictions
  commit_across_groups,  // a transaction that wrote several groups was acknowledged
  forwarded_commit,      // a node committed a transaction that had been forwarded to it
  moved_data_survived,   // the survivors of a lost region have been checked for its moved data
  feed_cut,              // a reader of the feed has had only whole transactions
  count_
};

class Probes {
 public:
  void hit(Probe probe, uint64_t times = 1) { counts_[static_cast<size_t>(probe)] += times; }
  uint64_t count(Probe probe) const { return counts_[static_cast<size_t>(probe)]; }
  void add(const Probes& other) {
    for (size_t i = 0; i < counts_.size(); ++i) counts_[i] += other.counts_[i];
  }
  static std::string_view name(Probe probe);
  static constexpr size_t kCount = static_cast<size_t>(Probe::count_);

 private:
  std::array<uint64_t, kCount> counts_{};
};

}  // namespace atolldb::sim
