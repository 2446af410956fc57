#pragma once
// The status that a node sends to the node whose console is open (docs/internals/formats/reports.md).

#include <cstdint>
#include <string>

namespace atolldb::node {

// Leaves the healthy peers out of `status`, so that the size of a report does not grow with the cluster.
// `traffic` is a JSON object with the node's request counters, or empty. `clock_ms` is the node's monotonic
// time, from which the console computes rates.
std::string console_report(const std::string& status, const std::string& traffic, int64_t clock_ms);

}  // namespace atolldb::node
