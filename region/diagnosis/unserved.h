#pragma once
// What `atoll status` says of partitions that are not served (docs/operations/troubleshooting.md).

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "topology/topology.h"

namespace atolldb::diagnosis {

struct Unserved {
  size_t partitions = 0;           // of which every replica that answers says that nobody serves them
  bool refuses_requests = false;   // Some partitions are not served, or take no writes.
  std::vector<std::string> lines;  // for people; also of nodes that know less than others
};

// `nodes`: what each has answered to `status`; those that have not answered lack its fields.
Unserved find_unserved(const topology::Topology& file, const std::vector<nlohmann::ordered_json>& nodes);

}  // namespace atolldb::diagnosis
