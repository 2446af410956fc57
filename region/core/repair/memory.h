#pragma once
// Does this disk hold all that its node has ever acknowledged? Rules 15 and 16 of
// docs/internals/replication.md. A process begins by asking its peers how far they have heard that its log
// was synced. If one knows more than the disk does, the node has lost its memory: it takes part without a
// vote until complete exchanges have brought back what it had acknowledged.
// Rules 100 to 102 cover the losses that no exchange can repair, and the rollback of a running node.

#include <functional>
#include <map>
#include <set>

#include "region/core/repair/exchange.h"
#include "region/core/repair/rollback_watch.h"
#include "region/core/repair/shared_fetches.h"
#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class Memory {
 public:
  static constexpr Duration kAskEvery = Duration::millis(200);
  static constexpr Duration kHearAtLeast = Duration::millis(250);      // let others than the fastest be heard
  static constexpr Duration kRegionsWithin = Duration::seconds(2);     // where no replica can witness
  static constexpr Duration kFarAnswersWithin = Duration::seconds(6);  // of who is heard, and may not hear
  static constexpr uint32_t kStartsUnheard = 16;                       // that the others may have missed
  static constexpr Duration kTwinPatience = Duration::seconds(6);
  static constexpr Duration kAsleepAfter = Duration::seconds(1);
  static constexpr Duration kTellAfter = Duration::seconds(3);

  using Partitions = std::function<std::vector<Partition*>()>;

  Memory(const NodeState& node, OwnStart& own, Work& work, Journal& journal, Peers& peers,
         Exchanges& exchanges, Partitions partitions)
      : node_(node),
        own_(own),
        work_(work),
        journal_(journal),
        peers_(peers),
        exchanges_(exchanges),
        partitions_(std::move(partitions)) {}

  // What the disk says of the process before this one. Until it has been judged the log stays as it is, also
  // where this process ends before; `on_joining` goes into the log with the start.
  void begin(uint32_t disk_start, storage::LogPosition disk_position, bool lost, storage::Batch&& on_joining);
  // A peer has lost its memory: what it acknowledged under earlier starts counts no more, from now on. False:
  // there is no room to write that down yet.
  bool note_forgot(NodeNumber node, uint32_t began);
  void on_hello(NodeNumber from, const Hello& hello);
  void on_position(NodeNumber from, const Position& position);
  // A region's history begins with its oldest disk, so nodes take over the earliest gap of their region.
  void on_gaps(NodeNumber from, const Configuration& told);
  // A complete exchange that regains memory has ended.
  void on_exchanged(const Partition& partition, const Exchanges::Pulled& pulled);
  void on_ask_fetch(NodeNumber from, const AskFetch& ask, const Partition& partition);
  void on_fetch_state(NodeNumber from, const FetchState& state) { shared_.on_state(from, state); }
  // A damaged row or a rollback: the node begins a new start without memory, in the running process. Commits
  // `batch`, which has what was forgotten.
  void lose(storage::Batch&& batch);
  // The node has lost its memory, and has not fetched enough yet to vote again.
  bool regaining() const { return own_.standing == Standing::lost && !regaining_done_; }
  // More damaged rows were found while regaining(): these partitions are fetched from the beginning.
  void fetch_again(const std::set<PartitionId>& partitions, storage::Batch&& batch);
  // An operator has ruled out that an earlier disk of this node comes back, and accepts the loss of its
  // writes. Returns whether anything has waited for that. Errc::unavailable, Errc::full.
  Result<bool> forget_earlier_disk();
  // An operator has declared a peer dead (rule 101). Returns whether this node has waited for that peer.
  // Errc::invalid, Errc::refused, Errc::full.
  Result<bool> forget_dead_peer(const std::string& name);
  // Describes what keeps this node from voting, as far as an operator can change it.
  struct Needs {
    bool consent = false;        // The loss of writes has to be accepted.
    bool regions = false;        // No other region can supply the data.
    std::set<NodeNumber> nodes;  // These nodes of the region are down.
  };
  Needs needs() const;

  // Returns whether this node has just learned that it was rolled back. The caller must then depose the
  // node's coordinators at once, and call lose() when the store has room.
  bool on_witnessed(NodeNumber from, const Witnessed& message);
  // Works like on_witnessed(), for the answer of a peer that was away when this node joined.
  bool on_late_position(NodeNumber from, const Position& position);
  // The peer knows another process with this node's incarnation number, so this process has to exit.
  void note_refused(NodeNumber from);
  bool is_rolled_back() const { return is_rolled_back_; }
  RollbackWatch& rollbacks() { return rollbacks_; }
  // Returns true, once, if the partition may hold reused dots, and other replicas have proved to hold its
  // data.
  bool take_if_forked(const Partition& partition);
  // After a jump of its start, a node learns of an outdated disk only by the updates of starts that it
  // skipped.
  void look_for_skipped_starts(const Partition& partition);
  // This process's start has been logged.
  bool joined() const { return joined_; }
  // The reason why this node does not join yet, in words; empty if it only needs more time.
  std::string waits_for() const;
  // Returns whether this node does not join because it cannot know the time (rule 67).
  bool awaits_time() const;
  // Somebody else holds the partition, if not now.
  bool can_regain(const Partition& partition) const {
    return !is_alone(partition) || node_.has_other_regions();
  }
  // The node has joined, and has fetched enough of the partition to vote again.
  bool has_regained(const Partition& partition) const { return !own_.joining && regained(partition); }
  // And somebody has it now, or all that are left of them have lost something, too (rule 16).
  bool can_regain_now(const Partition& partition) const;
  void tick();

  // Writes down how far others have said that their logs were synced: a disk that comes back older than that
  // is found out. Replicas of this region are witnesses at once; those of others stand in where these are
  // lost too, and are asked for it with each `second` where they are alone, and else when it is `far_due`.
  void witness(bool second, bool far_due);
  // Returns whether the node has an empty disk, and waits for a topology that includes it.
  bool is_to_be_told() const;

 private:
  void ask();
  bool is_late_witness(const Peer& peer) const;
  void try_join();
  bool gives_way_to(const Peer& peer) const;
  bool is_awaited_when_down(NodeNumber node) const;
  bool may_be_of_new_region() const;
  bool awaits_consent_to_loss() const;
  bool may_have_lost_writes(const Partition& partition) const;
  void note_loss();
  void log_loss(WriteLoss loss);
  StandingRecord standing_with_loss(Standing standing) const;
  std::set<NodeNumber> awaited_to_join() const;
  bool are_local_peers_dead() const;
  bool awaits_word_of_data() const;
  bool awaits_word_of_history() const;
  std::vector<NodeNumber> missing_at_first_start() const;
  void tell_if_waiting();
  uint32_t highest_start_in_clocks(NodeNumber node) const;
  void start_above_floors();
  void log_earlier_disk(EarlierDisk earlier);
  void join(storage::Batch&& batch);
  void regain();
  bool has_far_data(const Partition& partition) const;
  bool share_fetch(const Partition& partition);
  crdt::Hlc lowest_next_stamp() const;
  void set_gap(const HistoryGap& gap);
  void pass_on_gap(RegionId region);
  void begin_gap();
  void widen_gap();
  void log_gaps(storage::Batch& batch);
  static uint32_t needed(const RingMembers& ring, NodeNumber self);
  bool has_enough(const Partition& partition, const std::set<NodeNumber>& given_back) const;
  bool regained(const Partition& partition) const;
  bool too_few_kept_theirs(const Partition& partition) const;
  std::set<NodeNumber> voting_replicas(const Partition& partition) const;
  bool hold_all_committed(const Partition& partition, const std::set<NodeNumber>& voters) const;
  crdt::Hlc highest_marker(RegionId region) const;
  bool is_alone(const Partition& partition) const;  // no other replica counts, as far as this disk knows
  std::vector<NodeNumber> witnesses(const Partition& partition) const;
  std::vector<NodeNumber> far_witnesses(const Partition& partition) const;
  std::vector<NodeNumber> far_replicas_if_all_lost(const Partition& partition) const;
  bool has_local_peers() const;
  bool regions_answered() const;

  const NodeState& node_;
  OwnStart& own_;
  Work& work_;
  Journal& journal_;
  Peers& peers_;
  Exchanges& exchanges_;
  Partitions partitions_;
  SharedFetches shared_{node_, work_, exchanges_};
  RollbackWatch rollbacks_{node_, work_};
  bool is_rolled_back_ = false;   // The next incarnation has yet to begin.
  std::set<PartitionId> forked_;  // The incarnation that was rolled back has issued dots in these partitions.
  std::set<NodeNumber> dead_;     // An operator has declared these peers dead, and they have stayed down.
  bool is_held_by_loss_ = false;  // The recovery ends only when an operator has accepted the loss.
  uint32_t disk_start_ = 0;
  storage::LogPosition disk_position_;
  storage::Batch on_joining_;
  bool lost_ = false;
  bool is_outdated_ = false;  // A peer knows more of this node than its disk does.
  bool is_vouched_for_ = false, is_loss_accepted_ = false;
  uint32_t jumped_to_ = 0;
  crdt::Hlc marked_;               // the highest watermark of this region that another region has reported
  bool others_have_data_ = false;  // another region has said so
  bool is_of_new_region_ = false;  // it has lost nothing, but fetches the data in the same way (rule 27)
  bool joined_ = false;            // the start has been logged
  bool regaining_done_ = false;
  Instant began_, looked_, asked_{INT64_MIN / 2};
  std::optional<Instant> twin_since_;  // another process of this node is running
  std::set<NodeNumber> agreed_;
  // This is how far each local peer had come before its present incarnation, as far as this node had heard.
  std::map<NodeNumber, std::pair<uint32_t, storage::LogPosition>> before_start_;
  std::set<RegionId> regions_;  // that have answered
  struct Done {
    std::set<NodeNumber> with_vote, any;
    crdt::Hlc covered;  // Other regions have given back all that this region had shown up to here.
  };
  std::map<PartitionId, Done> exchanged_;
  bool told_too_few_ = false, told_waiting_ = false;
};

}  // namespace atolldb::region
