#pragma once
// The coordinator of one partition in one region, from takeover to deposition (docs/internals/replication.md,
// rules 3 to 14; their executable form is tests/model/coordinator_model.py). The other half is acceptor.h:
// each of the partition's N replicas, this node's included.
//
//   candidate --N-W+1 promises, all that they name fetched--> active --a higher epoch is known--> gone
//
// An update is settled, and its client is told so, once W replicas have it in their synced logs under this
// coordinator's epoch. A takeover hears of each settled one, for N-W+1 replicas and W have one in common;
// what is not settled may be lost with those who have it. Reads ask R replicas whether the epoch still
// stands, and R + W > N.
//
// There is no lease and no timeout in the argument: a deposed coordinator can no longer assemble W
// acknowledgements or R confirmations under its epoch, so it tells nobody of a success any more.

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "region/core/coordinator/arrivals.h"
#include "region/core/coordinator/handover_offer.h"
#include "region/core/coordinator/horizons.h"
#include "region/core/coordinator/key_waits.h"
#include "region/core/coordinator/markers.h"
#include "region/core/coordinator/pending_answers.h"
#include "region/core/coordinator/progress_reports.h"
#include "region/core/coordinator/quorum.h"
#include "region/core/coordinator/session_waits.h"
#include "region/core/coordinator/snapshot_reads.h"
#include "region/core/coordinator/verdicts.h"
#include "region/core/coordinator/weak_answers.h"
#include "region/core/operations/replies.h"
#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"

namespace atolldb::crdt {
enum class DotSharing : uint8_t;
}

namespace atolldb::region {

class ScriptBatch;
class TransactionDraft;

inline constexpr size_t kUnsettledMax = 65'536;  // of a partition
inline constexpr size_t kUnsettledOfNodeMax = 262'144;
inline constexpr const char* kFollowsUncommitted =
    "the sloppy write depends on an earlier write of the key that only one disk has; start the key's "
    "replicas, or write with W = 1";

// Whether this node may acknowledge writes of the partition before their commit (rule 35).
bool may_keep_weak_writes(const NodeState& node, PartitionId partition, const Members& members);

class Coordinator : public std::enable_shared_from_this<Coordinator> {
 public:
  // Promises an epoch of this stage (rings.h), above all that this replica knows, and asks the others to.
  // `alone`: it is not expected to win, and stands for the sake of weak writes.
  Coordinator(const NodeState& node, Work& work, Partition& partition, uint32_t stage,
              WeakAnswers& weak_answers, bool alone = false);

  const Epoch& epoch() const { return epoch_; }
  bool active() const { return active_; }
  // Its takeover takes longer than it should: somebody else may do better.
  bool is_late() const;
  // This replica has promised a higher epoch, or heard of one and had no room to log the promise: whoever
  // owns this object drops it after resign().
  bool deposed() const { return partition_.highest() != epoch_ || (!active_ && is_superseded()); }
  bool may_be_passed_over() const { return quorum_.may_be_passed_over(); }
  // Answers what waits: reads and what has not begun are rejected, writes are unknown.
  void resign(const char* why);

  // -- requests; only while active. Each is answered through the node's Outgoing, at the latest at its
  // deadline.
  void execute(const Request& request, const ReplyTo& to, Instant deadline);
  // Whether it can be told of an increment with this id, sent before, if it was counted: else the answer
  // would be *unknown* now (rule 14).
  bool can_tell(const RequestId& id) const;
  // It is the turn of the scripts that wait for this key, or of its paused transaction (rules 23 and 24).
  void run_scripts(const Key& key);
  // It is the turn of the large reads of this key (rule 24).
  void read_snapshot(const Key& key);
  // A delta from another region, or a late one of this region (rule 11). False: send it again later.
  bool enter(const Entry& entry);
  // Whether other regions' deltas may enter now.
  bool takes_arrivals() const;
  // Whether the last call of enter() has found its key held or half merged, which soon ends.
  bool has_deferred_arrival() const { return deferred_arrival_; }

