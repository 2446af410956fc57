#include "tools/atoll/transfer/backup/continuous_backup.h"

#include <poll.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <csignal>
#include <cstdlib>
#include <fstream>
#include <future>
#include <utility>

#include "region/request/request_token.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/transfer/backup/backup_reporter.h"
#include "tools/atoll/transfer/backup/cluster_watch.h"
#include "tools/atoll/transfer/backup/feed_changes.h"
#include "tools/atoll/transfer/backup/metrics_file.h"
#include "tools/atoll/transfer/backup/take_backup.h"
#include "tools/atoll/transfer/cluster/audit.h"
#include "tools/atoll/transfer/files/inventory.h"
#include "tools/atoll/transfer/files/json_writer.h"
#include "tools/atoll/transfer/files/s3_request.h"
#include "tools/atoll/transfer/files/timeline.h"

namespace atolldb::tools::backup {
namespace {

// A mark is written when the oldest complete page has become so much newer.
constexpr Duration kMarkStep = Duration::millis(250), kFeedWait = Duration::millis(100);
constexpr Duration kMetricsEvery = Duration::millis(backups::kReportEveryMs),
                   kLagWarningAfter = Duration::seconds(5);
constexpr Duration kAuditEvery = Duration::seconds(600), kFilesCheckedEvery = Duration::seconds(1);
constexpr Duration kPartEvery = Duration::seconds(1), kPartsMergedEvery = Duration::seconds(300);
constexpr uint64_t kFirstPauseMs = 1'000, kPauseMsMax = 60'000;
constexpr int64_t kClockJumpMsMin = 1'000;

std::atomic<bool> is_asked_to_stop = false;  // Only the writer of a node catches SIGTERM.

Duration duration_of_ms(uint64_t ms) { return Duration::millis(static_cast<int64_t>(ms)); }

// The changes and their base must leave out the same databases.
Error caches_have_changed() {
  return {Errc::refused,
          "a database has become a cache or has ceased to be one, so the backup must start over"};
}

void publish_metrics(const Arguments& arguments, const BackupMetrics& metrics) {
  if (const Status written = write_metrics_file(arguments, metrics); !written)
    arguments.warn(written.error().message);
}

Result<PageWriter> begin_page_file(const Arguments& arguments, const Cluster& cluster, std::string link,
                                   uint64_t number = 0) {
  Header header = header_for(arguments, cluster);
  header.parent = std::move(link);
  header.from_feed = true;
  header.partitions = cluster.topology().placement.partitions;
  return PageWriter::create(arguments.path, std::move(header), arguments.recipients, kPartEvery, number);
}

Status check_backup_checksum(const std::string& path) {
  const auto file = BackupFile::open(path);
  return file ? ok() : file.error();
}

// Returns the files of the chain that ends with this backup. `first_ms` gets the end of the oldest backup.
Result<std::vector<WatchedFile>> watch_chain(const std::string& path, const std::string& sha256,
                                             uint64_t& first_ms) {
  const auto folder = Folder::read(path);
  if (!folder) return folder.error();
  const std::vector<Folder::Entry>& entries = folder->entries();
  if (entries.empty() || !entries.back().envelope || entries.back().envelope->summary.sha256 != sha256)
    return {Errc::not_found, "the backup that was just written to " + path + " is gone or damaged"};
  const auto first = folder->first_of_chain(entries.size() - 1);
  if (!first) return first.error();
  first_ms = entries.front().envelope ? entries.front().envelope->summary.ended_ms : 0;
  std::vector<WatchedFile> files;
  for (size_t i = *first; i < entries.size(); ++i)
    files.emplace_back(entries[i].path, entries[i].envelope->file_bytes, check_backup_checksum);
  return files;
}

// Returns the latest time that the folder's files can restore, or 0. A backup is read only if a program has
// written to it. Returns nothing while the store does not answer.
std::optional<uint64_t> restorable_from_files(const std::string& path) {
  const auto folder = Folder::read(path);
  const auto paths = folder ? page_files_in(path) : folder.error();
  if (!paths && paths.error().code == Errc::unavailable) return std::nullopt;
  if (!paths) return 0;
  const Timeline timeline = latest_timeline(*folder, *paths, Timeline::Reading::checksums);
  if (timeline.spans().empty()) return 0;
  const Timeline::Span& last = timeline.spans().back();
  const auto first = folder->first_of_chain(last.base);
  return !first || (folder->was_touched(*first) && !folder->open_chain(last.base)) ? 0 : last.until_ms;
}

void publish_failure(const Arguments& arguments, BackupMetrics& metrics) {
  metrics.has_failed = true;
  metrics.restorable_ms = restorable_from_files(arguments.path);
  publish_metrics(arguments, metrics);
}

// One unbroken reading of one region's feed. Each page file begins before its backup does, and names that
// backup as its base only when every partition has had a complete page since the backup's end. The file's
// changes then cover whatever the backup may or may not have seen.
class Recording {
 public:
  Recording(const Arguments& arguments, const Cluster& cluster, FolderWriter& folder, BackupMetrics& metrics,
            feed::FeedReader reader, PageWriter pages)
      : arguments_(arguments),
        cluster_(cluster),
        folder_(folder),
        metrics_(metrics),
        reader_(std::move(reader)),
        pages_(std::move(pages)),
        read_ms_(reader_.partitions(), UINT64_MAX) {}

