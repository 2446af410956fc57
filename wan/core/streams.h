#pragma once
// Streams deltas from coordinator to coordinator. Each partition has a position in its replication backlog
// for each other region, and all partitions of two nodes share one paced link (paced_streams.cc).
//
//   sender (coordinates p in A)                 receiver (coordinates p in B)
//   Open(p)                          ------>
//                                    <------    Ack(p, the updates of A that W replicas of B have)
//   Parcel(n, a Batch for each p)    ------>    B logs the deltas like writes, and shows them once committed
//                                    <------    Receipt(numbers, window)
//                                    <------    Ack(p, ...)           B has committed what no Receipt names
//                                    <------    Ack(p, ..., held)     p is blocked at B; keep waiting
//                                    <------    Ack(p, ..., again)    B dropped deltas; resend them now
//                                    <------    Ack(p, ..., wanted)   B lacks predecessors; send them first
//   SessionMarker(p, stamp, clock)   ------>    B learns whether it has all that sessions have seen in A
//   SameMarkers(stamps, partitions)  ------>    one SessionMarker for many idle partitions
//                                    <------    AskMarker(p, stamp)   a session waits for a watermark
//   Inventory(p, clock, regions)     ------>    B learns which updates of unreachable regions A has
//
// An Ack is a version vector, so a new coordinator on either side reopens the stream and continues
// from what the other side reports. A message that reaches the wrong node of a region is relayed inside that
// region, once. If updates have left the backlog, the sender asks for a complete anti-entropy sync. The
// sender also asks for a sync in place of a backlog of overwrites (backlog_syncs.h). No state here is
// durable, because all of it can be requested again.
//
// The cost of a region's updates grows only linearly with the number of regions. Only that region's streams
// carry their acknowledgements and watermarks, and idle streams are skipped (docs/internals/scale.md).

#include <algorithm>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "storage/interface/delta_stream.h"
#include "wan/core/awaited_updates.h"
#include "wan/core/backlog.h"
#include "wan/core/backlog_syncs.h"
#include "wan/core/convergence.h"
#include "wan/core/inbound_links.h"
#include "wan/core/message.h"
#include "wan/core/outbound_link.h"
#include "wan/core/port.h"
#include "wan/core/recent.h"
#include "wan/core/shipments.h"
#include "wan/core/silent_regions.h"

namespace atolldb::wan {

class Streams final : private MessageHandler {
 public:
  static constexpr Duration kTickEvery = Duration::millis(20);
  static constexpr Duration kLookEvery = Duration::millis(100);  // Receipts and Acks are sent this often.
  static constexpr size_t kAckBytes = 32u << 10;  // This much outside parcels gets an Ack sooner.
  static constexpr Duration kSweepEvery = Duration::millis(1000);  // the period of the timer for sweep()
  static constexpr uint32_t kSweepsToAll = 32;  // After this many sweeps, all streams are checked.
  static constexpr Duration kOpenEvery = Duration::millis(1000);
  // A stream waits at least this long for an Ack. This exceeds any round trip on earth, including its queues.
  static constexpr Duration kPatience = Duration::seconds(3);
  static constexpr Duration kSessionMarkEvery = Duration::millis(1000);
  // While clients fetch tokens, rounds of watermarks have this interval, and go on for this long (rule 110).
  static constexpr Duration kFastRoundEvery = Duration::millis(100), kFastRoundsFor = Duration::millis(500);
  static constexpr Duration kAskEvery = Duration::millis(300);
  static constexpr Duration kExchangeEvery = Duration::seconds(2);
  static constexpr size_t kBatchBytes = 512u << 10;
  static constexpr size_t kHugeBatchBytes = 20U << 20;  // A larger batch is not kept for further regions.
  static constexpr size_t kRefusalsMax = 8;  // blocked streams that end a drain of backlog_ after a commit
  static constexpr size_t kRemovesATick = 2;
  static constexpr size_t kInvitedMax = 8;  // At most this many streams are asked to resend at one time.
  static constexpr Duration kInviteEvery = Duration::seconds(1);  // between requests to resend an update
  static constexpr uint32_t kInvitationsMax = 8;

  explicit Streams(Port& port) : port_(port), syncs_(port), inbound_(port), awaited_(port) {}

