#include "client/client.h"

#include <algorithm>
#include <utility>

#include "client/distance.h"
#include "client/internals.h"
#include "client/loop.h"
#include "crdt/base/ensure.h"
#include "region/request/refusals.h"
#include "topology/sites.h"
#include "topology/wording.h"

namespace atolldb::client {
namespace {

using region::Request;
using region::Response;

CoreConfig core_config(const Options& options) {
  CoreConfig config;
  config.any_region = options.any_region;
  config.wait_for_nodes = options.wait_for_nodes;
  config.retry_unknown_writes = options.retry_unknown_writes;
  config.attempt_timeout = Duration::millis(options.attempt_timeout_ms);
  config.silence = Duration::millis(std::max<uint32_t>(10, options.silent_node_ms) / 2);
  config.hedge_reads = options.hedge_reads;
  config.in_flight_max = options.in_flight_max;
  config.connections_per_node = options.connections_per_node;
  config.seed = entropy();
  return config;
}

// Returns the home region, if it is known, and then the other regions that the program has listed.
Result<std::vector<RegionId>> named_regions(const topology::Topology& topology, std::optional<RegionId> home,
                                            const std::vector<std::string>& listed) {
  if (topology.is_stretched() && !listed.empty())
    return {Errc::invalid,
            "found a list of regions, expected none, because a stretched cluster is one region"};
  if (!home && topology.regions.size() == 1) home = topology.regions.front().id;
  std::vector<RegionId> regions;
  if (home) regions.push_back(*home);
  for (const std::string& name : listed) {
    const topology::Region* found = topology.find_region(name);
    if (found == nullptr)
      return {Errc::not_found, "the list of regions names '" + name +
                                   "', which is not in the topology; it has " +
                                   joined(locations_of(topology))};
    if (std::ranges::count(listed, name) > 1)
      return {Errc::invalid, "the list of regions names '" + name + "' twice; name each region once"};
    if (found->id != home) regions.push_back(found->id);
  }
  return regions;
}

}  // namespace

Client::Client(std::unique_ptr<Loop> loop, RegionId region, const Options& options)
    : loop_(std::move(loop)),
      region_(region),
      local_(options.local),
      database_(options.database),
      deadline_ms_(options.deadline_ms) {}

// A forked child leaks the loop on purpose, because the loop's sockets belong to the parent.
Client::~Client() {
  if (loop_->forked()) (void)loop_.release();
}

Result<std::unique_ptr<Client>> Client::open(const topology::Topology& topology, const Options& options,
                                             const Quorum& quorum, const Failover& failover) {
  if (topology.is_stretched() && options.retry_unknown_writes)
    return {
        Errc::invalid,
        "a stretched cluster refuses retry_unknown_writes, because a repeated write can take effect twice"};
  CoreConfig config = core_config(options);
  auto key = options.key_file.empty() ? Result<ClientKey>(ClientKey{}) : read_client_key(options.key_file);
  if (!key) return key.error();
  std::optional<NodeNumber> node;
  std::optional<RegionId> home;
  if (!options.node.empty()) {
    const topology::Node* found = topology.find(options.node);
    if (found == nullptr)
      return {Errc::not_found, "no node '" + options.node + "' in the topology; it has " +
                                   joined(topology.nodes, &topology::Node::name)};
    node = found->number;
    home = found->region;
  } else if (topology.is_stretched() && has_location(topology, options.region) &&
             topology.find_region(options.region) == nullptr) {
    config.site = options.region;
  } else if (!options.region.empty()) {
    const topology::Region* found = topology.find_region(options.region);
    if (found == nullptr)
      return {Errc::not_found, "no " + location_noun(topology) + " '" + options.region +
                                   "' in the topology; it has " + joined(locations_of(topology))};
    home = found->id;
  }
  auto named = named_regions(topology, home, failover.regions);
  if (!named) return named.error();
  config.regions = std::move(*named);
  auto loop = Loop::start(config, topology, std::move(*key), node ? Loop::OnMove() : failover.on_move);
  if (!loop) return loop.error();
  std::vector<RegionId> order = config.regions;
  if (order.empty()) {
    RoundTrips round_trips = measure_round_trips(**loop);
    order = by_round_trips(topology, round_trips);
    (*loop)->set_round_trips(std::move(round_trips));
  }
  std::unique_ptr<Client> client(new Client(std::move(*loop), order.front(), options));
  client->target_.node = node;
  client->quorum_ = quorum;
  return client;
}

Result<std::unique_ptr<Client>> Client::open(const std::string& topology_file, const Options& options,
                                             const Quorum& quorum, const Failover& failover) {
  const auto topology = topology::load(topology_file);
  if (!topology) return topology.error();
  return open(*topology, options, quorum, failover);
}

Result<std::unique_ptr<Client>> Client::open(const topology::Topology& topology, const Options& options) {
  return open(topology, options, Quorum(), Failover());
}

Result<std::unique_ptr<Client>> Client::open(const std::string& topology_file, const Options& options) {
  return open(topology_file, options, Quorum(), Failover());
}

Result<std::unique_ptr<Client>> Client::open(const topology::Topology& topology, const Options& options,
                                             const Quorum& quorum) {
  return open(topology, options, quorum, Failover());
}

Result<std::unique_ptr<Client>> Client::open(const std::string& topology_file, const Options& options,
                                             const Quorum& quorum) {
  return open(topology_file, options, quorum, Failover());
}

bool Client::send(Request&& request, const Target& target, Callback callback) {
  return loop_->send(std::move(request), target, std::move(callback));
}

bool Client::send(Request&& request, Callback callback) {
  return loop_->send(std::move(request), target_, std::move(callback));
}

Response Client::call(Request&& request) { return call(std::move(request), target_); }

Response Client::call(Request&& request, const Target& target) {
  check_may_wait();
  Response out;
  Awaited awaited;
  const Callback take = [&](Response&& response) {
    out = std::move(response);
    awaited.end();
  };
  if (!loop_->send(std::move(request), target, Callback(take)))
    take(region::rejected(Errc::busy, "the client has reached its limit of requests in flight"));
  awaited.wait();
  return out;
}

bool Client::submit(Request&& request, Callback callback) {
  return submit_of_session(std::move(request), false, std::move(callback));
}

bool Client::submit_of_session(Request&& request, bool elsewhere, Callback callback) {
  if (request.deadline_ms == 0) request.deadline_ms = deadline_ms_;
  const uint8_t regions = request.regions != 0 ? request.regions : quorum_.regions;
  if (request.r == 0 && request.w == 0) quorum_.apply_to(request);
  request.regions = regions;
  request.local =
      request.local || (local_ && (region::is_read(request.op) || request.op == region::Op::command));
  if (request.key.database() == 0 && !region::has_trait(request.op, region::op_table::kNamesDatabase))
    request.key.move_to(database_);
  Target target = target_;
  target.elsewhere = elsewhere;
  return loop_->send(std::move(request), target, std::move(callback));
}

void Client::check_may_wait() const {
  ensure(!loop_->on_thread(), "a blocking call from a callback would wait for itself");
}

RegionId Client::region() const { return region_; }
uint64_t Client::retries() const { return loop_->retries(); }
uint64_t Client::hedges() const { return loop_->hedges(); }
uint32_t Client::deadline_ms() const { return deadline_ms_; }
std::vector<NodeStatistics> Client::statistics() const { return loop_->statistics(); }

}  // namespace atolldb::client
