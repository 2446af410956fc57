#include "tools/atoll/transfer/backup/feed_changes.h"

#include <algorithm>
#include <utility>

#include "region/request/request_token.h"

namespace atolldb::tools::backup {
namespace {

// A header has at most 8 MiB, of which the topology may take half.
constexpr size_t kCursorsBytesMax = 2U << 20;

// A backup tries for so long to make a barrier, and then as long to get a cut, unless --retry-limit is
// shorter.
constexpr Duration kCutSoughtFor = Duration::seconds(30);
// A round of cuts begins only if all partitions have answered lately.
constexpr Duration kCollectorHurriesEvery = Duration::millis(500), kCollectorWait = Duration::millis(100);
constexpr uint32_t kResetsOfPartitionMax = 5;

// An incomplete page is a full page of work, even if all its updates have changed one key.
uint64_t weight_of_step(const region::FeedStep& step) {
  constexpr uint64_t kBytesOfFullPage = 16U << 10;
  uint64_t bytes = step.complete ? 0 : kBytesOfFullPage;
  for (const region::Change& change : step.changes)
    for (const crdt::PieceItem& item : change.piece.items) bytes += item_bytes(item);
  return bytes;
}

const char* advice_on(region::CutRounds::Obstacle obstacle) {
  switch (obstacle) {
    using enum region::CutRounds::Obstacle;
    case none:
      return "the changes arrived too slowly; run the backup nearer to the nodes, or at a quieter time";
    case older_node:
      return "a node is too old to pause its writes; finish the upgrade";
    case refusal:
      return "a node refused to pause its writes; look for elections, and for other backups that run at the "
             "same time";
    case delay:
      return "the nodes did not pause their writes at the same time; run the backup nearer to the nodes, and "
             "look for overload and elections in `atoll status`";
    case failed_cut:
      break;
  }
  return "transactions did not end in time; look for very large transactions, and for locked keys in `atoll "
         "status`";
}

}  // namespace

DatabaseSet left_out_caches(const Arguments& arguments, const Cluster& cluster) {
  DatabaseSet caches = cluster.topology().cache_databases();
  for (const topology::DatabaseSettings& database : cluster.topology().databases)
    if (database.evicts_volatile) caches.reset(database.number);
  return arguments.with_caches || arguments.selection.database || caches.all() ? DatabaseSet() : caches;
}

region::ReaderOptions feed_options_of(const Arguments& arguments, const Cluster& cluster) {
  return {.prefix = arguments.selection.prefix,
          .database = arguments.selection.database,
          .exact = true,
          .page_size = arguments.page_keys < region::kDumpKeysMax ? arguments.page_keys : region::kChangesMax,
          .skipped_databases = static_cast<uint16_t>(left_out_caches(arguments, cluster).to_ulong())};
}

Line line_of_change(region::Change&& change, uint64_t read_ms) {
  Line line{.piece = std::move(change.piece), .is_uniform = change.is_uniform};
  if (change.kind == region::Change::Kind::items) {
    line.patch = Patch{read_ms, std::move(change.removed)};
  } else if (line.piece.items.empty()) {
    // A large key may begin with a piece that has no items.
    line.deleted = true;
    line.piece.until_ms = 0;
  }
  return line;
}

Result<Bytes> cursors_for_header(const Arguments& arguments, const Cluster& cluster) {
  if (cluster.topology().feed_hours == 0) return Bytes();
  auto cursors = feed::FeedReader::present_cursors(cluster, feed_options_of(arguments, cluster));
  // While the feed is being turned on or off, some coordinators refuse it.
  if (cursors ? cursors->size() > kCursorsBytesMax : cursors.error().code == Errc::invalid) return Bytes();
  return cursors;
}

Status ChangeCollector::take_reset(const region::FeedStep& step) {
  if (bytes_left_ || ++resets_[step.partition] > kResetsOfPartitionMax)
    return {Errc::not_found,
            "the change feed of partition " + std::to_string(raw(step.partition)) +
                (bytes_left_ ? " has a gap since the last backup (" : " has had one gap after the other (") +
                std::string(step.reset) + ")"};
  sorter_.reset(raw(step.partition), cluster_.topology().placement.partitions);
  return ok();
}

Status ChangeCollector::take(region::FeedStep&& step) {
  if (is_closing_ && !unfinished_.contains(step.partition)) return ok();
  if (!step.reset.empty())
    if (Status taken = take_reset(step); !taken) return taken;
  if (step.ends_reset) reset_ended_ = monotonic_now();
  if (!step.reset.empty() || !step.changes.empty()) {
    has_changed_ = true;
    unfinished_.insert(step.partition);
  }
  if (bytes_left_) {
    const uint64_t weight = weight_of_step(step);
    if (weight > *bytes_left_)
      return {Errc::not_found, "the changes since the last backup outweigh the keys"};
    *bytes_left_ -= weight;
  }
  for (region::Change& change : step.changes) {
    if (meter_ != nullptr) {
      meter_->count_key();
      meter_->admit(std::max<size_t>(1, change.piece.items.size()));
    }
    if (Status added = sorter_.add(line_of_change(std::move(change), step.time_ms)); !added) return added;
  }
  if (meter_ != nullptr) meter_->advance(read_ms_.size(), reader_.partitions());
  if (!step.complete) return ok();
  unfinished_.erase(step.partition);
  read_ms_[step.partition] = step.time_ms;
  auto token = region::join_tokens(token_, step.token);
  if (!token) return token.error();
  token_ = std::move(*token);
  return ok();
}

Status ChangeCollector::catch_up(Meter* meter) {
  meter_ = meter;
  Status status = reader_.catch_up([this](region::FeedStep&& step) { return take(std::move(step)); });
  meter_ = nullptr;
  return status;
}

Status ChangeCollector::poll() {
  if (monotonic_now() >= hurry_due_) {
    hurry_due_ = monotonic_now() + kCollectorHurriesEvery;
    reader_.hurry();
  }
  const Status polled =
      reader_.poll([this](region::FeedStep&& step) { return take(std::move(step)); }, kCollectorWait);
  return polled ? reader_.check_progress() : polled;
}

// Also returns when the collector's patience has run out.
Status ChangeCollector::poll_until(const std::function<bool()>& has_ended) {
  const Duration patience = std::min(kCutSoughtFor, Duration::millis(cluster_.retry_limit_ms()));
  for (const Instant began = monotonic_now(); !has_ended();) {
    const bool is_dumping = !reader_.complete_until();
    if (!is_dumping && monotonic_now() > std::max(began, reset_ended_) + patience) break;
    if (Status polled = poll(); !polled) return polled;
  }
  return ok();
}

// Returns ChangesRead::torn_because. If a whole pass over the partitions finds no change, the copy shows the
// moment before that pass. A quiet region thus needs no barrier.
Result<std::string> ChangeCollector::reach_snapshot() {
  reader_.seek_whole_transactions();
  for (int pass = 0; pass < 2; ++pass) {
    if (Status read = catch_up(); !read) return read.error();
    if (!std::exchange(has_changed_, false) && unfinished_.empty() && reader_.has_whole_transactions())
      return std::string();
  }
  region::CutRounds& cuts = reader_.cuts();
  const auto has_moment = [&] { return cuts.has_moment() && unfinished_.empty(); };
  const auto has_cut = [&] { return cuts.has_cut() && unfinished_.empty(); };
  cuts.demand_barriers();
  if (Status polled = poll_until([&] { return has_moment() || cuts.are_barriers_futile(); }); !polled)
    return polled.error();
  if (!has_moment()) cuts.demand_rounds();
  if (Status polled = poll_until(has_cut); !polled) return polled.error();
  if (has_moment()) return std::string();
  if (has_cut())
    return std::string(
               "the backup holds whole transactions, but may hold a write without an earlier write, "
               "because ") +
           advice_on(cuts.obstacle());
  return std::string(
      "the region had no moment with only whole transactions; run the backup near the nodes, and look for "
      "very large transactions, and for locked keys and wrong clocks in `atoll status`");
}

Result<ChangesRead> ChangeCollector::finish() {
  Result<std::string> torn_because = reach_snapshot();
  if (!torn_because) return torn_because.error();
  for (is_closing_ = true; !unfinished_.empty();)
    if (Status polled = poll(); !polled) return polled.error();
  ChangesRead read{.token = token_, .ended_ms = wall_now_ms(), .torn_because = std::move(*torn_because)};
  for (const auto& [partition, time_ms] : read_ms_) read.read_ms = std::min(read.read_ms, time_ms);
  return read;
}

Result<feed::FeedReader> open_collecting_reader(const Arguments& arguments, const Cluster& cluster,
                                                BytesView cursors) {
  region::ReaderOptions options = feed_options_of(arguments, cluster);
  options.behind_limit = {};  // A region is behind its own earlier cursors only if it has lost disks.
  options.interval = Duration::seconds(86'400);
  options.borrows_index = cursors.empty();
  if (!cursors.empty()) return feed::FeedReader::open(cluster, options, cursors);
  const auto present = feed::FeedReader::present_cursors(cluster, options);
  return present ? feed::FeedReader::open(cluster, options, *present) : present.error();
}

Result<ChangesRead> read_changes_since(const Arguments& arguments, const Cluster& cluster, BytesView cursors,
                                       uint64_t bytes_max, ChangeSorter& sorter) {
  auto reader = open_collecting_reader(arguments, cluster, cursors);
  if (!reader) return {Errc::not_found, reader.error().message};
  ChangeCollector collector(cluster, std::move(*reader), sorter);
  collector.limit_to(bytes_max);
  Meter meter("reading changes", arguments.rate);
  const Status caught_up = collector.catch_up(&meter);
  Result<ChangesRead> read = caught_up ? collector.finish() : caught_up.error();
  // Cursors that the nodes refuse must not make every further backup fail.
  if (!read && read.error().code == Errc::invalid) return {Errc::not_found, read.error().message};
  if (read) meter.finish();
  return read;
}

}  // namespace atolldb::tools::backup