  Status handle_message(Now now, NodeNumber from, BytesView message);
  // Names the partitions that have committed updates, each with the region that made the updates. This
  // region's updates may then be sent, and the updates of other regions are acknowledged.
  using News = std::set<std::pair<PartitionId, RegionId>>;
  void handle_committed(Now now, const News& news);
  // Reports that this region is serving sessions. Other regions then get watermarks of every partition,
  // because a session that moves there may read any partition, and this region may have failed by then.
  void handle_sessions(Now now);
  // Reports that clients of this region have got tokens, which they may take to another region at any moment.
  void handle_tokens(Now now);
  // Reports that the local coordinators of these partitions have the requested watermarks ready.
  void handle_marked(Now now, const std::set<PartitionId>& partitions);
  // Asks other regions for the watermarks that local sessions wait for.
  void handle_wanted(Now now, const std::map<std::pair<PartitionId, RegionId>, crdt::Hlc>& wanted);
  // Reports that the connection to a node has come up, the link to its region has healed, or the node is
  // heard again. Earlier messages may have been lost, so the streams to its region restart now instead of
  // after their timeout.
  void handle_peer_up(Now now, NodeNumber peer);
  // Reports that Port::regions() has changed.
  void handle_regions(Now now);
  void handle_tick(Now now);
  // Sends the committed updates without waiting for the beat, because a client waits for another region.
  void skip_beat(Now now);
  // Sends the parcels and receipts that the events since the last call have made due.
  void flush(Now now);
  // Returns how late this node's event loop has recently been.
  uint32_t stall_ms(Instant now) const { return static_cast<uint32_t>(stall_ms_.max(now)); }
  Instant next_deadline() const {
    const Instant next = std::min(idle() ? next_sweep_ : next_tick_, next_round());
    return fresh_.empty() ? next : std::min(next, next_batch_);
  }

  // Says what keeps this node's updates for another region waiting.
  enum class Limit : uint8_t { none, link, receiver };
  struct Lag {
    uint64_t partitions_open = 0;  // this node's outgoing streams that the other region has answered
    uint64_t partitions = 0;
    uint64_t dots = 0;  // updates that are committed here, and that the other region has not acknowledged
    // This region lags this far behind the other region, as the senders there have reported (rule 99).
    uint64_t behind_ms = 0;
    uint64_t unacknowledged_ms = 0;  // the age of the oldest update of `dots`
    uint64_t round_trip_ms = 0;      // the longest round trip to the region's nodes, or 0 if it is unknown
    Limit limit = Limit::none;
    // These count, since the process began: streams that were open when their target went down; streams that
    // restarted because no Ack came; and partitions that were offered as an anti-entropy sync because their
    // deltas had left the replication backlog.
    uint64_t streams_lost = 0, streams_stalled = 0, exchanges = 0;
    uint64_t backlog_syncs = 0;    // replication backlogs that an anti-entropy sync has replaced (rule 42)
    ConvergenceTimes convergence;  // replication times since the process began
  };
  Lag lag(RegionId region) const;
  // Returns Lag::behind_ms without the round trip, or nothing until a node of the region has reported a lag.
  std::optional<uint64_t> excess_lag_ms(RegionId region) const;
  // Returns whether the region reports a lag that began at least `age` ago. A silent region reports no lag.
  bool reports_backlog(RegionId region, Duration age) const;
  // Returns the updates that the region has acknowledged to this node's stream, if there is such a stream.
  crdt::DotSet acknowledged(PartitionId partition, RegionId region) const {
    const auto at = sending_.find({partition, region});
    return at == sending_.end() ? crdt::DotSet() : at->second.stream.acked();
  }

  // The committed updates that no other region is known to have. They would be lost with this region.
  struct Alone {
    uint64_t dots = 0;
    std::optional<crdt::Hlc> oldest;  // when the oldest of these updates was logged
  };
  Alone alone() const;
  // Returns whether every other region has told each coordinator of this node what it has.
  bool are_all_open() const;

  // Returns whether received updates of a region that has left the cluster still wait to be applied here.
  bool holds_departed(PartitionId partition) const;
  // Appends a Shipped message to an outgoing frame. A node usually gets one between two calls of sweep().
  void append_shipped(NodeNumber to, Bytes& frame);
  const Shipments& shipments() const { return shipments_; }

