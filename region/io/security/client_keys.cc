#include "region/io/security/client_keys.h"

#include "region/io/os/clock.h"

namespace atolldb::region {

void ClientKeys::set_access(std::shared_ptr<const Access> access) {
  const std::lock_guard lock(mutex_);
  access_ = std::move(access);
}

void ClientKeys::set_nodes(const topology::Topology& topology,
                           const std::vector<std::pair<NodeNumber, std::string>>& removed) {
  const std::lock_guard lock(mutex_);
  node_keys_.clear();
  for (const topology::Node& node : topology.nodes) node_keys_.insert(node.public_key);
  for (const auto& [number, public_key] : removed) node_keys_.insert(public_key);
}

// A node's key authenticates only as root of that node, even if a user has the same key.
std::optional<std::string> ClientKeys::authorize(const std::string& address, const std::string& public_key) {
  std::unique_lock lock(mutex_);
  const Who root = access_->who_has_node_key(public_key);
  const bool is_node = root != kOtherNode || node_keys_.contains(public_key);
  const auto who = is_node ? root : access_->who_has(kCurveSecret, public_key);
  lock.unlock();
  if (who) return std::to_string(who->number) + ' ' + public_key;
  if (const auto held_back = log_limit_.allow(system_now().monotonic))
    log_.write(LogLevel::warn,
               "connection refused " + log_fields_ + " address=" + address + " public_key=" + public_key +
                   " reason=\"the key belongs to no user\" held_back=" + std::to_string(*held_back));
  return std::nullopt;
}

}  // namespace atolldb::region
