#pragma once
// A client's request on its way to the coordinator of its partition, and what the parts of Router share.

#include <string>
#include <utility>

#include "region/core/state/node_state.h"
#include "region/core/state/prefetch.h"
#include "region/core/state/reply_to.h"
#include "region/request/request.h"

namespace atolldb::region {

// Whether a request has left the router, or why it has to wait.
enum class Placed : uint8_t {
  yes,
  nobody,        // no coordinator takes it now
  no_room,       // a checkpoint has to make room for writes
  answers,       // large answers have to leave first
  on_disk,       // the key's rows are being fetched from the disk
  scan_on_disk,  // the rows of a scan's page are being fetched from the disk
  next_turn,     // other clients have their turn first
};

struct Job {
  ReplyTo to;
  Request request;
  Instant deadline;
  PartitionId partition{};
  uint64_t key_hash = 0;  // 0: the request is not about one key
  NodeNumber sent_to{};
  Placed parked_for = Placed::nobody;    // of the first request of a lane (ParkedRequests)
  Instant refuse_at = Instant::never();  // unless large answers have left by then
  // For writes: this node has made the request id; it has made a second one; an attempt may have taken
  // effect.
  bool named = false, renamed = false, unsure = false;
  bool is_repeated = false;   // The request has come back, so later requests may have overtaken it.
  bool has_overtime = false;  // The timeout has been renewed for an inquiry.
  bool has_prefetch = false;  // ParkedRequests has asked the store for the key's rows.
  uint32_t tries = 0;
  uint32_t returns = 0;  // how often other nodes have sent it back
  Instant again;         // when the next attempt is due
};

// Returns the request's partition and key hash. The hash is 0 for a request that is routed by its cursor.
KeyPlace locate_request(const Placement& placement, const Request& request);
// Returns the job for a request that a coordinator has handed back.
Job job_of(const Placement& placement, Effects::Returned&& returned);

// The connection and the key of a request. Requests that have both in common are carried out in their order.
using ConnectionKey = std::pair<Bytes, Key>;
ConnectionKey connection_key(const Job& job);
// Returns a hash of connection_key() that is not 0. Requires: is_ordered().
uint64_t line_of(const Job& job);
// Whether the connection expects an order. Requests of HTTP and of other nodes have none.
bool is_ordered(const Job& job);
// Returns a hash of the connection. Requires: is_ordered().
uint64_t connection_of(const Job& job);

// Returns whether the request walks over a page of its partition's rows.
inline bool is_scan(const Request& request) { return request.op == Op::keys || request.op == Op::dump; }
// Returns true while the request should wait for the rows of its keys (prefetch.h), or of its page.
bool prefetch_rows(const NodeState& node, const Job& job);
inline constexpr const char* kTimedOutOnDisk =
    "the request timed out while this node was reading from its disk; try again soon";

// Returns whether the requests of this node's own clients have to wait for the security check (protection.h).
// A starting node accepts requests before its peers have told it which protections the cluster requires.
bool awaits_protection(const NodeState& node);

// Sends the response in this node's name.
void respond(const NodeState& node, Work& work, const ReplyTo& to, Response&& response);
// Answers that nothing has happened.
void reject(const NodeState& node, Work& work, const ReplyTo& to, Errc code, std::string message,
            NodeNumber coordinator = {});

// Accounts for a request that has to wait. False: too many bytes wait already, and it was rejected.
bool admit_waiting(const NodeState& node, Work& work, const Job& job);
void forget_waiting(Work& work, const Job& job);

}  // namespace atolldb::region
