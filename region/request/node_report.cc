#include "region/request/node_report.h"

#include "region/request/versioned.h"

namespace atolldb::region {

namespace {
constexpr uint8_t kNodeReportVersion = 1;
}  // namespace

Bytes encode_node_report(const NodeReport& report) { return encode_versioned(kNodeReportVersion, report); }

Result<NodeReport> decode_node_report(BytesView bytes) {
  return decode_versioned<NodeReport>(kNodeReportVersion, bytes, "a node's report");
}

}  // namespace atolldb::region
