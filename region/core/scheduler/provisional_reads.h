#pragma once
// The reads of siblings that have seen a value of their own transaction ("Commands on siblings" in
// docs/internals/replication/transactions.md). Such a value has only a provisional dot, which would be wrong
// in a causal context. The Batch therefore keeps these reads, and repeats them on the finished update.
//
// Invariant: no write of a key follows a provisional read of that key in the same update.

#include <vector>

#include "region/core/scheduler/group_draft.h"
#include "region/request/request_transaction.h"

namespace atolldb::region {

class ProvisionalReads {
 public:
  bool empty() const { return reads_.empty(); }
  // `reply` is the index of the reply that depends on the read.
  void add(const Request& read, size_t reply) { reads_.push_back({read, reply}); }
  // Replaces the replies by those that the reads would get once `update` is merged. `update` has been taken
  // from `draft`, and is nullptr if the writes have cancelled each other out.
  Status repeat(GroupDraft& draft, const crdt::Delta* update, TransactionCommands& commands,
                std::vector<Bytes>& replies);

 private:
  struct Read {
    Request request;
    size_t reply = 0;
  };

  std::vector<Read> reads_;
};

}  // namespace atolldb::region