 private:
  struct SessionMark {
    crdt::Hlc stamp;
    crdt::DotSet clock;
  };
  // This is the progress of pass_on() for one stream. The times in milliseconds are agreed times.
  struct Relay {
    uint64_t regions = 0;  // The returning region has requested the updates of these regions.
    crdt::DotSet offered;  // These requested updates were committed here at `round_ms`.
    uint64_t round_ms = 0;
    uint64_t passed_ms = 0;  // The latest completed round began at this time.
    Instant next_offer, next_round;
  };
  struct Sending {
    explicit Sending(std::function<bool(const Dot&)> concerns) : stream(std::move(concerns)) {}
    storage::DeltaStream stream;
    // This changes whenever the stream forgets its acknowledgements, so that earlier parcels stop counting.
    uint64_t generation = 0;
    NodeNumber queued_for{};  // The partition awaits its turn on the link to this node, unless this is 0.
    Instant created;
    Instant blocked{INT64_MIN / 2};  // The receiver last said at this time that it holds updates back.
    bool awake = false;              // The stream is in awake_.
    bool open = false;
    bool complete = false;  // At the last check, the other region had acknowledged all committed updates.
    bool mark_due = true;   // An update was committed here that no watermark covers yet.
    bool session_mark_due = false;  // A session got a reply that no watermark covers yet.
    crdt::Hlc session_marked;       // the timestamp of the last session watermark that was sent
    crdt::Hlc asked_for;            // the timestamp for which a session in the other region waits, or zero
    NodeNumber asked_by{};
    NodeNumber target{};
    uint32_t process = 0;  // Port::process() of the target at its last Ack
    size_t rotation = 0;
    Instant asked{INT64_MIN / 2};
    Instant exchange_asked{INT64_MIN / 2};
    ConvergenceSample sample;
    crdt::DotSet holds;  // updates of third regions that the target has confirmed
    Relay relay;
  };
  struct Receiving {
    NodeNumber sender{};
    bool ack_due = false;  // The stream is in acks_, and gets an Ack.
    bool has_commits =
        false;              // The stream is in acks_, and gets an Ack unless receipts have said everything.
    size_t unacked = 0;     // bytes that came outside parcels since the last Ack
    bool arriving = false;  // A large frame of the sender is arriving, and may hold this stream's updates.
    bool reads_changes = false;  // The sender's Open has said that it accepts partial Acks.
    crdt::DotSet told;           // the updates acknowledged since the sender's last Open
    bool dropped = false;        // An update did not fit into backlog_, and the stream is in dropped_.
    bool invited = false;        // The sender was asked to resend, and nothing has arrived since.
    std::optional<Dot> missing;  // the first update that was dropped
    uint32_t invitations = 0;
    Instant invited_at;
    crdt::DotSet wanted;  // deltas that were refused since the stream last started, and their predecessors
    Instant want_at{INT64_MIN / 2};  // No earlier Ack names `wanted`.
    Instant heard{INT64_MIN / 2};    // The last Open or Batch arrived at this time.
    // The oldest and the newest session watermark whose updates are not all committed here yet. The oldest is
    // kept so that some watermark is eventually reached, however fast newer watermarks arrive.
    std::optional<SessionMark> oldest, newest;
    std::optional<SessionMark> told_elsewhere;   // a silent region's watermark, relayed by a third region
    std::pair<NodeNumber, crdt::Hlc> last_mark;  // sender and timestamp of the last session watermark
    Instant asked{INT64_MIN / 2};
    crdt::Hlc asked_stamp;
    size_t rotation = 0;
  };
  using Key = std::pair<PartitionId, RegionId>;

  void on(const Open& m) override;
  void on(const Batch& m) override;
  void on(const Ack& m) override;
  void on(const Parcel& m) override;
  void on(const Receipt& m) override;
  void on(const Exchange& m) override;
  void on(const Unsent& m) override;
  void on(const AskMarker& m) override;
  void on(const SessionMarker& m) override;
  void on(const SameMarkers& m) override;
  void on(const Inventory& m) override;
  void on(const Holds& m) override;
  void on(const Shipped& m) override;
  void on(const AskCommitted& m) override;
  void on(const Committed& m) override;

