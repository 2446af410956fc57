#include "tools/atoll/transfer/cluster/run_changes.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <csignal>
#include <utility>

#include "region/services/feed/events.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/transfer/cluster/cursor_file.h"
#include "tools/atoll/transfer/cluster/feed_reader.h"
#include "tools/atoll/transfer/files/file.h"

namespace atolldb::tools::feed {
namespace {

// Each batch of lines costs several syncs. An idle reader saves its cursor, too, because the cursor passes
// the updates of keys that are not selected.
constexpr size_t kLinesBatchBytes = 4U << 20;
constexpr Duration kLinesBatchEvery = Duration::millis(100), kIdleSaveEvery = Duration::seconds(10);
constexpr Duration kTroubleWarnedAfter = Duration::seconds(2), kTroubleWarnedEvery = Duration::seconds(30);
constexpr uint64_t kBehindMsMax = INT64_MAX / Duration::millis(1).ns;

std::atomic<bool> must_stop_reading = false;

// A second signal ends the process at once, which helps if the output blocks.
void stop_reading(int number) {
  must_stop_reading = true;
  std::signal(number, SIG_DFL);
}

// Returns whether standard output is a file in which an earlier run was killed within a line.
bool continues_torn_line() {
  struct stat status {};
  if (::fstat(STDOUT_FILENO, &status) != 0 || !S_ISREG(status.st_mode) || status.st_size == 0) return false;
  const auto file = backup::File::open("/dev/stdout");
  Bytes last;
  return file && file->read(file->size() - 1, 1, last) && last != "\n";
}

// Prints events in batches. At every moment, the cursor file is valid for a copy that has applied all lines
// which have been printed.
class EventPrinter {
 public:
  EventPrinter(FeedReader& reader, backup::File& output, CursorFile* cursor)
      : reader_(reader), output_(output), cursor_(cursor), lines_(continues_torn_line() ? "\n" : "") {}

  Status add(const region::FeedStep& step) {
    region::append_events(lines_, step, '\n');
    return lines_.size() >= kLinesBatchBytes ? flush() : ok();
  }

  Status flush_if_due() {
    const Duration every = lines_.empty()       ? kIdleSaveEvery
                           : cursor_ != nullptr ? kLinesBatchEvery
                                                : Duration();
    return monotonic_now() - flushed_at_ >= every ? flush() : ok();
  }

  Status flush() {
    if (cursor_ == nullptr) return output_.write(std::exchange(lines_, {}));
    if (!lines_.empty()) {
      Status status = cursor_->save(reader_.replay_cursors());
      if (status) status = output_.write(lines_);
      if (status) status = output_.sync();
      if (!status) return status;
      lines_.clear();
    }
    reader_.mark_saved();
    flushed_at_ = monotonic_now();
    return cursor_->save(reader_.cursors());
  }

 private:
  FeedReader& reader_;
  backup::File& output_;
  CursorFile* cursor_;
  std::string lines_;
  Instant flushed_at_ = monotonic_now();
};

// Tells the operator of gaps, and of partitions that make no progress.
class FeedWarnings {
 public:
  FeedWarnings(const backup::Arguments& arguments, const ChangesOptions& options)
      : arguments_(arguments), options_(options) {}

  void note(const region::FeedStep& step) {
    if (step.reset.empty() || step.reset == to_string(region::ResetCause::start) || !take_turn(next_gap_))
      return;
    arguments_.warn("the feed of partition " + std::to_string(raw(step.partition)) + " has a gap (" +
                    std::string(step.reset) +
                    "); a \"reset\" event and all keys follow for each such partition");
  }

  void check(const FeedReader& reader) {
    const auto trouble = reader.trouble(kTroubleWarnedAfter);
    if (!trouble || !take_turn(next_trouble_)) return;
    arguments_.warn(trouble->message + (trouble->code == Errc::behind
                                            ? "; a reset follows after " +
                                                  span_text(options_.behind_limit_ms) + " (--behind-limit)"
                                            : "; retrying"));
  }

 private:
  static bool take_turn(Instant& next) {
    if (monotonic_now() < next) return false;
    next = monotonic_now() + kTroubleWarnedEvery;
    return true;
  }

  const backup::Arguments& arguments_;
  const ChangesOptions& options_;
  Instant next_gap_, next_trouble_;
};

Result<FeedReader> open_changes(const Cluster& cluster, const backup::Arguments& arguments,
                                const ChangesOptions& options, CursorFile* cursor) {
  // With --once, a partition that is complete is not read again, so that all are complete at the end.
  const Duration interval =
      options.once ? Duration::seconds(INT32_MAX) : Duration::millis(options.interval_ms);
  const region::ReaderOptions reading{
      .prefix = arguments.selection.prefix,
      .database = arguments.selection.database,
      .names_only = options.names_only,
      .whole_strings = !options.pieces,
      .resumes_resets = true,
      .interval = interval,
      .behind_limit =
          Duration::millis(static_cast<int64_t>(std::min(options.behind_limit_ms, kBehindMsMax)))};
  if (cursor != nullptr && !cursor->content().empty()) {
    auto reader = FeedReader::open(cluster, reading, cursor->content());
    if (reader) return reader;
    return {Errc::invalid, "cannot continue from " + arguments.path + ": " + reader.error().message +
                               "; a new cursor file starts with all keys"};
  }
  if (!options.from_now) return FeedReader::open(cluster, reading);
  const auto present = FeedReader::present_cursors(cluster, reading);
  if (!present) return present.error();
  if (cursor != nullptr)
    if (Status saved = cursor->save(*present); !saved) return saved.error();
  return FeedReader::open(cluster, reading, *present);
}

Status print_changes(const backup::Arguments& arguments, const ChangesOptions& options, CursorFile* cursor) {
  auto output = backup::File::standard_output();
  if (!output) return output.error();
  const auto cluster = arguments.connect();
  if (!cluster) return cluster.error();
  auto reader = open_changes(*cluster, arguments, options, cursor);
  if (!reader) return reader.error();
  EventPrinter printer(*reader, *output, cursor);
  FeedWarnings warnings(arguments, options);
  const FeedSink sink = [&](region::FeedStep&& step) {
    warnings.note(step);
    return printer.add(step);
  };
  for (const int number : {SIGINT, SIGTERM}) std::signal(number, stop_reading);
  const auto is_done = [&] { return options.once && reader->complete_until(); };
  while (!must_stop_reading && !is_done()) {
    Status status = reader->poll(sink, kLinesBatchEvery);
    if (status) status = printer.flush_if_due();
    if (status) status = reader->check_progress();
    if (!status) return status;
    warnings.check(*reader);
  }
  if (Status flushed = printer.flush(); !flushed) return flushed;
  if (options.once && !is_done())
    return {Errc::timeout, "a signal has stopped the reader before it had caught up"};
  return ok();
}

}  // namespace

Status run_changes(const backup::Arguments& arguments, const ChangesOptions& options) {
  if (arguments.path.empty()) return print_changes(arguments, options, nullptr);
  auto cursor = CursorFile::open(arguments.path);
  return cursor ? print_changes(arguments, options, &*cursor) : cursor.error();
}

}  // namespace atolldb::tools::feed
