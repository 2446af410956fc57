#pragma once
// Measures how far a node has come with the syncs that it receives, for the status and the metrics. A
// *repair* lasts for as long as any sync is queued, running or interrupted. Exchanges owns this object.

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>

#include "crdt/base/ids.h"
#include "crdt/base/time.h"

namespace atolldb::region {

class SyncProgress {
 public:
  // A sync has discarded the chunks that it had stored.
  struct Restart {
    Instant at;
    PartitionId partition{};
    NodeNumber from{};
    const char* why = "";           // This word is part of the status, so programs depend on it.
    uint64_t log_bytes_needed = 0;  // See PullGone.
  };
  struct Report {
    uint64_t partitions = 0;  // These partitions still need a sync.
    uint64_t bytes_done = 0, bytes_left = 0;
    uint64_t bytes_unmerged = 0;  // This part of `bytes_done` is stored, but not merged yet.
    uint64_t bytes_per_second = 0;
    Duration age, stalled_for;
    std::string obstacle;  // This says why nothing has been received or merged for a while.
  };

  // Call this in every tick.
  void observe(Instant now, bool is_repairing);
  void note_fetched(Instant now, PartitionId partition, uint64_t bytes, uint64_t bytes_left);
  void note_merged(Instant now) { progressed_ = now; }
  // Records the size of a partition's first sync, from which the size of the waiting partitions is estimated.
  void note_size(uint64_t bytes);
  void note_restart(const Restart& restart);
  // `stored_bytes` count as done if an earlier process has fetched them.
  void note_resumed(PartitionId partition, uint64_t stored_bytes);

  uint64_t usual_size() const { return sized_syncs_ == 0 ? 0 : sized_bytes_ / sized_syncs_; }
  // Returns the sender's latest estimate, which also holds while the sync is interrupted.
  std::optional<uint64_t> bytes_left(PartitionId partition) const;
  Duration stalled_for(Instant now) const { return is_repairing_ ? now - progressed_ : Duration{}; }
  // Returns a report with the fields that this object knows.
  Report report(Instant now) const;
  const std::deque<Restart>& latest_restarts() const { return latest_restarts_; }
  uint64_t restarts() const { return restarts_; }
  uint64_t resumes() const { return resumes_; }
  uint64_t fetched_bytes() const { return fetched_bytes_; }

 private:
  struct Sample {
    Instant at;
    uint64_t bytes = 0;
  };

  bool is_repairing_ = false;
  Instant began_, progressed_;
  // These five start empty with each repair.
  uint64_t bytes_ = 0, inherited_bytes_ = 0, sized_bytes_ = 0, sized_syncs_ = 0;
  std::map<PartitionId, uint64_t> bytes_left_;
  std::deque<Sample> samples_;
  uint64_t restarts_ = 0, resumes_ = 0, fetched_bytes_ = 0;
  std::deque<Restart> latest_restarts_;
};

}  // namespace atolldb::region
