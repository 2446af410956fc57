#pragma once
// The leader of one partition in one region, from its election until it is deposed (rules 3 to 14 of
// docs/internals/replication.md; tests/model/coordinator_model.py is their executable form). Its counterpart
// on each of the partition's N replicas is the Acceptor.
//
//   candidate --N-W+1 promises, and all updates that they name--> active --a higher epoch is known--> deposed
//
// An update is committed once W replicas have it in their synced logs under this coordinator's epoch. Every
// later election finds such an update, because N-W+1 replicas and W replicas have one in common. A read asks
// R replicas whether the epoch is still current, and R + W > N. The argument needs no lease and no timeout: a
// deposed coordinator cannot collect W acknowledgements or R confirmations, so it reports no success.
//
// This class runs the election, counts acknowledgements, and hands each request to one of its parts:
//
//   execute() -> SessionWaits -> KeyScheduler -+-> ReadPath ----------------------> PendingAnswers
//                                              +-> WritePath -+-> Committer -+----> PendingAnswers
//                                IncomingUpdates -------------+              +----> Replicator

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "region/core/commit/evictions.h"
#include "region/core/coordinator/incoming_updates.h"
#include "region/core/quorum/handover_offer.h"
#include "region/core/quorum/horizons.h"
#include "region/core/quorum/progress_reports.h"
#include "region/core/quorum/ring_change.h"
#include "region/core/quorum/sync_delegation.h"
#include "region/core/scheduler/key_scheduler.h"

namespace atolldb::region {

class Coordinator : public std::enable_shared_from_this<Coordinator> {
 public:
  // Starts an election: promises a new highest epoch within the ring stage `stage` (rings.h), and asks the
  // other replicas to promise it. With `alone`, the candidate is not expected to win, and serves weak writes.
  Coordinator(const NodeState& node, Work& work, Partition& partition, uint32_t stage,
              WeakAnswers& weak_answers, bool alone = false);

  const Term& term() const { return term_; }
  const Epoch& epoch() const { return term_.epoch; }
  bool active() const { return term_.active; }
  // Returns whether the election takes so long that another candidate may do better.
  bool is_late() const;
  // Returns whether a higher epoch is known. The owner must then call resign() and destroy this object.
  bool deposed() const {
    return term_.partition.highest() != term_.epoch || (!term_.active && ring_change_.is_superseded());
  }
  // Answers all waiting requests. Reads are rejected, and so are writes that have not begun. The outcome of
  // the other writes is unknown.
  void resign(const char* why);
  // Says in words what keeps the coordinator from serving. Returns an empty string if nothing does.
  std::string waits_for() const;

  // -- Requests and updates

  // Answers the request by its timeout at the latest. Requires: active(), or takes_lone_writes() and
  // `to.weak`.
  void execute(const Request& request, const ReplyTo& to, Instant deadline);
  // Returns whether execute() accepts weak writes although the election is not won (rule 35).
  bool takes_lone_writes() const;
  bool has_lone_clients() const { return has_lone_clients_ && takes_lone_writes(); }
  // Removes the values of the key that had expired by `covered_ms`. Returns when to look at the key again, or
  // crdt::kNever. Requires: active().
  uint64_t remove_expired(KeyView key, uint64_t covered_ms);
  // See WritePath::fence_range(). Requires: active().
  bool fence_range(KeyView key, uint8_t shift) {
    return !is_in_use(key) && writes_.fence_range(key, shift, [this](const crdt::Delta& update) {
      return scheduler_.waits().locks().erases_locked_keys(update);
    });
  }
  // See WritePath::remove_fences(). Requires: active().
  void remove_fences(KeyView key, const crdt::Row& string, bool is_forced) {
    if (!is_in_use(key)) writes_.remove_fences(key, string, is_forced);
  }
  // Returns whether a draft, a pending write or a merge in steps may still change the key.
  bool is_in_use(KeyView key) const;
  KeyScheduler& scheduler() { return scheduler_; }
  const KeyScheduler& scheduler() const { return scheduler_; }
  const ReadPath& reads() const { return reads_; }
  IncomingUpdates& incoming() { return incoming_; }
  const IncomingUpdates& incoming() const { return incoming_; }
  PendingAnswers& answers() { return answers_; }
  const PendingAnswers& answers() const { return answers_; }
  // Returns whether a script or transaction has or awaits any key, which it may lock against reads.
  bool has_claimed_keys() const { return !scheduler_.waits().locks().claims.empty(); }
  Evictions& evictions() { return evictions_; }
  Horizons& horizons() { return horizons_; }
  SyncDelegation& delegation() { return delegation_; }

  // -- Messages from the other replicas

  void on_promise(NodeNumber from, const Promise& promise);
  // Returns whether the replica's promise names updates that have not arrived yet.
  bool lacks_of(NodeNumber follower) const;
  // Resends the appends that the replica has dropped and can now accept.
  void on_send_again(NodeNumber from, const Epoch& epoch);
  void on_ack(NodeNumber from, const Ack& ack);
  // Asks the processor to fetch the state that a commit needs (preload.h).
  void preload() const;
  // Requires: the vote is of this epoch. The caller runs serve_new_votes() after a series of these calls.
  void on_stream_vote(const StreamVote& vote);
  void serve_new_votes() {
    if (std::exchange(has_new_votes_, false)) serve();
  }
  void on_stands(NodeNumber from, uint64_t round);
  void on_progress_lost(NodeNumber from, const Epoch& epoch);
  void on_raised(NodeNumber from, const Raised& raised);
  void on_peer_up(NodeNumber peer);
  // The replica has an empty or outdated disk, so its acknowledgements no longer count (rule 16).
  void on_forgot(NodeNumber peer);

