#pragma once
// Reads the change feed on behalf of backups.

#include <functional>
#include <map>
#include <set>
#include <string>

#include "tools/atoll/transfer/cluster/arguments.h"
#include "tools/atoll/transfer/cluster/feed_reader.h"
#include "tools/atoll/transfer/cluster/meter.h"
#include "tools/atoll/transfer/files/change_sorter.h"

namespace atolldb::tools::backup {

// Returns the databases that a backup leaves out. An operator asks for caches with --caches or --database.
// A volatile cache is never left out, because its keys without a TTL are permanent data.
DatabaseSet left_out_caches(const Arguments& arguments, const Cluster& cluster);

region::ReaderOptions feed_options_of(const Arguments& arguments, const Cluster& cluster);
// `read_ms` is the time of the change's page.
Line line_of_change(region::Change&& change, uint64_t read_ms);

// Returns the cursors for the header of a backup that is about to begin. They are empty if the feed is off.
Result<Bytes> cursors_for_header(const Arguments& arguments, const Cluster& cluster);

// Describes the state of the region up to which changes have been read.
struct ChangesRead {
  Bytes token;
  uint64_t read_ms = UINT64_MAX, ended_ms = 0;
  std::string torn_because = {};  // This is empty if the state is a snapshot.
};

// Collects the changes that turn a copy of the region into a snapshot (docs/internals/backup.md). Each key of
// the copy must be at least as new as the reader's first cursors, and must have been read before finish().
class ChangeCollector {
 public:
  // The other arguments must outlive the collector.
  ChangeCollector(const Cluster& cluster, feed::FeedReader reader, ChangeSorter& sorter)
      : cluster_(cluster), reader_(std::move(reader)), sorter_(sorter) {}

  // After this call, a gap in the feed or more changes than `bytes_max` are errors with Errc::not_found.
  // Otherwise a partition with a gap is read again.
  void limit_to(uint64_t bytes_max) { bytes_left_ = bytes_max; }
  // Reads the changes so far, at the rate of the meter if there is one.
  Status catch_up(Meter* meter = nullptr);
  // Reads on until the copy and the changes together are a snapshot, or until that proves impossible.
  Result<ChangesRead> finish();

 private:
  Status take(region::FeedStep&& step);
  Status take_reset(const region::FeedStep& step);
  Status poll();
  Status poll_until(const std::function<bool()>& has_ended);
  Result<std::string> reach_snapshot();

  const Cluster& cluster_;
  feed::FeedReader reader_;
  ChangeSorter& sorter_;
  Meter* meter_ = nullptr;
  std::optional<uint64_t> bytes_left_;
  Bytes token_;
  std::map<PartitionId, uint64_t> read_ms_;  // This is the time of each partition's last complete page.
  std::map<PartitionId, uint32_t> resets_;
  std::set<PartitionId> unfinished_;  // These partitions have had changes since their last complete page.
  bool has_changed_ = false;
  bool is_closing_ = false;  // Only the unfinished partitions still count.
  Instant reset_ended_, hurry_due_;
};

// Returns a reader that sends requests only when a ChangeCollector needs them. Without `cursors`, the reader
// begins at the present, and needs no feed. Errc::invalid: the cursors or the nodes do not allow that.
Result<feed::FeedReader> open_collecting_reader(const Arguments& arguments, const Cluster& cluster,
                                                BytesView cursors = {});

// Gives the sorter the changes from the cursors to a snapshot. Errc::not_found: the feed has a gap, or has
// more changes than `bytes_max`, so the caller should read all keys instead.
Result<ChangesRead> read_changes_since(const Arguments& arguments, const Cluster& cluster, BytesView cursors,
                                       uint64_t bytes_max, ChangeSorter& sorter);

}  // namespace atolldb::tools::backup
