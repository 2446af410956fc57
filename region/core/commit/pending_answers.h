#pragma once
// Answers that a coordinator has computed and may not send yet. The answer to a write waits until W logs have
// the write. The answer to a read waits until its data is committed, and enough replicas have confirmed the
// epoch since the read began (docs/internals/replication.md, rules 7 to 9).

#include <algorithm>
#include <list>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "region/core/operations/replies.h"
#include "region/core/quorum/quorum.h"

namespace atolldb::region {

// Says which disks must have a write before the client gets its reply (rules 35 and 36).
enum class Acked : uint8_t { by_quorum, by_own_log, by_stand_ins };

struct PendingAnswer {
  ReplyTo to;
  Response response;
  Instant since, deadline;
  bool write = false;
  Acked acked = Acked::by_quorum;
  // The answer waits until all of these are committed:
  std::optional<Dot> own;                        // the request's own update
  std::shared_ptr<const KeyUncommitted> of_key;  // the key's updates up to sequence number `up_to`
  uint64_t up_to = 0;
  bool of_all_keys = false;  // the updates of all keys up to `up_to`
  bool bulk = false;         // the updates that an anti-entropy sync has brought
  // If the client has asked for more than W copies, the answer waits until `copies` replicas have `dot`.
  uint32_t copies = 0;
  Dot dot;
  // These are the W and the log position of a sloppy write, in case it has to be sent to stand-ins later.
  uint32_t sloppy_copies = 0;
  storage::LogPosition logged_at;
  crdt::Hlc raised;  // An answer that relies on a key's expiry waits until W logs have this timestamp.
  // A read waits until the synced log records that this epoch has begun to serve (rule 12).
  Epoch entered;
  // If `confirm` is set, at least `r` replicas, this one included, must confirm the epoch in `round` or a
  // later round. A `round` of 0 means that the replicas have not been asked yet.
  bool confirm = false;
  uint32_t r = 0;
  uint64_t round = 0;
  bool session = false;
  // The session's token gets this timestamp or, if it is unset, the latest committed timestamp.
  crdt::Hlc stamp;
  // The answer shows nothing that has changed after this timestamp, so the token needs no later one.
  crdt::Hlc last_change = LastChanges::kUnknown;
  // For a large answer, these are its size and the period in which LargeAnswers has counted it.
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

  // Returns whether the reply is so large that it should wait for a round of confirmations in any case. The
  // rounds keep a node from making hundreds of megabytes of replies at once (LargeAnswers).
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
  // Queues the answer, or sends it at once if nothing is left to wait for.
  void add(PendingAnswer&& answer);
  // Sends the answers that have nothing left to wait for.
  void serve();
  // Offers each answer to `takes`, which returns true if it has moved the answer away.
  template <typename Takes>
  void take_if(const Takes& takes) {
    for (auto at = answers_.begin(); at != answers_.end();) {
      const auto one = at++;
      if (!takes(*one)) continue;
      forget(*one);
      answers_.erase(one);
    }
  }
  // Rejects the reads that have timed out, and answers such writes as unknown.
  void expire();
  // Shortens the timeouts, because this node cannot reach a quorum of the partition (cut_off.h).
  void shorten_deadlines();
  // Rejects all reads, and answers all writes as unknown, because another node coordinates now.
  void resign(const char* why);

  // Records the timestamp of a committed update.
  void note_committed(crdt::Hlc stamp) { committed_ = std::max(committed_, stamp); }
  crdt::Hlc committed() const { return committed_; }
  // Returns the session's timestamp for a read of committed data, which has hidden values that had expired by
  // `expired_until`, or none if that is zero.
  crdt::Hlc stamp_of_read(crdt::Hlc last_change, crdt::Hlc expired_until) const {
    return expired_until == crdt::Hlc{} ? std::min(committed_, last_change)
                                        : std::max(committed_, expired_until);
  }

  // Records that W logs have this timestamp, so that the partition's time cannot fall below it any more.
  void note_raised(crdt::Hlc stamp) { raised_ = std::max(raised_, stamp); }
  crdt::Hlc raised() const { return raised_; }

  // Assigns this round of confirmations to the answers that have no round yet.
  void assign_round(uint64_t round);
  // Returns the replicas to ask for confirmation: R-1 replicas, or all if a confirmation is overdue.
  Confirmers confirmers() const;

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
  crdt::Hlc committed_;  // the highest timestamp of a committed update
  bool ask_everybody_ = false;
};

}  // namespace atolldb::region
