#pragma once
// Compares what one node holds with what the file says: reads every key at exactly that node (R=1, never
// forwarded), so many at once, and then walks all keys that it holds to find those that should not be there.

#include <string>
#include <unordered_set>
#include <vector>

#include "tools/atoll/connect/calls.h"
#include "tools/atoll/drill/drill_plan.h"
#include "tools/atoll/drill/drill_report.h"
#include "topology/topology.h"

namespace atolldb::tools {

// Keys that are none of the drill's and were there before it.
using KeySet = std::unordered_set<Bytes>;

inline constexpr uint32_t kVerifyInFlight = 128;  // reads of one node
inline constexpr uint32_t kVerifyDeadlineMs = 60'000;

class Verifier {
 public:
  // `expected`, `foreign` and `calls` must outlive the verifier.
  Verifier(NodeNumber node, const topology::Topology& topology, const Expectation& expected,
           const KeySet& foreign, Calls& calls);

  void start();
  uint64_t answered() const { return answered_; }
  uint64_t total() const { return strings_.size() + sets_.size(); }
  // The verdict is complete once `calls` is idle.
  const NodeVerdict& verdict() const { return verdict_; }

 private:
  using Handle = void (Verifier::*)(uint32_t subject, region::Response&& response);

  void fill();
  void send(region::Request&& request, uint32_t subject, Handle handle);
  void read_string(uint32_t subject);
  void read_members(uint32_t subject, Bytes&& cursor);
  void scan(Bytes&& cursor);
  void take_string(uint32_t subject, region::Response&& response);
  void take_members(uint32_t subject, region::Response&& response);
  void take_scan(uint32_t subject, region::Response&& response);
  void judge_set(uint32_t subject);
  void wrong(const std::string& what);
  bool failed(const region::Response& response, const Bytes& key);

  const NodeNumber node_;
  const Expectation& expected_;
  const KeySet& foreign_;
  Calls& calls_;

  // What of the expectation this node must hold: where a region has more nodes than replicas, a part.
  std::vector<uint32_t> strings_;
  std::vector<uint32_t> sets_;
  std::unordered_set<BytesView> keys_;

  size_t next_ = 0;  // of strings_, then of sets_
  uint32_t under_way_ = 0;
  std::vector<std::vector<Bytes>> members_;  // by place in expected_.sets; gathered page by page
  NodeVerdict verdict_;
  uint64_t answered_ = 0;
};

}  // namespace atolldb::tools
