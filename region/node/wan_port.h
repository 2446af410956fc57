#pragma once
// Implements wan::Port, through which the replication streams between regions use their region::Node.

#include <map>
#include <utility>

#include "region/core/node.h"
#include "wan/core/port.h"

namespace atolldb::node {

class WanPort final : public wan::Port {
 public:
  WanPort(region::Node& node, uint64_t sync_bytes) : node_(node), backlog_sync_bytes_(sync_bytes) {}

  NodeNumber self() const override { return node_.state().self; }
  RegionId region() const override { return node_.state().region; }
  const std::vector<RegionId>& regions() const override { return node_.state().present; }
  RegionId region_of(NodeNumber node) const override { return node_.state().region_of(node); }
  std::span<const NodeNumber> replicas(RegionId region, PartitionId partition) const override {
    return node_.state().rings.replicas(region, partition);
  }
  bool up(NodeNumber node) const override { return node_.state().peers.up(node); }
  Duration delay(NodeNumber node) const override {
    return node_.state().peers.delay(node_.state().now, node);
  }
  std::vector<NodeNumber> slow_senders() const override;
  bool is_backed_up(NodeNumber node) const override;
  uint64_t absent_regions(RegionId region) const override;
  uint32_t process(NodeNumber node) const override {
    const region::Peer* peer = node_.state().peers.find(node);
    return peer == nullptr ? 0 : peer->random;
  }
  uint64_t incarnation() const override {
    return region::process_of(node_.state().own.start, node_.state().own.random);
  }
  bool paces_links() const override {
    return node_.state().compatibility.allows(region::Feature::paced_links);
  }
  size_t arriving_bytes() const override { return node_.work().load.arriving_bytes; }
  bool has_disk_share() const override {
    return node_.work().disk_shares.own_disk_allows_stream(node_.state());
  }
  void end_frame(NodeNumber to) override { node_.work().out.end_frame(to); }
  std::vector<PartitionId> coordinated() const override;
  bool coordinates(PartitionId partition) const override;
  bool leads_surely(PartitionId partition) const override {
    return coordinates(partition) && !node_.peek_coordinator(partition)->term().quorum.may_be_passed_over();
  }
  const crdt::DotSet& committed(PartitionId partition) const override {
    return node_.peek(partition)->commits.committed();
  }
  const crdt::DotSet& clock(PartitionId partition) const override {
    return node_.peek(partition)->data().clock();
  }
  crdt::DotSet entered(PartitionId partition) const override;
  std::optional<crdt::Hlc> committed_stamp(PartitionId partition) const override;
  const storage::Outbox& outbox(PartitionId partition) const override {
    return node_.peek(partition)->backlog;
  }
  const crdt::DotSet& confirmed(PartitionId partition) const override {
    return node_.peek(partition)->backlog.confirmed();
  }
  uint64_t agreed_time_ms(Now now) const override { return node_.state().peers.time().agreed_ms(now); }
  std::optional<crdt::Hlc> first_stamp(PartitionId partition, const crdt::DotSet& dots) const override;
  std::optional<crdt::Hlc> read_stamp(PartitionId partition,
                                      const storage::Outbox::Entry& entry) const override;
  bool read_or_mark_lost(PartitionId partition, const storage::Outbox::Entry& entry, Bytes& delta) override;
  bool enter(PartitionId partition, BytesView delta) override;
  bool may_enter(PartitionId partition) const override;
  crdt::DotForm dot_form() const override { return node_.state().compatibility.dot_form(); }
  bool has_room() const override { return node_.state().store.has_room(); }
  crdt::Hlc stamp() override;
  void follow_stamp(crdt::Hlc stamp) override { region::follow_stamp(node_.state(), node_.work(), stamp); }
  bool may_have_prerequisites(PartitionId partition, const crdt::DotSet& dots) const override {
    return node_.peek(partition)->backlog.dependent.intersects(dots);
  }
  crdt::DotSet unordered(PartitionId partition) const override { return node_.peek(partition)->unordered(); }
  void mark_all(crdt::Hlc stamp) override { node_.rounds().begin(stamp); }
  bool mark(PartitionId partition, crdt::Hlc at_least, bool entered) override;
  crdt::Hlc marked(PartitionId partition) const override {
    const region::Coordinator* coordinator = node_.peek_coordinator(partition);
    return coordinator == nullptr ? crdt::Hlc{} : coordinator->watermark();
  }
  void cover(PartitionId partition, RegionId region, crdt::Hlc stamp) override;
  crdt::Hlc covered(PartitionId partition, RegionId region) const override {
    return node_.peek(partition)->remote.covered_of(region);
  }
  void heard_marker(RegionId region, crdt::Hlc stamp) override {
    node_.work().sessions.note_marker(region, stamp);
  }
  void note_held(PartitionId partition, RegionId region, const crdt::DotSet& dots) override {
    node_.wake(partition)->remote.note_held(region, dots);
  }
  void regions_have(PartitionId partition, crdt::DotSet&& dots) override {
    node_.wake(partition)->remote.set_have(std::move(dots));
  }
  void pull(PartitionId partition, NodeNumber from, crdt::DotSet lacks) override {
    node_.exchanges().want(partition, from, false, std::move(lacks));
  }
  void note_offered(PartitionId partition, const crdt::DotSet& dots) override {
    node_.exchanges().note_offered(partition, dots);
  }
  Duration sync_delay(NodeNumber node) const override { return node_.exchanges().send_delay(node); }
  bool pulls(PartitionId partition) const override { return node_.exchanges().wanted(partition); }
  // Returns 0, which disables backlog syncs, if a sync would have to send the whole partition (rule 42).
  uint64_t backlog_sync_bytes() const override {
    return node_.state().compatibility.allows(region::Feature::syncs_by_difference) ? backlog_sync_bytes_ : 0;
  }
  size_t walked_max() const override { return node_.state().host.walked_max; }
  Placement placement() const override { return node_.state().topology.placement; }
  wan::LeafWeight weigh_leaf(PartitionId partition, uint32_t leaf, const crdt::DotSet& lacks,
                             size_t rows_max) override;
  void send(NodeNumber to, BytesView message) override;
  void send_copy(NodeNumber to, BytesView message) override;
  void send_huge(NodeNumber to, Bytes&& batch) override { node_.work().out.send_huge(to, std::move(batch)); }
  BytesView borrow(PartitionId partition, const storage::Outbox::Entry& entry) override;
  std::optional<storage::LogPosition> withheld() const override;
  void relay(PartitionId partition, NodeNumber origin, BytesView message) override;

  // Records whether the message that the streams handle next came through another node of this region.
  void set_relayed(bool relayed) { relayed_ = relayed; }
  // These two offer one frame with copies of acknowledgements for each link that is backed up (rule 80).
  bool has_copies() const { return !copies_.empty(); }
  std::map<NodeNumber, Bytes> take_copies() { return std::exchange(copies_, {}); }

 private:
  region::Node& node_;
  const uint64_t backlog_sync_bytes_;
  // The streams ask for the oldest stamp every second, and reading a stamp copies the whole update.
  mutable std::map<PartitionId, std::pair<storage::LogPosition, crdt::Hlc>> huge_stamps_;
  bool relayed_ = false;
  std::map<NodeNumber, Bytes> copies_;
};

}  // namespace atolldb::node
