// Implements the dispatch of each request to the part of the coordinator that executes it.

#include <utility>

#include "crdt/base/canary.h"
#include "crdt/causality/restrict.h"
#include "crdt/encoding/codec.h"
#include "crdt/replica/extent_layers.h"
#include "region/core/commit/retries.h"
#include "region/core/coordinator/coordinator.h"
#include "region/core/operations/checked_write.h"
#include "region/core/operations/conditions.h"
#include "region/core/operations/reads.h"
#include "region/core/scheduler/older/move_steps.h"
#include "region/core/scheduler/watch_tokens.h"
#include "region/request/dispatch.h"

namespace atolldb::region {

// Handles the operations that region/request/operations.def assigns to the site `coordinator`. An operation
// marked as a query runs at once. Any other first waits until this region has what its session has seen.
struct Coordinator::Handlers {
  void call() const { call_member_handler<OpSite::coordinator>(request.op, *this); }

  void reply_with_route() const { self.term_.replies.send(to, Response{}); }
  void queue_for_draft() const { self.scheduler_.take(request, to, deadline); }
  void send_kept_replies() const {
    Term& term = self.term_;
    std::optional<Response> portion = term.work.kept_replies.take_portion(request, term.now());
    term.replies.send(
        to, portion ? std::move(*portion)
                    : rejected(Errc::not_found,
                               "the key has got another coordinator, or the client has read too slowly"));
  }
  void watch() const {
    if (self.scheduler_.take(request, to, deadline)) return;
    self.term_.raise_to_seen(request);
    answer_watch(self.term_, self.reads_, request, to, deadline);
  }
  void settle() const {
    if (self.scheduler_.cuts().delay_apply(request, to, deadline)) return;
    const auto admit = [this](BytesView update) { return self.incoming_.enter({{}, {}, update}); };
    self.scheduler_.records().settle(request, to, deadline, std::cref(admit));
    self.scheduler_.run_released();
  }
  // Without a request id, the sender could not learn the outcome if this node failed.
  void pass_to_port() const {
    if (!is_guarded(request)) return self.term_.replies.send(to, Response{});
    self.term_.work.forwarded_transactions.push_back({to, request});
  }
  void track() const { answer_poll(self.term_, self.reads_, request, to, deadline); }
  void read_frontier() const;