  // Both create the stream if it does not exist. open_receiving() also records `from` as its sender.
  Sending& open_sending(PartitionId partition, RegionId region);
  Receiving& open_receiving(PartitionId partition, NodeNumber from);
  bool relay_elsewhere(PartitionId partition);
  template <typename Message>
  void send(NodeNumber to, const Message& message) {
    Bytes bytes;
    encode(message, bytes, port_.dot_form());
    port_.send(to, bytes);
  }
  std::optional<NodeNumber> choose_target(PartitionId partition, RegionId region, Sending& sending) const;
  crdt::DotSet of_region(const crdt::DotSet& dots, RegionId region) const;
  bool tick_sending(PartitionId partition, RegionId region);
  void sweep();
  void drop_gone();
  void reassure_slow_senders();
  void repeat_acknowledgements();
  void look();
  void wake(const Key& key, Sending& sending);
  bool idle() const {
    return awake_.empty() && acks_.empty() && have_due_.empty() && marking_.empty() && dropped_.empty() &&
           missing_.empty() && backlog_.empty() && !syncs_.is_surveying() && busy_links_.empty() &&
           inbound_.is_idle() && lagging_.empty();
  }
  void hurry();
  bool at_rest(PartitionId partition, RegionId region) const;
  void open(PartitionId partition, RegionId region, Sending& sending);
  void send_fresh();
  void note_acknowledged(const Key& key, Sending& sending, const crdt::DotSet& dots);
  Instant next_round() const {
    if (next_fast_round_ < tokens_until_) return next_fast_round_;
    return next_session_marks_ < sessions_until_ ? std::max(next_session_marks_, next_fast_round_)
                                                 : Instant::never();
  }
  void mark_for_sessions();
  void look_if_covered(const Key& key);
  void tell_of_silent_regions();
  uint64_t pass_on(const Key& key, uint64_t regions);
  Inventory inventory(PartitionId partition, const std::vector<RegionId>& silent) const;
  void ask_for_exchange(PartitionId partition, Sending& sending);
  void offer_backlog(const Key& key, Sending& sending);
  void acknowledge_again(const Exchange& offer);
  void tell_unsent(PartitionId partition);
  bool is_present(RegionId region) const;
  bool offer_departed(PartitionId partition, Sending& sending);
  void confirm_departed(const Exchange& offer);
  void update_regions_have(PartitionId partition);
  void ack_soon(const Key& key, Receiving& receiving);
  void acknowledge(PartitionId partition, RegionId region, Receiving& receiving, bool again = false);
  bool has_untold_commits(const Key& key, const Receiving& receiving) const;
  bool receive(NodeNumber from, const Batch& batch, crdt::DotSet* of_parcel);

  // -- The paced links (paced_streams.cc)
  struct Filling {
    Bytes batches;
    std::vector<OutboundLink::Part> parts;
    bool is_urgent = false;
  };
  struct SharedBatch {
    std::vector<uint64_t> sequences;
    Bytes bytes;
    crdt::DotSet dots;
  };
  using SharedBatches = std::map<std::pair<PartitionId, uint64_t>, SharedBatch>;
  Instant next_beat() const;
  void choose_beat();
  void repeat_doubtful_measurements();
  uint64_t count_own_bytes(PartitionId partition);
  bool may_send(PartitionId partition, const Sending& sending) const;
  void pump(PartitionId partition, Sending& sending);
  void take_updates(PartitionId partition, Sending& sending, size_t bytes_max,
                    std::optional<uint64_t> window);
  void send_parcels(NodeNumber to, OutboundLink& link, SharedBatches& shared);
  void send_large(NodeNumber to, Bytes&& message);
  void take_turn(NodeNumber to, OutboundLink& link, size_t bytes_max, Filling& filling,
                 SharedBatches& shared);
  crdt::DotSet append_shared_batch(PartitionId partition, Bytes& out, SharedBatches& shared);
  bool check_stalled(PartitionId partition, Sending& sending);
  bool has_share() const;
  // A full disk admits parcels, because their deletes may make room.
  bool admits_parcels() const { return has_share() && (port_.has_disk_share() || !port_.has_room()); }
  void admit_queued();
  void admit(const InboundLinks::Id& id, BytesView batches);
  void send_receipts(bool only_urgent);

  // -- Receivers before format 16 (older_peers.cc)
  bool try_send_unpaced(PartitionId partition, Sending& sending);
  bool mark(PartitionId partition);

  // -- Reports on lag (stream_lag.cc)
  struct ReportedLag {
    uint64_t ms = 0;
    Instant heard;
    uint64_t sent_until_ms = 0;  // This is the highest Shipped::sent_until_ms, which holds for `partitions`.
    Bytes partitions;
    std::vector<NodeNumber> sent_to;
  };
  std::optional<uint64_t> shipped_until_ms(PartitionId partition, RegionId region) const;
  void forget_replaced_senders();
  std::optional<uint64_t> lag_ms(const Key& key, std::optional<uint64_t> until_ms) const;
  uint64_t unsent_ms(const Key& key, uint64_t unacknowledged_ms) const;
  uint64_t behind_ms(RegionId region) const;
  uint64_t round_trip_ms(RegionId region) const;
  Limit limit_of(RegionId region) const;
  crdt::DotSet unacknowledged(PartitionId partition, RegionId region) const;
  bool needs_sync(PartitionId partition, RegionId region) const;
  void prepare_shipped();
  void prepare_shipped(RegionId region, const std::vector<PartitionId>& coordinated);
  void report_changing_lag();

