#include "region/core/routing/router.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/base/ensure.h"
#include "region/core/commit/retries.h"
#include "region/core/operations/reads.h"
#include "region/core/operations/reply_sizes.h"
#include "region/core/state/cut_off.h"
#include "region/core/state/patience.h"
#include "region/core/state/value_share.h"
#include "region/request/arguments.h"
#include "region/request/limit_errors.h"
#include "region/request/refusals.h"
#include "region/request/request_codec.h"
#include "region/request/request_own_keys.h"
#include "region/request/request_transaction.h"

namespace atolldb::region {

namespace {
constexpr const char* kReadAgain =
    "the coordinator changed, and a write that was sent after this read may have happened: read again";
constexpr const char* kWriteOvertaken =
    "nothing was done: the coordinator changed, and a command that was sent after this one may have run";

// A retry gets these errors only after the coordinator has found that no earlier attempt was counted.
bool tells_that_it_never_ran(Errc code) { return code == Errc::wrong_type || code == Errc::overflow; }

// Returns whether a later attempt may succeed.
bool may_pass(Errc code) {
  return code == Errc::busy || code == Errc::full || code == Errc::unavailable || code == Errc::behind ||
         code == Errc::timeout;
}

// Returns a phrase for the error message if the request needs a feature that the cluster has not agreed on.
const char* awaits_agreement(const NodeState& node, const Request& request) {
  const OpInfo& info = info_of(request.op);
  if (info.feature != nullptr && node.compatibility.agreed < info.form &&
      (BytesView(info.feature) != op_table::kTransactions || !node.takes_transactions()))
    return info.feature;
  if (has_receipt_id(request) && !request.forwarded && !node.compatibility.has_agreed_on(Feature::receipts))
    return "writes can have receipts";
  if (node.compatibility.has_agreed()) return nullptr;
  if (request.key.database() != 0) return "databases other than 0 can be used";
  if (request.op == Op::script) return "scripts may set TTLs, and can write";
  return request.expiry.gives_deadline() ? "keys can have TTLs" : nullptr;
}

// A new cluster whose nodes all run agrees on its format within this time after a node has joined.
constexpr Duration kFirstAgreementWithin = Duration::seconds(2);

bool may_have_long_name(const Request& request) {
  return is_long(request.key) || std::ranges::any_of(request.args, [](const Bytes& arg) {
           return arg.size() > kShortElementBytesMax;
         });
}

constexpr bool has_usable_form(const OpInfo& row) {
  return row.form <= kForms && (row.feature != nullptr) == (row.form > kFormsOfOldestPeer);
}
static_assert(std::ranges::all_of(kOperations, has_usable_form),
              "a row names a form that forms.h lacks, or does not name its feature");

// Returns why the region does not take the request, or an empty string. A closed region still has to apply
// the transactions that it has acknowledged.
std::string why_closed(const NodeState& node, const Request& request) {
  const bool arrives = node.step == topology::RegionStep::arriving;
  if (node.region_serves() || request.op == Op::settle || (!arrives && canary("closed_region_serves")))
    return {};
  return "region " + node.home().name +
         (arrives ? " is being added to the cluster, and serves once `atoll topology apply` has completed"
                  : " is being removed from the cluster; use another region");
}
}  // namespace

// Returns true if the request was refused. The client has then been told why.
bool Router::refuse_if_unacceptable(const ReplyTo& to, const Request& request, size_t in_flight) const {
  const auto refuse = [&](Errc code, std::string message) {
    reject(node_, work_, to, code, std::move(message));
    return true;
  };
  if (std::string why = why_own(request); !why.empty()) return refuse(Errc::refused, std::move(why));
  if (request.key.size() > crdt::kKeyBytesMax)
    return refuse(Errc::too_large, "the key has " + std::to_string(request.key.size()) + " bytes; at most " +
                                       std::to_string(crdt::kKeyBytesMax) + " are allowed");
  const bool reads = is_read(request.op);
  const OpInfo& info = info_of(request.op);
  if (arg::HasChecks::of(request))
    if (auto error = refusal_of_checks(request)) return refuse(error->code, std::move(error->message));
  if (const char* what = awaits_agreement(node_, request))
    return refuse(cause::kNeedsOperator, node_.why_not_agreed(what));
  if (runs_on_draft(request.op) && node_.host.interpreter == nullptr)
    return refuse(Errc::invalid, kNoInterpreter);
  const bool pairs = info.args.in_pairs;
  if (request.args.size() > kElementsMax * (pairs ? 2 : 1) && !reads && !info.args.unlimited)
    return refuse(Errc::too_large,
                  with_key_named("found " + std::to_string(request.args.size() / (pairs ? 2 : 1)) +
                                     (pairs ? " fields" : " members") + ", expected at most " +
                                     std::to_string(kElementsMax) + " in one request: send them in several",
                                 request.key.bytes()));
  for (const SeenIn& seen : request.seen)
    if (raw(seen.region) >= node_.topology.regions.size())
      return refuse(Errc::invalid, "the session names region number " + std::to_string(raw(seen.region)) +
                                       ", but the topology has " +
                                       std::to_string(node_.topology.regions.size()) + " regions");
  if (in_flight >= kInWorkMax)
    return refuse(Errc::busy, "this node has too many requests in flight; try again soon");
  const bool completes_write = (request.op == Op::frontier && !request.forwarded) ||
                               request.op == Op::settle || continues_commit(request);
  if (node_.leaving && !completes_write)
    return refuse(Errc::unavailable, "this node is stopping; use another one");
  if (std::string why = why_closed(node_, request); !why.empty())
    return refuse(Errc::unavailable, std::move(why));
  // A reply would advance the token, which would then hide a loss that the recovery has yet to find.
  for (const SeenIn& seen : request.seen)
    if (!completes_write && node_.awaits_gap(seen) && !canary("token_advances_in_recovery"))
      return refuse(Errc::unavailable, node_.why_gap_is_awaited());
  return false;
}

void Router::handle(const ReplyTo& to, Request&& request) {
  const KeyPlace place = locate_request(node_.topology.placement, request);
  accept(to, std::move(request), place);
}

void Router::accept(const ReplyTo& to, Request&& request, const KeyPlace& place) {
  if (!is_read(request.op)) coordinators_.preload(place.partition);
  take_returned();  // Requests that a coordinator has handed back are older, so they are queued first.
  const size_t in_flight = in_work();
  if (refuse_if_unacceptable(to, request, in_flight)) return;
  // If the region has lost its disks since the session saw it, the session token is not advanced. A later
  // timestamp would hide the lost writes from the session's next request.
  for (const SeenIn& seen : request.seen)
    if (seen.region == node_.region && node_.predates_disks(seen)) request.session = false;
  const uint32_t deadline_ms =
      std::min(request.deadline_ms == 0 ? default_deadline_ms(request) : request.deadline_ms, kDeadlineMaxMs);
  Job job{.to = to,
          .request = std::move(request),
          .deadline = node_.now.monotonic + Duration::millis(deadline_ms),
          .partition = place.partition,
          .key_hash = place.hash};
  job.to.turn = ++turns_;
  job.to.trace.arrived = node_.now.monotonic;
  if (to.token == 0) intake_.count(job, in_flight);
  bool is_first_of_line = true;
  if (is_ordered(job) && !node_.peers.all().empty()) {
    job.to.line = line_of(job);
    job.to.writes = !is_read(job.request.op);
    is_first_of_line = work_.out.note_begun(job.to);
    if (!is_first_of_line) barriers_.forward_line(job.to.line);
  }
  // A Redis client names no timeout, so the coordinator may extend the timeout (patience.h).
  if (job.request.by_user && is_ordered(job) && job.request.token != kTimedMark) mark_as_patient(job.request);
  // Only the coordinator can tell whether this region has everything that the session has seen.
  if (job.request.local && !job.request.seen.empty() && job.request.on_behind != OnBehind::stale)
    job.request.local = false;
  if (job.request.local) return replica_reads_.answer_local(job);
  if (has_weak_quorums(node_, job.request) && !job.request.forwarded) return choose_way(std::move(job));
  if (!node_.peers.all().empty() && is_first_of_line && reads_key(job.request.op) && barriers_.are_usable() &&
      barriers_.try_add(job))
    return;
  start(std::move(job), Way::quorum, {});
}

void Router::choose_way(Job&& job) {
  const Way way = way_of(node_, job.request);
  job.to.weak = way == Way::weak_write;
  if (!job.to.weak) job.request.w = static_cast<uint8_t>(write_quorum(job.request));
  if (job.request.needs_quorum && job.request.r == 1) job.request.r = 0;
  key_order_.release();
  if (way == Way::one_replica && key_order_.empty() && replica_reads_.try_answer(job)) return;
  key_order_.add(std::move(job), way);
}

void Router::start(Job&& job, Way way, NodeNumber served_by) {
  if (way == Way::one_replica) return replica_reads_.begin(std::move(job), served_by);
  if (cold_writes_.fetch_or_follow(job)) return cold_writes_.add(std::move(job));
  place_or_hold(std::move(job));
}

// -- Sending requests to the coordinator

void Router::place_or_hold(Job&& job) {
  if (unsure_.holds_back(job)) return park_or_hold(std::move(job));
  place_or_park(std::move(job));
}

// No request overtakes a queued ("parked") request, so a connection's commands for a key stay in order. The
// exception is a transaction that delays a coordinator's handover, because the queue waits for the handover.
void Router::place_or_park(Job&& job) {
  if (const auto ahead = parked_.blocked_by(job)) {
    const Coordinator* coordinator = coordinators_.peek(job.partition);
    if (coordinator == nullptr || !coordinator->handing_over() || coordinator->is_paused_for(job.request))
      return parked_.add(std::move(job), *ahead);
  }
  const Placed placed = place(job);
  if (placed == Placed::yes) return;
  if (placed == Placed::no_room) ++work_.counted.slowed;
  parked_.add(std::move(job), placed);
}

// A request never overtakes a write of the same connection and key whose outcome is open.
void Router::park_or_hold(Job&& job) {
  if (std::exchange(job.named, false)) job.request.id.reset();  // Nothing has run under that request id.
  job.is_repeated = true;
  if (unsure_.holds_back(job)) return unsure_.hold(std::move(job));
  parked_.add(std::move(job));
}

void Router::take_returned() {
  if (!work_.effects.any_returned() && !work_.out.any_for_router()) return;
  for (auto& [job, response] : work_.out.take_for_router()) {
    ++taken_back_;
    heard(std::move(*job), std::move(response));
  }
  for (Effects::Returned& one : work_.effects.take_returned()) {
    if (Job* kept = one.to.job.get()) {
      ++taken_back_;
      kept->deadline = one.deadline;
      kept->unsure ? unsure_.wait(std::move(*kept)) : park_or_hold(std::move(*kept));
      continue;
    }
    Job job = job_of(node_.topology.placement, std::move(one));
    if (std::exchange(job.to.unsure, false)) {
      job.named = true;
      unsure_.wait(std::move(job));
    } else {
      parked_.add(std::move(job));
    }
  }
}

Placed Router::place(Job& job) {
  // The region may have closed to clients while the request was queued.
  std::string why = why_closed(node_, job.request);
  if (job.to.turn < first_valid_turn_ && !job.request.forwarded)
    why = "this node has only now received the cluster's users; try again";
  if (!why.empty()) {
    if (job.unsure)
      unsure_.answer_unknown(job);
    else
      reject(node_, work_, job.to, Errc::unavailable, std::move(why));
    return Placed::yes;
  }
  if (!job.request.forwarded && awaits_protection(node_)) return Placed::nobody;
  if (!node_.compatibility.has_agreed_on(Feature::long_names) && may_have_long_name(job.request)) {
    if (!node_.compatibility.has_agreed() && node_.now.monotonic < agreement_due_) return Placed::nobody;
    if (const Status known = check_key_format(node_, job.request.key.size()); !known) {
      const Errc code = node_.compatibility.has_agreed() ? known.error().code : cause::kNeedsOperator;
      reject(node_, work_, job.to, code, known.error().message);
      return Placed::yes;
    }
  }
  if (job.is_repeated && is_overtaken(job)) {
    // Errc::busy makes a transaction start again if it has committed nothing yet.
    const Errc code = is_uncommitted(job.request) ? Errc::busy : Errc::timeout;
    reject(node_, work_, job.to, code, is_read(job.request.op) ? kReadAgain : kWriteOvertaken);
    return Placed::yes;
  }
  const uint64_t taken_back = taken_back_;
  if (const PartitionId id = job.partition; Coordinator* coordinator = coordinators_.find(id)) {
    const uint64_t streamed = work_.streams.added();
    const Placed placed = place_here(job, *coordinator);
    // The node streams wake the partition if their update is late.
    if (work_.streams.added() != streamed)
      partitions_.wake_unless_timed(id);
    else
      partitions_.wake(id);
    return placed;
  }
  // A deposed coordinator may just have returned older jobs.
  if (taken_back != taken_back_) return Placed::nobody;
  // The next tick decides whether this node starts an election.
  if (job.request.forwarded || job.is_repeated) partitions_.wake(job.partition);
  if (job.to.weak && (!job.request.forwarded || job.to.nobody_else))
    if (Coordinator* candidate = coordinators_.stand_alone(job.partition)) return place_here(job, *candidate);
  if (job.request.forwarded) {
    reject(node_, work_, job.to, Errc::unavailable,
           node_.own.standing == Standing::vote
               ? "this node does not coordinate the key's partition"
               : "the key's replica " + node_.name_of(node_.self) +
                     " is running, but waiting for its vote; see `atoll status`",
           known_.likely(job.partition).value_or(NodeNumber{}));
    return Placed::yes;
  }
  // The peers wait for the time too, so a forwarded request would time out without naming that cause.
  if (node_.own.joining && node_.peers.time().is_awaited(false)) return Placed::nobody;
  const auto to = known_.next_to_ask(job.partition);
  if (to) return forward(job, *to);
  partitions_.wake(job.partition);
  return Placed::nobody;
}

namespace {
// DBSIZE reads no rows of a large partition whose keys are counted.
bool reads_counter(const Job& job, const Partition& partition) {
  return job.request.op == Op::keys && arg::MayCount::of(job.request) &&
         partition.data().digests().keys(crdt::kUnmarkedRecords) == uint64_t{0};
}
}  // namespace

Placed Router::place_here(Job& job, Coordinator& coordinator) {
  const bool reads = is_read(job.request.op);
  if (job.request.forwarded && !job.to.nobody_else && coordinator.term().quorum.may_be_passed_over()) {
    reject(node_, work_, job.to, Errc::unavailable,
           "this node does not reach enough replicas of the key's partition");
    return Placed::yes;
  }
  const bool serves = coordinator.active() || (job.to.weak && coordinator.takes_lone_writes());
  if (!serves || coordinator.is_paused_for(job.request) ||
      partitions_.peek(job.partition)->staging.is_merging())
    return Placed::nobody;
  if (!reads && node_.topology.cache_bytes_max(job.request.key.database()) > 0)
    evictor_.before_write(coordinator, job.request.key);
  // Writes that outpace the checkpoints are slowed down. Writes that meet a full disk get an error.
  const auto wanted = removes(job.request) ? storage::Room::reserve : storage::Room::plenty;
  if (!reads && (node_.store.room() < wanted || node_.store.throttles()) && !node_.store.disk_full(wanted))
    return Placed::no_room;
  if (!reads && work_.disk_shares.peers_throttle(node_, coordinator.term().quorum.members()) && !job.to.weak)
    return Placed::no_room;
  if (!reads && work_.load.is_expiry_behind && wanted == storage::Room::plenty) return Placed::no_room;
  if (reads && work_.answers.are_many(node_.now.monotonic, job.to.via, work_.out.bytes()) &&
      (job.parked_for == Placed::answers ||
       !has_small_reply(node_, *partitions_.peek(job.partition), job.request))) {
    paused_readers_.insert(job.to.via);
    return Placed::answers;
  }
  const bool retries_increment = job.unsure && !is_inquiry(job.request);
  if (retries_increment && !can_tell(coordinator.term(), *job.request.id))
    return unsure_.give_up_if_hopeless(job) ? Placed::yes : Placed::nobody;
  if (!job.request.forwarded && !window_of(channel_of(job)).try_turn(node_.now.monotonic))
    return Placed::nobody;
  // With N = 1, programs may rely on the order of writes across keys, so writes have waited in ColdWrites.
  if ((reads || node_.home().n > 1) && !reads_counter(job, coordinator.term().partition) &&
      prefetch_rows(node_, job))
    return is_scan(job.request) ? Placed::scan_on_disk : Placed::on_disk;
  job.to.trace.wait_for(slow::Cause::queue, node_.now.monotonic);
  if (!retries_increment && (job.unsure || guarding_for(job) != Guarding::nothing)) {
    execute_and_keep(std::move(job), coordinator);
  } else {
    if (job.unsure) unsure_.note_decided(job);  // take_returned() undoes this if the job comes back.
    job.to.unsure = job.unsure;
    coordinator.execute(job.request, job.to, job.deadline);
  }
  take_returned();
  return Placed::yes;
}

// Retries a queued request, which may by now have to wait behind a write with an unknown outcome.
Placed Router::place_again(Job& job) {
  if (items_retried_ >= kItemsOfTurnMax) return Placed::next_turn;
  if (unsure_.holds_back(job)) {
    park_or_hold(std::move(job));
    return Placed::yes;
  }
  const size_t items = job.request.args.size();
  const Placed placed = place(job);
  if (placed == Placed::yes) items_retried_ += items;
  return placed;
}

// -- Replies to forwarded requests

void Router::on_forward_reply(NodeNumber from, const ForwardReply& reply) {
  const auto* found = forwarded_.find(reply.token);
  if (found == nullptr) return replica_reads_.on_reply(from, reply);
  Job& job = **found;
  if (job.sent_to != from) return;
  if (reply.response.empty()) {  // The coordinator has extended the request's timeout (patience.h).
    const Duration extension =
        Duration::millis(kDeadlineDefaultMs + kPatienceStepMs) + node_.peers.merge_pause(node_.now);
    job.deadline = std::max(job.deadline, node_.now.monotonic + extension);
    return;
  }
  Response response;
  if (!decode_forwarded(reply.response, response)) return;
  const std::unique_ptr<Job> owner = forwarded_.take(reply.token);
  const PartitionId partition = job.partition;
  const Channel channel = channel_of(job);
  ForwardWindow& window = window_of(channel);
  if (is_sent_back(response)) {
    ++job.returns;
    scripts_.note_returned(from, job.request);
    const bool first = window.note_returned(reply.token);
    known_.note_named(partition, response.coordinator, first);
    partitions_.wake(partition);
  } else {
    if (!job.to.weak && known_.note_served(partition, from)) partitions_.wake(partition);
    // The inquiry waits for the other replies, which tell whether a later write has overtaken this one.
    if (response.outcome == Outcome::unknown && job.named && is_guarded(job.request)) window.give_up();
  }
  heard(std::move(job), std::move(response));
  note_answered(channel, reply.token);
  release_held();
}

void Router::heard(Job&& job, Response&& response) {
  if (job.unsure && is_inquiry(job.request)) return heard_inquiry(std::move(job), std::move(response));
  const bool has_time = node_.now.monotonic < job.deadline ||
                        (response.code == Errc::unavailable && unsure_.may_get_overtime(job));
  if (job.named && has_time && ask_again(job, response)) return;
  if (response.outcome == Outcome::rejected && response.code == Errc::unavailable &&
      node_.now.monotonic < job.deadline) {
    if (!job.to.weak && is_cut_off(node_, job.partition))
      job.deadline = shortened(job.deadline, node_.now.monotonic);
    return park_or_hold(std::move(job));  // The request certainly had no effect.
  }
  if (job.unsure && response.outcome == Outcome::rejected && !tells_that_it_never_ran(response.code))
    return unsure_.answer_unknown(job);  // This attempt was rejected, but an earlier one may have counted.
  if (runs_script(job.request.op) && is_unknown_operation(response)) {
    response.code = Errc::unavailable;
    response.cause = cause::kNone;
    response.message =
        "the key's coordinator runs a version without scripts: upgrade " + node_.name_of(job.sent_to);
  }
  work_.out.reply(job.to, std::move(response));
  if (job.unsure) unsure_.note_decided(job);
}

// Returns true if the client must not get this response, for example because the increment will be retried.
bool Router::ask_again(Job& job, const Response& response) {
  known_.note_term(job.partition, response);
  if (response.outcome == Outcome::done) return false;
  // Only an elected coordinator names its epoch, so a higher epoch means that a successor is serving.
  const bool successor_cannot_tell =
      job.unsure && response.outcome == Outcome::unknown && response.epoch > job.request.id->epoch;
  if (successor_cannot_tell && unsure_.give_up_if_hopeless(job)) return true;
  if (response.outcome == Outcome::unknown || (job.unsure && may_pass(response.code))) {
    known_.note_named(job.partition, response.coordinator, false);
    partitions_.wake(job.partition);
    unsure_.wait(std::move(job));
    return true;
  }
  // A first attempt had no effect if its request id names the wrong epoch, so it is retried with a new id.
  if (response.code != Errc::behind || response.behind || job.unsure) return false;
  job.request.id.reset();
  job.named = false;
  if (!std::exchange(job.renamed, true)) window_of(channel_of(job)).note_awaited(node_.now.monotonic);
  park_or_hold(std::move(job));
  return true;
}

void Router::note_answered(const Channel& channel, uint64_t token) {
  const PartitionId partition = channel.first;
  if (!window_of(channel).note_answered(token)) return;
  take_returned();
  unsure_.retry(partition, [this](Job& job) { return place(job); });
  release_held();
  parked_.retry(partition, channel.second, [this](Job& job) { return place_again(job); });
}

void Router::release_held() {
  take_returned();
  if (unsure_.any_decided()) unsure_.release([this](Job&& job) { place_or_park(std::move(job)); });
}

void Router::on_peer_down(NodeNumber node) {
  known_.note_down(node);
  on_connection_lost(node);
}

void Router::on_disconnect(NodeNumber node) {
  if (canary("forward_passes_reconnect")) return;
  for (const uint64_t token : forwarded_.keys_where([node](const auto& job) { return job->sent_to == node; }))
    window_of(channel_of(**forwarded_.find(token))).give_up();
}

void Router::on_connection_lost(NodeNumber node) {
  shared_reads_.on_connection_lost(node);
  barriers_.on_connection_lost(node);
  give_up([node](const Job& job) { return job.sent_to == node; },
          "the connection to node " + node_.name_of(node) +
              " was lost while the write was in flight; it may have happened");
}

void Router::give_up(const std::function<bool(const Job&)>& which, std::string_view why) {
  std::vector<std::pair<uint64_t, Job>> jobs;  // with their tokens
  for (const uint64_t token : forwarded_.keys_where([&](const auto& job) { return which(*job); }))
    jobs.emplace_back(token, std::move(*forwarded_.take(token)));
  for (const auto& [token, job] : jobs)
    window_of(channel_of(job)).give_up();  // This must happen before any job is sent again.
  for (auto& [token, job] : jobs) {
    const Channel channel = channel_of(job);
    if (is_read(job.request.op)) {
      park_or_hold(std::move(job));
    } else if (job.named) {
      unsure_.wait(std::move(job));
    } else {
      respond(node_, work_, job.to, uncertain(Errc::unavailable, std::string(why)));
    }
    note_answered(channel, token);
  }
}

// -- Retries and timeouts

bool Router::may_resume_reads() const {
  const auto has_room = [this](NodeNumber via) {
    return !work_.answers.are_many(node_.now.monotonic, via, work_.out.bytes());
  };
  return std::ranges::any_of(paused_readers_, has_room) ||
         (replica_reads_.waits_for_replies() && has_room({}));
}

// There may be room for only some requests. The oldest requests go first, whatever their partition.
void Router::retry_parked() {
  paused_readers_.clear();
  items_retried_ = 0;
  take_returned();
  unsure_.retry([this](Job& job) { return place(job); });
  release_held();
  parked_.retry([this](Job& job) { return place_again(job); });
  if (cold_writes_.size() > 0)
    cold_writes_.release([this](Job&& job) {
      take_returned();  // Requests that a coordinator has handed back are older, so they are queued first.
      place_or_hold(std::move(job));
    });
  replica_reads_.retry();
  key_order_.release();
}

void Router::tick() {
  if (!node_.own.joining)
    agreement_due_ = std::min(agreement_due_, node_.now.monotonic + kFirstAgreementWithin);
  intake_.tick();
  unsure_.expire();
  replica_reads_.tick();
  shared_reads_.tick();
  barriers_.tick();
  key_order_.expire();
  retry_parked();
  parked_.expire();
  expire_forwarded();
  release_held();
}

void Router::expire_forwarded() {
  const Instant now = node_.now.monotonic;
  const Duration distance = node_.peers.distance(), grace = Duration::millis(200) + distance;
  // The coordinator replies by itself when the request times out. This later timeout covers lost replies.
  const auto is_overdue = [&](const Job& job) { return now >= job.deadline + grace; };
  give_up(
      [&](const Job& job) {
        // A refusal can overtake a large reply that is still on a slow link (rule 80).
        const ForwardWindow& window = window_of(channel_of(job));
        return (window.is_stuck(now, distance) &&
                window.is_stuck(now + distance - node_.peers.delay(node_.now, job.sent_to), distance)) ||
               (is_overdue(job) && unsure_.may_get_overtime(job));
      },
      "the node that was to coordinate the key does not answer, and another one takes over; the write may "
      "have happened");
  std::vector<std::pair<Channel, uint64_t>> answered;
  for (const uint64_t token : forwarded_.keys_where([&](const auto& job) { return is_overdue(*job); })) {
    const Job job = std::move(*forwarded_.take(token));
    const char* why = "the coordinator did not reply before the timeout";
    respond(node_, work_, job.to,
            is_read(job.request.op) ? rejected(Errc::timeout, why) : uncertain(Errc::timeout, why));
    if (job.unsure) unsure_.note_decided(job);
    answered.emplace_back(channel_of(job), token);
  }
  for (const auto& [channel, token] : answered) note_answered(channel, token);
}

}  // namespace atolldb::region
