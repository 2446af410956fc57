#pragma once
// Collects what the other nodes of the cluster say about themselves or about one key, for the console. Owned
// by Node. The reports are JSON that the host writes and that this class does not read.
//
// - A request for the cluster's state is answered at once, from the reports that are there. It needs no
//   quorum and waits for no peer, because a console is opened when something is broken.
// - Only such a request makes the node ask its peers, and each peer at most once in kRefreshEvery. The number
//   of open consoles therefore does not change the traffic, and without a console nothing is sent.
// - A report is shown only while it is recent and the process that wrote it is up.

#include <map>

#include "region/core/formats/message.h"
#include "region/core/routing/peer_survey.h"
#include "region/core/state/node_state.h"
#include "region/request/node_report.h"

namespace atolldb::region {

class ClusterReports {
 public:
  static constexpr Duration kRefreshEvery = Duration::seconds(2);
  // A question without an answer is repeated less often, so that questions do not pile up on a slow link.
  static constexpr Duration kRepeatAfter = Duration::seconds(6);
  static constexpr Duration kKeptFor = Duration::seconds(15);
  static constexpr Duration kInspectionPatience = Duration::seconds(1);
  static constexpr size_t kInspectionsMax = 64;

  ClusterReports(const NodeState& node, Work& work) : node_(node), work_(work) {}

  // Answers Op::cluster, and asks the peers whose reports are due.
  void answer_cluster(const ReplyTo& to);
  // Begins Op::inspect_all. It is answered when all replicas have reported, or after kInspectionPatience.
  void begin_inspection(const ReplyTo& to, const Key& key);
  // Begins Op::slow_log, which works like an inspection of all nodes.
  void collect_slow_logs(const ReplyTo& to, int64_t count);
  void on_asked(NodeNumber from, const AskReport& asked);
  void on_asked(NodeNumber from, const AskSlowLog& asked);
  // `process` is the random number of the sender's process.
  void on_report(NodeNumber from, uint32_t process, const Report& report);
  void tick();

 private:
  // The questions to one peer about its status, and its latest answer.
  struct Source {
    uint64_t token = 0;  // of the question that is open, or 0
    Instant asked{INT64_MIN / 2};
    Instant owed_since;  // when the first of the unanswered questions was sent
    Bytes json;
    uint32_t process = 0;  // that wrote `json`
    Instant written;       // The report was written after this time, at which it was asked for.
    Instant received;
  };
  using Reports = std::map<NodeNumber, NodeReport>;

  uint64_t next_token();
  // Says why a peer's report is missing. The state is `awaited` if the peer can be asked.
  NodeReport without_report(NodeNumber number) const;
  NodeReport own_report(Bytes&& json) const;
  void ask_if_due(NodeNumber number, Source& source);
  Response response_of(const Reports& reports) const;

  const NodeState& node_;
  Work& work_;
  std::map<NodeNumber, Source> sources_;
  Instant last_request_{INT64_MIN / 2};
  PeerSurvey<Reports> inspections_{node_, work_, [this](const Reports& all) { return response_of(all); }};
  uint32_t tokens_ = 0;
};

}  // namespace atolldb::region
