#pragma once
// Keeps the follower from deleting most of the copy, which may be the only one left. The guard judges the
// losses themselves, and not their cause, so it covers restarts, flushes, failovers, evictions, deletions and
// shortened TTLs alike. A key that expires at the time with which it was copied is no loss.

#include <algorithm>
#include <cstdint>
#include <string>

#include "tools/atoll/base/clock.h"
#include "tools/atoll/connect/cluster.h"
#include "tools/atoll/transfer/mirror/loss_ledger.h"
#include "tools/atoll/transfer/redis/redis_source.h"

namespace atolldb::tools::migration {

// The selected keys of the cluster, apart from those that are about to expire.
struct Overlap {
  uint64_t shared = 0;       // The source has these keys too.
  uint64_t lacking = 0;      // The source lacks these keys.
  uint64_t cut_short = 0;    // The source has these keys with much shorter lives.
  uint64_t watched = 0;      // The ledger watches these keys, so the source was not asked for them.
  bool is_occupied = false;  // The cluster has a selected key, even if only one that is about to expire.

  uint64_t lost() const { return lacking + cut_short; }
  uint64_t keys() const { return shared + lost(); }
  // Exactly half counts, because an import that the guard has stopped may have followed the other half.
  bool is_mass_loss() const { return lost() >= std::max(kLostKeysMin, shared); }
};

// Reads all selected keys of the cluster, and changes nothing.
Result<Overlap> find_overlap(const Cluster& cluster, RedisSource& source, const LossLedger* ledger = nullptr);

class LossGuard {
 public:
  // The operator has agreed to the losses in `confirmed`.
  LossGuard(const Cluster& cluster, RedisSource& source, Overlap confirmed, bool allows_all)
      : cluster_(cluster),
        source_(source),
        allows_all_(allows_all),
        ledger_(confirmed.keys(), confirmed.lost()) {}

  // Must precede any write after changes may have been missed. Fails if the source has lost most of the
  // cluster's established keys, however many other keys it has gained. After a restart, a failover, a flush
  // or a SWAPDB, it also fails if the source has less than half as many keys as the cluster.
  Status begin_session(bool is_first);
  // Takes the ends of a key before and after its copy.
  void note(KeyView key, uint64_t before, uint64_t after, uint64_t now_ms) {
    if (!allows_all_) ledger_.note(KeyHash()(key), before, after, now_ms);
  }
  // Must precede the deletions, and the copies that cut lives short. Fails if the copy would have lost more
  // keys than it keeps.
  Status admit();
  // The cluster has caught up with the source.
  void begin_following() { ledger_.begin_following(wall_now_ms()); }

 private:
  Status check_overlap(bool has_new_history);
  Result<uint64_t> count_source(uint64_t kept);
  Error loss(const std::string& finding) const;

  const Cluster& cluster_;
  RedisSource& source_;
  const bool allows_all_;
  LossLedger ledger_;
  std::string history_;        // The source had this history when the latest session was admitted.
  uint64_t scanned_ = 0;       // the keys of the latest scan
  uint64_t kept_at_scan_ = 0;  // The ledger had this many established and replacing keys then.
  Instant next_scan_at_;
};

}  // namespace atolldb::tools::migration
