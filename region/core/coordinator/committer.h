#pragma once
// The one way by which an update enters a partition at its coordinator. Plain writes, batches, the removal of
// expired values, hints and the updates of other regions only produce the input of commit().

#include <span>
#include <variant>

#include "region/core/coordinator/weak_writes.h"
#include "region/core/quorum/replicator.h"

namespace atolldb::region {

struct Update {
  KeyView key;
  Dot dot;
  Entry entry;  // The log and the other replicas get this encoding.
  // The same update, as the general path or one of the two short paths merges it.
  std::variant<const crdt::Delta*, PlainSet*, crdt::counters::PlainAdd*> effect;
  // The removal of expired values changes nothing that a client can see, and leaves watches alone.
  bool ends_watches = true;
  SetHints hints = {};
};

class Committer {
 public:
  Committer(Term& term, Replicator& replicator, PendingAnswers& pending, WeakWrites& weak)
      : term_(term), replicator_(replicator), pending_(pending), weak_(weak) {}

  // Merges and logs the update, notifies watchers and blocked clients, and sends the update to the replicas.
  // Each answer is sent when W replicas have the update, or earlier for a weak write. Unless the result is
  // Merged::merged, nothing has happened, and the answers remain the caller's.
  Merged commit(const Update& update, std::span<PendingAnswer> answers = {});

 private:
  Term& term_;
  Replicator& replicator_;
  PendingAnswers& pending_;
  WeakWrites& weak_;
};

}  // namespace atolldb::region