  // -- Partitions that take no updates for a while (blocked_streams.cc)
  bool park(const Key& key, Receiving& receiving, BytesView delta,
            const std::shared_ptr<const crdt::DotSet>& held);
  void enter_backlog(size_t refusals);
  void retry_blocked();
  void invite(size_t looks);
  void invite(const Key& key, Receiving& receiving);
  void invite_again();
  bool misses(PartitionId partition, const Receiving& receiving) const;

  // -- The order of updates (stream_order.cc)
  crdt::DotSet append_batch(PartitionId partition, const std::vector<uint64_t>& sequences, bool was_wanted,
                            Bytes& out);
  void send_wanted(PartitionId partition, Sending& sending, crdt::DotSet wanted);
  Backlog::Entered enter(const Key& key, BytesView delta, const crdt::DotSet& held,
                         const Backlog::Delta* waiting = nullptr, crdt::DotSet* of_parcel = nullptr);
  bool has_live_sender(const Key& key) const;
  void resume(const std::set<Key>& streams);
  void want(const Key& key, const crdt::DotSet& dots);
  crdt::DotSet take_wanted(const Key& key, Receiving& receiving);

  Port& port_;
  BacklogSyncs syncs_;
  InboundLinks inbound_;
  AwaitedUpdates awaited_;
  std::map<NodeNumber, OutboundLink> outbound_;
  std::set<NodeNumber> busy_links_;                            // These outbound links are not idle.
  bool has_inbound_news_ = false, has_outbound_news_ = false;  // flush() has work to do.
  Instant flush_due_ = Instant::never();  // A later call of flush() shows that the event loop is late.
  Recent stall_ms_, own_commit_bytes_, remote_commit_bytes_;
  std::vector<uint64_t> counted_until_;  // by partition: the backlog's end at the last count_own_bytes()
  std::vector<uint64_t> sequences_;      // take_updates() puts its result here.
  int64_t beat_ms_ = 1;
  uint64_t generations_ = 0;
  std::map<NodeNumber, ReportedLag> reported_lags_;
  std::set<RegionId> lagging_;  // These regions get further reports between the sweeps.
  Now now_;
  NodeNumber from_{};  // the sender of the message that is being handled
  BytesView message_;
  Instant next_tick_, next_look_, next_batch_, next_sweep_, next_lag_report_;
  uint32_t sweeps_ = 0;
  std::set<PartitionId> fresh_;  // partitions with committed updates of this region that are not sent yet
  std::vector<Key> awake_;       // streams with work under way
  std::vector<Key> acks_;        // streams whose acknowledgement is due
  std::set<Key> restless_;       // streams that are idle but not at_rest(); sweep() retries them
  std::set<PartitionId> known_;  // the partitions that have entries in sending_ or receiving_
  // These partitions have received Acks. The next look() works out which updates all regions have.
  std::set<PartitionId> have_due_;
  std::set<PartitionId> unmarked_;  // partitions that get a watermark after the next sweep()
  std::set<PartitionId> marking_;   // partitions whose watermark is due with the next tick
  crdt::Hlc marked_;                // the timestamp of the latest round of session watermarks
  Instant sessions_until_{INT64_MIN / 2}, next_session_marks_{INT64_MIN / 2};
  Instant tokens_until_{INT64_MIN / 2}, next_fast_round_{INT64_MIN / 2};
  std::map<PartitionId, SessionMark> session_marks_;  // the last session watermark of each partition
  Backlog backlog_;                                   // admitted updates of blocked partitions
  std::deque<Key> dropped_;  // streams that dropped updates, queued until backlog_ has room for a resend
  size_t invited_ = 0;       // streams asked to resend since the last tick, which have sent nothing yet
  std::set<Key> missing_;    // streams asked to resend, whose dropped updates may not have arrived yet
  std::set<Key> wanting_;    // streams whose `wanted` the next sweep() asks for again
  std::set<Key> uncovered_;  // streams with session watermarks whose updates are not all committed here
  SilentRegions silent_;
  Shipments shipments_;
  std::map<RegionId, Bytes> shipped_;  // the encoded Shipped for each region, as of the last report
  std::map<RegionId, uint64_t> unordered_until_ms_;  // See Shipped.
  std::vector<uint32_t> shipped_to_;  // by node number: sweeps_ when the node last got a Shipped
  std::map<Key, Sending> sending_;
  std::map<RegionId, Lag>
      counted_;  // This has only the counts and times that add up; lag() fills in the rest.
  std::map<Key, Receiving> receiving_;
};

}  // namespace atolldb::wan
