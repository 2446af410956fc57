#include "tools/atoll/connect/local_node.h"

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <utility>
#include <vector>

#include "client/client_key.h"
#include "tools/atoll/connect/instance.h"
#include "topology/copies/stamped_file.h"

namespace atolldb::tools {
namespace {

constexpr uint32_t kRootProbeWithinMs = 2'000;

std::string below_atoll_root(const std::string& path) {
  const char* root = std::getenv("ATOLL_ROOT");
  return std::string(root == nullptr ? "" : root) + path;
}

// With a `topology_file`, this returns only the directories of that file's instance.
std::vector<std::string> local_data_directories(const std::string& topology_file = {}) {
  std::vector<std::string> found;
  std::error_code ignored;
  for (const Instance& instance : kInstances)
    if (topology_file.empty() ||
        std::filesystem::equivalent(topology_file, below_atoll_root(instance.topology_file()), ignored))
      for (const auto& entry :
           std::filesystem::directory_iterator(below_atoll_root(instance.data()), ignored))
        found.push_back(entry.path());
  std::ranges::sort(found);
  return found;
}

// A cluster without users takes no keys, and nodes of older versions give a node's key almost no rights. The
// other nodes are asked only while the local node is down.
bool is_accepted_as_root(const topology::Topology& topology, const topology::Node& node,
                         const std::string& secret_key) {
  region::Request request{.op = region::Op::cluster_key};
  request.deadline_ms = kRootProbeWithinMs;
  const Patience until_first = [](const region::Response& /*response*/) { return Duration(); };
  auto groups = contact_groups(topology);
  groups.insert(groups.begin(), {Contact{node.client, node.public_key}});
  for (const std::vector<Contact>& group : groups)
    for (const std::string& key : {secret_key, std::string()})
      for (const auto& response :
           call_contacts(group, key, request, topology.placement.by_slots, until_first))
        if (response) return !key.empty() && response->outcome == region::Outcome::done && response->found;
  return false;
}

}  // namespace

std::vector<std::string> system_topology_files() {
  return {below_atoll_root(kUsualInstance.topology_file()),
          below_atoll_root(kStretchedInstance.topology_file())};
}

Result<TopologyCopy> load_system_topology(const std::string& path) {
  const auto file = topology::load(path);
  std::vector<TopologyCopy> copies;
  for (const std::string& directory : local_data_directories(path))
    if (auto copy = load_copy(directory + "/" + topology::kCurrentTopologyFile);
        copy && (!file || copy->topology.digest == file->digest))
      copies.push_back(std::move(*copy));
  // The file may be invalid while an operator edits it. The copies then count if they are of one cluster.
  const auto is_like_first = [&](const TopologyCopy& copy) {
    return copy.topology.digest == copies.front().topology.digest;
  };
  if (!copies.empty() && std::ranges::all_of(copies, is_like_first))
    return *std::ranges::max_element(copies, {}, &TopologyCopy::number);
  if (!file) return file.error();
  return TopologyCopy{*file};
}

std::optional<std::string> other_system_file(const topology::Topology& own) {
  std::vector<std::string> files = system_topology_files();
  std::error_code ignored;
  for (const std::string& file : files)
    if (!std::filesystem::exists(file, ignored)) return std::nullopt;
  std::erase_if(files, [&own](const std::string& file) {
    const auto copy = load_system_topology(file);
    return copy && is_same_cluster(copy->topology, own);
  });
  return files.size() == 1 ? std::optional(files.front()) : std::nullopt;
}

const topology::Node* node_with_key(const topology::Topology& topology, const std::string& key_file) {
  const auto key = client::read_client_key(key_file);
  if (!key) return nullptr;
  const auto node = std::ranges::find(topology.nodes, key->public_key, &topology::Node::public_key);
  return node == topology.nodes.end() ? nullptr : &*node;
}

std::string find_root_key(const topology::Topology& topology) {
  for (const std::string& directory : local_data_directories()) {
    std::string path = directory + "/node.key";
    const auto key = client::read_client_key(path);
    const topology::Node* node = node_with_key(topology, path);
    if (key && node != nullptr && is_accepted_as_root(topology, *node, key->secret_key)) return path;
  }
  return {};
}

}  // namespace atolldb::tools
