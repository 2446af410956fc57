#include "region/core/routing/job.h"

#include <algorithm>
#include <utility>

#include "crdt/base/ensure.h"
#include "region/core/operations/dump_step.h"
#include "region/core/operations/reads.h"
#include "region/core/operations/replies.h"
#include "region/request/arguments.h"
#include "region/request/request_tracking.h"
#include "region/request/request_transaction.h"
#include "region/request/versioned.h"

namespace atolldb::region {

namespace {
constexpr size_t kRequestBytes = 8, kDoorBytes = 1;
constexpr size_t kWaitingJobBytesMax = 64u << 20;  // The limit applies to the whole node.

// A pipeline within one group travels as one request that declares its keys, as scripts and transactions do.
bool prefetch_declared_keys(const NodeState& node, const Job& job) {
  constexpr size_t kFetchedKeysMax = 512, kKeyListBytesMax = 64U << 10;  // Each retry parses the list again.
  const Request& request = job.request;
  if (!uses_group(request) || request.args[group_args_from(request) + 1].size() > kKeyListBytesMax)
    return false;
  const std::vector<DeclaredKey> keys = declared_keys_of(request);
  bool waits = false;
  for (size_t i = 0; i < keys.size() && i < kFetchedKeysMax; ++i)
    if (node.topology.placement.contains(scope_of(request), keys[i].key))
      waits |= prefetch_rows(node, node.topology.placement.place_in(job.partition, keys[i].key));
  return waits;
}

// A poll reads the expiry times of the keys that it registers (rule 86).
[[gnu::noinline]] bool prefetch_polled_keys(const NodeState& node, const Job& job) {
  const auto poll = decode_versioned<TrackingPoll>(kTrackingVersion, job.request.value, "a poll");
  if (!poll || poll->keys.size() > kPolledKeysMax) return false;
  bool waits = false;
  for (const Key& key : poll->keys) waits |= prefetch_rows(node, node.topology.placement.place(key));
  return waits;
}

storage::ScanStep step_of_keys(const NodeState& node, const Job& job) {
  // A short page also passes the keys of other databases.
  constexpr size_t kListedKeysMin = 64, kListedKeysMax = 512, kPassedPerListedKey = 4;
  const auto hash = place_of(job.request);
  if (!hash) return {};
  const uint64_t first = node.topology.placement.first_hash(raw(job.partition));
  const bool is_first = *hash - first < kCursorStep;
  const size_t listed = arg::PageKeys::of(job.request);
  return step_over_keys({job.partition, is_first ? first : *hash},
                        listed == 0
                            ? kListedKeysMax
                            : std::clamp(kPassedPerListedKey * listed, kListedKeysMin, kListedKeysMax));
}

[[gnu::noinline]] bool prefetch_page(const NodeState& node, const Job& job) {
  storage::ScanStep step =
      job.request.op == Op::keys ? step_of_keys(node, job) : step_of_dump(node, job.partition, job.request);
  return !step.ranges.empty() && node.store.read_ahead(std::move(step));
}

// A SET that neither returns the old value nor keeps its TTL usually takes the fast path.
storage::Detail detail_for(const Request& request) {
  const bool replaces = request.op == Op::set && !request.want_old &&
                        (request.expiry.kind == Expiry::Kind::none || request.expiry.gives_deadline());
  return replaces || request.op == Op::type ? storage::Detail::summaries : storage::Detail::rows;
}
}  // namespace

// The client ids of one connection's requests differ only in their last eight bytes (resp_server.h). Requests
// with shorter ids need not keep any order.
bool is_ordered(const Job& job) {
  return job.to.token == 0 && job.to.client.size() > kDoorBytes + kRequestBytes;
}

KeyPlace locate_request(const Placement& placement, const Request& request) {
  const bool by_cursor = has_trait(request.op, op_table::kByCursor) ||
                         (has_trait(request.op, op_table::kByCursorWithoutKey) && request.key.empty());
  if (!by_cursor) return placement.place(request.key);
  const auto hash = place_of(request);
  return {placement.partition_of(hash ? *hash : 0), 0};
}

Job job_of(const Placement& placement, Effects::Returned&& returned) {
  const KeyPlace place = locate_request(placement, returned.request);
  return {.to = std::move(returned.to),
          .request = std::move(returned.request),
          .deadline = returned.deadline,
          .partition = place.partition,
          .key_hash = place.hash};
}

ConnectionKey connection_key(const Job& job) {
  const Bytes& name = job.to.client;
  return {is_ordered(job) ? name.substr(0, name.size() - kRequestBytes) : Bytes(), job.request.key};
}

uint64_t connection_of(const Job& job) {
  return std::hash<BytesView>()(BytesView(job.to.client).substr(0, job.to.client.size() - kRequestBytes));
}

uint64_t line_of(const Job& job) {
  const uint64_t of_key = job.key_hash + 2 * uint64_t{job.request.key.database()};
  return (connection_of(job) + of_key) | 1;
}

// Further keys are hashed only once the request has had to wait, so they cost nothing while data is in
// memory.
bool prefetch_rows(const NodeState& node, const Job& job) {
  if (is_scan(job.request)) return prefetch_page(node, job);
  if (job.key_hash == 0) return job.request.op == Op::track && prefetch_polled_keys(node, job);
  const bool waits = prefetch_rows(node, KeyPlace{job.partition, job.key_hash}, detail_for(job.request));
  if (!waits && job.parked_for != Placed::on_disk) return false;
  return prefetch_declared_keys(node, job) || waits;
}

bool awaits_protection(const NodeState& node) {
  const Protection& protection = node.configurations.protection();
  return protection.refuses_clients() || (node.own.joining && protection.is_unproven());
}

void respond(const NodeState& node, Work& work, const ReplyTo& to, Response&& response) {
  response.node = node.self;
  work.out.reply(to, std::move(response));
}

void reject(const NodeState& node, Work& work, const ReplyTo& to, Errc code, std::string message,
            NodeNumber coordinator) {
  Response response = rejected(code, std::move(message));
  response.coordinator = coordinator;
  respond(node, work, to, std::move(response));
}

bool admit_waiting(const NodeState& node, Work& work, const Job& job) {
  const size_t bytes = bytes_of(job.request);
  if (work.load.parked_bytes + bytes > kWaitingJobBytesMax) {
    reject(node, work, job.to, Errc::busy, "this node has too many requests in flight; try again soon");
    return false;
  }
  work.load.parked_bytes += bytes;
  return true;
}

void forget_waiting(Work& work, const Job& job) {
  const size_t bytes = bytes_of(job.request);
  ensure(work.load.parked_bytes >= bytes, "a request waits until it is forgotten, and is forgotten once");
  work.load.parked_bytes -= bytes;
}

}  // namespace atolldb::region
