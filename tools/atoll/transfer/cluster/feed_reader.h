#pragma once
// Follows the change feed of all partitions of one region, with a PartitionReader for each. A partition that
// is unavailable, behind or in a reset does not hold up the others. Requests start only within poll(), and
// their number is bounded, so a slow caller accumulates nothing.

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "region/services/feed/cut_rounds.h"
#include "region/services/feed/partition_reader.h"
#include "tools/atoll/connect/cluster.h"

namespace atolldb::tools::feed {

// The sink runs on the caller's thread. After it has returned an error, the reader must not be used again.
using FeedSink = std::function<Status(region::FeedStep&&)>;

class FeedReader {
 public:
  // `cursors` is empty, or comes from cursors(). Fails with Errc::invalid if the cursors are damaged, or
  // belong to another cluster or selection. Sends nothing. The cluster must outlive the reader.
  static Result<FeedReader> open(const Cluster& cluster, const region::ReaderOptions& options,
                                 BytesView cursors = {});
  // Returns cursors that stand for the present, for the options' prefix and database.
  static Result<Bytes> present_cursors(const Cluster& cluster, region::ReaderOptions options);

  FeedReader(FeedReader&&) noexcept;
  FeedReader& operator=(FeedReader&&) noexcept;
  ~FeedReader();

  // Sends the requests that are due, waits at most `wait` for a response, and passes the steps that have
  // arrived to the sink. Temporary failures are retried without limit. Other failures are returned, such as
  // missing rights, a removed region or region::kFeedIsOff.
  Status poll(const FeedSink& sink, Duration wait);
  // Makes every partition due until it has had a complete page that was requested after this call.
  void hurry();
  // Calls hurry(), and polls until those pages have come. Fails like check_progress().
  Status catch_up(const FeedSink& sink);

  // The sink has had every write that the region had acknowledged at this time of monotonic_now(). Returns
  // nothing while a partition has had no complete page since its start or its latest reset.
  std::optional<Instant> complete_until() const;
  // From now on, the reader regularly brings about a state in which has_whole_transactions() holds.
  void seek_whole_transactions();
  // Returns whether the latest complete steps hold each transaction of this region whole or not at all.
  // Only the steps since seek_whole_transactions() count.
  bool has_whole_transactions() const;
  // The owner can demand rounds or barriers here, and learn their results. Requires:
  // seek_whole_transactions() has been called.
  region::CutRounds& cuts();
  // Describes the partitions whose requests have brought no step for `span`, if there are any.
  std::optional<Error> trouble(Duration span) const;
  // Fails if a partition has been unavailable for the cluster's retry limit.
  Status check_progress() const;

  // Returns checksummed bytes that cover exactly the steps that the sink has had, including the current one.
  Bytes cursors() const;
  // These two work like PartitionReader::replay_position() and mark_saved().
  Bytes replay_cursors() const;
  void mark_saved();
  // The partitions from this number on can hold no keys. Partitions that cannot hold the selected database
  // yield no steps either.
  uint32_t partitions() const;

 private:
  class Impl;
  explicit FeedReader(std::unique_ptr<Impl> impl);

  std::unique_ptr<Impl> impl_;
};

}  // namespace atolldb::tools::feed
