#include "region/core/commit/retries.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/causality/floors.h"

namespace atolldb::region {

namespace {
// A request id's time comes from an earlier reply, so an id that is further in the future is invalid.
constexpr uint64_t kIdAheadMaxMs = uint64_t{24} * 3'600'000;
constexpr const char* kIdIsForgotten = "the request id is older than the ids that this node retains";

// Returns whether the dot may be a no-op that compaction of the version vector has filled in (rule 38). A
// request id can name such a dot if the id has outlasted its increment, on an old disk or in an aborted sync.
bool may_be_filler(const Partition& partition, const Dot& dot) {
  return crdt::is_beneath_floor(partition.data().clock(), dot.actor) && !canary("filler_was_counted");
}

// Returns whether every replica has reported its updates, and none has lost data since the id was made.
bool nobody_else_can_bring(const Term& term, const RequestId& id) {
  if (id.epoch == term.epoch) return true;
  uint64_t lost_epoch = term.partition.request_ids.lost_epoch();
  for (const Follower& follower : term.quorum.followers())
    lost_epoch = std::max(lost_epoch, follower.lost_epoch);
  return id.epoch < term.epoch && term.quorum.has_all_promises() && id.epoch.number > lost_epoch;
}

// Returns whether a replica that has left the ring may still deliver an earlier attempt of this increment
// (rule 41). That can happen long after the request id is forgotten, so the retry must not run.
bool may_have_left_the_ring(const Term& term, const Request& retry, const RequestId& id) {
  if (stage_of(id.epoch) == stage_of(term.epoch) || canary("weak_retry_in_new_ring")) return false;
  if (write_quorum(retry) != 0) return write_quorum(retry) == 1;
  const NodeState& node = term.node;
  const auto acknowledges_alone = [&node](const topology::Topology& file) {
    if (!topology::has_region(file, node.region)) return false;
    const topology::Region& home = file.region(node.region);
    return home.w == 1 && home.r < home.n;
  };
  return acknowledges_alone(node.topology) ||
         (node.revision.moves() && acknowledges_alone(node.revision.other));
}

IdDecision refuse_id(Outcome outcome, Errc code, const char* message) {
  Response response = rejected(code, message);
  response.outcome = outcome;
  return {.refusal = std::move(response)};
}
}  // namespace

bool can_tell(const Term& term, const RequestId& id) {
  const Partition& partition = term.partition;
  if (const auto dot = partition.request_ids.find(RequestIds::encode(id)))
    return partition.data().clock().contains(*dot) && !may_be_filler(partition, *dot);
  return id.made_ms > partition.request_ids.forgotten_ms() && nobody_else_can_bring(term, id);
}

// A first attempt was sent only once and has arrived here, so it has certainly not run anywhere else. For a
// retry, an earlier attempt may have run on any replica.
IdDecision decide_by_id(const Term& term, const Request& request, BytesView encoded_id) {
  if (!request.id || !takes_request_id(request.op))
    return refuse_id(Outcome::rejected, Errc::invalid, "only increments take a request id");
  const RequestId& id = *request.id;
  const Partition& partition = term.partition;
  const bool is_first = request.attempt <= 1;
  const Outcome if_unsure = is_first ? Outcome::rejected : Outcome::unknown;
  // A client's topology file omits removed regions, so its region id may be wrong. The epoch's node is used.
  const RegionId named = term.node.region_of(id.epoch.node);
  const RegionId origin = named == topology::kNoRegion ? id.region : named;
  if (origin != term.node.region && !canary("request_id_of_elsewhere"))
    return refuse_id(
        if_unsure, Errc::behind,
        "the request id was made in another region: only that region can tell whether it was counted");
  if (const auto dot = partition.request_ids.find(encoded_id)) {
    if (!partition.data().clock().contains(*dot))  // A sync has brought the id, but not yet its increment.
      return refuse_id(Outcome::unknown, Errc::unavailable,
                       "the increment was counted, and this replica is still fetching it: try again soon");
    if (may_be_filler(partition, *dot)) return refuse_id(Outcome::unknown, Errc::behind, kIdIsForgotten);
    return {.counted = dot};
  }
  if (id.made_ms > term.replies.present_ms() + kIdAheadMaxMs)
    return refuse_id(Outcome::rejected, Errc::invalid,
                     "the request id contains a timestamp that no node of this region has issued");
  if (id.made_ms <= partition.request_ids.forgotten_ms())
    return refuse_id(if_unsure, Errc::behind, kIdIsForgotten);
  if (id.epoch == term.epoch || (!term.active && canary("lone_id_of_any_epoch"))) return {};
  if (is_first)
    return refuse_id(Outcome::rejected, Errc::behind,
                     "the partition has a new coordinator: make a new request id");
  if (canary("retry_runs_early")) return {};
  if (!nobody_else_can_bring(term, id))
    return refuse_id(
        Outcome::unknown, Errc::unavailable,
        "not every replica has reported since the request id was made: whether it was counted is "
        "not known yet");
  if (may_have_left_the_ring(term, request, id))
    return refuse_id(
        Outcome::unknown, Errc::unavailable,
        "the key's replicas have changed since the first attempt: a former replica may have counted "
        "the increment with W = 1, and would then hand it off");
  return {};
}

// -- Guarded writes and inquiries

uint64_t time_for_receipts(const Term& term) {
  const uint64_t now_ms = term.next_stamp().wall_ms();
  return std::max(now_ms, term.replies.present_ms());
}

// Forgetting an id from the future would make the ids of the present count as forgotten, too.
std::optional<Response> check_receipt_id(const Term& term, const Request& request) {
  constexpr uint64_t kWriteAheadMaxMs = 2'000;
  const RequestId id = request.id.value_or(RequestId());
  if (is_inquiry(request) ? request.op != Op::srem || !request.args.empty()
                          : !should_guard(request, Guarding::all))
    return rejected(Errc::invalid, "this operation takes no such request id");
  if (const RegionId origin = term.node.region_of(id.epoch.node);
      origin != term.node.region && origin != topology::kNoRegion)
    return rejected(Errc::invalid, "the request id was made in another region");
  if (id.made_ms > time_for_receipts(term) + (is_inquiry(request) ? kIdAheadMaxMs : kWriteAheadMaxMs))
    return rejected(Errc::behind, "the request id is ahead of the partition's time; make a new request id");
  if (may_be_cancelled(term, request)) return rejected(Errc::behind, kIdMayBeCancelled);
  return std::nullopt;
}

bool may_be_cancelled(const Term& term, const Request& request) {
  if (!request.id || !is_guarded(request) || canary("cancelled_write_runs")) return false;
  const RequestIds& ids = term.partition.request_ids;
  return request.id->made_ms <= std::max(ids.forgotten_ms(), ids.receipts.forgotten().cancelled_ms) ||
         ids.receipts.is_cancelled(request);
}

// An earlier cancellation proves nothing, because it may have arrived late, after the write had committed.
IdDecision decide_inquiry(const Term& term, const Request& inquiry, Response& response) {
  const RequestIds& ids = term.partition.request_ids;
  if (const auto receipt = ids.receipts.find(inquiry)) {
    if (!term.partition.data().clock().contains(receipt->dot))
      return refuse_id(Outcome::unknown, Errc::unavailable, "this replica is still fetching the write");
    if (receipt->reply.empty())
      return refuse_id(
          Outcome::unknown, Errc::too_large,
          "the write has taken effect, but its reply was lost in a failover and was too large to be kept");
    response = {.found = true, .value = receipt->reply};
    return {.counted = receipt->dot};
  }
  const uint64_t forgotten_ms = std::max(ids.forgotten_ms(), ids.receipts.forgotten().any_ms);
  if (inquiry.id && inquiry.id->made_ms <= forgotten_ms && !canary("forgotten_receipt_cancels"))
    return refuse_id(Outcome::unknown, Errc::behind,
                     "the write is older than the replies that its replicas have kept; it may have happened");
  return {};
}

}  // namespace atolldb::region
