#pragma once
// Decides when a region has completed a step of joining or leaving the cluster
// (docs/internals/replication.md, rules 27 to 29). `atoll topology apply` and the simulator ask all nodes for
// a RegionReport, and feed the answers to RegionProgress. Nothing here is durable: a restarted command merely
// takes a later snapshot of the version vectors.

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/result.h"
#include "crdt/causality/dot_set.h"
#include "crdt/causality/hlc.h"
#include "topology/revision.h"

namespace atolldb::region {

struct ReplicaReport {
  PartitionId partition{};
  bool leads = false;  // The node is the partition's active coordinator.
  bool busy = false;   // The replica holds updates that are not in `clock` yet.
  Epoch promised;
  crdt::DotSet clock, committed;
  std::vector<std::pair<RegionId, crdt::Hlc>> covered;  // the watermarks of other regions (rule 18)
  void fields(auto& io) { io(partition, leads, busy, promised, clock, committed, covered); }
};

struct RegionReport {
  uint64_t revision = 0;
  bool votes = false;
  bool has_given_notice = false;
  bool is_idle = false;            // The node has no request in flight, no hint, and no unshipped users.
  uint32_t held = 0, fetched = 0;  // the node's partitions, and how many of them need no more fetching
  // All replicas on the node. A replica that is no coordinator, and whose region is not closed for removal,
  // reports only its promised epoch. Nodes of version 0.4 omit such replicas.
  std::vector<ReplicaReport> replicas;
  // For each other region, a time before which all its writes have reached this region (wan::Shipments).
  std::vector<std::pair<RegionId, uint64_t>> shipped_ms;
  void fields(auto& io) {
    io(revision, votes, has_given_notice, is_idle, held, fetched, replicas, shipped_ms);
  }
};
using RegionReports = std::map<NodeNumber, RegionReport>;

Bytes encode_report(const RegionReport& report);
// Fails with Errc::corrupt or Errc::version.
Result<RegionReport> decode_report(BytesView bytes);

// Returns the latest time before which all writes of `region` are known to be in another region, or 0.
uint64_t shipped_until_ms(const RegionReports& reports, RegionId region);

class RegionProgress {
 public:
  // Returns the next revision if the reports show that a step is complete. Requires: now.changes_regions().
  std::optional<topology::Revision> note(const topology::Revision& now, const RegionReports& reports);

  // These describe the step that the last call of note() has looked at.
  uint64_t done() const { return done_; }
  uint64_t all() const { return all_; }
  const std::string& subject() const { return subject_; }  // what done() and all() count
  const std::string& waits() const { return waits_; }      // the first obstacle; empty if there is none
  // Maps the names of the removed region's nodes that do not answer to the rounds that they have missed.
  const std::map<std::string, uint32_t>& silent_rounds() const { return silent_rounds_; }

 private:
  class View;
  struct Snapshot {
    crdt::DotSet dots;  // the updates that the regions must have before the step ends
    crdt::Hlc covered;  // `dots` covers all that sessions saw in the departed region up to this timestamp.
  };

  bool has_given_notice(const View& view, RegionId region);
  bool has_fetched(const View& view, RegionId region);
  bool is_at_rest(const View& view, NodeNumber node);
  bool has_come_to_rest(const View& view, RegionId region);
  bool has_arrived(const View& view, RegionId region, PartitionId partition);
  bool has_handed_over(const View& view, RegionId region, PartitionId partition);
  bool is_level(const View& view, RegionId region, PartitionId partition);
  const Snapshot* snapshot_of_leaders(const View& view, RegionId region, PartitionId partition);
  bool covers(const View& view, RegionId region, PartitionId partition, const crdt::DotSet& dots);
  bool is_complete(const View& view, const topology::RegionState& state);
  bool wait(const std::string& why);

  std::optional<uint64_t> number_;  // the revision that the snapshots belong to
  std::map<PartitionId, Snapshot> snapshots_;
  std::map<std::string, uint32_t> silent_rounds_;
  bool was_at_rest_ = false;  // The previous reports showed no requests or hints in the leaving region.
  uint64_t done_ = 0, all_ = 1;
  std::string subject_, waits_;
};

}  // namespace atolldb::region
