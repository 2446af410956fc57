#pragma once
// Decides who may connect to the port for clients with keys: users who have a CURVE key, and present or
// former nodes of the cluster. The daemon owns this object. The event loop updates it, and the port's thread
// calls authorize().

#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>

#include "crdt/base/log.h"
#include "region/request/request_access.h"
#include "topology/topology.h"
#include "wan/io/log_limit.h"

namespace atolldb::region {

class ClientKeys {
 public:
  // `log_fields` name this node in the log line of a refusal.
  ClientKeys(EventLog& log, std::string log_fields) : log_(log), log_fields_(std::move(log_fields)) {}

  void set_access(std::shared_ptr<const Access> access);
  void set_nodes(const topology::Topology& topology,
                 const std::vector<std::pair<NodeNumber, std::string>>& removed);
  // Returns the number of the client's Who and the key, separated by a blank. Logs a refused key instead.
  std::optional<std::string> authorize(const std::string& address, const std::string& public_key);

 private:
  EventLog& log_;
  const std::string log_fields_;
  wan::LogLimit log_limit_;
  std::mutex mutex_;  // This guards the members below.
  std::set<std::string> node_keys_;
  std::shared_ptr<const Access> access_ = std::make_shared<Access>();
};

}  // namespace atolldb::region
