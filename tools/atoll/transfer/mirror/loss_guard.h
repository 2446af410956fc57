#pragma once
// Keeps a mirror from deleting most of the copy, which may be the only one left. The guard judges the
// losses themselves, and not their cause, so it covers restarts, flushes, failovers, evictions, deletions and
// shortened TTLs alike. A key that expires at the time with which it was copied is no loss.
//
// The guard also keeps a bookmark of the source, which reveals lost disks however few keys they held.

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>

#include "tools/atoll/transfer/mirror/claim.h"
#include "tools/atoll/transfer/mirror/loss_ledger.h"
#include "tools/atoll/transfer/mirror/source.h"

namespace atolldb::tools::migration {

// The selected keys of the target, apart from those that are about to expire.
struct Overlap {
  uint64_t shared = 0;       // The source has these keys too.
  uint64_t lacking = 0;      // The source lacks these keys.
  uint64_t cut_short = 0;    // The source has these keys with much shorter lives.
  uint64_t watched = 0;      // The ledger watches these keys, so they count in no other number.
  bool is_occupied = false;  // The target has a selected key, even if only one that is about to expire.
  uint64_t affected = 0,
           affected_lost = 0;  // These parts of keys() and lost() are those of History::affects.

  uint64_t lost() const { return lacking + cut_short; }
  uint64_t keys() const { return shared + lost(); }
  // Exactly half counts, because a mirror that the guard has stopped may have followed the other half.
  bool is_mass_loss() const { return lost() >= std::max(kLostKeysMin, shared); }
};

class LossGuard {
 public:
  // `claim` may be nullptr. `advice` ends each of the guard's errors.
  LossGuard(Source& source, Target& target, Claim* claim, bool allows_all, std::string advice)
      : source_(source),
        target_(target),
        claim_(claim),
        allows_all_(allows_all),
        advice_(std::move(advice)) {}

  // Lists all selected keys of the target, and changes nothing.
  Result<Overlap> find_overlap(const History& history = {});
  // Starts to count anew. The operator has agreed to these losses.
  void confirm(const Overlap& overlap);
  // Takes over the keys that the claim has found. `replaces` confirms their loss, unless they are a finished
  // copy.
  void inherit(bool replaces);

  // Must precede any write after changes may have been missed. Fails if the source has lost writes, or most
  // of the target's established keys, however many other keys it has gained.
  Status check();
  // Moves the bookmark to the present. Requires: the source has had no gap since check().
  Status renew_bookmark();
  // Takes the ends of a key before and after its copy.
  void note(KeyView key, uint64_t before, uint64_t after, uint64_t now_ms) {
    if (!allows_all_) ledger_.note(KeyHash()(key), before, after, now_ms);
  }
  // Must precede the deletions, and the copies that cut lives short. Fails if the copy would have lost more
  // keys than it keeps.
  Status admit();
  // The target has caught up with the source.
  Status begin_following();

 private:
  // Describes the target's keys before the next check.
  enum class Origin : uint8_t { none, own, earlier_run, replaced };

  Status judge(const Overlap& overlap, const History& history);
  Result<uint64_t> count_source(uint64_t kept, uint64_t enough);
  Error loss(const std::string& finding) const {
    return {Errc::refused, source_.name() + " " + finding + ". " + advice_};
  }

  Source& source_;
  Target& target_;
  Claim* const claim_;
  const bool allows_all_;
  const std::string advice_;
  LossLedger ledger_{0, 0};
  Origin origin_ = Origin::own;
  Bytes bookmark_;
  bool has_caught_up_ = false, is_scan_whole_ = false;
  uint64_t scanned_ = 0;       // the keys of the latest scan
  uint64_t kept_at_scan_ = 0;  // The ledger had this many established and replacing keys then.
  Instant next_scan_at_;
};

}  // namespace atolldb::tools::migration