  Error run() {
    const feed::FeedSink sink = [this](region::FeedStep&& step) { return append(std::move(step)); };
    for (;;) {
      if (is_asked_to_stop) return {Errc::busy, "the node has stopped its writer"};
      Status status = reader_.poll(sink, kFeedWait);
      if (status) status = reader_.check_progress();
      if (status) status = backup_.valid() ? collect_backup() : begin_backup_if_due();
      if (status) status = watch_.poll();
      if (status && !arguments_.with_caches && !arguments_.selection.database &&
          !cluster_.check_same_caches())
        status = caches_have_changed();
      if (status) status = check_files_if_due();
      if (status) status = mark_if_due();
      if (status) status = pages_.parts().poll();
      if (status) status = upkeep_.valid() ? collect_upkeep() : begin_upkeep_if_due();
      if (!status) return fail(status.error());
      if (const uint64_t time_ms = pages_.parts().take_stored_label()) note_restorable(time_ms);
      report();
    }
  }

 private:
  // The destructor waits for a running backup, and the metrics must not wait with it.
  Error fail(const Error& error) {
    if (backup_.valid() || upkeep_.valid()) publish_failure(arguments_, metrics_);
    return error;
  }

  Status check_files_if_due() {
    if (monotonic_now() < files_due_) return ok();
    files_due_ = monotonic_now() + kFilesCheckedEvery;
    if (!is_in_bucket(arguments_.path))
      for (std::vector<WatchedFile>* files : {&basis_, &pages_.parts().needed()})
        for (WatchedFile& file : *files)
          if (Status intact = file.check(); !intact) return intact;
    return folder_.check_lock();
  }

  // Merges parts, and checks the files in a bucket. The previous page file is left in its parts while these
  // are being watched.
  Status begin_upkeep_if_due() {
    if (monotonic_now() < upkeep_due_) return ok();
    upkeep_due_ = monotonic_now() + kPartsMergedEvery;
    std::vector<WatchedFile> files = basis_;
    std::ranges::copy(pages_.parts().needed(), std::back_inserter(files));
    upkeep_ = std::async(std::launch::async, [this, files, open_from = first_needed_file_] {
      lower_priority(arguments_.nice);
      Status intact = is_in_bucket(arguments_.path) ? WatchedFile::check_listed(files) : ok();
      if (const Status merged = intact ? merge_page_parts(arguments_.path, open_from, wall_now_ms()) : ok();
          !merged)
        arguments_.warn(merged.error().message);
      return intact;
    });
    return ok();
  }

  Status collect_upkeep() {
    return upkeep_.wait_for(std::chrono::seconds(0)) == std::future_status::ready ? upkeep_.get() : ok();
  }

  Status append(region::FeedStep&& step) {
    const uint32_t partition = raw(step.partition);
    if (!step.reset.empty()) {
      pages_.add_reset(partition);
      ++resets_;
    }
    for (region::Change& change : step.changes)
      if (Status added = pages_.add(line_of_change(std::move(change), step.time_ms)); !added) return added;
    if (!step.complete) return ok();
    if (!step.is_idle) pages_.add_complete(partition);
    read_ms_[partition] = step.time_ms;
    auto token = region::join_tokens(token_, step.token);
    if (!token) return token.error();
    token_ = std::move(*token);
    return ok();
  }

