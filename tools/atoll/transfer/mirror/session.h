#pragma once
// Keeps a target equal to a region, until the cut-over or the first failure (docs/operations/leaving.md).
//
// The feed supplies only names. A partition is *stale* from the session's start, or from a reset of its feed,
// until it has been dumped. It is *unswept* until the target's surplus keys have been deleted after that
// dump. Every key is therefore read after its last change.
//
// All keys are compared while clients still write, so that the cut-over need not read them. A key that
// differs is a *suspect*. It is a *difference* if the feed has reported no change of the key by the time of
// the comparison. A comparison repairs nothing: if the application has been switched too early, its writes
// are the differences.

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "tools/atoll/transfer/cluster/feed_reader.h"
#include "tools/atoll/transfer/mirror/console.h"
#include "tools/atoll/transfer/mirror/large_keys.h"
#include "tools/atoll/transfer/mirror/mirror.h"

namespace atolldb::tools::exporting {

// The parts of `atoll export --follow` that outlast its sessions.
struct Following {
  const backup::Arguments& arguments;
  const ExportOptions& options;
  const Cluster& source;
  Target& target;
  Claim claim{source, target};
  backup::Meter meter{"copying", arguments.rate, backup::Meter::Shown::no};
  Mirror mirror{source, target, claim, options.drops_field_ttls, meter};
  migration::Backlog backlog{};
  migration::Console console{arguments.command, backlog, arguments.json};
  bool has_invited = false, has_mentioned_skipping = false, has_mentioned_siblings = false;

  // Returns whether the application has stopped, and waits for the export.
  bool is_awaited() const { return has_invited && console.wants_cut_over(); }
};

// A comparison that has found all keys equal.
struct Comparison {
  Tally tally = {};
  Instant began = monotonic_now();
  bool is_of_cut_over = false;
};

class Session {
 public:
  // Starts the feed at the present, and claims the target.
  static Result<Session> begin(Following& following, bool replaces);
  // Returns when the target is ready for the cut-over, with the latest complete comparison.
  Result<Comparison> run();

 private:
  struct CutOver {
    bool is_watching = false;  // A change now means that clients are still writing.
    std::string obstacle = {};
    Instant compares_until = {};
  };

  Session(Following& following, feed::FeedReader feed, bool is_target_empty);

  Status listen();
  void take_step(const region::FeedStep& step);
  Status copy_changes();
  // Copies the changes now and then, so that a pass over all keys keeps at least half of the time.
  Status copy_changes_in_between();
  Status copy_keys(std::span<const Key> keys);
  void note_copied(const KeyContent& key);
  Status copy_stale_partitions();
  Status sweep();
  uint32_t partitions() const { return static_cast<uint32_t>(stale_.size()); }
  uint32_t end_of_range(uint32_t first) const;
  void show_progress(migration::Console::Phase phase, uint64_t keys, uint32_t partitions_done);

  Status compare_while_following();
  // Returns the first differences. If it reaches the end without any, it renews `comparison_`.
  Result<KeyList> compare_all();
  bool must_end_comparison() const;
  // Follows the feed until each suspect has been copied, or has turned out to be a difference.
  Status judge_suspects(KeyList& differences);
  std::string describe(const KeyList& differences) const;

  // These fail without a message if they have set CutOver::obstacle.
  Status try_cut_over();
  Status catch_up_with_all_regions();
  Status check_regions() const;

  Following& parts_;
  feed::FeedReader feed_;
  std::vector<bool> stale_, unswept_;
  migration::LargeKeys large_keys_;
  Instant heard_until_ = monotonic_now(), copied_until_ = heard_until_, next_changes_at_, next_check_at_;
  bool is_feed_troubled_ = false, needs_copy_ = true, is_cutting_over_ = false;
  CutOver cut_over_;
  std::optional<Comparison> comparison_;  // A difference voids the earlier comparison.
  Instant next_comparison_at_;
  std::set<Key, KeyLess> suspects_;
};

}  // namespace atolldb::tools::exporting
