#pragma once
// Batched writes of one key that run one after the other, and become one update
// (docs/internals/replication.md, rule 43). One by one, a queue would take one push or pop for each round
// trip to the replicas. The first write runs on the replica itself, so a write that comes alone needs no
// draft.

#include <optional>

#include "crdt/replica/draft.h"
#include "region/request/request.h"

namespace atolldb::region {

class WriteBatch {
 public:
  // `dot` and `stamp` are the update's. `data` outlives the batch, and does not change meanwhile.
  WriteBatch(crdt::Replica& data, const Dot& dot, crdt::Hlc stamp, crdt::DotSharing sharing)
      : data_(data), dot_(dot), stamp_(stamp), sharing_(sharing) {}

  struct Ran {
    Response response;
    bool wrote = false;
  };
  // Returns nothing if the write is too large to share the update, and has to begin the next batch.
  std::optional<Ran> run(const Request& write);
  bool is_full() const;

  // The effect of all writes that have run. Nothing: they leave the key as it is.
  std::optional<crdt::Delta> take_update();
  // The latest deadline that has made a difference on the draft.
  uint64_t passed() const { return draft_ ? draft_->passed() : 0; }

 private:
  crdt::Replica& data_;
  const Dot dot_;
  const crdt::Hlc stamp_;
  const crdt::DotSharing sharing_;
  std::optional<crdt::Delta> first_;  // the first write, until the draft has taken it
  std::optional<crdt::Draft> draft_;
  size_t requests_ = 0, weight_ = 0;
};

}  // namespace atolldb::region
