#include "tools/atoll/transfer/mirror/session.h"

#include <algorithm>
#include <utility>

#include "tools/atoll/transfer/cluster/witnesses.h"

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
// Repeated comparisons take at most a tenth of the time.
constexpr int64_t kRestPerComparison = 9;
constexpr Duration kComparisonRestMin = Duration::seconds(10);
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

Result<Comparison> Session::run() {
  for (;;) {
    while (std::exchange(needs_copy_, false)) {
      if (Status copied = copy_stale_partitions(); !copied) return copied.error();
      if (Status swept = needs_copy_ ? ok() : sweep(); !swept) return swept.error();
    }
    if (Status compared = compare_while_following(); !compared) return compared.error();
    if (needs_copy_) continue;
    parts_.console.invite();
    parts_.has_invited = true;
    parts_.console.show(Phase::following);
    is_cutting_over_ = parts_.console.wants_cut_over();
    const Status status = is_cutting_over_ ? try_cut_over() : copy_changes();
    const CutOver attempt = std::exchange(cut_over_, {});
    if (!status && !status.error().message.empty()) return status.error();
    if (!std::exchange(is_cutting_over_, false)) continue;
    if (status && comparison_) return *comparison_;
    if (comparison_) comparison_->is_of_cut_over = false;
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
  if (const Status alive = is_cutting_over_ ? feed_.check_progress() : ok(); !alive)
    cut_over_.obstacle = "the export " + alive.error().message;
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
  large_keys_.sort_out(taken->names, since, now, parts_.is_awaited());
  std::vector<Key> keys(taken->names.size());
  std::ranges::transform(taken->names, keys.begin(), key_named);

  // The feed also reports the removal of expired data, so only a difference proves that a client has written.
  const Mirror::Pass watch{.action = Action::compare, .different = [this](const Key& key) {
                             cut_over_.obstacle =
                                 "clients are still writing to the source, for example to the key " +
                                 backup::key_text(key);
                           }};
  Status status = cut_over_.is_watching ? parts_.mirror.pass_keys(keys, watch) : ok();
  if (status) status = copy_keys(keys);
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

// The large keys rest according to their common share of the measured time, because targets differ in speed.
Status Session::copy_keys(std::span<const Key> keys) {
  std::vector<Bytes> large;
  double large_bytes = 0, all_bytes = 1;
  const Mirror::Pass pass{.seen = [&](const KeyContent& key) {
    note_copied(key);
    all_bytes += static_cast<double>(key.bytes());
    if (key.bytes() <= kLargeBytes) return;
    large_bytes += static_cast<double>(key.bytes());
    large.push_back(full_name_of(key.key()));
  }};
  const Instant began = monotonic_now();
  if (Status copied = parts_.mirror.pass_keys(keys, pass); !copied) return copied;
  const Instant ended = monotonic_now();
  const double cost_ms = static_cast<double>((ended - began).as_millis()) * large_bytes / all_bytes;
  for (const Bytes& name : large)
    large_keys_.note_copy(name, Duration::millis(static_cast<int64_t>(cost_ms)), ended);
  return ok();
}

void Session::note_copied(const KeyContent& key) {
  suspects_.erase(key.key());
  if (key.omissions().siblings > 0 && !std::exchange(parts_.has_mentioned_siblings, true))
    parts_.console.say("warning: the key " + backup::key_text(key.key()) +
                       " has conflicting values; such keys are copied without their losing values");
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
  uint64_t done = 0;
  const auto remove = [&](std::span<const Key> keys, size_t listed) {
    parts_.console.show(Phase::copying, done += listed);
    const Status deleted = parts_.mirror.pass_keys(keys, {});
    return deleted ? copy_changes_in_between() : deleted;
  };
  return parts_.mirror.find_surplus(std::exchange(unswept_, std::vector<bool>(partitions())), remove);
}

Status Session::try_cut_over() {
  parts_.console.show(Phase::verifying);
  if (Status caught = catch_up_with_all_regions(); !caught) return caught;
  cut_over_.is_watching = true;
  const Instant quiet_until = monotonic_now() + kQuietMin;
  cut_over_.compares_until = monotonic_now() + Duration::seconds(parts_.options.last_comparison_seconds);
  const auto differences = compare_all();
  Status status = differences ? ok() : differences.error();
  while (status && monotonic_now() < quiet_until) status = copy_changes();
  if (status) status = catch_up_with_all_regions();
  if (!status) return status;
  const auto warnings = parts_.target.confirm();
  if (!warnings) return warnings.error();
  for (const std::string& warning : *warnings) parts_.console.say("warning: " + warning);
  if (differences->count == 0) return ok();
  return {Errc::corrupt, "no cut-over: " + describe(*differences)};
}

Status Session::catch_up_with_all_regions() {
  const Cluster& source = parts_.source;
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
  while (copied_until_ < asked_at)
    if (Status copied = copy_changes(); !copied) return copied;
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

Status Session::compare_while_following() {
  const Instant began = monotonic_now();
  if (began < next_comparison_at_) return ok();
  const auto differences = compare_all();
  if (!differences) return differences.error();
  if (differences->count > 0) parts_.console.say("warning: " + describe(*differences));
  const Instant ended = monotonic_now();
  if (!needs_copy_)
    next_comparison_at_ = ended + std::max((ended - began) * kRestPerComparison, kComparisonRestMin);
  return ok();
}

// The cut-over cannot do without one complete comparison.
bool Session::must_end_comparison() const {
  if (needs_copy_ || !comparison_) return needs_copy_;
  return is_cutting_over_ ? monotonic_now() >= cut_over_.compares_until : parts_.console.wants_cut_over();
}

Result<KeyList> Session::compare_all() {
  Comparison current{.is_of_cut_over = is_cutting_over_};
  KeyList differences;
  uint32_t end = 0;
  const bool is_shown = is_cutting_over_ || !comparison_;
  bool is_cut_short = must_end_comparison();
  const auto count = [&](const KeyContent& key) {
    current.tally.add(key);
    if (is_shown) show_progress(Phase::verifying, current.tally.keys, end);
  };
  const auto pause = [&] {
    Status status = suspects_.size() < kSuspectsMax ? copy_changes_in_between() : judge_suspects(differences);
    is_cut_short = status && (differences.count > 0 || must_end_comparison());
    return is_cut_short ? Status(Error()) : status;
  };
  const Mirror::Pass pass{Action::compare, count, [this](const Key& key) { suspects_.insert(key); }, pause};
  Status status = is_cut_short ? Error() : ok();
  while (status && end < partitions()) {
    const uint32_t first = std::exchange(end, end_of_range(end));
    status = parts_.mirror.pass_partitions(first, end, pass);
  }
  uint64_t done = 0;
  const auto suspect = [&](std::span<const Key> keys, size_t listed) {
    if (is_shown) parts_.console.show(Phase::verifying, done += listed, current.tally.keys);
    suspects_.insert(keys.begin(), keys.end());
    return pause();
  };
  if (status) status = parts_.mirror.find_surplus(std::vector<bool>(partitions(), true), suspect);
  if (status || is_cut_short) status = judge_suspects(differences);
  if (!status) return status.error();
  if (differences.count > 0)
    comparison_.reset();
  else if (!is_cut_short && !needs_copy_)
    comparison_ = std::move(current);
  return differences;
}

// A pass may have held an outdated page while the key was copied, so each suspect is compared once more.
// After a gap in the feed, the suspects are left for the next comparison.
Status Session::judge_suspects(KeyList& differences) {
  const std::vector<Key> keys(suspects_.begin(), suspects_.end());
  suspects_.clear();
  const Mirror::Pass pass{.action = Action::compare,
                          .different = [this](const Key& key) { suspects_.insert(key); }};
  if (Status compared = parts_.mirror.pass_keys(keys, pass); !compared) return compared;
  const Instant compared_at = next_check_at_ = monotonic_now();
  if (!suspects_.empty()) feed_.hurry();
  while (!suspects_.empty() && !needs_copy_ && copied_until_ < compared_at)
    if (Status copied = copy_changes(); !copied) return copied;
  if (!needs_copy_)
    for (const Key& key : std::exchange(suspects_, {})) differences.add(key);
  return ok();
}

std::string Session::describe(const KeyList& differences) const {
  return "the comparison has found at least " + counted(differences.count, "key") + " in which " +
         parts_.target.name() + " differs from the source:" + differences.lines +
         "\nCheck whether clients already write to the target. The differences were left as they are; "
         "running the export again overwrites them.";
}

}  // namespace atolldb::tools::exporting
