#pragma once
// Finds out when two regions have popped the same item, granted the same lock, or delivered the same entry of
// a stream (docs/internals/replication/regions.md, Race reports). The engine owns and drives this object.
//
// A coordinator remembers its grants, and announces each to another region once that region holds the grant's
// update. All concurrent grants of the receiver exist by then, so the receiver does not store notices.
//
// The detector only observes. Nothing is stored on disk or sent twice, so a fault can hide a race, but cannot
// make one up.

#include <map>

#include "region/core/node.h"
#include "region/node/races/grant_log.h"
#include "region/node/races/race_records.h"
#include "wan/core/streams.h"

namespace atolldb::node {

class RaceDetector final : region::GrantObserver {
 public:
  static constexpr size_t kBytesMax = 8U << 20;  // This limit covers the logs of all partitions.

  RaceDetector(region::Node& node, const wan::Streams& streams, bool is_enabled)
      : node_(node), streams_(streams), is_enabled_(is_enabled) {}

  Status handle_message(const region::Node::WanMessage& message);
  void handle_tick();
  const RaceRecords& records() const { return records_; }

 private:
  struct OfPartition {
    GrantLog log;
    Instant busy_at;  // At this time, the log last had grants to announce.
  };

  void after_grants(const region::Partition& partition, const Epoch& epoch, const Dot& dot,
                    std::vector<region::Grant>&& grants) override;
  bool advance(PartitionId id, OfPartition& own);
  void announce(const region::Partition& partition, GrantLog& log, RegionId to);
  void make_room();

  region::Node& node_;
  const wan::Streams& streams_;
  const bool is_enabled_;
  std::map<PartitionId, OfPartition> partitions_;
  size_t bytes_ = 0;  // The logs have at most this size. make_room() counts them again.
  RaceRecords records_;
  Instant next_round_{INT64_MIN};
};

}  // namespace atolldb::node
