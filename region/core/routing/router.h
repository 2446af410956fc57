#pragma once
// Routes client requests to their partition's coordinator, on this node or one hop away (never two). A
// request that certainly had no effect may be retried until its timeout. A request that may have had an
// effect gets the outcome *unknown*, unless it has a request id by which this node can ask about it (rules 14
// and 46). Requests that ask for less than a quorum are routed differently (ways.h).

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "crdt/base/number_map.h"
#include "region/core/coordinator/cache_evictor.h"
#include "region/core/coordinator/coordinators.h"
#include "region/core/replica/held_partitions.h"
#include "region/core/routing/cold_writes.h"
#include "region/core/routing/forward_window.h"
#include "region/core/routing/forwarded_scripts.h"
#include "region/core/routing/intake.h"
#include "region/core/routing/key_order.h"
#include "region/core/routing/known_coordinators.h"
#include "region/core/routing/parked_requests.h"
#include "region/core/routing/replica_reads.h"
#include "region/core/routing/seen_tokens.h"
#include "region/core/routing/shared_reads.h"
#include "region/core/routing/unsure_writes.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class Router {
 public:
  // Limits the requests in flight: queued, forwarded, being retried or at a coordinator. The rest get BUSY.
  static constexpr size_t kInWorkMax = 65'536;

  Router(const NodeState& node, Work& work, HeldPartitions& partitions, Coordinators& coordinators)
      : node_(node),
        work_(work),
        partitions_(partitions),
        coordinators_(coordinators),
        known_(node, work, [&partitions](PartitionId id) { return partitions.peek(id); }),
        parked_(node, work),
        unsure_(node, work),
        next_token_(work.prng.next() >> 1),
        replica_reads_(node, work, partitions, next_token_),
        key_order_(node, work, [this](Job&& job, Way way, NodeNumber served_by) {
          start(std::move(job), way, served_by);
        }) {}

  // Handles a request for a key, which comes from a client or was forwarded by another node.
  void handle(const ReplyTo& to, Request&& request);
  // `process` is the random part of the sending process's id.
  void on_forward(NodeNumber from, uint32_t process, const Forward& forward);
  // Returns the value of a request that this node has forwarded to `to` and still waits for, or nullptr.
  const Bytes* forwarded_value(NodeNumber to, uint64_t token) const;
  void on_forward_reply(NodeNumber from, const ForwardReply& reply);
  // Takes the requests that local coordinators have handed back (Effects::give_back). These requests had not
  // begun when their coordinator was deposed or the store ran out of room.
  void take_returned();
  void on_peer_down(NodeNumber node);
  // Gives up on the requests that were forwarded to `node`, since they may never arrive.
  void on_connection_lost(NodeNumber node);
  // Lets no request follow those in flight to `node` until they are answered or given up.
  void on_disconnect(NodeNumber node);
  // Retries the queued requests, for example after a partition has got a coordinator or a peer has come up.
  void retry_parked();
  // Makes sure that no request which this node's clients have sent so far reaches a coordinator.
  void reject_waiting() { first_valid_turn_ = turns_ > 0 ? turns_ + 1 : 0; }
  void tick();
  // Returns whether queued requests can be retried now, because they waited only for the next iteration of
  // the event loop, or for large replies that have since been sent.
  bool may_go_on() const {
    return items_retried_ >= kItemsOfTurnMax || key_order_.may_release() || work_.out.any_for_router() ||
           cold_writes_.may_go_on() ||
           ((!paused_readers_.empty() || replica_reads_.waits_for_replies()) && may_resume_reads());
  }

  size_t in_work() const {
    return parked_.size() + cold_writes_.size() + forwarded_.size() + unsure_.size() + replica_reads_.size() +
           key_order_.waiting() + shared_reads_.keys_in_flight() + barriers_.waiting_jobs() +
           work_.load.waiting + work_.load.deferred;
  }
  size_t room() const { return kInWorkMax - std::min(kInWorkMax, in_work()); }
  Intake& intake() { return intake_; }
  ReadBarriers& barriers() { return barriers_; }
  SharedReads& shared_reads() { return shared_reads_; }

 private:
  bool refuse_if_unacceptable(const ReplyTo& to, const Request& request, size_t in_flight) const;
  void accept(const ReplyTo& to, Request&& request, const KeyPlace& place);
  void choose_way(Job&& job);
  void start(Job&& job, Way way, NodeNumber served_by);

  // -- Sending requests to the coordinator
  void place_or_hold(Job&& job);
  void place_or_park(Job&& job);
  void park_or_hold(Job&& job);
  Placed place(Job& job);
  Placed place_here(Job& job, Coordinator& coordinator);
  void execute_and_keep(Job&& job, Coordinator& coordinator);
  Guarding guarding_for(const Job& job) const;
  std::optional<Error> refusal_of_checks(const Request& request) const;
  bool is_overtaken(const Job& job) const;
  void guard(Job& job, uint64_t made_ms);
  Placed place_again(Job& job);
  Placed forward(Job& job, NodeNumber to);
  bool has_nobody_else(const Job& job, NodeNumber to) const;
  void release_held();
  bool may_resume_reads() const;

  // -- Replies to forwarded requests
  // Each partition has two channels, since weak writes (`true`) may go to another node than other requests.
  using Channel = std::pair<PartitionId, bool>;
  static Channel channel_of(const Job& job) { return {job.partition, job.to.weak}; }
  ForwardWindow& window_of(const Channel& channel);
  void heard(Job&& job, Response&& response);
  void heard_inquiry(Job&& job, Response&& response);
  bool ask_again(Job& job, const Response& response);
  void note_answered(const Channel& channel, uint64_t token);
  // Stops waiting for replies to the forwarded requests that match the predicate `which`.
  void give_up(const std::function<bool(const Job&)>& which, std::string_view why);
  void expire_forwarded();

  const NodeState& node_;
  Work& work_;
  HeldPartitions& partitions_;
  Coordinators& coordinators_;
  KnownCoordinators known_;
  ParkedRequests parked_;
  ColdWrites cold_writes_{node_, work_, coordinators_};
  UnsureWrites unsure_;
  std::vector<ForwardWindow> windows_, weak_windows_;  // by partition; empty until the first use
  NumberMap<std::unique_ptr<Job>> forwarded_;          // by token
  std::map<NodeNumber, SeenTokens> seen_;              // by forwarding node
  std::set<NodeNumber> paused_readers_;                // Reads from these nodes wait for large replies.
  size_t items_retried_ = 0;                           // arguments retried since retry_parked() began
  // Until then, requests with long names wait for the cluster's first agreement on a format.
  Instant agreement_due_ = Instant::never();
  uint64_t turns_ = 0, first_valid_turn_ = 0;
  uint64_t taken_back_ = 0;  // Counts the kept jobs that local coordinators have returned.
  uint64_t next_token_;      // Starts at random, so that replies to an earlier process match no request.
  ReplicaReads replica_reads_;
  KeyOrder key_order_;
  Intake intake_{node_, work_, partitions_, known_};
  ForwardedScripts scripts_{node_, work_};
  CacheEvictor evictor_{node_, work_, partitions_.all(),
                        [this](Partition& changed) { partitions_.wake(changed); }};
  ReadBarriers barriers_{node_,
                         work_,
                         partitions_,
                         coordinators_,
                         next_token_,
                         [this](Job&& job) { start(std::move(job), Way::quorum, {}); },
                         [this](uint64_t token, NodeNumber node) { shared_reads_.resume(token, node); }};
  SharedReads shared_reads_{node_,  work_,          partitions_, coordinators_,
                            known_, replica_reads_, barriers_,   next_token_};
};

}  // namespace atolldb::region
