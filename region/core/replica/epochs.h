#pragma once
// The epochs that one replica of a partition knows (docs/internals/replication.md, rules 2 to 6). Each of
// them only rises. Partition owns this object, and logs the promises.

#include <algorithm>

#include "crdt/base/ensure.h"
#include "crdt/base/ids.h"
#include "storage/interface/store.h"

namespace atolldb::region {

// A higher epoch number is invalid, because no cluster can hold that many elections.
inline constexpr uint64_t kEpochNumberMax = uint64_t{1} << 60;

class Epochs {
 public:
  // The replica logs nothing for a coordinator with a lower epoch.
  const Epoch& promised() const { return promised_; }
  // The promise is durable once the log is synced up to this position.
  storage::LogPosition promised_at() const { return promised_at_; }
  // Returns the highest epoch that was promised or heard of. A local coordinator with a lower epoch resigns.
  const Epoch& highest() const { return std::max(promised_, heard_); }
  // Returns the highest epoch that is known to have *entered*, that is, begun to serve. The proof is an
  // update, an applied conditional write, a Progress message or a read under that epoch (rule 12).
  const Epoch& entered() const { return entered_; }
  // Returns whether this process has logged that the epoch has begun to serve. The record is durable once the
  // log is synced up to entered_at(), and the replica confirms no read before then.
  bool has_logged_entered(const Epoch& epoch) const { return epoch <= logged_entered_; }
  storage::LogPosition entered_at() const { return entered_at_; }

  void promise(const Epoch& epoch) {
    ensure(promised_ < epoch, "a replica promises only upwards");
    promised_ = epoch;
  }
  // Promises `epoch` unless a higher one is promised. Returns whether the promise has risen.
  bool promise_at_least(const Epoch& epoch) {
    if (epoch <= promised_) return false;
    promised_ = epoch;
    return true;
  }
  // Records that the promise is in the log, before position `log_end`.
  void note_promise_logged(storage::LogPosition log_end) { promised_at_ = log_end; }

  // Records an epoch that another node has named, even if the replica had no room to log a promise of it.
  void hear(const Epoch& epoch) { heard_ = std::max(heard_, epoch); }
  void enter(const Epoch& epoch) { entered_ = std::max(entered_, epoch); }
  void note_entered_logged(const Epoch& epoch, storage::LogPosition log_end) {
    logged_entered_ = epoch;
    entered_at_ = log_end;
  }

  // Restores the epochs that a checkpoint has kept.
  void restore(const Epoch& promised, const Epoch& entered) {
    promised_ = promised;
    entered_ = entered;
  }

  // Only a canary (a seeded bug) calls this.
  void break_promise(const Epoch& epoch) { promised_ = std::min(promised_, epoch); }

 private:
  Epoch promised_, heard_, entered_, logged_entered_;
  storage::LogPosition promised_at_, entered_at_;
};

}  // namespace atolldb::region
