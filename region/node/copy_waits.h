#pragma once
// Makes this node's clients wait until other regions, or further replicas, hold their writes
// (docs/internals/replication.md, rule 57; tests/model/wait_model.py). The Engine owns this class.
//
// A wait begins after the writes have been answered locally. It reads the version vector of each written
// partition with a quorum, and then asks who has committed that vector. No coordinator keeps anything for a
// wait, so a wait delays neither other clients nor a handover.

#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "region/core/node.h"
#include "region/request/request_own_keys.h"
#include "region/request/request_transaction.h"
#include "wan/core/confirmations.h"

namespace atolldb::node {

// Returns a read of a whole partition that no deposed coordinator can answer, even with loose quorums.
region::Request partition_read(const region::NodeState& state, region::Op op, PartitionId partition);

// A transaction waits once, when it has committed. Topology changes must work while regions are down.
inline bool waits_for_regions(const region::Request& request) {
  return request.regions > 1 && region::info_of(request.op).effect == region::OpEffect::write &&
         !region::is_uncommitted(request) && !region::is_own(request.key);
}

class CopyWaits {
 public:
  CopyWaits(region::Node& node, wan::Confirmations& confirmations)
      : node_(node), confirmations_(confirmations) {}

  // Returns an error if no write can be acknowledged with that many regions, whichever nodes are up.
  // A pop also needs that many regions within reach, so that few pops are answered without their copies.
  // Every write also needs room for its wait.
  std::optional<Error> admit(uint32_t regions, bool pops);
  // Checks a request of Op::await_copies.
  Status check(const region::Request& request) const;
  // Requires: check() has succeeded.
  void begin(const region::ReplyTo& to, const region::Request& request);
  // Runs the write, and holds its reply until Request::regions regions have what the reply rests on.
  void write(const region::ReplyTo& to, region::Request&& request);

  bool has_clients() const { return !waits_.empty(); }
  bool is_idle() const { return waits_.empty() && reads_in_flight_ == 0 && replies_.empty(); }
  // Sends the reads and questions that are due, and ends the waits that are over.
  void advance();
  // Returns the node's replies to its clients, without those that are held.
  std::vector<region::ClientReply> take_replies();
  Instant next_deadline() const;
  // Says why a client has last failed to get its regions, or returns "" after a minute without a failure.
  std::string recent_fault() const;

 private:
  struct Goal {
    bool of_replicas = false;  // Otherwise regions are counted.
    uint32_t copies = 0;
  };
  struct Wait {
    region::ReplyTo to;
    Goal goal;
    Instant deadline;
    std::vector<PartitionId> partitions;
    bool is_inquiry = false;
    bool is_pop = false;  // The reply is sent even after the timeout, because it holds the removed items.
    Instant began = {};
    std::optional<region::Response> held = {};
    std::set<uint64_t> rounds = {};  // These rounds have not reached the goal yet.
    uint32_t copies = UINT32_MAX;    // the lowest count of the rounds that have ended
  };
  // One read of a version vector serves all waits that began before the read was sent.
  struct Round {
    PartitionId partition{};
    Goal goal;
    std::set<uint64_t> waits = {};
    Bytes dots = {};        // the encoded version vector, once it has been read
    uint64_t question = 0;  // its number in Confirmations
    std::vector<RegionId> holders = {};
    uint32_t replicas = 0;
    Duration pause = Duration::millis(1);  // before the next read
    Instant read_due = {};

    // Another region's update is in two regions already, so it matters only for a higher goal.
    wan::Confirmations::Subject subject() const { return {partition, goal.copies > 2}; }
  };

  Instant now() const { return node_.state().now.monotonic; }
  uint64_t add(Wait&& wait);
  void start(uint64_t id);
  void collect_replies();
  void on_written(uint64_t id, region::Response&& response);
  void read(uint64_t id);
  void on_read(uint64_t id, region::Response&& response);
  uint32_t copies_of(const Round& round) const;
  bool finish_if_reached(uint64_t id);
  void drop_round(uint64_t id);
  void finish(uint64_t id);
  void finish_long_waits();
  void reply(uint64_t id, region::Response&& response);

  region::Node& node_;
  wan::Confirmations& confirmations_;
  uint64_t last_id_ = 0;  // Waits, rounds and questions share their numbers.
  std::map<uint64_t, Wait> waits_;
  std::map<uint64_t, Round> rounds_;
  std::map<std::tuple<PartitionId, bool, uint32_t>, uint64_t> unread_;  // Further waits may join these.
  std::map<uint64_t, uint64_t> round_of_question_;
  std::set<std::pair<Instant, uint64_t>> timeouts_, reads_due_;
  size_t reads_in_flight_ = 0, bytes_ = 0;
  std::string fault_;
  Instant fault_at_;
  Instant stop_at_ = Instant::never();
  std::vector<region::ClientReply> own_replies_, replies_;
};

}  // namespace atolldb::node
