#pragma once
// The health of a node, as the node itself judges it (rule 109 of docs/internals/replication.md). Only
// node::Readiness computes the health. Heartbeats, the client ports, the metrics and the status repeat it.
// No state refuses a command on data.

#include <bit>
#include <cstdint>
#include <optional>
#include <string_view>
#include <type_traits>

namespace atolldb::region {

struct Response;

// The numbers of both enumerations travel between nodes and to clients, so they must not change.
enum class HealthState : uint8_t {
  serving = 0,
  avoid = 1,      // Other nodes are a better choice, but the node's region need not be left.
  returning = 2,  // The node's region is catching up after an outage, so it may serve old data.
  down = 3,       // The node cannot reach a quorum.
};

enum class HealthReason : uint8_t {
  none = 0,
  // The reasons for `avoid`
  stopping = 1,  // The node is stopping, or is leaving the cluster.
  joining = 2,   // The node is not a voting member yet, or its region has not opened.
  unprotected = 3,
  replica_behind = 4,  // The node is catching up with the other replicas of its region.
  partitions_unserved = 5,
  disk_hung = 6,
  certificate_expired = 7,
  slow_links = 13,
  // The reasons for `returning`
  listening = 8,  // The node does not know yet whether its region has missed writes.
  region_behind = 9,
  unstable = 10,  // The region has had outages in quick succession, and waits before it returns.
  // The reasons for `down`
  no_quorum = 11,
  partial_quorum = 12,  // Some requests have no quorum, and another region is serving.
};

// The setting `ping` says which PINGs of Redis clients fail while a node is `returning` or `down`.
enum class PingMode : uint8_t {
  checks,  // Only the PINGs of health checks fail (region/resp/dispatch/ping_check.h).
  strict,  // Every PING fails.
  always,  // No PING fails.
};

// The part of a node's health that its heartbeats carry. A node before format 17 sends nothing, which reads
// as the default value.
struct HealthSigns {
  HealthState state = HealthState::serving;
  HealthReason reason = HealthReason::none;
  // These faults are reported even while the node stays `serving` because no other node is healthier.
  bool has_hung_disk = false;
  bool has_expired_certificate = false;
  bool lacks_quorums = false;   // At least one partition of the region has no quorum.
  bool is_provisional = false;  // The region may still lack writes that it has missed (node::ReturnGate).
  // A returning or provisional node hears no serving node in these regions (wan::Shipments::bit_of()), so it
  // asks the serving regions to pass on their writes.
  uint16_t absent_regions = 0;

  bool is_ready() const { return state == HealthState::serving; }
  // Returns whether applications should use another region.
  bool is_out() const { return state == HealthState::returning || state == HealthState::down; }
  // Every frame and every output needs this comparison, so it compares one word.
  bool operator==(const HealthSigns& other) const {
    return std::bit_cast<uint64_t>(*this) == std::bit_cast<uint64_t>(other);
  }
};
static_assert(std::has_unique_object_representations_v<HealthSigns>);

// A node's health as the reply to Op::ping gives it.
struct HealthReport {
  HealthState state = HealthState::serving;
  HealthReason reason = HealthReason::none;
  // The node's region lags this far behind the serving regions, beyond the round trip. The lag is 0 if no
  // other region is serving, and is absent while a serving region has not reported it.
  std::optional<uint64_t> lag_ms = 0;
  uint64_t return_wait_ms = 0;  // A region stays `returning` for at most this time.
};

// Programs read these names in INFO, the metrics and JSON. A value of a later version is named "unknown".
std::string_view name_of(HealthState state);
std::string_view name_of(HealthReason reason);
// Returns a phrase for people, such as "its disk has not synced the log for 5 s".
std::string_view describe(HealthReason reason);

void put_health(const HealthReport& health, Response& pong);
// Returns nothing if the node is older than version 0.8.
std::optional<HealthReport> find_health(const Response& pong);

}  // namespace atolldb::region
