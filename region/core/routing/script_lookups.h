#pragma once
// Makes the nodes of a region look like one cache of scripts: a node asks the others for texts that it lacks,
// and tells them to forget theirs. So a client may load a script at one node and call it at another. Nodes
// that do not answer soon are not waited for; a client that is told of a missing script sends its text.

#include <vector>

#include "region/core/formats/message.h"
#include "region/core/routing/peer_survey.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class ScriptLookups {
 public:
  static constexpr Duration kPatience = Duration::millis(500);
  static constexpr size_t kOpenMax = 1024, kDigestsMax = 256;

  ScriptLookups(const NodeState& node, Work& work) : node_(node), work_(work) {}

  // Requires: Op::find_scripts or Op::forget_scripts. The answer says only that it is over.
  void begin(const ReplyTo& to, const Request& request);
  void on_asked(NodeNumber from, const AskScripts& asked);
  void on_answer(NodeNumber from, const Scripts& answer);
  void tick() { survey_.tick(); }

 private:
  const NodeState& node_;
  Work& work_;
  // The tally holds the digests whose scripts are still missing.
  PeerSurvey<std::vector<Bytes>> survey_{node_, work_, [this](const std::vector<Bytes>&) {
                                           --work_.load.waiting;
                                           return Response();
                                         }};
  uint64_t last_token_ = 0;
};

}  // namespace atolldb::region
