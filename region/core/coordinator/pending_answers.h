#pragma once
// Answers that a coordinator has made and may not give yet: writes until W logs have them, reads until what
// they show is settled and enough replicas have confirmed the epoch since they began
// (docs/internals/replication.md, rules 7 to 9).

#include <list>
#include <memory>
#include <optional>
#include <vector>

#include "region/core/coordinator/quorum.h"
#include "region/core/operations/replies.h"

namespace atolldb::region {

struct PendingAnswer {
  ReplyTo to;
  Response response;
  Instant since, deadline;
  bool write = false;
  // It waits until all of these are settled:
  std::optional<Dot> own;                      // this update
  std::shared_ptr<const KeyUnsettled> of_key;  // the key's updates up to number `up_to`
  uint64_t up_to = 0;
  bool of_all_keys = false;  // the updates of all keys up to that number
  bool bulk = false;         // what an exchange has brought
  // The client asked for more than W copies of `dot`.
  uint32_t copies = 0;
  Dot dot;
  // Of a sloppy write that may yet go to stand-ins: its W, and where the log has its update.
  uint32_t sloppy_copies = 0;
  storage::LogPosition logged_at;
  crdt::Hlc raised;  // it depends on a deadline that has passed: W logs have a stamp at that time or above
  Epoch entered;     // A read waits until the synced log says that this epoch has entered (rule 12).
  // It needs other replicas to confirm the epoch, so that `r` answer for it at the least; and the round that
  // asks for them; 0: not asked yet.
  bool confirm = false;
  uint32_t r = 0;
  uint64_t round = 0;
  bool session = false;
  crdt::Hlc stamp;  // of the answer in a session; none: that of the latest settled update when it leaves
  // Of a large answer (LargeAnswers):
  size_t bytes = 0;
  uint64_t period = 0;
};

class PendingAnswers {
 public:
  PendingAnswers(const NodeState& node, Work& work, const Partition& partition, const Quorum& quorum,
                 const Replies& replies)
      : node_(node), work_(work), partition_(partition), quorum_(quorum), replies_(replies) {}

  bool empty() const { return answers_.empty(); }
  size_t size() const { return answers_.size(); }

  // Whether the reply is so large that it should wait for a round of confirmations in any case. The rounds
  // keep a node from making hundreds of megabytes of replies at once (LargeAnswers).
  static bool is_paced(const Response& response);
  // Answers at once if nothing is left to wait for.
  void add(PendingAnswer&& answer);
  // Answers what has become ripe.
  void serve();
  // Forgets the answers that `takes` has moved away, which it says by returning true.
  template <typename Takes>
  void take_if(const Takes& takes) {
    for (auto at = answers_.begin(); at != answers_.end();) {
      const auto one = at++;
      if (!takes(*one)) continue;
      forget(*one);
      answers_.erase(one);
    }
  }
  // Rejects late reads; late writes are unknown.
  void expire();
  // The partition is cut off (cut_off.h).
  void shorten_deadlines();
  // The same for all, because another node coordinates now.
  void resign(const char* why);

  // Updates with stamps up to this one are settled.
  void note_settled(crdt::Hlc stamp) { settled_ = std::max(settled_, stamp); }

  // W logs have this stamp, so that the partition's time does not fall below it any more.
  void note_raised(crdt::Hlc stamp) { raised_ = std::max(raised_, stamp); }

  // Reads that wait for confirmations are served by this round.
  void assign_round(uint64_t round);
  // Whom to ask: R-1 replicas, or all where those have not answered in time.
  std::vector<NodeNumber> confirmers() const;

 private:
  bool is_ripe(const PendingAnswer& answer) const;
  void send(PendingAnswer& answer) const;
  void forget(const PendingAnswer& answer) const;

  const NodeState& node_;
  Work& work_;
  const Partition& partition_;
  const Quorum& quorum_;
  const Replies& replies_;
  std::list<PendingAnswer> answers_;
  crdt::Hlc raised_;
  crdt::Hlc settled_;  // the highest stamp of a settled update
  bool ask_everybody_ = false;
};

}  // namespace atolldb::region
