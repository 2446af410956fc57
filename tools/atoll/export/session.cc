#include "tools/atoll/export/session.h"

#include <algorithm>
#include <utility>

#include "tools/atoll/backup/witnesses.h"

namespace atolldb::tools::exporting {
namespace {

using Action = Mirror::Action;
using Phase = migration::Console::Phase;

constexpr Duration kFeedInterval = Duration::millis(500), kCheckEvery = Duration::millis(500);
// A key that changes many times while the session listens is copied once.
constexpr Duration kListenMin = Duration::millis(50), kListenMax = Duration::seconds(1);
constexpr size_t kHeardWeightMax = 50'000;
constexpr Duration kTroubleShownAfter = Duration::seconds(3);
// A cut-over needs at least this much time without a write.
constexpr Duration kQuietMin = Duration::seconds(1);
// A pass over all keys returns to the changes about this many times.
constexpr uint32_t kRanges = 64;
constexpr uint64_t kLargeBytes = 256U << 10;
constexpr int64_t kCopyNanosPerByte = 50;
constexpr size_t kSuspectsMax = 1000;

}  // namespace

Result<Session> Session::begin(Following& following, bool replaces) {
  if (Status connected = following.target.connect(); !connected) return connected.error();
  const backup::Selection& selection = following.target.selection();
  const region::ReaderOptions reading{.prefix = selection.prefix,
                                      .database = selection.database,
                                      .names_only = true,
                                      .dumps = false,
                                      .interval = kFeedInterval};
  const auto cursors = feed::FeedReader::present_cursors(following.source, reading);
  if (!cursors) return cursors.error();
  auto feed = feed::FeedReader::open(following.source, reading, *cursors);
  if (!feed) return feed.error();
  const auto is_empty = following.claim.acquire(replaces);
  if (!is_empty) return is_empty.error();
  following.backlog.reset(1);
  return Session(following, std::move(*feed), *is_empty);
}

Session::Session(Following& following, feed::FeedReader feed, bool is_target_empty)
    : parts_(following),
      feed_(std::move(feed)),
      stale_(following.source.topology().placement.partitions, true),
      unswept_(stale_.size(), !is_target_empty) {}

Result<Tally> Session::run() {
  for (;;) {
    while (std::exchange(needs_copy_, false)) {
      if (Status copied = copy_stale_partitions(); !copied) return copied.error();
      if (Status swept = needs_copy_ ? ok() : sweep(); !swept) return swept.error();
    }
    parts_.console.invite();
    parts_.console.show(Phase::following);
    is_cutting_over_ = parts_.console.wants_cut_over();
    const Status status = is_cutting_over_ ? try_cut_over() : copy_changes();
    const CutOver attempt = std::exchange(cut_over_, {});
    if (!status && !status.error().message.empty()) return status.error();
    if (!std::exchange(is_cutting_over_, false)) continue;
    if (status) return attempt.tally;
    parts_.console.dismiss_cut_over();
    parts_.console.say("no cut-over, because " + attempt.obstacle +
                       ". The export goes on following, and you can ask for the cut-over again.");
  }
}

void Session::take_step(const region::FeedStep& step) {
  const size_t partition = raw(step.partition);
  if (stale_[partition]) return;
  for (const region::Change& change : step.changes) parts_.backlog.add(full_name_of(change.piece.key));
  if (step.reset.empty()) return;
  stale_[partition] = unswept_[partition] = true;
  const std::string gap =
      "the feed of partition " + std::to_string(partition) + " has a gap (" + std::string(step.reset) + ")";
  if (is_cutting_over_) cut_over_.obstacle = gap;
  if (!std::exchange(needs_copy_, true))
    parts_.console.say(gap + "; the export compares each such partition again");
  parts_.console.show(Phase::copying);
}

Status Session::listen() {
  size_t weight = 0;
  const feed::FeedSink sink = [&](region::FeedStep&& step) {
    if (!stale_[raw(step.partition)])
      for (const region::Change& change : step.changes) weight += key_weight(change.piece.key);
    take_step(step);
    return ok();
  };
  for (const Instant began = monotonic_now(); weight < kHeardWeightMax;) {
    if (Status polled = feed_.poll(sink, kListenMin); !polled) return polled;
    const Duration spent = monotonic_now() - began;
    if (spent >= kListenMax || (spent >= kListenMin && feed_.complete_until() >= began - kFeedInterval))
      break;
  }
  const std::optional<Error> trouble = feed_.trouble(kTroubleShownAfter);
  if (!std::exchange(is_feed_troubled_, trouble.has_value()) && trouble)
    parts_.console.say(trouble->message + "; the export keeps trying");
  return ok();
}

Status Session::copy_changes() {
  if (Status heard = listen(); !heard) return heard;
  const Instant now = monotonic_now();
  if (now >= next_check_at_ || is_cutting_over_) {
    next_check_at_ = now + kCheckEvery;
    const auto doubtful = parts_.target.check();
    if (!doubtful) return doubtful.error();
    for (const Key& key : *doubtful) parts_.backlog.add(full_name_of(key));
    if (Status claimed = parts_.claim.check(); !claimed) return claimed;
  }
  auto taken = parts_.backlog.take();
  if (!taken) return taken.error();
  const Instant since = std::exchange(heard_until_, feed_.complete_until().value_or(heard_until_));
  large_keys_.sort_out(taken->names, since, now, is_cutting_over_);
  std::vector<Key> keys(taken->names.size());
  std::ranges::transform(taken->names, keys.begin(), key_named);

  // The feed also reports the removal of expired data, so only a difference proves that a client has written.
  const Mirror::Pass watch{.action = Action::compare, .different = [this](const Key& key) {
                             cut_over_.obstacle =
                                 "clients are still writing to the source, for example to the key " +
                                 backup::key_text(key);
                           }};
  Status status = cut_over_.is_watching ? parts_.mirror.pass_keys(keys, watch) : ok();
  if (status) status = parts_.mirror.pass_keys(keys, {.seen = std::bind_front(&Session::note_copied, this)});
  if (!status) return status;
  copied_until_ = std::min(heard_until_, large_keys_.complete_until());
  parts_.console.count_changes(keys.size());
  parts_.backlog.finish(large_keys_.postponed(), copied_until_);
  return cut_over_.obstacle.empty() ? ok() : Error();
}

Status Session::copy_changes_in_between() {
  const Instant began = monotonic_now();
  if (began < next_changes_at_) return ok();
  Status copied = copy_changes();
  const Instant ended = monotonic_now();
  next_changes_at_ = ended + std::max(ended - began, kFeedInterval);
  return copied;
}

void Session::note_copied(const KeyContent& key) {
  if (key.bytes() > kLargeBytes)
    large_keys_.note_copy(full_name_of(key.key()),
                          Duration::nanos(kCopyNanosPerByte * static_cast<int64_t>(key.bytes())),
                          monotonic_now());
  if (key.omissions().is_skipped && !std::exchange(parts_.has_mentioned_skipping, true))
    parts_.console.say("warning: Redis cannot hold the key " + backup::key_text(key.key()) +
                       "; all such keys are left out of the copy");
}

uint32_t Session::end_of_range(uint32_t first) const {
  return std::min(partitions(), first + (partitions() + kRanges - 1) / kRanges);
}

// The total is an estimate, which assumes that all partitions have the same size.
void Session::show_progress(Phase phase, uint64_t keys, uint32_t partitions_done) {
  parts_.console.show(phase, keys, keys * partitions() / partitions_done);
}

Status Session::copy_stale_partitions() {
  uint64_t keys = 0;
  parts_.console.show(Phase::copying);
  for (uint32_t first = 0; first < partitions(); ++first) {
    if (!stale_[first]) continue;
    uint32_t end = first;
    while (end < end_of_range(first) && stale_[end]) stale_[end++] = false;
    const Mirror::Pass pass{unswept_[first] ? Action::repair : Action::write, [&](const KeyContent& key) {
                              note_copied(key);
                              show_progress(Phase::copying, ++keys, end);
                            }};
    if (Status copied = parts_.mirror.pass_partitions(first, end, pass); !copied) return copied;
    if (Status copied = copy_changes_in_between(); !copied) return copied;
  }
  return ok();
}

Status Session::sweep() {
  if (std::count(unswept_.begin(), unswept_.end(), true) == 0) return ok();
  return parts_.mirror.find_surplus(std::exchange(unswept_, std::vector<bool>(partitions())),
                                    [this](std::span<const Key> keys) {
                                      const Status deleted = parts_.mirror.pass_keys(keys, {});
                                      return deleted ? copy_changes_in_between() : deleted;
                                    });
}

Status Session::try_cut_over() {
  parts_.console.show(Phase::verifying);
  if (Status caught = catch_up_with_all_regions(); !caught) return caught;
  cut_over_.is_watching = true;
  const Instant quiet_until = monotonic_now() + kQuietMin;
  Status status = parts_.options.skips_comparison ? ok() : compare_all();
  while (status && monotonic_now() < quiet_until) status = copy_changes();
  if (status) status = catch_up_with_all_regions();
  if (!status) return status;
  const auto warnings = parts_.target.confirm();
  if (!warnings) return warnings.error();
  for (const std::string& warning : *warnings) parts_.console.say("warning: " + warning);
  return judge_suspects();
}

Status Session::catch_up_with_all_regions() {
  const backup::Cluster& source = parts_.source;
  if (Status same = check_regions(); !same) return same;
  backup::Witnesses witnesses(source);
  witnesses.add_all(parts_.target.selection());
  for (const topology::Region& other : source.topology().regions) {
    if (other.id == source.region().id || std::ranges::count(parts_.arguments.lost_regions, other.name) > 0)
      continue;
    const Status arrived = witnesses.await_region(other.id);
    if (arrived) continue;
    cut_over_.obstacle = "region " + other.name + " may have writes that have not reached region " +
                         source.region().name + " (" + arrived.error().message +
                         "). To give these writes up, run the export again with --lost-region " + other.name;
    return Error();
  }
  const Instant asked_at = monotonic_now();
  feed_.hurry();
  while (copied_until_ < asked_at) {
    if (const Status alive = feed_.check_progress(); !alive)
      cut_over_.obstacle = "the export " + alive.error().message;
    if (Status copied = copy_changes(); !copied) return copied;
  }
  return ok();
}

// The session would not wait for the writes of a region that was added after the export's start.
Status Session::check_regions() const {
  const auto current = parts_.arguments.connect();
  if (!current) return current.error();
  const auto name = &topology::Region::name;
  if (std::ranges::equal(current->topology().regions, parts_.source.topology().regions, {}, name, name))
    return ok();
  return {Errc::refused, "no cut-over: the regions of the source have changed since the export began"};
}

Status Session::compare_all() {
  uint32_t end = 0;
  const Mirror::Pass pass{Action::compare,
                          [&](const KeyContent& key) {
                            cut_over_.tally.add(key);
                            show_progress(Phase::verifying, cut_over_.tally.keys, end);
                          },
                          [this](const Key& key) {
                            if (cut_over_.suspects.size() < kSuspectsMax) cut_over_.suspects.insert(key);
                          }};
  while (end < partitions()) {
    const uint32_t first = std::exchange(end, end_of_range(end));
    if (Status compared = parts_.mirror.pass_partitions(first, end, pass); !compared) return compared;
    if (Status copied = copy_changes_in_between(); !copied) return copied;
  }
  return parts_.mirror.find_surplus(std::vector<bool>(partitions(), true), [&](std::span<const Key> keys) {
    const Status compared = parts_.mirror.pass_keys(keys, pass);
    return compared ? copy_changes_in_between() : compared;
  });
}

// The last comparison repairs nothing. If the application has been switched too early, its writes are the
// differences, and must not be overwritten.
Status Session::judge_suspects() {
  if (cut_over_.suspects.empty()) return ok();
  const std::vector<Key> suspects(cut_over_.suspects.begin(), cut_over_.suspects.end());
  KeyList found;
  const Mirror::Pass pass{.action = Action::compare,
                          .different = [&found](const Key& key) { found.add(key); }};
  if (Status compared = parts_.mirror.pass_keys(suspects, pass); !compared) return compared;
  if (found.count == 0) {
    cut_over_.obstacle =
        "the key " + backup::key_text(suspects.front()) + " has changed during the comparison";
    return Error();
  }
  return {Errc::corrupt, "no cut-over: the last comparison has found " +
                             std::string(suspects.size() == kSuspectsMax ? "at least " : "") +
                             counted(found.count, "key") + " in which " + parts_.target.name() +
                             " differs from the source:" + found.lines +
                             "\nCheck whether clients already write to the target. The differences were left "
                             "as they are; running the export again overwrites them."};
}

}  // namespace atolldb::tools::exporting
