#pragma once
// What one node knows of another node's report. The responses to Op::cluster and Op::inspect_all carry one
// encoded NodeReport for each node in `values`, and the encoded topology revision in `value`.

#include <cstdint>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/result.h"

namespace atolldb::region {

struct NodeReport {
  // These numbers are sent over the network.
  enum class State : uint8_t {
    reported = 0,     // `ms` is the age of the report.
    awaited = 1,      // The node is up, and has owed its report for `ms`.
    too_old = 2,      // The node is up, but its version does not send reports.
    silent = 3,       // The node was last heard `ms` ago.
    never_heard = 4,  // The asking process has never heard the node.
    deaf = 5,         // The node is heard, but says that it does not hear the asking node.
  };

  NodeNumber node{};
  State state = State::reported;
  uint64_t ms = 0;
  bool votes = false;  // The node is up, and its heartbeats say that it is a voting member.
  Bytes version;       // of the node's program; empty if it is unknown
  Bytes json;          // docs/internals/formats/reports.md; empty unless `state` is `reported`
  void fields(auto& io) { io(node, state, ms, votes, version, json); }
};

Bytes encode_node_report(const NodeReport& report);
// Errc::corrupt, Errc::version.
Result<NodeReport> decode_node_report(BytesView bytes);

}  // namespace atolldb::region