  Status begin_backup_if_due() {
    if (monotonic_now() < backup_due_ || !next_base_.empty()) return ok();
    if (std::exchange(file_has_base_, false)) {
      auto link = pages_.finish();
      if (!link) return link.error();
      if (const uint64_t time_ms = pages_.parts().take_stored_label()) note_restorable(time_ms);
      auto next = begin_page_file(arguments_, cluster_, *link, pages_.parts().number() + 1);
      if (!next) return next.error();
      std::ranges::copy(pages_.parts().needed(), std::back_inserter(basis_));
      pages_ = std::move(*next);
      watch_.begin_file();
      saved_lacks_.clear();
    }
    backup_due_ = monotonic_now() + duration_of_ms(arguments_.every_ms);
    // A new connection gives the backup the cluster's present topology.
    backup_ = std::async(std::launch::async, [this, region = cluster_.region().name]() -> Result<Envelope> {
      lower_priority(arguments_.nice);
      if (Status refreshed = folder_.refresh(); !refreshed) return refreshed.error();
      const auto cluster = arguments_.connect_to(region);
      return cluster ? back_up_to_folder(arguments_, *cluster, folder_) : cluster.error();
    });
    return ok();
  }

  Status collect_backup() {
    if (backup_.wait_for(std::chrono::seconds(0)) != std::future_status::ready) return ok();
    const Result<Envelope> backup = backup_.get();
    if (backup && backup->header.left_out != left_out_caches(arguments_, cluster_))
      return caches_have_changed();
    metrics_.note(backup);
    metrics_due_ = {};
    backup_error_ = backup ? "" : public_text_of(backup.error());
    if (backup) {
      next_base_ = backup->summary.sha256;
      base_ended_ = monotonic_now();
      reader_.hurry();
      return ok();
    }
    if (!has_base_) return backup.error();
    const uint64_t pause_ms = std::min(arguments_.every_ms, kPauseMsMax);
    arguments_.warn(backup.error().message + "; trying again in " + span_text(pause_ms));
    backup_due_ = monotonic_now() + duration_of_ms(pause_ms);
    return ok();
  }

  // A suspended machine looks like a jump ahead, so the pages from before a jump have an unknown age.
  void watch_clock() {
    const Instant before = monotonic_now();
    const int64_t offset_ms = static_cast<int64_t>(wall_now_ms()) - (before - Instant()).as_millis();
    if (monotonic_now() - before > kFeedWait) return;  // The process has stalled between the two clocks.
    const int64_t jump_ms = offset_ms - std::exchange(clock_offset_ms_, offset_ms).value_or(offset_ms);
    if (std::abs(jump_ms) < kClockJumpMsMin) return;
    jumped_at_ = before;
    // A backup begins a new file, whose name tells readers that times repeat.
    if (jump_ms < 0) backup_due_ = before;
    arguments_.warn("this machine's clock has jumped " + std::string(jump_ms < 0 ? "back" : "ahead") +
                    " to " + time_of(wall_now_ms()) + " from " +
                    time_of(wall_now_ms() - static_cast<uint64_t>(jump_ms)) +
                    "; `atoll restore --at` uses the times that the clock has shown");
  }

  Status mark_if_due() {
    watch_clock();
    const std::optional<Instant> asked_at = reader_.complete_until();
    if (!asked_at || *asked_at < jumped_at_) return ok();
    is_torn_ = !reader_.has_whole_transactions();
    if (is_torn_) return ok();
    if (!next_base_.empty() && *asked_at >= base_ended_) {
      auto chain = watch_chain(arguments_.path, next_base_, first_ms_);
      if (!chain) return chain.error();
      basis_ = std::move(*chain);
      if (Status added = pages_.add_base(std::exchange(next_base_, {})); !added) return added;
      has_base_ = file_has_base_ = true;
      first_needed_file_ = pages_.parts().number();
      upkeep_due_ = {};
    } else if (!has_base_ || *asked_at < marked_ + kMarkStep) {
      return ok();
    }
    marked_ = *asked_at;
    if (std::exchange(saved_lacks_, watch_.lacks()) != watch_.lacks())
      if (Status added = pages_.add_lacks(saved_lacks_); !added) return added;
    // Both times are rounded so that the mark claims too little.
    const uint64_t now_ms = wall_now_ms();
    const auto age_ms = static_cast<uint64_t>((monotonic_now() - marked_).as_millis()) + 1;
    Mark mark{now_ms + 1, now_ms - age_ms, std::ranges::min(read_ms_), token_};
    watch_.add_news(mark);
    return pages_.add_mark(mark);
  }

