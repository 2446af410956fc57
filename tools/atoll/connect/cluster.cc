#include "tools/atoll/connect/cluster.h"

#include <algorithm>
#include <charconv>
#include <mutex>
#include <set>
#include <utility>

#include "region/request/arguments.h"
#include "region/request/refusals.h"
#include "region/request/request_backup.h"
#include "region/request/request_revision.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/connect/calls.h"
#include "tools/atoll/connect/lagging_regions.h"
#include "tools/atoll/connect/latest_revision.h"
#include "topology/places.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

constexpr uint32_t kConnectMsMax = 10'000;
// The timeout is long because a large page takes a while. The client detects a dead node by its silence.
constexpr uint32_t kPageTimeoutMs = 5'000;
constexpr uint32_t kQuestionMs = 3'000;
constexpr uint32_t kLatestRevisionMs = 1'000;
constexpr Duration kAliveCheckEvery = Duration::seconds(2);
constexpr size_t kVersionProbesMax = 4096;

Error too_old(const std::string& nodes) {
  return {Errc::version, "found nodes of a version without online backups (" + nodes +
                             "), expected version 0.4 or later: upgrade them, or use --region"};
}

// A client numbers regions by its file, and can address only the nodes in that file.
bool can_address(const topology::Topology& file, const topology::Topology& now) {
  return std::ranges::equal(now.regions, file.regions, {}, &topology::Region::name,
                            &topology::Region::name) &&
         std::ranges::all_of(now.nodes, [&file](const topology::Node& node) {
           const topology::Node* const known = file.find(node.number);
           return known != nullptr && known->public_key == node.public_key;
         });
}

}  // namespace

// The latest news of the cluster. The mutex guards all members.
struct Cluster::Latest {
  void learn(topology::Revision next) {
    if (next.file.digest != reachable.digest || (revision && next.number <= revision->number)) return;
    for (topology::Node& node : reachable.nodes) {
      const topology::Node* const before = revision ? revision->file.find(node.number) : nullptr;
      const topology::Node* const after = next.file.find(node.number);
      if (before != nullptr && after != nullptr && before->client.text() != after->client.text())
        node.client = after->client;
    }
    reachable = with_known_addresses(next.with_leaving(), reachable);
    revision = std::move(next);
  }

  // Returns the response of the handle's own region. If that region is silent, all known nodes are asked.
  region::Response ask(const Cluster& cluster) {
    region::Response answer =
        cluster.client().call({.op = region::Op::file, .deadline_ms = kLatestRevisionMs});
    auto next = is_from_node(answer) || answer.code == Errc::forbidden
                    ? region::decode_revision(answer.value)
                    : cluster.with(reachable).ask_revision(
                          {.is_quick = true, .known_number = revision ? revision->number : 0});
    if (next) learn(std::move(*next));
    return answer;
  }

  std::mutex mutex;
  std::optional<topology::Revision> revision;
  topology::Topology reachable;  // This file has the addresses at which this machine reaches the nodes.
  Instant checked_at = monotonic_now();
  bool has_failed_check = false;
};

Result<Cluster> Cluster::open(const KnownCluster& known, client::Options options) {
  auto client = known.open_client(options);
  if (!client) return client.error();
  Cluster cluster(known);
  cluster.latest_ = std::make_shared<Latest>();
  cluster.latest_->reachable = known.topology();
  cluster.client_ = std::move(*client);
  cluster.options_ = std::move(options);
  return cluster;
}

Result<Cluster> Cluster::connect(const KnownCluster& known, client::Options options,
                                 uint32_t retry_limit_ms) {
  options.attempt_timeout_ms = kPageTimeoutMs;
  options.hedge_reads = false;
  auto cluster = open(known, std::move(options));
  if (!cluster) return cluster;
  const region::Response answer = cluster->client().call(
      {.op = region::Op::file, .deadline_ms = std::min(retry_limit_ms, kConnectMsMax)});
  if (answer.outcome != region::Outcome::done)
    return {answer.code, "cannot use region " + cluster->region().name + ": " + answer.message};
  auto revision = region::decode_revision(answer.value);
  if (!revision) return revision.error();
  // If the local file had another seed or number of partitions than the cluster, a dump would miss keys.
  if (revision->file.digest != known.topology().digest)
    return {Errc::invalid,
            "the nodes belong to a cluster with another name, seed or number of partitions, or other whole "
            "databases, than the topology "
            "file describes; `atoll topology show` prints their file"};
  // One region's answer cannot show that a region which was given up runs on.
  if (!revision->given_up_nodes(revision->number).empty())
    warn_if_refused(known.ask_revision({.is_quick = true}));
  cluster->options_.region = cluster->region().name;
  cluster->retry_limit_ms_ = retry_limit_ms;
  cluster->latest_->learn(*revision);
  if (!can_address(known.topology(), cluster->latest_->reachable)) return cluster->current();
  cluster->adopt(std::move(*revision));
  return cluster;
}

