#pragma once
// Streams deltas from coordinator to coordinator, with one stream for each partition and pair of regions.
//
//   sender (coordinates p in A)                 receiver (coordinates p in B)
//   Open(p)                          ------>
//                                    <------    Ack(p, the updates of A that W replicas of B have)
//   Batch(p, committed deltas)       ------>    they enter like writes, and are visible once committed
//                                    <------    Ack(p, ...)           sent periodically
//                                    <------    Ack(p, ..., held)     the deltas wait for their turn
//                                    <------    Ack(p, ..., again)    deltas were dropped; there is room now
//   Marker(p, stamp, clock of A)     ------>    B learns up to which timestamp it has all updates of A
//   SessionMarker(p, stamp, clock)   ------>    B learns whether it has all that a session can have seen in A
//   SameMarkers(stamps, ps)          ------>    the same for many idle partitions
//                                    <------    AskMarker(p, stamp)   a session waits for a watermark
//   Inventory(p, clock, regions)     ------>    B learns which updates of these silent regions A has
//
// Acknowledgements are version vectors, so a new coordinator on either side reopens the stream and continues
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
#include <optional>
#include <set>
#include <vector>

#include "storage/interface/delta_stream.h"
#include "wan/core/backlog.h"
#include "wan/core/backlog_syncs.h"
#include "wan/core/convergence.h"
#include "wan/core/message.h"
#include "wan/core/port.h"
#include "wan/core/shipments.h"
#include "wan/core/silent_regions.h"

namespace atolldb::wan {

class Streams final : private MessageHandler {
 public:
  static constexpr Duration kTickEvery = Duration::millis(20);
  // Committed updates leave at once if at most kBatchesAtOnce batches have left recently. Otherwise they wait
  // for the next batch. Under load, many updates thus share one frame, and one log sync at the receiver.
  static constexpr int kBatchesAtOnce = 8;
  static constexpr Duration kBatchEvery = Duration::micros(625);
  static constexpr Duration kLookEvery = Duration::millis(100);    // Acknowledgements leave this often,
  static constexpr size_t kAckBytes = 32u << 10;                   // or after this many bytes.
  static constexpr Duration kSweepEvery = Duration::millis(1000);  // for busy streams that no event wakes
  static constexpr uint32_t kSweepsToAll = 32;  // After this many sweeps, all streams are checked.
  static constexpr Duration kOpenEvery = Duration::millis(1000);
  // This timeout exceeds every round trip on earth, including its queues.
  static constexpr Duration kPatience = Duration::seconds(3);
  static constexpr Duration kSessionMarkEvery = Duration::millis(1000);
  static constexpr Duration kAskEvery = Duration::millis(300);
  static constexpr Duration kExchangeEvery = Duration::seconds(2);
  static constexpr size_t kBatchBytes = 512u << 10;
  static constexpr size_t kRefusalsMax = 8;  // After a commit, backlog_ is drained up to this many refusals.
  static constexpr size_t kRemovesATick = 2;
  static constexpr size_t kInvitedMax = 8;  // streams that restart at one time, each with a small window
  static constexpr Duration kInviteEvery = Duration::seconds(1);  // while a dropped update is still missing
  static constexpr uint32_t kInvitationsMax = 8;

  explicit Streams(Port& port) : port_(port), syncs_(port) {}

  Status handle_message(Now now, NodeNumber from, BytesView message);
  // Names partitions, and the regions whose updates were committed there. This region's updates may then be
  // sent, and other regions get acknowledgements.
  using News = std::set<std::pair<PartitionId, RegionId>>;
  void handle_committed(Now now, const News& news);
  // Reports that this region answers sessions. Other regions then get watermarks of every partition, because
  // a session that moves there may ask for any partition, and this region may be gone by then.
  void handle_sessions(Now now);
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
  Instant next_deadline() const {
    Instant next = idle() ? next_sweep_ : next_tick_;
    if (next_session_marks_ < sessions_until_) next = std::min(next, next_session_marks_);
    return fresh_.empty() ? next : std::min(next, next_batch_);
  }

  struct Lag {
    uint64_t partitions_open = 0;  // this node's outgoing streams that the other region has answered
    uint64_t partitions = 0;
    uint64_t dots = 0;  // updates that are committed here, and that the other region has not acknowledged
    // How far the newest watermark heard is ahead of the newest watermark that is covered here.
    uint64_t behind_ms = 0;
    // These count, since the process began: streams that were open when their target went down; streams that
    // restarted from the acknowledged updates because no Ack came; and partitions that were offered as a sync
    // because their deltas had left the backlog.
    uint64_t streams_lost = 0, streams_stalled = 0, exchanges = 0;
    uint64_t backlog_syncs = 0;    // backlogs that were sent as a sync (rule 42)
    ConvergenceTimes convergence;  // since the process began
  };
  Lag lag(RegionId region) const;

