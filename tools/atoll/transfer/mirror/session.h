#pragma once
// Keeps a target equal to a source until the cut-over, for imports and exports (docs/internals/import.md).
// Whatever may pass, such as a broken connection, ends a session, and the next session compares all keys
// again.
//
// The source reports only names. A part is *stale* from the session's start, or from a gap in its reports,
// until it has been read. It is *unswept* until the target's surplus keys have been deleted after that
// reading. Every key is therefore read after its last change.
//
// Keys can be compared while clients still write. A key that differs is a *suspect*. It is a *difference* if
// the source has reported no change of the key by the time of the comparison. A comparison repairs nothing:
// if the application has been switched too early, its writes are the differences.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "tools/atoll/transfer/mirror/console.h"
#include "tools/atoll/transfer/mirror/large_keys.h"
#include "tools/atoll/transfer/mirror/mirror.h"

namespace atolldb::tools::migration {

// A comparison that has found all keys equal.
struct Comparison {
  Tally tally = {};
  Instant began = monotonic_now();
  bool is_of_cut_over = false;
};

// The parts of a mirror that outlast its sessions. The console runs as long as this object lives.
struct Following {
  const backup::Arguments& arguments;
  Source& source;
  Target& target;
  LossGuard& guard;
  backup::Meter& meter;  // This meter applies --rate, until the application waits.
  Claim& claim;
  Consent consent;
  // With this limit, keys are compared while clients write, and for at most so long at the cut-over. Without
  // a limit, the cut-over compares all keys, and only a lost sample causes an earlier comparison.
  std::optional<Duration> last_comparison = {};

  Mirror mirror{source, target, guard, claim};
  Console console{arguments.command, source.backlog(), arguments.json};
  Instant cut_over_fails_at = Instant::never();
  std::string loss_warning = {};  // The cut-over repeats the guard's latest warning.
  uint64_t announced_keys = 0;    // The guard withheld this many keys at the latest warning about them.
  bool has_claimed = false, has_invited = false, has_mentioned_skipping = false,
       has_mentioned_siblings = false;

  // Returns after the cut-over, or with an error that waiting cannot cure.
  Result<Comparison> run();
  // Returns whether the application has stopped, and waits for the mirror.
  bool is_awaited() const { return has_invited && console.wants_cut_over(); }
  // Fails if the error cannot pass, or if a requested cut-over has waited too long for the servers to settle.
  Status tolerate(const Error& trouble);
};

class Session {
 public:
  // Starts to listen to the source, and claims the target.
  static Result<Session> begin(Following& following);
  // Returns when the target is ready for the cut-over, with the latest complete comparison.
  Result<Comparison> run();
  bool has_copied_all() const { return has_copied_all_; }

 private:
  struct CutOver {
    bool is_watching = false;  // A change now means that clients are still writing.
    std::string obstacle = {};
    Instant compares_until = {};
    // Each key that vanishes raises this count, which must not pass the source's count of evictions.
    uint64_t removals = 0;
    std::optional<uint64_t> writes = {};  // This was Source::count_writes() when the cut-over began.
    KeyList maybe_deleted = {};           // The source cannot prove that it has evicted these keys.
  };

  struct Sample {
    Key key = {};
    uint64_t end = kAbsent;
  };

  Session(Following& following, bool is_target_empty);

  Status listen();
  Status check_target();
  Status copy_changes();
  // Copies the changes now and then, so that a pass over all keys keeps at least half of the time.
  Status copy_changes_in_between();
  Status copy_keys(Keys keys);
  void note_writer(KeyView key);
  // Takes keys that have vanished during a cut-over. Even reads make a full cache evict keys.
  Status judge_removals(Keys keys);
  void note_copied(const KeyContent& key);
  Status check_losses();
  // Warns about the keys that the guard withholds. A request for the cut-over must follow the first warning.
  void announce_withheld_keys();
  Status release_withheld_keys();
  void refuse_cut_over(const std::string& obstacle);
  // Copies and sweeps until no part is stale.
  Status copy_all();
  Status copy_stale_parts();
  Status sweep();
  uint32_t parts() const { return static_cast<uint32_t>(stale_.size()); }
  uint32_t end_of_range(uint32_t first) const;
  void show_progress(Console::Phase phase, uint64_t keys, uint32_t parts_done);

  // Returns whether the target has lost a sample, as it does when one of its databases is flushed.
  Result<bool> check_samples();
  Status compare_while_following();
  // Returns the first differences. If it reaches the end without any, it renews `comparison_`.
  Result<KeyList> compare_all();
  bool must_end_comparison() const;
  // Follows the source until each suspect has been copied, or has turned out to be a difference.
  Status judge_suspects(KeyList& differences);
  std::string describe(const KeyList& differences) const;

  // These fail without a message if they have set CutOver::obstacle.
  Status try_cut_over();
  Status catch_up();

  Following& shared_;
  std::vector<bool> stale_, unswept_;
  std::vector<bool> due_;  // The current copy or sweep handles these parts, which the guard has checked.
  LargeKeys large_keys_;
  Instant heard_until_ = monotonic_now(), copied_until_ = heard_until_, next_changes_at_, next_check_at_;
  bool needs_copy_ = true, has_copied_all_ = false, is_cutting_over_ = false;
  CutOver cut_over_;
  std::optional<Comparison> comparison_;  // A difference voids the earlier comparison.
  Instant next_comparison_at_, next_samples_at_;
  std::map<uint8_t, Sample> samples_;  // Each database has one long-lived key here that has been copied.
  std::set<Key, KeyLess> suspects_;
};

}  // namespace atolldb::tools::migration
