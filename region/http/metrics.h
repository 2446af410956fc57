#pragma once
// The text of /metrics, in Prometheus' format 0.0.4. Metric names are an interface (docs/reference/http.md).

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "crdt/base/bytes.h"
#include "region/http/meter.h"
#include "region/request/allowance.h"

namespace atolldb::http {

struct DoorFigures {
  uint64_t connections = 0;                        // now
  std::optional<uint64_t> connections_total = {};  // since start; nothing: the door cannot tell
  uint64_t refused_total = 0;  // connections, and requests that did not reach the node: over a limit
};

struct LinkBytes {
  uint64_t compressed = 0, uncompressed = 0;
};

// What is not in the node's status.
struct Figures {
  Counts counts;
  std::string zone;
  std::vector<std::string> regions;  // the names of all regions, in the order of their ids
  std::array<DoorFigures, kDoors> doors;
  std::vector<region::UserFigures> users;  // those who have limits
  LinkBytes sent_to_regions, received_from_regions;
  uint64_t resident_bytes = 0;
  double cpu_seconds = 0;
  double uptime_seconds = 0;
  int64_t certificate_ends_s = 0;  // since 1970; 0: there is none
};

// `status`: what the node answers to Op::status.
std::string metrics_text(const Figures& figures, BytesView status);

// Returns the field `traffic` of the node's report to a console (docs/internals/formats/reports.md).
std::string traffic_json(const Counts& counts);

}  // namespace atolldb::http