  // -- Events of this node

  // This replica's version vector has grown, so promises that waited for missing updates may count.
  void on_caught_up();
  // An anti-entropy sync has been merged. This coordinator has given no timestamps to the sync's updates.
  void on_synced();
  // This node's log has made the update durable. The caller runs serve() after a series of these calls.
  void on_own_durable(const Dot& dot);
  void on_own_durable_all(const crdt::DotSet& clock);
  // The store has room again, so committed conditional writes that found no room can be applied.
  void on_room();
  // The last step of a large update has been merged.
  void on_merged();
  // This region has caught up with a later watermark of another region, so sessions may go on (rule 18).
  void on_covered();
  // Runs the timers. Returns false if no further tick is needed before the next event.
  bool tick();
  // Returns when tick() is due, unless an event comes first.
  Instant next_tick() const;
  // Takes all votes from the node streams, and commits the updates that W logs have. Requires: active().
  void commit_held();
  // Sends the answers that are ready, and runs the requests that need not wait any longer.
  void serve();

  // Asks for a watermark of this region, as Watermarks::want() does.
  bool want_watermark(crdt::Hlc at_least, bool entered);
  // Requires: active().
  Watermarks& watermarks() { return *watermarks_; }
  crdt::Hlc watermark() const { return watermarks_->latest(); }
  crdt::Hlc raised_stamp() const { return watermarks_->raised(); }
  // No earlier coordinator has committed an update or made a watermark after this timestamp. Requires:
  // active().
  crdt::Hlc inherited_stamp() const { return inherited_stamp_; }

  // -- Ring changes and handovers

  RingChange& ring_change() { return ring_change_; }
  const RingChange& ring_change() const { return ring_change_; }
  bool nearly_has_all(NodeNumber node) const { return replicator_.nearly_has_all(node); }
  // Pauses new requests for a handover or ring change. Returns false if this or a recent pause has timed out.
  bool try_pause() { return handover_.stand(term_.now()); }
  // Returns whether no request waits and no transaction holds a key.
  bool is_drained() const {
    return answers_.empty() && scheduler_.waits().empty() && !scheduler_.waits().locks().holds_any();
  }
  // Pauses new requests, and offers the partition to the better candidate `to` as soon as is_drained().
  void hand_over(NodeNumber to);
  // Offers the partition to `to` without draining. A candidate does so if its election may never end.
  void give_up(NodeNumber to);
  // Ends the pause of new requests, because no other replica is there to take over.
  void keep() { handover_.withdraw(); }
  bool handing_over() const { return handover_.stands(); }
  // Returns whether the request has to wait until a pause of new requests ends. A transaction that has locked
  // keys goes on, because the coordinator cannot drain before that transaction has ended.
  bool is_paused_for(const Request& request) const {
    return handing_over() && !request.passes_holds && !scheduler_.waits().locks().holds_any_for(request);
  }

 private:
  // -- The election
  void prepare(Follower& follower);
  void count_promises();
  bool has_all(const Promise& promise) const;
  void try_activate();
  void activate();
  void log_entered();
  void write_opening(const Key& key);
  void release_verdicts();

  // -- Acknowledgements
  void commit_one(const Dot& dot);
  bool commit_buffered(const Dot& dot);
  bool commit_indexed(const Dot& dot);
  void wake_waiters_of(KeyView key);
  void pump_if_behind(Follower& follower);
  void commit_acked(const crdt::DotSet& dots);
  void commit_bulk();
  void recount();
  void on_judged(Follower& follower, const crdt::DotSet& dots);
  void note_vote(Follower& follower) const;
  void tick_followers();
  bool idle() const;

  // -- Requests (coordinator_requests.cc)
  struct Handlers;
  void perform(const Request& request, const ReplyTo& to, Instant deadline);
  bool write_without_quorum(const Request& request, const ReplyTo& to, Instant deadline);
  void resume_sessions();
  void resume_weak_writes();

  Term term_;
  bool has_new_votes_ = false;
  const Instant began_;
  Replicator replicator_;
  RingChange ring_change_;
  PendingAnswers answers_;
  SessionWaits session_waits_;
  const std::shared_ptr<Watermarks> watermarks_;
  WeakWrites weak_;
  Committer committer_;
  ReadPath reads_;
  WritePath writes_;
  KeyScheduler scheduler_;
  IncomingUpdates incoming_;
  ProgressReports progress_;
  HandoverOffer handover_;
  Horizons horizons_;
  SyncDelegation delegation_{term_};
  Evictions evictions_{term_, writes_, committer_, [this](KeyView key) { return is_in_use(key); }};
  crdt::Hlc inherited_stamp_;
  bool has_lone_clients_;
  Instant recounted_{INT64_MIN / 2};
};

}  // namespace atolldb::region
