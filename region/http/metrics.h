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
  uint64_t connections = 0;                        // currently open
  std::optional<uint64_t> connections_total = {};  // since startup; unset if the port cannot count them
  uint64_t refused_total = 0;  // connections and requests that a limit kept from reaching the node
};

struct LinkBytes {
  uint64_t compressed = 0, uncompressed = 0;
};

// The figures that the node's status does not include.
struct Figures {
  Counts counts;
  std::string zone;
  std::vector<std::string> regions;  // the names of all regions, in the order of their ids
  std::array<DoorFigures, kDoors> doors;
  std::vector<region::UserFigures> users;  // only the users who have limits
  LinkBytes sent_to_regions, received_from_regions;
  uint64_t delayed_entries = 0;
  uint64_t routed_local = 0, routed_forwarded = 0, routed_redirected = 0;  // commands at the cluster port
  uint64_t resident_bytes = 0;
  double cpu_seconds = 0;
  double uptime_seconds = 0;
  int64_t certificate_ends_s = 0;  // expiry time since 1970, or 0 without a certificate
};

// `status` is the node's response to Op::status.
std::string metrics_text(const Figures& figures, BytesView status);

// Returns the field `traffic` of the node's report to a console (docs/internals/formats/reports.md).
std::string traffic_json(const Counts& counts);

}  // namespace atolldb::http
