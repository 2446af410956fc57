#pragma once
// Answers that a coordinator has made and may not give yet: writes until W logs have them, reads until what
// they show is committed and enough replicas have confirmed the epoch since they began
// (docs/internals/replication.md, rules 7 to 9).

#include <list>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "region/core/operations/replies.h"
#include "region/core/quorum/quorum.h"

namespace atolldb::region {

// Who has to have a write before it is acknowledged (rules 35 and 36).
enum class Acked : uint8_t { by_quorum, by_own_log, by_stand_ins };

struct PendingAnswer {
  ReplyTo to;
  Response response;
  Instant since, deadline;
  bool write = false;
  Acked acked = Acked::by_quorum;
  // It waits until all of these are committed:
  std::optional<Dot> own;                        // this update
  std::shared_ptr<const KeyUncommitted> of_key;  // the key's updates up to number `up_to`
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
  crdt::Hlc stamp;  // of the answer in a session; none: that of the latest committed update when it leaves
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
  PendingAnswer make(const Request& request, const ReplyTo& to, Instant deadline, Response&& response) const {
    return {.to = to,
            .response = std::move(response),
            .since = node_.now.monotonic,
            .deadline = deadline,
            .session = request.session};
  }
  // Makes the answer wait for `of_key`, the uncommitted updates of a key that it reveals.
  void await_key(PendingAnswer& answer, std::shared_ptr<const KeyUncommitted> of_key) const {
    answer.of_key = std::move(of_key);
    answer.up_to = partition_.commits.last_entered();
    answer.bulk = !partition_.commits.bulk().empty();
  }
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

  // Updates with stamps up to this one are committed.
  void note_committed(crdt::Hlc stamp) { committed_ = std::max(committed_, stamp); }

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
  crdt::Hlc committed_;  // the highest stamp of a committed update
  bool ask_everybody_ = false;
};

}  // namespace atolldb::region
