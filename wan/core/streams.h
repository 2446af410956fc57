#pragma once
// Delta streams between regions, one for each partition and region pair, from coordinator to coordinator.
//
//   sender (coordinates p in A)                 receiver (coordinates p in B)
//   Open(p)                          ------>
//                                    <------    Ack(p, what W replicas of B have of A's)
//   Batch(p, committed deltas)         ------>    enter like writes, show once committed
//                                    <------    Ack(p, ...)           every now and then
//                                    <------    Ack(p, ..., held)     what came waits here for its turn
//                                    <------    Ack(p, ..., again)    some was dropped, and there is room now
//   Marker(p, stamp, clock of A's)   ------>    "up to this stamp I have seen all of A"
//   SessionMarker(p, stamp, clock)   ------>    "I have all that a session can have been shown there"
//   SameMarkers(stamps, ps)          ------>    the same of many partitions that are at rest
//                                    <------    AskMarker(p, stamp)   where a session waits for one
//   Inventory(p, clock, regions)     ------>    "these are silent, and this is what I have of them"
//
// Acknowledgements are clocks: a new coordinator on either side opens the stream again and goes on from what
// the other side says it has. A message that reaches the wrong node of a region is passed on inside that
// region, once. What has left the outbox is repaired by a complete exchange, which the sender asks for.
// It also asks for one in place of a backlog of overwrites (backlog_syncs.h).
// Nothing here is durable: it can all be asked again.
//
// What a region's updates cost grows with the number of regions, and no faster: they are acknowledged and
// marked by their own region's stream alone, and a stream at rest is not looked at (docs/internals/scale.md).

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
  // What was committed leaves at once where so many batches or fewer have left lately, or else with what is
  // committed until the next one is due: under load a frame for many updates, and one sync over there.
  static constexpr int kBatchesAtOnce = 8;
  static constexpr Duration kBatchEvery = Duration::micros(625);
  static constexpr Duration kLookEvery = Duration::millis(100);    // acknowledgements leave this often,
  static constexpr size_t kAckBytes = 32u << 10;                   // or after so much
  static constexpr Duration kSweepEvery = Duration::millis(1000);  // what is not at rest, and no event wakes
  static constexpr uint32_t kSweepsToAll = 32;  // then all streams, whatever is known of them
  static constexpr Duration kOpenEvery = Duration::millis(1000);
  static constexpr Duration kPatience =
      Duration::seconds(3);  // above every round trip on earth with its queues
  static constexpr Duration kSessionMarkEvery = Duration::millis(1000);
  static constexpr Duration kAskEvery = Duration::millis(300);
  static constexpr Duration kExchangeEvery = Duration::seconds(2);
  static constexpr size_t kBatchBytes = 512u << 10;
  static constexpr size_t kRefusalsMax = 8;  // from the backlog, whenever something was committed
  static constexpr size_t kRemovesATick = 2;
  static constexpr size_t kInvitedMax = 8;  // streams that begin again at a time: each with a small window
  static constexpr Duration kInviteEvery = Duration::seconds(1);  // while what was dropped is missing
  static constexpr uint32_t kInvitationsMax = 8;

  explicit Streams(Port& port) : port_(port), syncs_(port) {}

  Status handle_message(Now now, NodeNumber from, BytesView message);
  // Partitions, and regions whose updates were committed there: this one's may leave, and the others are
  // told.
  using News = std::set<std::pair<PartitionId, RegionId>>;
  void handle_committed(Now now, const News& news);
  // Sessions are answered in this region: other regions get markers of every partition, for a session that
  // has gone there may ask for any of them, and this region may be gone then.
  void handle_sessions(Now now);
  // Their coordinators here can give the markers that were asked for.
  void handle_marked(Now now, const std::set<PartitionId>& partitions);
  // Sessions wait here for other regions' markers.
  void handle_wanted(Now now, const std::map<std::pair<PartitionId, RegionId>, crdt::Hlc>& wanted);
  // The connection to a node has come up, the link to its region has healed, or it is heard of again. What
  // was sent before may be gone: streams to its region begin again now, not when patience with an answer has
  // ended.
  void handle_peer_up(Now now, NodeNumber peer);
  // Port::regions() has changed.
  void handle_regions(Now now);
  void handle_tick(Now now);
  Instant next_deadline() const {
    Instant next = idle() ? next_sweep_ : next_tick_;
    if (next_session_marks_ < sessions_until_) next = std::min(next, next_session_marks_);
    return fresh_.empty() ? next : std::min(next, next_batch_);
  }

  struct Lag {
    uint64_t partitions_open = 0;  // streams that the other side has answered, of those that this node sends
    uint64_t partitions = 0;
    uint64_t dots = 0;  // committed here and not acknowledged over there
    uint64_t behind_ms =
        0;  // how far the newest marker heard is ahead of the newest one that is covered here
    // Since the process began: streams that were open when their target went down; those that were sent again
    // from what is confirmed, for nothing was heard of them; partitions that were offered whole, for deltas
    // were gone.
    uint64_t streams_lost = 0, streams_stalled = 0, exchanges = 0;
    uint64_t backlog_syncs = 0;    // backlogs that have travelled as their result
    ConvergenceTimes convergence;  // since the process began
  };
  Lag lag(RegionId region) const;

  // Updates that were committed here and are in no other region, as far as is known: lost with this one.
  struct Alone {
    uint64_t dots = 0;
    std::optional<crdt::Hlc> oldest;  // of those that the outbox still has
  };
  Alone alone() const;

  // Updates of a departed region wait here to enter the partition.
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
    bool awake = false;  // in awake_
    bool open = false;
    bool complete = false;  // at the last look, all that is committed here was acknowledged over there
    bool mark_due = true;   // something was committed here that no marker has spoken of
    bool session_mark_due = false;  // a session was answered here at a stamp that no marker has spoken of
    crdt::Hlc session_marked;       // of the last session marker that was sent
    crdt::Hlc asked_for;            // by a session over there; none: nobody waits
    NodeNumber asked_by{};
    NodeNumber target{};
    uint32_t process = 0;  // of the target, when it answered last
    size_t rotation = 0;
    Instant asked{INT64_MIN / 2};
    Instant exchange_asked{INT64_MIN / 2};
    ConvergenceSample sample;
    crdt::DotSet holds;  // updates of departed regions that the target has confirmed
  };
  struct Receiving {
    NodeNumber sender{};
    bool ack_due = false;   // in acks_
    size_t unacked = 0;     // bytes that came since the last acknowledgement
    bool arriving = false;  // a large frame of the sender is under way, and may hold this stream's updates
    bool reads_changes = false;  // the sender has said so
    crdt::DotSet told;           // what it has been told since then
    bool dropped = false;        // there was no room for something of it in the backlog; in dropped_
    bool invited = false;        // the sender was told to send that again, and nothing has come since
    std::optional<Dot> missing;  // the first that was dropped
    uint32_t invitations = 0;
    Instant invited_at;
    crdt::Hlc marker_stamp;  // the newest marker heard
    crdt::DotSet marker_clock;
    crdt::Hlc covered_stamp;  // the newest that this region's committed clock covers
    // Session markers that it does not cover yet: the oldest, so that it is reached however fast newer ones
    // come, and the newest.
    std::optional<SessionMark> oldest, newest;
    std::optional<SessionMark> told_elsewhere;   // of a silent region, by another one that covers it
    std::pair<NodeNumber, crdt::Hlc> last_mark;  // the last of them, covered or not: who sent it, its stamp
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

  // Both create the stream if it does not exist. The second one also records `from` as its sender.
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
  // The streams of a partition to different regions mostly stand at the same place: one message for all.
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
  NodeNumber from_{};  // of the message that is being handled
  BytesView message_;
  Instant next_tick_, next_look_, next_batch_, next_sweep_;
  uint32_t sweeps_ = 0;
  std::set<PartitionId> fresh_;  // updates of this region were committed, and have not left
  std::vector<Key> awake_;       // something is under way
  std::vector<Key> acks_;        // acknowledgements are due
  std::set<Key> restless_;       // looked at with the next sweep
  std::set<PartitionId> known_;  // of sending_ and receiving_
  std::set<PartitionId>
      have_due_;  // acknowledgements came: what all regions have is worked out with the next look
  std::set<PartitionId> unmarked_;  // streams whose marker is due with the next sweep
  std::set<PartitionId> marking_;   // and those that wait for all to be committed
  crdt::Hlc marked_;                // of all coordinators here, for sessions
  Instant sessions_until_{INT64_MIN / 2}, next_session_marks_{INT64_MIN / 2};
  std::map<PartitionId, SessionMark> session_marks_;  // the last one of each partition
  Backlog backlog_;
  std::deque<Key> dropped_;  // they wait until there is room for them, in turn
  size_t invited_ = 0;       // since the last tick, and not heard of yet
  std::set<Key> missing_;    // invited, and what was dropped may not be there yet
  std::set<Key> uncovered_;  // session markers wait for what they name
  SilentRegions silent_;
  Shipments shipments_;
  std::map<RegionId, Bytes> shipped_;  // the encoded message for each region, as of the last sweep
  std::vector<uint32_t> shipped_to_;   // by node number: the sweep whose message the node has got
  std::map<Key, Sending> sending_;
  struct Losses {
    uint64_t streams = 0, stalls = 0, exchanges = 0;
  };
  std::map<RegionId, Losses> losses_;
  std::map<RegionId, ConvergenceTimes> convergence_;
  std::map<Key, Receiving> receiving_;
};

}  // namespace atolldb::wan
