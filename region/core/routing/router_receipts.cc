// Implements the router's part of rule 46: it guards the writes of the Redis and HTTP ports, and inquires
// about those whose replies are lost. The C++ library does both for its own writes.

#include <memory>
#include <utility>

#include "region/core/commit/retries.h"
#include "region/core/routing/inquiries.h"
#include "region/core/routing/router.h"
#include "region/core/routing/ways.h"
#include "region/core/state/patience.h"
#include "region/request/request_codec.h"
#include "region/request/request_move.h"
#include "region/request/write_checks.h"

namespace atolldb::region {

Guarding Router::guarding_for(const Job& job) const {
  return job.request.by_user && !job.to.weak ? guarding_of(node_) : Guarding::nothing;
}

namespace {
// A record needs a quorum, so a weak write gets none. Trying the quorum first would not do: if that quorum
// has just been lost, the undecided write blocks all weak writes of its key.
bool stays_weak(const NodeState& node, const Request& checked) {
  if (!has_weak_quorums(node, checked) || checked.forwarded || arg::WantsContext::of(checked)) return false;
  const auto checks = decode_checks(checked.args.front());
  if (!checks || checks->is_command || checks->preconditions.any()) return false;
  auto writes = decode_requests(checked.value);
  if (!writes || writes->size() != 1) return false;
  writes->front().seen = checked.seen;
  return way_of(node, writes->front()) == Way::weak_write;
}
}  // namespace

// Errc::version tells the HTTP port to write without a reply record (rule 58). A node that is still joining
// cannot know whether the cluster is being upgraded.
std::optional<Error> Router::refusal_of_checks(const Request& request) const {
  if (stays_weak(node_, request)) return Error{Errc::version, "a weak write has no reply record"};
  if (node_.compatibility.has_agreed_on(Feature::checked_writes)) return std::nullopt;
  const bool is_upgrading = node_.compatibility.has_agreed() && !node_.own.joining && !request.forwarded;
  return Error{is_upgrading ? cause::kNeedsUpgrade : cause::kNeedsOperator,
               node_.why_not_agreed("idempotency keys, entity tags and the contexts of writes can be used")};
}

// Returns whether repeating the request would break the order of its pipeline. Only the renewals of its own
// hold can follow a write of an SMOVE.
bool Router::is_overtaken(const Job& job) const {
  return !job.unsure && (is_read(job.request.op) || guarding_for(job) != Guarding::nothing) &&
         move_step_of(job.request) != MoveStep::finish && work_.out.is_overtaken(job.to);
}

void Router::guard(Job& job, uint64_t made_ms) {
  job.request.id = make_receipt_id(node_.region, node_.self, made_ms, work_.prng.next());
  job.request.attempt = 1;
  job.named = true;
}

// The job lives until its reply, so that it can follow the partition if the local coordinator is deposed.
void Router::execute_and_keep(Job&& job, Coordinator& coordinator) {
  if (!job.request.id && should_guard(job.request, guarding_for(job)))
    guard(job, time_for_receipts(coordinator.term()));
  ReplyTo to = job.to;
  to.inquires = job.unsure;
  to.job = std::make_shared<Job>(std::move(job));
  if (!to.inquires) return coordinator.execute(to.job->request, to, to.job->deadline);
  coordinator.execute(routed_inquiry_about(to.job->request), to, to.job->deadline);
}

// A cancelled write waits until all open writes of its connection and key are decided, and then goes on with
// the other waiting requests, in their original order.
void Router::heard_inquiry(Job&& job, Response&& response) {
  known_.note_term(job.partition, response);
  if (!ends_inquiry(response)) {
    known_.note_named(job.partition, response.coordinator, false);
    partitions_.wake(job.partition);
    return unsure_.wait(std::move(job));
  }
  unsure_.note_decided(job);
  if (auto reply = reply_from_inquiry(std::move(response))) return work_.out.reply(job.to, std::move(*reply));
  job.unsure = false;
  job.tries = 0;
  job.request.attempt = 1;
  park_or_hold(std::move(job));
}

}  // namespace atolldb::region
