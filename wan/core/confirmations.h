#pragma once
// Asks other regions to confirm that they have committed a set of updates, and answers such questions
// (docs/internals/replication.md, rule 57).
//
//   any node of A                        coordinator of p in B
//   Await(p, dots)             ------>   keeps the question until B has committed the dots
//                              <------   Reached(p, the committed dots)
//
// An answer is true whichever node sends it, and however late it arrives. Questions are repeated until they
// are answered, so the receiver may drop them, and a failover at either end needs no handling.

#include <deque>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "wan/core/message.h"
#include "wan/core/port.h"

namespace atolldb::wan {

class Confirmations final : private MessageHandler {
 public:
  // Names a partition, and says whether the updates of all regions matter, or only those of the asking
  // region. A later question on a subject covers the earlier ones, so answers come in order.
  using Subject = std::pair<PartitionId, bool>;

  explicit Confirmations(Port& port) : port_(port) {}

  // Requires: `number` is higher than the numbers of all earlier questions.
  void ask(Instant now, const Subject& subject, uint64_t number, const crdt::DotSet& dots);
  void withdraw(const Subject& subject, uint64_t number);
  // Returns the numbers of questions, each with a region that has confirmed it for the first time.
  std::vector<std::pair<uint64_t, RegionId>> take_confirmed() { return std::exchange(confirmed_, {}); }

  Status handle_message(Instant now, NodeNumber from, BytesView message);
  bool owes_answers() const { return !owed_.empty(); }
  void handle_committed(PartitionId partition);
  void handle_tick(Instant now);

 private:
  struct Question {
    crdt::DotSet dots;
    Instant asked;
    std::set<RegionId> confirmed_by = {};
  };
  using Questions = std::map<uint64_t, Question>;
  struct Owed {
    crdt::DotSet dots;
    Instant until;
  };
  using Asker = std::pair<Subject, NodeNumber>;

  void on(const Await& m) override;
  void on(const Reached& m) override;
  void send_question(const Subject& subject, RegionId region, const Question& question);
  void repeat(const Subject& subject, RegionId region, const Questions& questions);
  crdt::DotSet relevant(const Subject& subject, RegionId asking, const crdt::DotSet& dots) const;
  const crdt::DotSet& held(PartitionId partition) const;
  void answer(const Asker& asker);

  Port& port_;
  Instant now_, next_repeat_;
  NodeNumber from_{};  // the sender of the message that is being handled
  BytesView message_;
  std::map<Subject, Questions> questions_;
  std::map<std::pair<PartitionId, RegionId>, NodeNumber> targets_;
  std::vector<std::pair<uint64_t, RegionId>> confirmed_;
  std::map<Asker, std::deque<Owed>> owed_;
  size_t owed_count_ = 0;
};

}  // namespace atolldb::wan
