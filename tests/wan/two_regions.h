#pragma once
// Two regions in memory and the link between them, for tests of wan::Streams alone. A region is one node with
// one partition: a wan::Port over maps and a real replica. Whatever enters it is settled at once.

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "tests/crdt/site.h"
#include "wan/core/message.h"
#include "wan/core/streams.h"

namespace atolldb::testing {

// Carries messages in order, unless a test cuts the link or delays some of them.
class Link {
 public:
  struct Message {
    NodeNumber to{};
    Bytes bytes;
  };

  // A message waits while this returns true, and others overtake it.
  std::function<bool(wan::MessageType)> delays;
  bool is_paced = true;  // This is false while the cluster has programs before format 16.

  bool up() const { return up_; }
  void set_up(bool up);  // false: messages on their way are lost, too
  void send(NodeNumber to, BytesView message);
  std::vector<Message> take_arrived();

 private:
  bool up_ = true;
  std::vector<Message> messages_;
};

class MemoryRegion final : public wan::Port {
 public:
  static constexpr PartitionId kPartition{0};

  MemoryRegion(RegionId region, Link& link);

  // -- for tests
  void set(BytesView key, BytesView value) { log(data_.set(key, value)); }
  // Makes an update whose prerequisite is the previous update.
  void set_after_previous(BytesView key, BytesView value) {
    log(data_.set(key, value), {{kPartition, outbox_.at(outbox_.end() - 1).dot}});
  }
  void del(BytesView key) { log(data_.del(key)); }
  Bytes get(BytesView key) { return data_.get(key); }
  crdt::Hlc last_entered_stamp() const { return entered_; }
  void set_room(bool room) { room_ = room; }
  // The log has grown too large: updates that the other region lacks can no longer be sent one by one.
  void drop_log();
  // The region forgets its streams, as if another of its nodes had become the coordinator.
  void forget_streams() {
    std::destroy_at(&streams_);
    std::construct_at(&streams_, *this);
  }
  // A session waits here for all that had entered the other region up to `stamp`.
  void wait_for(crdt::Hlc stamp) { wanted_ = stamp; }
  bool waits() const { return covered_ < wanted_; }
  bool all_acknowledged() const { return outbox_.empty(); }  // every update made here, by the other region
  size_t updates_received() const { return updates_received_; }  // in batches, also those that came twice
  wan::Streams::Lag lag() const { return streams_.lag(region_of(other())); }
  size_t pulls_done() const { return pulls_done_; }

  // -- for TwoRegions
  void handle_message(Now now, BytesView message);
  void handle_link_up(Now now) { streams_.handle_peer_up(now, other()); }
  void step(Now now);
  void finish_pull(MemoryRegion& from);

  // -- wan::Port
  NodeNumber self() const override { return node_of(region_); }
  RegionId region() const override { return region_; }
  const std::vector<RegionId>& regions() const override { return regions_; }
  RegionId region_of(NodeNumber node) const override {
    return RegionId{static_cast<uint16_t>(raw(node) - 1)};
  }
  std::span<const NodeNumber> replicas(RegionId region, PartitionId) const override {
    return {&nodes_[raw(region)], 1};
  }
  bool up(NodeNumber) const override { return link_.up(); }
  Duration delay(NodeNumber) const override { return {}; }
  std::vector<NodeNumber> slow_senders() const override { return {}; }
  uint32_t process(NodeNumber) const override { return 1; }
  uint64_t incarnation() const override { return 1; }
  bool paces_links() const override { return link_.is_paced; }
  std::vector<PartitionId> coordinated() const override { return {kPartition}; }
  bool coordinates(PartitionId partition) const override { return partition == kPartition; }
  const crdt::DotSet& committed(PartitionId) const override { return data_.replica.clock(); }
  const crdt::DotSet& clock(PartitionId) const override { return data_.replica.clock(); }
  std::optional<crdt::Hlc> committed_stamp(PartitionId) const override { return entered_; }
  const storage::Outbox& outbox(PartitionId) const override { return outbox_; }
  const crdt::DotSet& confirmed(PartitionId) const override { return confirmed_; }
  uint64_t agreed_time_ms(Now now) const override { return now.wall_ms; }
  std::optional<crdt::Hlc> first_stamp(PartitionId, const crdt::DotSet&) const override { return entered_; }
  std::optional<crdt::Hlc> read_stamp(PartitionId, const storage::Outbox::Entry&) const override {
    return entered_;
  }
  bool read_or_mark_lost(PartitionId, const storage::Outbox::Entry& entry, Bytes& delta) override;
  bool enter(PartitionId, BytesView delta) override;
  bool may_enter(PartitionId) const override { return room_; }
  crdt::DotForm dot_form() const override { return crdt::DotForm::packed; }
  bool has_room() const override { return room_; }
  crdt::Hlc stamp() override { return {++highest_.value}; }
  bool mark(PartitionId, crdt::Hlc at_least, bool entered) override;
  crdt::Hlc marked(PartitionId) const override { return marked_; }
  void cover(PartitionId, RegionId, crdt::Hlc stamp) override { covered_ = std::max(covered_, stamp); }
  crdt::Hlc covered(PartitionId, RegionId) const override { return covered_; }
  void heard_marker(RegionId, crdt::Hlc stamp) override { highest_ = std::max(highest_, stamp); }
  void note_held(PartitionId, RegionId, const crdt::DotSet&) override {}
  void regions_have(PartitionId, crdt::DotSet&& dots) override {
    confirmed_.join(dots);
    outbox_.confirm(dots);
  }
  void pull(PartitionId, NodeNumber, crdt::DotSet) override { pulls_ = true; }
  bool pulls(PartitionId) const override { return pulls_; }
  void send(NodeNumber to, BytesView message) override { link_.send(to, message); }
  void relay(PartitionId, NodeNumber, BytesView) override {}  // the region has no other node

 private:
  static constexpr NodeNumber node_of(RegionId region) {
    return NodeNumber{static_cast<uint16_t>(raw(region) + 1)};
  }
  NodeNumber other() const { return nodes_[1 - raw(region_)]; }
  void log(const crdt::Mutation& update, const crdt::Prerequisites& prerequisites = {});
  void note_entered(RegionId issuer);

  const RegionId region_;
  const std::vector<RegionId> regions_{RegionId{0}, RegionId{1}};
  const std::vector<NodeNumber> nodes_{node_of(RegionId{0}), node_of(RegionId{1})};
  Link& link_;
  crdt::Site data_;
  std::map<storage::LogPosition, Bytes> log_;  // deltas of this region's updates
  storage::LogPosition log_end_;
  storage::Outbox outbox_;
  crdt::DotSet confirmed_;
  wan::Streams streams_{*this};
  wan::Streams::News news_;  // for streams_, with the next step
  bool marked_news_ = false;
  crdt::Hlc highest_, entered_, marked_, covered_, wanted_;
  bool room_ = true, pulls_ = false;
  size_t updates_received_ = 0, pulls_done_ = 0;
};

class TwoRegions {
 public:
  static constexpr Duration kStep = Duration::millis(5);  // a message arrives with the next one

  Link link;
  MemoryRegion a{RegionId{0}, link}, b{RegionId{1}, link};

  void cut() { link.set_up(false); }
  void heal();
  void run_for(Duration time);
  // Whether `condition` came true within `time`.
  bool run_until(const std::function<bool()>& condition, Duration time = Duration::seconds(10));

 private:
  void step();

  Now now_{Instant{0}, 1'000};
};

}  // namespace atolldb::testing