  // -- weak writes (rules 35 and 36; coordinator_weak.cc)
  // Whether execute() takes a request with ReplyTo::weak although this is only a candidate.
  bool takes_lone_writes() const;
  bool has_lone_clients() const { return has_lone_clients_ && takes_lone_writes(); }
  // Takes in hints, and says what has become of them. Nothing: there is no reply.
  std::optional<HandedOff> on_handoff(const Handoff& m);

  // -- from the other replicas
  void on_promise(NodeNumber from, const Promise& promise);
  // Its promise names something that has not come yet.
  bool lacks_of(NodeNumber follower) const;
  // The follower had dropped what came, and has room now.
  void on_send_again(NodeNumber from, const Epoch& epoch);
  void on_ack(NodeNumber from, const Ack& ack);
  void on_stands(NodeNumber from, uint64_t round);
  void on_progress_lost(NodeNumber from, const Epoch& epoch);
  // The clock has grown by deltas or an exchange: promises may count now.
  void on_caught_up();
  // An exchange has brought rows whose entry nobody has stamped.
  void on_exchanged();
  void on_raised(NodeNumber from, const Raised& raised);
  void on_peer_up(NodeNumber peer);
  void on_forgot(NodeNumber peer);  // its acknowledgements no longer count

  // -- from this node
  void on_own_durable(const Dot& dot);
  void on_own_durable_all(const crdt::DotSet& clock);
  void on_room();    // settled conditional writes may not have found any
  void on_merged();  // the last step of a large update was taken
  // The reads that wait for confirmations are served by this round, which asks confirmers().
  void assign_round(uint64_t round) { answers_.assign_round(round); }
  std::vector<NodeNumber> confirmers() const { return answers_.confirmers(); }
  // False: nothing is left to be done before the next event.
  bool tick();
  // Answers what can be answered.
  void serve();

  // Removes what has expired of the key, if that was up to `covered_ms`. Returns when it has to be looked at
  // again, or crdt::kNever. Requires: active.
  uint64_t remove_expired(KeyView key, uint64_t covered_ms);

  Horizons& horizons() { return horizons_; }

  // -- sessions between regions (rule 18)

  // Makes a marker; see Markers::want().
  bool mark(crdt::Hlc at_least, bool entered);
  crdt::Hlc marked() const { return markers_->latest(); }
  // More of other regions is covered here: requests of sessions may go on.
  void on_covered();

  // -- changes of the ring (rule 21; coordinator_ring.cc)

  // The partition is on the ring of the newest file, and nobody can begin an earlier change any more.
  bool has_arrived() const;
  // The replicas that are to come get everything from now on.
  void teach();
  // The next stage, where it may begin: this coordinator is to be followed by one of that stage.
  std::optional<uint32_t> next_stage() const;
  bool is_superseded() const;
  // Begins no new requests for a while. False: the last pause was too long or too recent.
  bool try_pause() { return handover_.stand(node_.now.monotonic); }
  // Whether no request waits here any more.
  bool is_drained() const { return answers_.empty() && key_waits_.empty(); }

  // -- handover

  // A more preferred replica is there again: nothing new is begun here, and when nothing waits any more it is
  // told.
  void hand_over(NodeNumber to);
  // Whether a replica lacks no more than what can be sent in a moment: its takeover waits for the rest.
  bool nearly_has_all(NodeNumber node) const;
  // Offers `to` the takeover, for this one may never end: there may be no room for what a promise names.
  void give_up(NodeNumber to);
  // Nobody is there to hand over to: serves on.
  void keep() { handover_.withdraw(); }
  bool handing_over() const { return handover_.stands(); }
  // What keeps it from serving, in words; empty: nothing.
  std::string waits_for() const;

