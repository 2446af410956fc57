#pragma once
// Keeps a mirror from destroying the copy, which may be the only one left. The guard has two rules:
//
// - After changes may have been missed, a key of the copy is overwritten or deleted only if a bookmark proves
//   that the source still has all its earlier writes. Otherwise a client's write looks like an older disk.
// - No loss of most keys is followed, whether flushes, evictions, deletions or shortened TTLs have caused it.
//
// A key that expires at the time with which it was copied is no loss. Neither rule covers the keys of a
// database that a cluster on either side has declared a cache.
//
// No source can prove that a loss is a queue that drains. If the lost keys look like finished jobs, the
// mirror goes on, but the guard *withholds* the losses that the second rule forbids until the operator
// confirms them.

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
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
  uint64_t cached = 0;         // These keys lie in a cache, so they count in no other number.

  uint64_t lost() const { return lacking + cut_short; }
  uint64_t keys() const { return shared + lost(); }
  // Exactly half counts, because a mirror that the guard has stopped may have followed the other half.
  bool is_mass_loss() const { return lost() >= std::max(kLostKeysMin, shared); }
};

// Says to which loss of the target's keys the operator has agreed at the start.
enum class Consent : uint8_t {
  none,
  replace,  // --replace covers the keys that the target had before the first run.
  yes,      // --yes covers the losses of LossGuard::confirm(), unless the source may have lost writes.
  prompt,   // The operator has seen the losses of LossGuard::confirm(), and has accepted them.
};

class LossGuard {
 public:
  using Compare = std::function<Result<KeyList>()>;
  enum class Change : uint8_t {
    harmless,
    removal,   // The key is deleted or cut short, but is young or has been counted before.
    loss,      // The key is written only if neither admit() nor withhold() objects.
    withheld,  // The target keeps the key as it is.
  };

  // `advice` ends each of the guard's errors.
  LossGuard(Source& source, Target& target, Claim& claim, bool allows_all, std::string advice)
      : source_(source),
        target_(target),
        claim_(claim),
        allows_all_(allows_all),
        advice_(std::move(advice)) {}

  bool covers(KeyView key) const { return !source_.is_cached(key) && !target_.is_cached(key); }
  // Lists all selected keys of the target, and changes nothing.
  Result<Overlap> find_overlap(const History& history = {});
  // Starts to count anew. The operator has agreed to these losses.
  void confirm(const Overlap& overlap);
  // Takes over the keys and the bookmark that the claim has found.
  void inherit(Consent consent);
  // The first check() needs no proof that the source has its earlier writes. A proven loss still fails.
  void accept_gap() { accepts_gap_ = true; }
  // The source is a full cache, so new keys make up for the keys that they evict.
  void expect_evictions() { expects_evictions_ = true; }

  // Must precede any write after changes may have been missed. Applies the rules to all keys of the target.
  // `compare` returns the target's keys that differ at the source. The result is a warning, or is empty.
  Result<std::string> check(const Compare& compare);
  // Must precede each batch of writes, so that the saved bookmark covers all content of the target even if
  // the mirror is killed. Fails if the claim is lost.
  Status cover_writes() { return source_.bookmark() == bookmark_ ? claim_.check() : renew_bookmark(); }
  // Takes the ends of a key before and after its copy. With `is_confirmed`, a withheld key is released.
  Change note(const Key& key, uint64_t before, uint64_t after, uint64_t now_ms, bool is_confirmed);
  // Takes each key that is read for a copy, even if the target has the same content.
  void note_items(KeyContent& key) {
    if (!allows_all_) jobs_.note_items(key.key(), key.take_queued());
  }
  // The target has all changes that were made before this time.
  Status note_copied_until(Instant until);
  // Must precede the deletions, and the copies that cut lives short. Fails if the copy would have lost more
  // keys than it keeps, apart from finished jobs.
  Status admit();
  // Takes each loss after admit(). Returns true if the target must keep the key for now.
  bool withhold(const Key& key);
  const std::set<Key, KeyLess>& withheld() const { return withheld_; }
  // The operator has confirmed that the finished jobs so far are no accident.
  void confirm_jobs() { ledger_.forget_excused(); }
  // The target has caught up with the source.
  Status begin_following();

 private:
  uint32_t uncovered_databases() const;
  // Describes the target's keys before the next check.
  enum class Origin : uint8_t { none, own, earlier_run, replaced };

  Status judge(const Overlap& overlap, const History& history);
  Result<std::string> require_continuity(const History& history, const Compare& compare);
  Status judge_balance();
  Status judge_departures();
  Status count_pops();
  Status renew_bookmark();
  Result<uint64_t> count_source(uint64_t kept, uint64_t enough);
  Error loss(const std::string& finding) const {
    return {Errc::refused, source_.name() + " " + finding + ". " + advice_};
  }

  Source& source_;
  Target& target_;
  Claim& claim_;
  const bool allows_all_;
  const std::string advice_;
  LossLedger ledger_{0, 0};
  FinishedJobs jobs_{ledger_};
  bool accepts_gap_ = false, expects_evictions_ = false;
  Origin origin_ = Origin::own;
  Bytes bookmark_;
  bool is_prompted_ = false;  // The operator's consent has replaced the claim's bookmark for the next check.
  bool is_scan_whole_ = false;
  uint64_t scanned_ = 0;       // the keys of the latest scan
  uint64_t kept_at_scan_ = 0;  // The ledger had this many established and replacing keys then.
  Instant next_scan_at_;
  // The queues have been read after `spent_pops_`, so only later pops can explain a departure.
  std::optional<uint64_t> pops_, spent_pops_;
  Instant pops_counted_at_;
  bool withholds_ = false;  // The latest losses have passed only as finished jobs.
  std::set<Key, KeyLess> withheld_;
  uint64_t withheld_bytes_ = 0;
};

}  // namespace atolldb::tools::migration
