// Nodes that come to a dev cluster and leave it. The changed file lies beside the present one until it has
// been applied.

#include <algorithm>
#include <filesystem>

#include "storage/files/replace_file.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/setup/dev_cluster.h"

namespace atolldb::tools {

Status DevCluster::add_node(topology::Topology& next, RegionId region) const {
  uint32_t place = 0, number = 0;  // the highest: those of nodes that have left stay free
  for (const topology::Node& node : next.nodes) {
    number = std::max<uint32_t>(number, raw(node.number));
    if (node.region == region)
      place = std::max<uint32_t>(place, node.resp.port - make_node(spec_, raw(region), 0).resp.port);
  }
  if (place == kDevNodesMax)
    return {Errc::refused, "region " + next.region(region).name + " has no ports for another node"};
  topology::Node node = make_node(spec_, raw(region), place + 1);
  node.number = NodeNumber{static_cast<uint16_t>(number + 1)};
  auto key = make_node_key(paths_, node.name);
  if (!key) return key.error();
  node.public_key = *std::move(key);
  next.regions[raw(region)].nodes.push_back(node.number);
  next.nodes.push_back(std::move(node));
  return ok();
}

Status DevCluster::start_next(const topology::Topology& next) {
  if (Status written = write_topology(paths_.next_topology(), next); !written) return written;
  NodeList fresh;
  for (const topology::Node& node : next.nodes)
    if (topology_.find(node.number) == nullptr) fresh.push_back(&node);
  if (auto started = start_with(fresh, {"--topology", paths_.next_topology(), "--join"}); !started)
    return started.error();
  std::vector<NodeNumber> silent;
  for (const topology::Node* node : fresh) silent.push_back(node->number);
  for (const Instant deadline = monotonic_now() + kServeLimit; !silent.empty();) {
    if (monotonic_now() > deadline)
      return {Errc::timeout, next.find(silent.front())->name + " does not answer; see " +
                                 paths_.log(next.find(silent.front())->name)};
    const auto states = with(next).ask_states(silent, Duration::seconds(1));
    std::vector<NodeNumber> still;
    for (size_t i = 0; i < silent.size(); ++i)
      if (!states[i].answers) still.push_back(silent[i]);
    silent = std::move(still);
  }
  return ok();
}

// A later command may have replaced the changed file, so a pid file counts, too.
std::vector<topology::Node> DevCluster::unlisted() const {
  const auto next = topology::load(paths_.next_topology());
  std::vector<topology::Node> out;
  std::error_code error;
  for (const auto& entry : std::filesystem::directory_iterator(paths_.dir(), error)) {
    const std::string name = entry.path().filename().string();
    const bool is_node = (next && next->find(name) != nullptr) || read_pid_file(paths_.pid(name));
    if (is_node && topology_.find(name) == nullptr) out.emplace_back().name = name;
  }
  return out;
}

Result<size_t> DevCluster::stop_all(Duration limit) {
  const std::vector<topology::Node> others = unlisted();
  NodeList nodes = all();
  for (const topology::Node& node : others) nodes.push_back(&node);
  return stop(nodes, limit);
}

Status DevCluster::adopt_next() {
  auto next = topology::load(paths_.next_topology());
  if (!next) return next.error();
  NodeList left;
  for (const topology::Node& node : topology_.nodes)
    if (next->find(node.number) == nullptr) left.push_back(&node);
  if (const auto stopped = stop(left, kStopLimit); !stopped) return stopped.error();
  std::error_code error;
  std::filesystem::rename(paths_.next_topology(), paths_.topology(), error);
  if (error) return {Errc::io, "cannot replace " + paths_.topology() + ": " + error.message()};
  if (Status synced = storage::sync_name(paths_.topology()); !synced) return synced;
  for (const topology::Node* node : left) std::filesystem::remove_all(paths_.node_dir(node->name), error);
  topology_ = *std::move(next);
  return ok();
}

}  // namespace atolldb::tools