 private:
  // A fresh update, encoded once for all followers that lack nothing else.
  struct Fresh {
    uint64_t sequence = 0;
    const Entry& entry;
    Append::Over over = Append::Over::unsaid;
    crdt::Digest replaced = {};
    const ReplyTo* forward = nullptr;  // Its sender has the value, which is the end of the delta.
    size_t value_bytes = 0;
    Bytes append = {};
  };

  // -- takeover
  void prepare(Follower& follower);
  void count_promises();
  bool has_all(const Promise& promise) const;
  void try_activate();
  void activate();
  void log_entered();

  // -- what W logs have is settled
  void settle_one(const Dot& dot);
  void write_opening(const Key& key);
  void release_verdicts();
  void settle_held();
  void settle_acked(const crdt::DotSet& dots);
  void settle_bulk();
  void count_own_floors(const Dot& dot);
  void recount();
  void on_judged(Follower& follower, const crdt::DotSet& dots);
  void note_vote(Follower& follower) const;

  // -- streams to the other replicas
  void send_entered(const Dot& dot, const Entry& entry) { send_entered(dot, Fresh{.entry = entry}); }
  void send_entered(const Dot& dot, Fresh&& fresh);
  void pump(Follower& follower, Fresh* fresh = nullptr);
  void send_fresh(NodeNumber to, Fresh& fresh);
  void ask_for_exchange(Follower& follower);
  void tick_followers();
  bool idle() const;

  // -- changes of the ring
  bool has_left_behind(const RingMembers& ring, uint64_t revision) const;
  bool counts_otherwise() const;
  bool have_learned() const;
  bool has_passed_entered_on() const;
  void ask_for_votes();

  // -- requests (coordinator_requests.cc)
  struct Handlers;
  void perform(const Request& request, const ReplyTo& to, Instant deadline);
  void resume_sessions();
  void run_waiting();
  bool is_stale(const Request& request) const;
  bool is_confirmed_by_sender(const ReplyTo& to, uint32_t r) const;
  bool holds_value(const Request& request, const ReplyTo& to) const;
  void answer_read(const Request& request, const ReplyTo& to, Instant deadline, Response&& response);
  void write(const Request& request, const ReplyTo& to, Instant deadline);
  bool set_plain(const Request& request, const ReplyTo& to, Instant deadline, const Dot& dot,
                 crdt::Hlc stamp);
  struct NewUpdate {
    Dot dot;
    crdt::Hlc stamp;
    BytesView request_id;
  };
  bool add_plain(const Request& request, const ReplyTo& to, Instant deadline, const NewUpdate& update,
                 const std::shared_ptr<const KeyUnsettled>& in_flight);
  void wait_for_copies(const Request& request, PendingAnswer&& answer, const Dot& dot, crdt::Hlc stamp);
  PendingAnswer answer_to(const Request& request, const ReplyTo& to, Instant deadline,
                          Response&& response) const;
  void wait_for_row(PendingAnswer& answer, std::shared_ptr<const KeyUnsettled> of_key) const;
  bool may_enter() const;
  bool admit_write(const Request& request, const ReplyTo& to, Instant deadline, const KeyUnsettled* of_key);
  Result<Bytes> encode_bounded(crdt::Delta& delta, bool of_draft = false);
  std::optional<bool> enter_without_decoding(const Entry& entry) const;
  bool enter_plain_add(const Entry& entry);
  void note_arrived(KeyView key, const Dot& dot, const Entry& entry);
  void raise_to_seen(const Request& request);
  void refuse_for_room(const Request& request, const ReplyTo& to, Instant deadline);
  const char* why_no_room() const;
  bool nobody_else_can_bring(const RequestId& id) const;
  bool decide_by_id(const Request& request, const ReplyTo& to, Instant deadline, Bytes& id_bytes);
  crdt::Hlc next_stamp();