  void note_restorable(uint64_t time_ms) {
    metrics_.restorable_ms = time_ms;
    restorable_at_ = monotonic_now();
    resets_ = 0;
    if (restorable_at_ >= audit_due_) {
      audit_due_ = restorable_at_ + kAuditEvery;
      record_deed(cluster_, arguments_.selection, audit::Kind::backup,
                  "continuous backup to " + arguments_.path, ok());
    }
    if (std::exchange(keeps_up_, true)) return;
    publish_metrics(arguments_, metrics_);
    report_to_cluster();
    const std::string& region = cluster_.region().name;
    std::string text;
    if (arguments_.json)
      JsonObject(text).text("region", region).number("restorable_from_ms", time_ms).close();
    else
      text =
          "following region " + region + ": times from " + precise_time_of(time_ms) + " on can be restored";
    std::cout << text + "\n" << std::flush;
  }

  std::string cause_of_lag() {
    if (pages_.parts().waited() > kPartEvery)
      return "the storage of " + arguments_.path + " has not yet confirmed the changes";
    if (const std::optional<Error> trouble = reader_.trouble({})) return trouble->message;
    if (resets_ > 0)
      return "the feed had a gap, and " + counted(resets_, "partition") + " must be read again";
    if (is_torn_ && monotonic_now() - reader_.complete_until().value_or(Instant()) < kLagWarningAfter)
      return "no moment with only whole transactions could be saved; look for very large transactions, "
             "and for locked keys and wrong clocks in `atoll status`";
    return "the cluster, the network or the backup's storage is too slow for the changes";
  }

  void report() {
    const Instant now = monotonic_now();
    if (keeps_up_ && now - restorable_at_ > kLagWarningAfter) {
      keeps_up_ = false;
      arguments_.warn("not keeping up, so the times since " +
                      precise_time_of(metrics_.restorable_ms.value_or(0)) +
                      " cannot be restored: " + cause_of_lag());
    }
    if (now < metrics_due_) return;
    metrics_due_ = now + kMetricsEvery;
    metrics_.lacks_users = watch_.is_refused_users();
    publish_metrics(arguments_, metrics_);
    report_to_cluster();
  }

  std::string trouble() {
    const bool has_backup =
        has_base_ || (!next_base_.empty() && monotonic_now() - base_ended_ > kLagWarningAfter);
    if (has_backup && !keeps_up_) return cause_of_lag();
    return metrics_.lacks_users ? "the users are not saved, because the cluster refuses to show them"
                                : backup_error_;
  }

  // An operator's backup is watched from its first success on, so a mistake in its options leaves no finding.
  void report_to_cluster() {
    if (arguments_.setting == 0 && !metrics_.last_success) return;
    const bool has_saved = restorable_at_ != Instant();
    send_standing(arguments_, cluster_,
                  {.first_ms = first_ms_,
                   .restorable_ms = has_saved ? metrics_.restorable_ms.value_or(0) : 0,
                   .trouble = trouble(),
                   .torn_because = metrics_.last_success ? metrics_.last_success->header.torn_because : ""});
  }

