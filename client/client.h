#pragma once
// The locality-aware client knows the rings and the distances to regions. It sends each request directly to
// the key's coordinator, and retries a request if that is safe (docs/reference/client.md).
//
//   auto client = Client::open("topology.toml", {.region = "eu"});
//   auto sum = (*client)->add("visits", 1);
//   if (sum.unknown()) ...   // Only in this case is it uncertain whether the visit was counted.
//
// Each client does all its work on one background thread, which also runs the callbacks of asynchronous calls
// (caller.h). The requests that one round of responses triggers are sent as one frame per node.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "client/caller.h"
#include "client/failover.h"
#include "client/reply.h"
#include "client/statistics.h"
#include "client/target.h"
#include "crdt/base/result.h"
#include "region/request/request.h"
#include "topology/topology.h"

namespace atolldb::client {

struct Options {
  std::string region = {};            // the home region; empty: the nearest by ping
  bool any_region = false;            // While the home region cannot serve, use the next nearest one.
  std::string node = {};              // ask this node only; then `region` is its region
  bool wait_for_nodes = true;         // If false, a call is rejected at once when no node can be reached.
  uint8_t database = 0;               // the database of all keys, 0 to 15
  bool local = false;                 // Reads use one replica instead of a quorum, and may be stale.
  bool retry_unknown_writes = false;  // Retries plain writes whose outcome is unknown.
  uint32_t deadline_ms = region::kDeadlineDefaultMs;  // each call's timeout, at most kDeadlineMaxMs
  uint32_t attempt_timeout_ms = 1'000;                // After this, a retriable call goes to another node.
  uint32_t silent_node_ms =
      300;                  // A nearby node that owes replies is avoided after this silence (minimum 10).
  bool hedge_reads = true;  // Resends reads that exceed the 95th latency percentile, at most one in 20.
  uint32_t in_flight_max = 65'536;
  uint32_t connections_per_node = 1;
  // Names a file with a user's secret key (`atoll topology keygen`). Empty means no authentication.
  std::string key_file = {};
};

class Loop;

class Client final : public Caller {
 public:
  // Connects lazily, or with any_region in the background. If no region is given, spends up to two seconds
  // finding the nearest one. Fails with Errc::not_found for an unknown region or node, with Errc::io if no
  // thread or socket is available or the key file is unreadable, and with Errc::invalid if that file holds no
  // key.
  static Result<std::unique_ptr<Client>> open(const topology::Topology& topology, const Options& options);
  // This overload loads the topology from a file. A bad file yields Errc::invalid or Errc::io.
  static Result<std::unique_ptr<Client>> open(const std::string& topology_file, const Options& options);
  // This overload also sets the quorums of all calls that name none of their own.
  static Result<std::unique_ptr<Client>> open(const topology::Topology& topology, const Options& options,
                                              const Quorum& quorum);
  static Result<std::unique_ptr<Client>> open(const std::string& topology_file, const Options& options,
                                              const Quorum& quorum);
  // This overload also sets the order of the regions, and a callback for moves between regions. It fails
  // with Errc::not_found for an unknown region, and with Errc::invalid for a region that is listed twice.
  static Result<std::unique_ptr<Client>> open(const topology::Topology& topology, const Options& options,
                                              const Quorum& quorum, const Failover& failover);
  static Result<std::unique_ptr<Client>> open(const std::string& topology_file, const Options& options,
                                              const Quorum& quorum, const Failover& failover);
  // Completes all requests in flight with the outcome `rejected` or `unknown`.
  ~Client() override;

  // Sends a raw request, for programs that need more than calls.h offers. The callback is called exactly
  // once. Returns false, without taking the request, if in_flight_max requests are in flight. The client
  // overwrites only the request's correlation, id and attempt.
  [[nodiscard]] bool send(region::Request&& request, const Target& target, Callback callback);
  [[nodiscard]] bool send(region::Request&& request, Callback callback);
  region::Response call(region::Request&& request, const Target& target);
  region::Response call(region::Request&& request);

  RegionId region() const;       // the home region when the client was opened
  uint64_t retries() const;      // attempts beyond the first of each request
  uint64_t hedges() const;       // the retries that were hedged reads
  uint32_t deadline_ms() const;  // each call's timeout
  // Has an entry for each node that the client has heard of.
  std::vector<NodeStatistics> statistics() const;

 private:
  Client(std::unique_ptr<Loop> loop, RegionId region, const Options& options);
  friend class Session;
  friend struct Internals;
  bool submit(region::Request&& request, Callback callback) override;
  bool submit_of_session(region::Request&& request, bool elsewhere, Callback callback);
  void check_may_wait() const override;

  std::unique_ptr<Loop> loop_;
  RegionId region_{};
  Target target_;  // the default target of requests
  bool local_;
  uint8_t database_;
  uint32_t deadline_ms_;
  Quorum quorum_;
};

}  // namespace atolldb::client