void Cluster::adopt(topology::Revision revision) {
  topology_ = topology::without_empty_places(revision.file);
  revision_ = std::move(revision);
}

std::vector<region::Response> Cluster::ask(const std::vector<NodeNumber>& nodes,
                                           const region::Request& request, uint32_t deadline_ms) const {
  std::vector<region::Response> answers = ask_nodes(*client_, nodes, request, deadline_ms);
  if (key_.file.empty() || (key_.requires_encryption && request.op != region::Op::status)) return answers;
  std::vector<NodeNumber> silent;
  for (size_t i = 0; i < nodes.size(); ++i)
    if (!is_from_node(answers[i]) && answers[i].code != Errc::forbidden) silent.push_back(nodes[i]);
  // A node that refuses the attempt without a key was only slow at first, and is asked with the key again.
  for (const std::string& file : {std::string(), key_.file}) {
    if (silent.empty()) break;
    const auto other = KnownCluster(topology_, {file}).open_client(options_);
    if (!other) break;
    const std::vector<NodeNumber> asked = std::exchange(silent, {});
    std::vector<region::Response> again = ask_nodes(**other, asked, request, deadline_ms);
    for (size_t i = 0; i < asked.size(); ++i)
      if (again[i].code == Errc::forbidden && file.empty())
        silent.push_back(asked[i]);
      else if (is_from_node(again[i]))
        answers[static_cast<size_t>(std::ranges::find(nodes, asked[i]) - nodes.begin())] =
            std::move(again[i]);
  }
  return answers;
}

topology::Revision Cluster::latest_revision() const {
  const std::lock_guard lock(latest_->mutex);
  latest_->ask(*this);
  return latest_->revision.value_or(revision_);
}

Result<Cluster> Cluster::current() const {
  const std::lock_guard lock(latest_->mutex);
  latest_->ask(*this);
  auto next = open(with(latest_->reachable), options_);
  if (!next) return next;
  next->retry_limit_ms_ = retry_limit_ms_;
  next->latest_->revision = latest_->revision;
  next->adopt(latest_->revision.value_or(revision_));
  return next;
}

// The client learns of new nodes by itself while it has requests for them, so a single failure proves
// nothing.
Status Cluster::check_alive() const {
  const std::lock_guard lock(latest_->mutex);
  if (monotonic_now() < latest_->checked_at + kAliveCheckEvery) return ok();
  const region::Response answer = latest_->ask(*this);
  latest_->checked_at = monotonic_now();
  const bool has_failed = answer.outcome != region::Outcome::done;
  if (!std::exchange(latest_->has_failed_check, has_failed) || !has_failed) return ok();
  if (answer.code == Errc::forbidden) return failure(answer);
  const topology::Revision now = latest_->revision.value_or(revision_);
  if (!std::ranges::all_of(region().nodes, [&now](NodeNumber node) { return now.has_left(node); }))
    return ok();
  return {
      Errc::refused,
      "the nodes of region " + region().name +
          " that this command knew have left the cluster; run the command again with the current topology"};
}

Status Cluster::check_same_caches() const {
  const std::lock_guard lock(latest_->mutex);
  const std::optional<topology::Revision>& now = latest_->revision;
  if (!now || now->file.cache_databases() == topology_.cache_databases()) return ok();
  return {Errc::refused,
          "a database has become a cache, or has ceased to be one, since this command began; run the command "
          "again"};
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
  std::vector<std::string> sentences;
  for (const auto& [name, is_cut, behind_ms] : lagging_regions(answer.value)) {
    sentences.push_back("region " + region().name +
                        (is_cut ? " is cut off from" : " lags " + span_text(behind_ms) + " behind") +
                        " region " + name + ", so the latest writes of " + name + " may be missing");
  }
  return sentences;
}

}  // namespace atolldb::tools