  const Arguments& arguments_;
  const Cluster& cluster_;
  FolderWriter& folder_;  // While a backup runs, other threads may only check the lock.
  BackupMetrics& metrics_;
  feed::FeedReader reader_;
  PageWriter pages_;
  ClusterWatch watch_{arguments_, cluster_};
  ByRegion saved_lacks_;
  std::vector<WatchedFile> basis_;  // The next mark needs these files besides its own page file.
  std::vector<uint64_t> read_ms_;   // This is the coordinator's time of each partition's last complete page.
  Bytes token_;
  std::string next_base_;  // This backup has ended at `base_ended_`, and is not yet named in the file.
  Instant base_ended_, backup_due_, marked_, restorable_at_, metrics_due_, audit_due_, jumped_at_, files_due_;
  std::optional<int64_t> clock_offset_ms_;  // This is the wall clock minus the monotonic clock.
  bool has_base_ = false, file_has_base_ = false, keeps_up_ = false;
  bool is_torn_ = false;  // The latest pages hold only a part of some transaction.
  uint64_t resets_ = 0, first_ms_ = 0;
  std::string backup_error_;  // The latest full or incremental backup has failed with this error.
  uint64_t first_needed_file_ = pages_.parts().number();
  Instant upkeep_due_ = monotonic_now() + kPartsMergedEvery;
  // These members come last, because their destructors wait for their threads.
  std::future<Status> upkeep_;
  std::future<Result<Envelope>> backup_;
};

Error record_feed(const Arguments& arguments, FolderWriter& folder, BackupMetrics& metrics) {
  if (!folder.confirm_lock()) {
    auto again = FolderWriter::lock(arguments.path);
    if (!again) return again.error();
    folder = std::move(*again);
  }
  const auto cluster = arguments.connect();
  if (!cluster) return cluster.error();
  Status checked = folder.refresh();
  if (checked) checked = check_same_source(folder.folder(), *cluster, arguments);
  if (!checked) return checked.error();
  region::ReaderOptions options = feed_options_of(arguments, *cluster);
  // A recording stays in one region, which falls behind its own pages only if it has lost disks.
  options.behind_limit = kLagWarningAfter;
  const auto cursors = feed::FeedReader::present_cursors(*cluster, options);
  if (!cursors) return cursors.error();
  auto reader = feed::FeedReader::open(*cluster, options, *cursors);
  if (!reader) return reader.error();
  reader->seek_whole_transactions();
  auto pages = begin_page_file(arguments, *cluster, {});
  if (!pages) return pages.error();
  return Recording(arguments, *cluster, folder, metrics, std::move(*reader), std::move(*pages)).run();
}

void tidy_up_pages(const Arguments& arguments, FolderWriter& folder) {
  if (!folder.confirm_lock() || !folder.refresh()) return;
  if (const Status removed = remove_unused_page_file(folder); !removed)
    arguments.warn(removed.error().message);
}

// The writer dies with its node, and is the first process to be killed when memory runs out.
void become_child_of_node() {
  ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  // The pipe has no reader if the node has died before that call.
  if (pollfd output{.fd = STDOUT_FILENO}; ::poll(&output, 1, 0) > 0) std::_Exit(1);
  std::ofstream("/proc/self/oom_score_adj") << 1000;
}

}  // namespace

// The writer of a node exits after any failure. That frees the lock for the other nodes, and its node
// retries.
Status run_continuous_backup(const Arguments& arguments) {
  const bool is_of_node = arguments.setting != 0;
  if (is_of_node) become_child_of_node();
  auto folder = FolderWriter::lock(arguments.path);
  if (!folder) return is_of_node && folder.error().code == Errc::busy ? ok() : folder.error();
  if (is_of_node) std::signal(SIGTERM, [](int /*signal*/) { is_asked_to_stop = true; });
  tidy_up_pages(arguments, *folder);
  BackupMetrics metrics{.restorable_ms = restorable_from_files(arguments.path)};
  for (uint64_t pause_ms = kFirstPauseMs;; pause_ms = std::min(2 * pause_ms, kPauseMsMax)) {
    const Instant began = monotonic_now();
    const Error error = record_feed(arguments, *folder, metrics);
    if (is_asked_to_stop) return ok();
    if (is_of_node) {
      if (public_text_of(error) != error.message) arguments.warn(error.message);
      return {error.code, public_text_of(error)};
    }
    if (metrics.last_success) report_standing(arguments, {.trouble = public_text_of(error)});
    tidy_up_pages(arguments, *folder);
    publish_failure(arguments, metrics);
    if (!metrics.last_success || store_needs_restart()) return error;
    if (monotonic_now() - began > duration_of_ms(kPauseMsMax)) pause_ms = kFirstPauseMs;
    arguments.warn(error.message + "; changes are not being saved; trying again in " + span_text(pause_ms));
    sleep_for(duration_of_ms(pause_ms));
  }
}

}  // namespace atolldb::tools::backup