  // The committed updates that no other region is known to have. They would be lost with this region.
  struct Alone {
    uint64_t dots = 0;
    std::optional<crdt::Hlc> oldest;  // when the oldest of these updates entered
  };
  Alone alone() const;

  // Returns whether updates of a departed region wait here to enter the partition.
  bool holds_departed(PartitionId partition) const;
  // Adds a Shipped message to a frame that leaves anyway, at most once a sweep for each node.
  void append_shipped(NodeNumber to, Bytes& frame);
  const Shipments& shipments() const { return shipments_; }

 private:
  struct SessionMark {
    crdt::Hlc stamp;
    crdt::DotSet clock;
  };
  struct Sending {
    explicit Sending(std::function<bool(const Dot&)> concerns) : stream(std::move(concerns)) {}
    storage::DeltaStream stream;
    bool awake = false;  // The stream is in awake_.
    bool open = false;
    bool complete = false;  // At the last check, the other region had acknowledged all committed updates.
    bool mark_due = true;   // An update was committed here that no watermark covers yet.
    bool session_mark_due = false;  // A session was answered at a timestamp that no watermark covers yet.
    crdt::Hlc session_marked;       // the timestamp of the last session watermark that was sent
    crdt::Hlc asked_for;            // the timestamp for which a session in the other region waits, or zero
    NodeNumber asked_by{};
    NodeNumber target{};
    uint32_t process = 0;  // the target's process at its last answer
    size_t rotation = 0;
    Instant asked{INT64_MIN / 2};
    Instant exchange_asked{INT64_MIN / 2};
    ConvergenceSample sample;
    crdt::DotSet holds;  // updates of departed regions that the target has confirmed
  };
  struct Receiving {
    NodeNumber sender{};
    bool ack_due = false;   // The stream is in acks_.
    size_t unacked = 0;     // bytes that came since the last acknowledgement
    bool arriving = false;  // A large frame of the sender is arriving, and may hold this stream's updates.
    bool reads_changes = false;  // The sender's Open has said that it reads Acks with `changes`.
    crdt::DotSet told;           // the dots that were acknowledged since that Open
    bool dropped = false;        // An update did not fit into backlog_, and the stream is in dropped_.
    bool invited = false;        // The sender was asked to resend, and nothing has arrived since.
    std::optional<Dot> missing;  // the first update that was dropped
    uint32_t invitations = 0;
    Instant invited_at;
    crdt::Hlc marker_stamp;  // the newest watermark heard
    crdt::DotSet marker_clock;
    crdt::Hlc covered_stamp;  // the newest watermark that this region's committed updates cover
    // The oldest and the newest session watermark that are not covered yet. The oldest is kept so that some
    // watermark gets covered, however fast newer watermarks arrive.
    std::optional<SessionMark> oldest, newest;
    std::optional<SessionMark> told_elsewhere;   // a silent region's watermark, from a region that covers it
    std::pair<NodeNumber, crdt::Hlc> last_mark;  // sender and timestamp of the last session watermark
    Instant asked{INT64_MIN / 2};
    crdt::Hlc asked_stamp;
    size_t rotation = 0;
  };
  using Key = std::pair<PartitionId, RegionId>;

  void on(const Open& m) override;
  void on(const Batch& m) override;
  void on(const Ack& m) override;
  void on(const Marker& m) override;
  void on(const Exchange& m) override;
  void on(const Unsent& m) override;
  void on(const AskMarker& m) override;
  void on(const SessionMarker& m) override;
  void on(const SameMarkers& m) override;
  void on(const Inventory& m) override;
  void on(const Holds& m) override;
  void on(const Shipped& m) override;

