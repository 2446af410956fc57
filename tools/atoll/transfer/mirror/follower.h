#pragma once
// Keeps the cluster equal to a running Redis until the cut-over (docs/internals/import.md).
//
// The follower works in sessions. A session discovers the source's servers, listens for changes, copies every
// key that differs, and then copies each key that the source reports. Every key is therefore read after its
// last change. Whatever may pass, such as a broken connection or a failover, ends the session, and the next
// session starts from the beginning.

#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "region/rdb/repeats.h"
#include "tools/atoll/transfer/mirror/console.h"
#include "tools/atoll/transfer/mirror/copier.h"
#include "tools/atoll/transfer/mirror/doubts.h"
#include "tools/atoll/transfer/mirror/large_keys.h"
#include "tools/atoll/transfer/mirror/stream_watch.h"
#include "tools/atoll/transfer/redis/findings.h"

namespace atolldb::tools::migration {

class Follower {
 public:
  struct Outcome {
    uint64_t equal = 0;  // The last comparison has found this many keys, all equal.
    Findings skipped;
  };

  Follower(const backup::Arguments& arguments, bool skips_unsupported, const Cluster& cluster,
           RedisSource& source, LossGuard& guard, backup::Witnesses& witnesses);

  // Returns after the cut-over, or with an error that waiting cannot cure.
  Result<Outcome> run();

 private:
  Result<Outcome> run_session();
  Status copy_differences();
  // Returns nothing if the source is still being written.
  Result<std::optional<Outcome>> try_cut_over();
  Error unexplained_differences(const std::string& shortfall) const;
  // Fails if a requested cut-over has waited too long for the source to settle.
  Status check_patience(const Error& trouble);
  Status watch_layout();

  // Copies the keys that the source has reported.
  Status copy_changes();
  // Does so now and then, so that a comparison keeps at least half of the time.
  Status copy_changes_in_between();
  Status catch_up(Instant until);
  Status meet_unfit(const rdb::Entry& entry, const rdb::Unfit& unfit);

  const bool skips_unsupported_;
  const Cluster& cluster_;
  RedisSource& source_;
  LossGuard& guard_;
  Backlog backlog_;
  Console console_;
  Copier copier_;
  LargeKeys large_keys_;
  StreamWatch streams_;
  Doubts doubts_{cluster_};
  Instant heard_until_, copied_until_, next_changes_at_, next_count_at_, next_discovery_at_;
  Instant cut_over_fails_at_ = Instant::never();
  bool is_cutting_over_ = false, is_first_session_ = true;
  // Keys that the last comparison has found to differ, and that have not changed since it began.
  std::map<Bytes, uint64_t> suspects_;  // the database of each name
  rdb::Repeats changed_;                // The names that the source has reported since then.
  std::set<rdb::Obstacle> mentioned_;
  std::string trouble_;  // The reason why the latest session has ended.
};

}  // namespace atolldb::tools::migration
