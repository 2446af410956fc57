#pragma once
// The reports that a node has gathered from the cluster, as /v1/cluster and /v1/inspect read them.

#include <functional>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "region/http/protocol/call.h"
#include "region/request/node_report.h"
#include "topology/revision.h"

namespace atolldb::http {

struct Gathered {
  struct Node {
    topology::Node place;
    std::string region;
    region::NodeReport::State state = region::NodeReport::State::reported;
    uint64_t ms = 0;
    bool votes = false;
    std::string version;
    nlohmann::ordered_json report;  // an object if `state` is `reported`, and otherwise null
  };

  topology::Revision revision;
  topology::Topology topology;  // with the nodes that partitions are leaving
  std::string observer;         // the name of the node that has gathered the reports
  std::vector<Node> nodes;

  // Says why a node's report is missing, as in "not heard by eu-1 for 12 s".
  std::string why_missing(const Node& node) const;
};

// Returns what `make` makes of the response to Op::cluster or Op::inspect_all, or else an error. A report
// whose fields have unexpected types is an error too, and does not end the process.
Answer answer_gathered(const region::Response& response, const std::function<Answer(Gathered&)>& make);

Answer ordered_answer(const nlohmann::ordered_json& value);

}  // namespace atolldb::http
