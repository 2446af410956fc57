#pragma once
// Reads the clocks of the peers by round trips, as NTP does, and passes them to the node's TimeKeeper (rule
// 67). A queue on the way widens the bounds of a reading, and never shifts them. The round trips also
// show which links of the region are slow (RoundTrips).

#include <map>

#include "region/core/clocks/time_keeper.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class ClockProbes {
 public:
  ClockProbes(const NodeState& node, Work& work, Peers& peers)
      : node_(node), work_(work), peers_(peers), time_(peers.time()), keeper_(time_) {}

  // Decides the node's time again, and asks the peers whose readings are due.
  void refresh(bool is_joining);
  void on_asked(NodeNumber from, const AskClock& question);
  void on_answer(NodeNumber from, const ClockAnswer& answer);

  TimeKeeper& keeper() { return keeper_; }
  const ClockSurvey& survey() const { return survey_; }

 private:
  struct Probe {
    std::optional<ClockReading> reading;
    uint32_t process = 0;                                     // the peer's process that has answered
    Instant read_at{INT64_MIN / 2}, asked_at{INT64_MIN / 2};  // `read_at` is when the answered question left.
    Instant news_at{INT64_MIN / 2};                           // when the peer has last announced a change
    bool has_news = false;                                    // The peer does not know this node's decision.
  };

  void take_survey();
  std::optional<ClockReading> read_older_peer(const Peer& peer) const;
  void report_to_older_peers(const ClockAnswer& own);
  void ask_if_due(const Peer& peer, Probe& probe);
  void ask(NodeNumber peer, Probe& probe);
  void note_round_trip(Peer& peer, const AskClock& question);

  const NodeState& node_;
  Work& work_;
  Peers& peers_;
  AgreedTime& time_;
  TimeKeeper keeper_;
  std::map<NodeNumber, Probe> probes_;
  ClockSurvey survey_;
  ClockAnswer announced_;
  Instant resumed_at_{INT64_MIN};  // The round trips that began earlier include a suspension of this machine.
};

}  // namespace atolldb::region