  Coordinator& self;
  const Request& request;
  const ReplyTo& to;
  Instant deadline;
};

// The vector includes the updates that are not committed under this epoch, because an earlier coordinator may
// have acknowledged them. It is confirmed like any read, because a later coordinator may have (rule 57).
void Coordinator::Handlers::read_frontier() const {
  self.replicator_.lane().release();
  self.term_.note_need_of_all();
  const Term& term = self.term_;
  term.work.effects.for_streams().awaited = true;
  crdt::DotSet dots = term.partition.data().clock();
  for (const auto& [dot, pending] : term.partition.conditional.pending()) dots.insert(dot);
  for (const Dot& dot : term.reserved_dots) dots.insert(dot);
  if (canary("frontier_of_committed")) dots = term.partition.commits.committed();
  if (!request.value.empty()) {
    crdt::Reader reader(request.value);
    dots = crdt::read_dot_set(reader);
    if (!reader.done()) return term.replies.reject(to, Errc::invalid, "the value is not a version vector");
  }
  Response response;
  {
    crdt::Writer writer(response.value);
    crdt::write(writer, dots);
  }
  response.number = term.quorum.count_holders(crdt::restrict_to(
      dots, [&](const Actor& actor) { return term.node.region_of(actor.node) == term.node.region; }));
  if (canary("frontier_of_deposed")) return term.replies.send(to, std::move(response));
  self.reads_.answer(request, to, deadline, std::move(response));
}

void Coordinator::execute(const Request& request, const ReplyTo& to, Instant deadline) {
  ensure(term_.active || to.weak, "only weak writes come to a candidate");
  if (const OpInfo& info = info_of(request.op);
      info.effect == OpEffect::query && info.site == OpSite::coordinator)
    return Handlers{*this, request, to, deadline}.call();
  const uint32_t n = term_.quorum.members().n();
  if (request.r > n || write_quorum(request) > n)
    return term_.replies.reject(to, Errc::invalid,
                                "r=" + std::to_string(request.r) +
                                    " w=" + std::to_string(write_quorum(request)) +
                                    " was asked for, but a key has " + std::to_string(n) + " replicas");
  if (has_condition(request) && runs_on_draft(request.op))
    return term_.replies.send(to, rejected(takes_no_condition(request.op)));
  if (has_record_shape(request.key))
    if (const Status placed = check_not_displaced(term_.partition.data(), request.key); !placed)
      return term_.replies.send(to, rejected(placed.error()));
  if (has_receipt_id(request))
    if (auto refusal = check_receipt_id(term_, request)) return term_.replies.send(to, std::move(*refusal));
  if (!request.seen.empty() && session_waits_.hold(request, to, deadline)) return;
  perform(request, to, deadline);
}

// Requires: this region has all that the request's session has seen, or the session accepts stale data.
void Coordinator::perform(const Request& request, const ReplyTo& to, Instant deadline) {
  // If an earlier request of the same sender has been sent back meanwhile, this request must not overtake it.
  const RefusedForwards& refused = term_.work.out.refused_forwards();
  if (canary("waiting_forward_sent_back") ? refused.overtakes(to) : refused.overtakes_after_wait(to))
    return term_.replies.reject(to, Errc::unavailable, kWouldOvertake);
  if (info_of(request.op).site == OpSite::coordinator) return Handlers{*this, request, to, deadline}.call();
  scheduler_.cuts().close_due_cuts();
  if (to.weak && write_without_quorum(request, to, deadline)) return;
  if (scheduler_.take(request, to, deadline)) return;
  if (!request.seen.empty()) term_.raise_to_seen(request);
  if (step_of(request) != MoveStep::none)
    return MoveSteps{term_, scheduler_, reads_, writes_}.perform(request, to, deadline);
  if (!reads_key(request.op)) return writes_.write(request, to, deadline);
  if (term_.now() > deadline && !canary("reply_built_after_timeout"))
    return term_.replies.reject(to, Errc::timeout,
                                "the request timed out while it waited at its coordinator");
  if (request.op == Op::changes) return scheduler_.cuts().read(request, to, deadline);
  Response response = execute_read(term_.node, term_.partition, request);
  if (term_.is_damaged()) return term_.replies.send(to, std::move(response));
  reads_.mark_if_behind(request, response);
  reads_.answer(request, to, deadline, std::move(response));
}

void Coordinator::serve() {
  answers_.serve();
  if (!term_.active) return;
  if (!scheduler_.waits().empty()) scheduler_.run_ready();
  watermarks_->complete();
}

void Coordinator::resign(const char* why) {
  replicator_.lane().release();
  answers_.resign(why);
  scheduler_.expire(Errc::unavailable, why, Instant::never());
  session_waits_.return_all();
}

bool Coordinator::is_in_use(KeyView key) const {
  const KeyLocks& locks = scheduler_.waits().locks();
  const Partition& partition = term_.partition;
  return locks.is_in_use(key) || partition.conditional.waits_for(key) ||
         partition.conditional.has_inherited(key) || partition.data().is_half_merged(key);
}

uint64_t Coordinator::remove_expired(KeyView key, uint64_t covered_ms) {
  constexpr uint64_t kLookAgainMs = 1'000;
  if (!is_in_use(key)) return writes_.remove_expired(key, covered_ms);
  // A busy string nearly always has a pending write, and needs its folds most.
  const KeyLocks& locks = scheduler_.waits().locks();
  const Partition& partition = term_.partition;
  const bool collects = !locks.is_in_use(key) && !partition.conditional.has_inherited(key) &&
                        !partition.data().is_half_merged(key) &&
                        !crdt::marks_of({partition.data(), key}).empty();
  const uint64_t later_ms = term_.next_stamp().wall_ms() + kLookAgainMs;
  if (!collects) return later_ms;
  // The time is rounded like that of the marks, so that the key keeps one entry in the expiry index.
  return writes_.collect_layers(key, covered_ms) ? covered_ms : later_ms - later_ms % kLookAgainMs;
}

// -- Sessions

void Coordinator::resume_sessions() {
  if (!term_.active || deposed() || term_.partition.staging.is_merging()) return;
  Effects& effects = term_.work.effects;
  const size_t returned = effects.given_back();
  for (SessionWaits::Waiter& waiter : session_waits_.take_ready()) {
    if (effects.given_back() == returned)
      perform(waiter.request, waiter.to, waiter.deadline);
    else  // An earlier request found no room and went back to the router, so this one must not overtake it.
      effects.give_back(std::move(waiter.to), std::move(waiter.request), waiter.deadline);
  }
}

void Coordinator::on_covered() {
  // With the feature, ReceivedWatermarks tells the followers of all partitions at once.
  if (term_.node.compatibility.allows(Feature::node_watermarks))
    term_.work.sessions.note_untold(term_.partition.id);
  else
    progress_.note_covered();
  resume_sessions();
}

bool Coordinator::want_watermark(crdt::Hlc at_least, bool entered) {
  return !term_.active || deposed() || watermarks_->want(at_least, entered);
}

// -- Weak writes that lack a quorum

// An election that can succeed ends quickly, so weak writes bypass only one that is slow or cannot succeed.
bool Coordinator::takes_lone_writes() const {
  return weak_.are_allowed() && (has_lone_clients_ || is_late() || !term_.quorum.may_get_promises());
}

// Runs or queues a weak write that lacks a quorum. The write may pass the key's ordinary writes, which wait
// for the quorum. Returns false if the request has to take the ordinary path.
bool Coordinator::write_without_quorum(const Request& request, const ReplyTo& to, Instant deadline) {
  if (!weak_.lacks_quorum_for(request) || weak_.acked_by(request) == Acked::by_quorum) return false;
  has_lone_clients_ = true;
  // The age of request ids is judged by the partition's timestamp, which is stale after an idle period.
  if (!term_.active) term_.partition.raise_stamp(term_.next_stamp());
  if (scheduler_.waits().lets_weak_pass(request))
    writes_.write(request, to, deadline);
  else
    scheduler_.waits().hold_until_quorum(request, to, deadline);
  return true;
}

// Continues the weak writes that began to wait for a quorum which has since become unreachable.
void Coordinator::resume_weak_writes() {
  if ((answers_.empty() && scheduler_.waits().empty()) || term_.partition.staging.is_merging() ||
      !term_.node.store.has_reserve() || !weak_.are_allowed())
    return;
  weak_.hint_late_writes();
  if (term_.active && term_.quorum.reaches(term_.quorum.members().n())) return;
  Effects& effects = term_.work.effects;
  const size_t returned = effects.given_back();
  const auto lacks_quorum = [this](const Request& request) { return weak_.lacks_quorum_for(request); };
  for (KeyWaits::Waiter& waiter : scheduler_.waits().take_weak(lacks_quorum)) {
    if (effects.given_back() == returned)
      execute(waiter.request, waiter.to, waiter.deadline);
    else  // An earlier write found no room and went back to the router, so this one must not overtake it.
      effects.give_back(std::move(waiter.to), std::move(waiter.request), waiter.deadline);
  }
}

}  // namespace atolldb::region
