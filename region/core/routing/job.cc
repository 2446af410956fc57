#include "region/core/routing/job.h"

#include <utility>

#include "crdt/base/ensure.h"
#include "crdt/rows/row_key.h"

namespace atolldb::region {

namespace {
constexpr size_t kRequestBytes = 8, kDoorBytes = 1;
constexpr size_t kWaitingJobBytesMax = 64u << 20;  // of a node
}  // namespace

// Doors give the requests of a connection names that differ in the last eight bytes only (resp_server.h).
// Shorter names belong to requests that have no order among themselves.
bool is_ordered(const Job& job) {
  return job.to.token == 0 && job.to.client.size() > kDoorBytes + kRequestBytes;
}

ConnectionKey connection_key(const Job& job) {
  const Bytes& name = job.to.client;
  return {is_ordered(job) ? name.substr(0, name.size() - kRequestBytes) : Bytes(), job.request.key};
}

bool prefetch_rows(const NodeState& node, const Job& job) {
  if (job.key_hash == 0) return false;
  const auto head = crdt::key_head({job.partition, job.key_hash});
  static_assert(head.size() == storage::kKeyHeadBytes);
  return node.store.prefetch({head.data(), head.size()});
}

void reject(const NodeState& node, Work& work, const ReplyTo& to, Errc code, std::string message,
            NodeNumber coordinator) {
  Response response;
  response.outcome = Outcome::rejected;
  response.code = code;
  response.message = std::move(message);
  response.node = node.self;
  response.coordinator = coordinator;
  work.out.reply(to, std::move(response));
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