  // -- weak writes (coordinator_weak.cc)
  enum class Acked : uint8_t { by_quorum, by_own_log, by_stand_ins };
  bool lacks_quorum_for(const Request& request) const;
  uint32_t weak_copies(const Request& request) const;
  Acked acked_by(const Request& request) const;
  bool is_closed() const;
  bool execute_without_quorum(const Request& request, const ReplyTo& to, Instant deadline);
  bool admit_weak_write(const Request& request, const ReplyTo& to, Acked acked);
  bool may_hint(const crdt::Delta& delta) const;
  WeakAnswers::Answer to_weak_answer(PendingAnswer&& answer) const;
  bool answer_weak_write(const Request& request, PendingAnswer& answer);
  bool answer_idle_weak_write(const Request& request, PendingAnswer& answer);
  bool hand_to_stand_ins(PendingAnswer& answer);
  void tick_weak_writes();
  bool may_fill(const Entry& filler, const Dot& dot) const;
  void take_hint(const Entry& hint);
  void take_increment(const Entry& hint);
  bool may_have_left_the_ring(const Request& retry) const;

  // -- scripts (coordinator_scripts.cc)
  struct Ran {
    KeyWaits::Waiter waiter;
    Response response;
    bool wrote = response.number != 0;  // as scripts and transactions say it
  };
  crdt::DotSharing dot_sharing() const;
  bool may_begin_draft() const;
  bool has_seen_later(const Request& request) const;
  void mark_if_stale(const Request& request, Response& response) const;
  std::vector<Ran> take_scripts(const Key& key, ScriptBatch& batch);
  Status enter_draft(crdt::Delta& delta, crdt::Hlc stamp);
  void end_batch(std::vector<Ran>&& ran, std::optional<crdt::Delta>& update, crdt::Hlc stamp);

  // -- writes that depend on the order of items (coordinator_batches.cc)
  void run_batch(const Key& key);

  // -- moves between sets (coordinator_moves.cc)
  void perform_move_step(const Request& step, const ReplyTo& to, Instant deadline);
  void look_at_member(const Request& step, const ReplyTo& to, Instant deadline);
  void remove_moved_member(const Request& step, const ReplyTo& to, Instant deadline);

  // -- transactions and watches (coordinator_transactions.cc)
  uint64_t expiry_of(KeyView key);
  Bytes watch_token(uint64_t version, uint64_t expires_ms) const;
  bool watch_holds(const Request& request) const;
  void watch(const Request& request, const ReplyTo& to, Instant deadline);
  void run_due_transactions();
  void run_transactions(const Key& key);
  bool begin_or_resume(KeyWaits::Waiter& waiter);
  bool try_grow(const std::shared_ptr<BegunTransaction>& begun);
  void end_preview(const Key& key, TransactionDraft& draft);
  void send_kept_replies(const Request& request, const ReplyTo& to);
  void end_transactions(const Key& key, TransactionDraft& draft, uint64_t steps_left);
  bool may_share_draft(const KeyWaits::Waiter& next) const;

  const NodeState& node_;
  Work& work_;
  Partition& partition_;
  const Epoch epoch_;
  const Instant began_;
  bool active_ = false;
  Quorum quorum_;
  const Replies replies_;
  PendingAnswers answers_;
  Verdicts verdicts_;
  KeyWaits key_waits_;
  SnapshotReads snapshot_reads_;
  SessionWaits session_waits_;
  const std::shared_ptr<Markers> markers_;
  ProgressReports progress_;
  HandoverOffer handover_;
  Arrivals arrivals_;
  Horizons horizons_;
  WeakAnswers& weak_answers_;
  bool has_lone_clients_;
  std::vector<uint64_t> sequences_;              // of pump(); kept for its capacity
  std::map<Dot, crdt::DotSet> unsynced_floors_;  // of the folds that this node's log has not synced
  Instant recounted_{INT64_MIN / 2};
  bool deferred_arrival_ = false;
  Dot too_large_for_disk_;    // The latest large update that the full disk has refused.
  uint64_t exchanges_ = 0;    // that have been merged under this coordinator
  uint64_t teaches_for_ = 0;  // number of the topology file
  Instant votes_asked_{INT64_MIN / 2};
};

}  // namespace atolldb::region
