#include "tools/atoll/transfer/mirror/session.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "tools/atoll/transfer/cluster/load_steps.h"

namespace atolldb::tools::migration {
namespace {

using Action = Mirror::Action;
using Phase = Console::Phase;

constexpr Duration kSessionPause = Duration::millis(500), kChangesEvery = Duration::millis(500);
constexpr Duration kTargetCheckEvery = Duration::millis(500);
// The application cannot write while a cut-over waits for a resharding, a failover or a replica.
constexpr Duration kSettlingLimit = Duration::seconds(20);
// A cut-over needs at least this much time without a write.
constexpr Duration kQuietMin = Duration::seconds(1);
// A pass over all keys returns to the changes about this many times.
constexpr uint32_t kRanges = 64;
constexpr uint64_t kLargeBytes = 256U << 10, kLargeItems = 1000;
// Repeated comparisons take at most a tenth of the time.
constexpr int64_t kRestPerComparison = 9;
constexpr Duration kComparisonRestMin = Duration::seconds(10);
constexpr size_t kSuspectsMax = 1000, kReleasedKeysMax = 10'000;

}  // namespace

Result<Comparison> Following::run() {
  meter.lift_rate_while([this] { return is_awaited(); });
  std::string trouble;
  // An import has already tried both sides, in order to count the losses that it has had confirmed.
  const bool has_tried_sides = consent == Consent::yes || consent == Consent::prompt;
  for (;;) {
    auto session = Session::begin(*this);
    if (!session && !has_claimed && !has_tried_sides) return backup::unwritten(session.error());
    Result<Comparison> compared = session ? session->run() : session.error();
    Status status = compared ? ok() : compared.error();
    if (status) status = claim.release();
    if (status) return compared;
    const Error& error = status.error();
    if (const Status tolerated = tolerate(error); !tolerated)
      return {error.code, tolerated.error().message + "\nThe " + arguments.command +
                              " has stopped following, and " + target.name() + " is no complete copy."};
    console.show(Phase::waiting);
    if (std::exchange(trouble, error.message) != error.message || (session && session->has_copied_all()))
      console.say(trouble + "; the " + arguments.command + " keeps trying, and will compare all keys again");
    sleep_for(kSessionPause);
  }
}

Status Following::tolerate(const Error& trouble) {
  if (!backup::may_pass(trouble.code)) return trouble;
  const bool is_held_up = trouble.code == Errc::behind && console.wants_cut_over();
  const Instant now = monotonic_now();
  cut_over_fails_at = is_held_up ? std::min(cut_over_fails_at, now + kSettlingLimit) : Instant::never();
  return now < cut_over_fails_at ? ok() : Error{trouble.code, "no cut-over: " + trouble.message};
}

// Consent applies only to the first session. Keys that appear later may belong to a running application.
Result<Session> Session::begin(Following& following) {
  if (Status connected = following.target.connect(); !connected) return connected.error();
  if (Status started = following.source.start(following.console); !started) return started.error();
  if (!following.has_claimed) {
    const auto warnings = following.claim.check_other_maps();
    if (!warnings) return warnings.error();
    for (const std::string& warning : *warnings) following.console.say("warning: " + warning);
  }
  const bool replaces = !following.has_claimed && following.consent != Consent::none;
  const auto was_empty = following.claim.acquire(replaces, following.source.bookmark());
  if (!was_empty) return was_empty.error();
  if (!std::exchange(following.has_claimed, true)) following.guard.inherit(following.consent);
  if (*was_empty) following.guard.confirm({});
  // A proxy may hide that both sides are one, but then the source shows the claim.
  const Key marker(following.claim.key());
  if (Status distinct = following.mirror.pass_keys({&marker, 1}, {Action::compare}); !distinct)
    return distinct.error();
  return Session(following, *was_empty);
}

Session::Session(Following& following, bool is_target_empty)
    : shared_(following), stale_(following.source.parts(), true), unswept_(stale_.size(), !is_target_empty) {}

Result<Comparison> Session::run() {
  for (;;) {
    if (Status copied = needs_copy_ ? copy_all() : ok(); !copied) return copied.error();
    if (Status compared = compare_while_following(); !compared) return compared.error();
    if (needs_copy_) continue;
    shared_.console.invite();
    shared_.has_invited = true;
    shared_.console.show(Phase::following);
    is_cutting_over_ = shared_.console.wants_cut_over();
    const Status status = is_cutting_over_ ? try_cut_over() : copy_changes();
    const CutOver attempt = std::exchange(cut_over_, {});
    if (!status && !status.error().message.empty()) return status.error();
    if (!std::exchange(is_cutting_over_, false)) continue;
    if (status && comparison_) return *comparison_;
    if (comparison_) comparison_->is_of_cut_over = false;
    refuse_cut_over(attempt.obstacle);
  }
}

void Session::refuse_cut_over(const std::string& obstacle) {
  shared_.console.dismiss_cut_over();
  shared_.cut_over_fails_at = Instant::never();
  shared_.console.say("no cut-over, because " + obstacle + ". The " + shared_.arguments.command +
                      " goes on following, and you can ask for the cut-over again.");
}

Status Session::listen() {
  const auto heard = shared_.source.listen(stale_);
  if (!heard) return heard.error();
  for (const Source::Gap& gap : heard->gaps) {
    stale_[gap.part] = unswept_[gap.part] = true;
    due_[gap.part] = false;
    if (is_cutting_over_) cut_over_.obstacle = gap.text;
    if (!std::exchange(needs_copy_, true))
      shared_.console.say(gap.text + "; the " + shared_.arguments.command +
                          " compares each such partition again");
    shared_.console.show(Phase::copying);
  }
  if (is_cutting_over_ && !heard->outage.empty()) cut_over_.obstacle = heard->outage;
  return ok();
}

Status Session::check_target() {
  const Instant now = monotonic_now();
  if (now < next_check_at_ && !is_cutting_over_) return ok();
  next_check_at_ = now + kTargetCheckEvery;
  const auto doubtful = shared_.target.check();
  if (!doubtful) return doubtful.error();
  for (const Key& key : *doubtful) shared_.source.backlog().add(shared_.source.name_of(key));
  return needs_copy_ ? shared_.claim.check() : shared_.guard.cover_writes();
}

Status Session::copy_changes() {
  if (Status heard = listen(); !heard) return heard;
  if (Status checked = check_target(); !checked) return checked;
  Source& source = shared_.source;
  auto taken = source.backlog().take();
  if (!taken) return taken.error();
  const Instant now = monotonic_now(), since = std::exchange(heard_until_, taken->heard_until);
  large_keys_.sort_out(taken->names, since, now, shared_.is_awaited());
  auto keys = source.keys_named(taken->names);
  if (!keys) return keys.error();
  std::erase_if(*keys, [&](const Key& key) -> bool { return stale_[source.part_of(key)]; });
  if (Status copied = copy_keys(*keys); !copied) return copied;
  announce_withheld_keys();
  copied_until_ = std::min(heard_until_, large_keys_.complete_until());
  if (Status noted = shared_.guard.note_copied_until(copied_until_); !noted) return noted;
  shared_.console.count_changes(taken->names.size());
  source.backlog().finish(large_keys_.postponed(), copied_until_);
  return cut_over_.obstacle.empty() ? ok() : Error();
}

Status Session::copy_changes_in_between() {
  const Instant began = monotonic_now();
  if (began < next_changes_at_) return ok();
  Status copied = copy_changes();
  const Instant ended = monotonic_now();
  next_changes_at_ = ended + std::max(ended - began, kChangesEvery);
  return copied;
}

// The large keys rest according to their common share of the measured time, because targets differ in speed.
Status Session::copy_keys(Keys keys) {
  std::vector<Bytes> large;
  double large_bytes = 0, all_bytes = 1;
  const auto measure = [&](const KeyContent& key) {
    note_copied(key);
    all_bytes += static_cast<double>(key.bytes());
    if (key.bytes() <= kLargeBytes && key.outline().items <= kLargeItems) return;
    large_bytes += static_cast<double>(key.bytes());
    large.push_back(shared_.source.name_of(key.key()));
  };
  // A source also reports the removal of expired data, so only a difference proves that a client has written.
  std::vector<Key> removed;
  const auto object = [&](const KeyContent& key) {
    if (key.exists())
      note_writer(key.key());
    else if (shared_.source.ask_if_evicting(key.key()))
      cut_over_.maybe_deleted.add(key.key());
    else
      removed.push_back(key.key());
  };
  const Mirror::Pass pass{cut_over_.is_watching ? Action::watch : Action::write, measure, object};
  const Instant began = monotonic_now();
  if (Status copied = shared_.mirror.pass_keys(keys, pass); !copied) return copied;
  const Instant ended = monotonic_now();
  const double cost_ms = static_cast<double>((ended - began).as_millis()) * large_bytes / all_bytes;
  for (const Bytes& name : large)
    large_keys_.note_copy(name, Duration::millis(static_cast<int64_t>(cost_ms)), ended);
  return removed.empty() ? ok() : judge_removals(removed);
}

void Session::note_writer(KeyView key) {
  cut_over_.obstacle = "clients are still writing to " + shared_.source.name() + ", for example to the key " +
                       backup::key_text(key);
}

Status Session::judge_removals(Keys keys) {
  const auto evictions = shared_.source.count_evictions();
  if (!evictions) return evictions.error();
  cut_over_.removals += keys.size();
  const auto writes = shared_.source.count_writes();
  if (!writes) return writes.error();
  const bool is_counted = writes->has_value() && cut_over_.writes && *writes >= cut_over_.writes;
  if (cut_over_.removals > *evictions)
    note_writer(keys.front());
  else if (!is_counted)
    for (const Key& key : keys) cut_over_.maybe_deleted.add(key);
  else if (*writes != cut_over_.writes)
    cut_over_.obstacle = "clients are still writing to " + shared_.source.name() + ", or deleting keys there";
  return ok();
}

void Session::note_copied(const KeyContent& key) {
  suspects_.erase(key.key());
  Sample& sample = samples_[key.key().database()];
  if (const uint64_t end = key.fingerprint().end(); end > sample.end || sample.key == key.key())
    sample = {key.key(), end};
  if (key.omissions().siblings > 0 && !std::exchange(shared_.has_mentioned_siblings, true))
    shared_.console.say("warning: the key " + backup::key_text(key.key()) +
                        " has conflicting values; such keys are copied without their losing values");
  if (key.omissions().is_skipped && !std::exchange(shared_.has_mentioned_skipping, true))
    shared_.console.say("warning: Redis cannot hold the key " + backup::key_text(key.key()) +
                        "; all such keys are left out of the copy");
}

uint32_t Session::end_of_range(uint32_t first) const {
  return std::min(parts(), first + (parts() + kRanges - 1) / kRanges);
}

void Session::show_progress(Phase phase, uint64_t keys, uint32_t parts_done) {
  shared_.console.show(phase, keys, shared_.source.estimate_keys(keys, parts_done));
}

Status Session::check_losses() {
  const auto warning = shared_.guard.check([this]() -> Result<KeyList> {
    KeyList found;
    const Mirror::Pass pass{.action = Action::compare, .different = [&](const KeyContent& key) {
                              if (shared_.guard.covers(key.key())) found.add(key.key());
                            }};
    const Status listed =
        shared_.target.list_names([&](Keys keys) { return shared_.mirror.pass_keys(keys, pass); });
    if (!listed) return listed.error();
    return found;
  });
  if (!warning) return warning.error();
  if (warning->empty()) return ok();
  shared_.loss_warning = *warning;
  shared_.console.say("warning: " + *warning);
  return ok();
}

void Session::announce_withheld_keys() {
  const auto& keys = shared_.guard.withheld();
  shared_.console.show_withheld(keys.size());
  if (keys.empty()) shared_.announced_keys = 0;
  if (keys.size() <= 2 * shared_.announced_keys) return;
  const bool is_too_early = shared_.announced_keys == 0 && shared_.console.wants_cut_over();
  shared_.announced_keys = keys.size();
  shared_.console.say("warning: " + shared_.source.name() +
                      " has lost most of the copied keys, and their ids have left a list or a sorted set. "
                      "That is either a queue that drains or a purge, so " +
                      shared_.target.name() + " keeps " + counted(keys.size(), "lost key") + " such as " +
                      backup::key_text(*keys.begin()) +
                      " for now. Asking for the cut-over gives these keys up. If they are not finished jobs, "
                      "stop the " +
                      shared_.arguments.command + ", and save the target's data.");
  if (!is_too_early) return;
  const std::string obstacle = "it was requested before the warning about lost keys";
  if (!is_cutting_over_) return refuse_cut_over(obstacle);
  cut_over_.obstacle = obstacle;
  shared_.console.dismiss_cut_over();  // An error may end the session before run() sees the obstacle.
}

Status Session::release_withheld_keys() {
  const auto& withheld = shared_.guard.withheld();
  if (withheld.empty()) return ok();
  shared_.console.say("giving up " + counted(withheld.size(), "lost key") + " that " + shared_.target.name() +
                      " has kept");
  while (!withheld.empty()) {
    std::vector<Key> keys;
    std::copy_n(withheld.begin(), std::min(withheld.size(), kReleasedKeysMax), std::back_inserter(keys));
    if (Status copied = shared_.mirror.pass_keys(keys, {.is_confirmed = true}); !copied) return copied;
  }
  shared_.guard.confirm_jobs();
  shared_.announced_keys = 0;
  return ok();
}

Status Session::copy_all() {
  while (std::exchange(needs_copy_, false)) {
    shared_.console.show(Phase::copying);
    if (Status checked = check_losses(); !checked) return checked;
    if (Status copied = copy_stale_parts(); !copied) return copied;
    if (Status swept = needs_copy_ ? ok() : sweep(); !swept) return swept;
  }
  has_copied_all_ = true;
  return shared_.guard.begin_following();
}

Status Session::copy_stale_parts() {
  uint64_t keys = 0;
  due_ = stale_;
  for (uint32_t first = 0; first < parts(); ++first) {
    if (!due_[first]) continue;
    uint32_t end = first;
    for (; end < end_of_range(first) && due_[end]; ++end) stale_[end] = due_[end] = false;
    const auto count = [&](const KeyContent& key) {
      note_copied(key);
      show_progress(Phase::copying, ++keys, end);
    };
    const Mirror::Pass pass{.action = unswept_[first] ? Action::repair : Action::fill,
                            .seen = count,
                            .pause = [this] { return copy_changes_in_between(); }};
    if (Status copied = shared_.mirror.pass_parts(first, end, pass); !copied) return copied;
  }
  return ok();
}

Status Session::sweep() {
  if (std::count(unswept_.begin(), unswept_.end(), true) == 0) return ok();
  uint64_t done = 0;
  const auto remove = [&](Keys keys, size_t listed) {
    shared_.console.show(Phase::copying, done += listed);
    const Status deleted = shared_.mirror.pass_keys(keys, {});
    return deleted ? copy_changes_in_between() : deleted;
  };
  due_ = std::exchange(unswept_, std::vector<bool>(parts()));
  return shared_.mirror.find_surplus(due_, remove);
}

Status Session::try_cut_over() {
  shared_.console.show(Phase::verifying);
  const auto evictions = shared_.source.count_evictions();
  if (!evictions) return evictions.error();
  cut_over_.removals = *evictions;
  const auto writes = shared_.source.count_writes();
  if (!writes) return writes.error();
  cut_over_.writes = *writes;
  if (Status caught = catch_up(); !caught) return caught;
  if (Status released = release_withheld_keys(); !released) return released;
  cut_over_.is_watching = true;
  const Instant quiet_until = monotonic_now() + kQuietMin;
  if (!shared_.last_comparison) comparison_.reset();
  cut_over_.compares_until = monotonic_now() + shared_.last_comparison.value_or(Duration());
  const auto differences = compare_all();
  Status status = differences ? ok() : differences.error();
  while (status && monotonic_now() < quiet_until) status = copy_changes();
  if (status) status = catch_up();
  if (!status) return status;
  for (Side* side : std::initializer_list<Side*>{&shared_.target, &shared_.source}) {
    const auto warnings = side->confirm();
    if (!warnings) return warnings.error();
    for (const std::string& warning : *warnings) shared_.console.say("warning: " + warning);
  }
  if (const KeyList& gone = cut_over_.maybe_deleted; gone.count > 0)
    shared_.console.say("warning: " + counted(gone.count, "key") + " vanished from " + shared_.source.name() +
                        " during the cut-over. Evictions can explain that, but make sure that no client "
                        "still deletes keys there:" +
                        gone.lines);
  if (!shared_.loss_warning.empty())
    shared_.console.say("warning: as reported earlier, " + shared_.loss_warning);
  if (differences->count == 0) return ok();
  return {Errc::corrupt, "no cut-over: " + describe(*differences)};
}

Status Session::catch_up() {
  const auto obstacle = shared_.source.await_writes();
  if (!obstacle) return obstacle.error();
  cut_over_.obstacle = *obstacle;
  if (!obstacle->empty()) return Error();
  const Instant asked_at = monotonic_now();
  if (Status hurried = shared_.source.hurry(); !hurried) return hurried;
  while (copied_until_ < asked_at)
    if (Status copied = copy_changes(); !copied) return copied;
  return ok();
}

Result<bool> Session::check_samples() {
  if (monotonic_now() < next_samples_at_) return false;
  next_samples_at_ = monotonic_now() + kTargetCheckEvery;
  std::vector<Key> keys;
  for (const auto& [database, sample] : samples_)
    if (sample.end != kAbsent && !is_about_to_expire(sample.end) && !shared_.target.is_cached(sample.key))
      keys.push_back(sample.key);
  const auto ends = shared_.target.ends(keys);
  if (!ends) return ends.error();
  return std::ranges::count(*ends, kAbsent) > 0;
}

Status Session::compare_while_following() {
  const Instant began = monotonic_now();
  if (began < next_comparison_at_) return ok();
  if (!shared_.last_comparison) {
    const auto has_lost = check_samples();
    if (!has_lost || !*has_lost) return has_lost ? ok() : has_lost.error();
  }
  const auto differences = compare_all();
  if (!differences) return differences.error();
  if (differences->count > 0) shared_.console.say("warning: " + describe(*differences));
  const Instant ended = monotonic_now();
  if (!needs_copy_)
    next_comparison_at_ = ended + std::max((ended - began) * kRestPerComparison, kComparisonRestMin);
  return ok();
}

// The cut-over cannot do without one complete comparison.
bool Session::must_end_comparison() const {
  if (needs_copy_ || !comparison_) return needs_copy_;
  return is_cutting_over_ ? monotonic_now() >= cut_over_.compares_until : shared_.console.wants_cut_over();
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
  const Mirror::Pass pass{Action::compare, count,
                          [this](const KeyContent& key) { suspects_.insert(key.key()); }, pause};
  Status status = is_cut_short ? Error() : ok();
  while (status && end < parts()) {
    const uint32_t first = std::exchange(end, end_of_range(end));
    status = shared_.mirror.pass_parts(first, end, pass);
  }
  uint64_t done = 0;
  const auto suspect = [&](Keys keys, size_t listed) {
    if (is_shown) shared_.console.show(Phase::verifying, done += listed, current.tally.keys);
    suspects_.insert(keys.begin(), keys.end());
    return pause();
  };
  if (status) status = shared_.mirror.find_surplus(std::vector<bool>(parts(), true), suspect);
  if (status || is_cut_short) status = judge_suspects(differences);
  if (!status) return status.error();
  if (differences.count > 0)
    comparison_.reset();
  else if (!is_cut_short && !needs_copy_)
    comparison_ = std::move(current);
  return differences;
}

// A pass may have held an outdated page while the key was copied, so each suspect is compared once more.
// After a gap, the suspects are left for the next comparison.
Status Session::judge_suspects(KeyList& differences) {
  const std::vector<Key> keys(suspects_.begin(), suspects_.end());
  suspects_.clear();
  const Mirror::Pass pass{.action = Action::compare,
                          .different = [this](const KeyContent& key) { suspects_.insert(key.key()); }};
  if (Status compared = shared_.mirror.pass_keys(keys, pass); !compared) return compared;
  const Instant compared_at = next_check_at_ = monotonic_now();
  if (Status hurried = suspects_.empty() ? ok() : shared_.source.hurry(); !hurried) return hurried;
  while (!suspects_.empty() && !needs_copy_ && copied_until_ < compared_at)
    if (Status copied = copy_changes(); !copied) return copied;
  if (!needs_copy_)
    for (const Key& key : std::exchange(suspects_, {})) differences.add(key);
  return ok();
}

std::string Session::describe(const KeyList& differences) const {
  return "the comparison has found at least " + counted(differences.count, "key") + " in which " +
         shared_.target.name() + " differs from " + shared_.source.name() + ":" + differences.lines +
         "\nCheck whether clients already write to the target. The differences were left as they are; "
         "running the " +
         shared_.arguments.command + " again overwrites them.";
}

}  // namespace atolldb::tools::migration
