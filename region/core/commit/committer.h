#pragma once
// Every update that a coordinator adds to its partition goes through Committer::commit(). The code for plain
// writes, batches, the removal of expired values, hints and other regions' updates only prepares its input.

#include <span>
#include <variant>

#include "region/core/commit/weak_writes.h"
#include "region/core/quorum/replicator.h"

namespace atolldb::region {

struct Update {
  KeyView key;  // If the update has several keys, this is the first.
  Dot dot;
  Entry entry;  // The log and the other replicas get this encoding.
  // This is the same update in decoded form: a general delta, or the input of a fast path.
  std::variant<const crdt::Delta*, PlainSet*, crdt::counters::PlainAdd*, const PlainArrival*> effect;
  // This is false for an update that no client can see, such as the removal of expired values.
  bool ends_watches = true;
  SetHints hints = {};
  std::span<const Request* const> writes =
      {};  // These requests have made the delta. The KeyObserver gets them.
};

class Committer {
 public:
  Committer(Term& term, Replicator& replicator, PendingAnswers& pending, WeakWrites& weak)
      : term_(term), replicator_(replicator), pending_(pending), weak_(weak) {}

  // Merges and logs the update, notifies watchers and blocked clients, and sends the update to the replicas.
  // Each answer is sent when W replicas have the update, or earlier for a weak write. Unless the result is
  // Merged::merged, nothing has happened, and the caller still has to answer the requests.
  Merged commit(const Update& update, std::span<PendingAnswer> answers = {});

 private:
  Term& term_;
  Replicator& replicator_;
  PendingAnswers& pending_;
  WeakWrites& weak_;
};

}  // namespace atolldb::region
