#include "tools/atoll/connect/cluster.h"

#include <algorithm>
#include <charconv>
#include <nlohmann/json.hpp>
#include <set>
#include <utility>

#include "region/request/arguments.h"
#include "region/request/refusals.h"
#include "region/request/request_backup.h"
#include "region/request/request_revision.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/connect/calls.h"
#include "topology/places.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

constexpr uint32_t kConnectMsMax = 10'000;
// The timeout is long because a large page takes a while. The client detects a dead node by its silence.
constexpr uint32_t kPageTimeoutMs = 5'000;
constexpr uint32_t kQuestionMs = 3'000;
constexpr size_t kVersionProbesMax = 4096;
constexpr uint64_t kLagWorthWarningMs = 60'000;

Error too_old(const std::string& nodes) {
  return {Errc::version, "found nodes of a version without online backups (" + nodes +
                             "), expected version 0.4 or later: upgrade them, or use --region"};
}

// A client numbers regions by its file, and can address only the nodes in that file. Returns the cluster's
// file if `local` is outdated in either respect. Known nodes keep their addresses, which may differ behind
// NAT.
std::optional<topology::Topology> update_local_file(const topology::Topology& local,
                                                    const topology::Revision& revision) {
  topology::Topology current = topology::without_empty_places(revision.with_leaving());
  bool is_outdated = !std::ranges::equal(current.regions, local.regions, {}, &topology::Region::name,
                                         &topology::Region::name);
  for (topology::Node& node : current.nodes) {
    const topology::Node* const known = local.find(node.number);
    if (known != nullptr && known->public_key == node.public_key)
      node.client = known->client;
    else
      is_outdated = true;
  }
  return is_outdated ? std::optional(std::move(current)) : std::nullopt;
}

}  // namespace

Result<Cluster> Cluster::connect(const topology::Topology& topology, client::Options options,
                                 uint32_t retry_limit_ms) {
  options.attempt_timeout_ms = kPageTimeoutMs;
  options.hedge_reads = false;
  auto client = client::Client::open(topology, options);
  if (!client) return client.error();
  const region::Response answer =
      (*client)->call({.op = region::Op::file, .deadline_ms = std::min(retry_limit_ms, kConnectMsMax)});
  if (answer.outcome != region::Outcome::done)
    return {answer.code,
            "cannot use region " + topology.region((*client)->region()).name + ": " + answer.message};
  auto revision = region::decode_revision(answer.value);
  if (!revision) return revision.error();
  // If the local file had another seed or number of partitions than the cluster, a dump would miss keys.
  if (revision->file.digest != topology.digest)
    return {Errc::invalid,
            "the nodes belong to a cluster with another name, seed or number of partitions, or other whole "
            "databases, than the topology "
            "file describes; `atoll topology show` prints their file"};
  Cluster cluster;
  cluster.topology_ = topology::without_empty_places(revision->file);
  if (const auto current = update_local_file(topology, *revision)) {
    options.region = topology.region((*client)->region()).name;
    client = client::Client::open(*current, options);
    if (!client) return client.error();
  }

  cluster.revision_ = std::move(*revision);
  cluster.client_ = std::move(*client);
  cluster.retry_limit_ms_ = retry_limit_ms;
  return cluster;
}

// Probes every coordinator with a dump of an invalid database. A version with backups rejects the probe
// without reading anything, and an older version reports an unknown operation.
Status Cluster::check_versions() const {
  std::set<std::string> names;
  const auto note = [&](region::Response&& response) {
    if (region::is_unknown_operation(response)) names.insert(name_of(response.node));
    return ok();
  };
  Calls calls(*client_);
  for (Key& key : region::routing_keys(topology_.placement)) {
    region::Request probe{.op = region::Op::dump, .key = std::move(key), .deadline_ms = kQuestionMs};
    region::arg::DatabasePlusOne::set(probe, -1);
    calls.start(std::move(probe), region().id, note);
    if (Status ran = calls.run_until_at_most(kVersionProbesMax); !ran) return ran;
  }
  if (Status ran = calls.run_until_at_most(0); !ran || names.empty()) return ran;
  return too_old(joined(names));
}

std::string Cluster::name_of(NodeNumber number) const {
  const topology::Node* node = topology_.find(number);
  if (node == nullptr) node = revision_.other.find(number);
  return node != nullptr ? node->name : "node " + std::to_string(raw(number));
}

Result<Cluster::Time> Cluster::ask_time() const {
  const region::Response pong = client().call({.op = region::Op::ping});
  if (pong.outcome != region::Outcome::done)
    return {Errc::unavailable, "no node has reported its time: " + pong.message};
  uint64_t lead_ms = 0;
  std::from_chars(pong.value.data(), pong.value.data() + pong.value.size(), lead_ms);
  return Time{pong.stamp_ms - std::min(pong.stamp_ms, lead_ms), lead_ms};
}

Error Cluster::failure(const region::Response& response) const {
  if (!region::is_unknown_operation(response)) return {response.code, response.message};
  const Status all = check_versions();
  return all ? too_old(name_of(response.node)) : all.error();
}

std::vector<std::string> Cluster::cut_off_regions() const {
  if (topology_.regions.size() == 1) return {};
  const region::Response answer = client_->call({.op = region::Op::status, .deadline_ms = kQuestionMs});
  const auto status = nlohmann::json::parse(answer.value, nullptr, false);
  if (!status.contains("regions")) return {};
  std::vector<std::string> sentences;
  for (const auto& [name, link] : status["regions"].items()) {
    if (!link.is_object()) continue;
    const uint64_t behind_ms = link.value("behind_ms", uint64_t{0});
    const bool is_cut = !link.value("connected", true) || link.value("cut", false);
    if (!is_cut && behind_ms < kLagWorthWarningMs) continue;
    sentences.push_back("region " + region().name +
                        (is_cut ? " is cut off from" : " lags " + span_text(behind_ms) + " behind") +
                        " region " + name + ", so the latest writes of " + name + " may be missing");
  }
  return sentences;
}

}  // namespace atolldb::tools