  // Both create the stream if it does not exist. open_receiving() also records `from` as its sender.
  Sending& open_sending(PartitionId partition, RegionId region);
  Receiving& open_receiving(PartitionId partition, NodeNumber from);
  bool relay_elsewhere(PartitionId partition);
  template <typename Message>
  void send(NodeNumber to, const Message& message) {
    Bytes bytes;
    if constexpr (requires { encode(message, bytes, crdt::DotForm::plain); })
      encode(message, bytes, port_.dot_form());
    else
      encode(message, bytes);
    port_.send(to, bytes);
  }
  std::optional<NodeNumber> choose_target(PartitionId partition, RegionId region, Sending& sending) const;
  crdt::DotSet of_region(const crdt::DotSet& dots, RegionId region) const;
  bool tick_sending(PartitionId partition, RegionId region);
  void sweep();
  void drop_gone();
  void reassure_slow_senders();
  void look();
  void wake(const Key& key, Sending& sending);
  bool idle() const {
    return awake_.empty() && acks_.empty() && have_due_.empty() && marking_.empty() && dropped_.empty() &&
           missing_.empty() && backlog_.empty() && !syncs_.is_surveying();
  }
  void hurry();
  bool at_rest(PartitionId partition, RegionId region) const;
  void open(PartitionId partition, RegionId region, Sending& sending);
  // A partition's streams to different regions are usually at the same position, and share one encoded batch.
  struct Encoded {
    std::vector<uint64_t> sequences;
    Bytes batch;
  };
  void send_fresh();
  void pump(PartitionId partition, Sending& sending, Encoded& last);
  void pump(PartitionId partition, Sending& sending) {
    Encoded none;
    pump(partition, sending, none);
  }
  bool mark(PartitionId partition);
  void mark_for_sessions();
  void look_if_covered(const Key& key);
  void tell_of_silent_regions();
  Inventory inventory(PartitionId partition, const std::vector<RegionId>& silent) const;
  void ask_for_exchange(PartitionId partition, Sending& sending);
  void offer_backlog(const Key& key, Sending& sending);
  void acknowledge_again(const Exchange& offer);
  void tell_unsent(PartitionId partition);
  bool is_present(RegionId region) const;
  bool offer_departed(PartitionId partition, Sending& sending);
  void confirm_departed(const Exchange& offer);
  std::optional<uint64_t> shipped_until_ms(PartitionId partition, RegionId region) const;
  void prepare_shipped();
  void update_regions_have(PartitionId partition);
  void ack_soon(const Key& key, Receiving& receiving);
  void acknowledge(PartitionId partition, RegionId region, Receiving& receiving, bool again = false);
  void enter_backlog(size_t refusals);
  void invite(size_t looks);
  void invite(const Key& key, Receiving& receiving);
  void invite_again();
  bool misses(PartitionId partition, const Receiving& receiving) const;

  Port& port_;
  BacklogSyncs syncs_;
  Now now_;
  NodeNumber from_{};  // the sender of the message that is being handled
  BytesView message_;
  Instant next_tick_, next_look_, next_batch_, next_sweep_;
  uint32_t sweeps_ = 0;
  std::set<PartitionId> fresh_;  // partitions with committed updates of this region that are not sent yet
  std::vector<Key> awake_;       // streams with work under way
  std::vector<Key> acks_;        // streams whose acknowledgement is due
  std::set<Key> restless_;       // streams that the next sweep checks
  std::set<PartitionId> known_;  // the partitions of sending_ and receiving_
  // These partitions have received Acks. The next look() works out which updates all regions have.
  std::set<PartitionId> have_due_;
  std::set<PartitionId> unmarked_;  // partitions whose watermark is due with the next sweep
  std::set<PartitionId> marking_;   // partitions whose watermark waits until all updates are committed
  crdt::Hlc marked_;                // the timestamp of the latest round of session watermarks
  Instant sessions_until_{INT64_MIN / 2}, next_session_marks_{INT64_MIN / 2};
  std::map<PartitionId, SessionMark> session_marks_;  // the last session watermark of each partition
  Backlog backlog_;
  std::deque<Key> dropped_;  // streams that dropped updates, and wait in turn for room
  size_t invited_ = 0;       // streams that were invited since the last tick, and have sent nothing yet
  std::set<Key> missing_;    // invited streams whose dropped updates may still be missing
  std::set<Key> uncovered_;  // streams whose session watermarks are not covered yet
  SilentRegions silent_;
  Shipments shipments_;
  std::map<RegionId, Bytes> shipped_;  // the encoded message for each region, as of the last sweep
  std::vector<uint32_t> shipped_to_;   // by node number: the sweep whose message the node has received
  std::map<Key, Sending> sending_;
  struct Losses {
    uint64_t streams = 0, stalls = 0, exchanges = 0;
  };
  std::map<RegionId, Losses> losses_;
  std::map<RegionId, ConvergenceTimes> convergence_;
  std::map<Key, Receiving> receiving_;
};

}  // namespace atolldb::wan
