#include "tools/atoll/transfer/mirror/follower.h"

#include <algorithm>
#include <utility>

#include "tools/atoll/transfer/mirror/census.h"
#include "tools/atoll/transfer/redis/listener.h"
#include "topology/wording.h"

namespace atolldb::tools::migration {
namespace {

using Phase = Console::Phase;

// A key that changes many times during this pause is copied once.
constexpr Duration kChangesEvery = Duration::millis(50);
constexpr Duration kSessionPause = Duration::millis(200);
// A server may close connections that are idle.
constexpr Duration kCountEvery = Duration::millis(500);
// A primary that has been replaced, or that has given away an empty slot, sends no notice of that.
constexpr Duration kDiscoverEvery = Duration::seconds(2);
// The application cannot write while a cut-over waits for a resharding, a failover or a replica.
constexpr Duration kSettlingLimit = Duration::seconds(20);
// A cut-over needs at least this much time without a write.
constexpr Duration kQuietMin = Duration::seconds(1);
constexpr size_t kSuspectsMax = 10'000, kSuspectsShown = 10;

}  // namespace

Follower::Follower(const backup::Arguments& arguments, bool skips_unsupported, const Cluster& cluster,
                   RedisSource& source, LossGuard& guard, backup::Witnesses& witnesses)
    : skips_unsupported_(skips_unsupported),
      cluster_(cluster),
      source_(source),
      guard_(guard),
      console_(arguments.command, backlog_, arguments.json),
      copier_(
          cluster, source, guard, witnesses, arguments.rate,
          {[this](const rdb::Entry& entry, const rdb::Unfit& unfit) { return meet_unfit(entry, unfit); },
           [this](const Bytes& name, Duration cost) { large_keys_.note_copy(name, cost, monotonic_now()); },
           [this](KeyView key) { doubts_.add(Bytes(key.bytes())); },
           [this](const std::string& warning) { console_.say("warning: " + warning); },
           std::bind_front(&StreamWatch::note, &streams_)}) {
  source.retry_for({});
}

Result<Follower::Outcome> Follower::run() {
  for (;; sleep_for(kSessionPause)) {
    auto outcome = run_session();
    if (outcome || !backup::may_pass(outcome.error().code)) return outcome;
    copier_.abandon();
    if (Status patient = check_patience(outcome.error()); !patient) return patient.error();
    console_.show(Phase::waiting);
    if (std::exchange(trouble_, outcome.error().message) != outcome.error().message)
      console_.say(trouble_ + "; the import keeps trying, and will compare all keys again");
  }
}

Status Follower::check_patience(const Error& trouble) {
  const bool is_held_up = trouble.code == Errc::behind && console_.wants_cut_over();
  const Instant now = monotonic_now();
  cut_over_fails_at_ = is_held_up ? std::min(cut_over_fails_at_, now + kSettlingLimit) : Instant::never();
  return now < cut_over_fails_at_ ? ok() : Error{trouble.code, "no cut-over: " + trouble.message};
}

Result<Follower::Outcome> Follower::run_session() {
  const bool is_first = std::exchange(is_first_session_, false);
  if (Status connected = source_.connect(); !connected) return connected.error();
  backlog_.reset(source_.servers().size());
  large_keys_ = {};
  streams_ = {};
  heard_until_ = copied_until_ = monotonic_now();
  is_cutting_over_ = false;
  std::vector<std::unique_ptr<Listener>> listeners;
  for (Server& server : source_.servers()) {
    auto listener = Listener::start(server, source_.selection().prefix, backlog_, listeners.size());
    if (!listener) return listener.error();
    listeners.push_back(std::move(*listener));
  }
  if (Status checked = guard_.begin_session(is_first); !checked) return checked.error();
  if (Status copied = copy_differences(); !copied) return copied.error();
  guard_.begin_following();
  trouble_.clear();
  console_.invite();
  for (;; sleep_for(kChangesEvery)) {
    if (Status polled = streams_.is_due() ? streams_.poll(source_, backlog_) : ok(); !polled)
      return polled.error();
    if (Status copied = copy_changes(); !copied) return copied.error();
    console_.show(Phase::following);
    if (!console_.wants_cut_over()) continue;
    auto tried = try_cut_over();
    if (!tried) return tried.error();
    if (std::optional<Outcome>& outcome = *tried) return std::move(*outcome);
    is_cutting_over_ = false;
    console_.dismiss_cut_over();
    cut_over_fails_at_ = Instant::never();
    console_.say("no cut-over, because clients are still writing to " + source_.name() +
                 ". The import goes on following. Stop all writers, and ask for the cut-over again.");
  }
}

Status Follower::copy_differences() {
  const auto all = source_.count_keys();
  if (!all) return all.error();
  console_.show(Phase::copying, 0, *all);
  const ComparisonVisitor visitor{
      .different = [this](uint64_t database, Names names) { return copier_.copy(database, names); },
      .missing = [this](uint64_t database, Names names) { return copier_.copy_missing(database, names); },
      .unfit = [this](const rdb::Entry& entry, const rdb::Unfit& unfit) { return meet_unfit(entry, unfit); },
      .progress =
          [&](uint64_t keys) {
            console_.show(Phase::copying, keys, *all);
            return copy_changes_in_between();
          },
      .equal = std::bind_front(&StreamWatch::note, &streams_)};
  const auto compared = compare(cluster_, source_, Purpose::copy, visitor);
  return compared ? copier_.flush() : compared.error();
}

// The last comparison repairs nothing. If the application has been switched too early, its writes are the
// differences, and must not be overwritten.
Result<std::optional<Follower::Outcome>> Follower::try_cut_over() {
  const auto all = source_.count_keys();
  if (!all) return all.error();
  is_cutting_over_ = true;
  suspects_.clear();
  console_.show(Phase::verifying, 0, *all);
  // A replica gets the last writes of its primary first, so that they do not count as new writes.
  if (const auto confirmed = source_.confirm(); !confirmed) return confirmed.error();
  if (Status caught = catch_up(monotonic_now()); !caught) return caught.error();
  changed_ = {};
  const Instant began = monotonic_now();
  const uint64_t written = copier_.written();
  const auto is_written = [&] { return copier_.written() != written; };

  Outcome outcome;
  bool has_more_suspects = false, was_aborted = false;
  const NamesVisitor suspect = [&](uint64_t database, Names names) {
    has_more_suspects = has_more_suspects || suspects_.size() >= kSuspectsMax;
    for (const Bytes& name : names)
      if (!has_more_suspects && !changed_.has(0, name)) suspects_.emplace(name, database);
    return ok();
  };
  const ComparisonVisitor visitor{.different = suspect,
                                  .missing = suspect,
                                  .unfit =
                                      [&](const rdb::Entry& entry, const rdb::Unfit& unfit) {
                                        outcome.skipped.add(&entry, unfit);
                                        return meet_unfit(entry, unfit);
                                      },
                                  .progress = [&](uint64_t keys) -> Status {
                                    console_.show(Phase::verifying, keys, *all);
                                    was_aborted = is_written();
                                    return was_aborted ? Error() : copy_changes_in_between();
                                  }};
  const auto census = take_census(cluster_, source_, Purpose::verify, visitor);
  if (was_aborted) return std::optional<Outcome>();
  if (!census) return census.error();
  if (Status same = source_.layout().check_same(census->layout); !same) return same.error();
  if (Status caught = catch_up(std::max(monotonic_now(), began + kQuietMin)); !caught) return caught.error();
  if (is_written() || (has_more_suspects && suspects_.empty())) return std::optional<Outcome>();
  if (!suspects_.empty() || !census->shortfall.empty()) return unexplained_differences(census->shortfall);
  for (const std::string& warning : census->warnings) console_.say("warning: " + warning);
  if (!doubts_.empty())
    console_.say(
        "warning: a node of the cluster has left writes of the import unanswered. If the node is paused, "
        "kill it instead of resuming it, because it could still apply these writes");
  outcome.equal = census->compared.equal;
  return std::optional(std::move(outcome));
}

Error Follower::unexplained_differences(const std::string& shortfall) const {
  if (suspects_.empty())
    return {Errc::corrupt,
            "no cut-over: the import has not seen all keys of " + source_.name() + ":" + shortfall};
  std::string message = "no cut-over: the last comparison has found " +
                        std::string(suspects_.size() >= kSuspectsMax ? "at least " : "") +
                        counted(suspects_.size(), "key") + " in which the cluster differs from " +
                        source_.name() + ":";
  size_t shown = 0;
  for (const auto& [name, database] : suspects_)
    if (shown++ < kSuspectsShown) message += "\n  " + rdb::Entry{database, name}.text();
  return {Errc::corrupt,
          message + shortfall +
              "\nCheck whether clients already write to Atoll. The differences were left as they are; "
              "running the import again overwrites them."};
}

// Asking a silent Sentinel or cluster node costs a timeout, so the pause grows with the time that was spent.
Status Follower::watch_layout() {
  const Instant began = monotonic_now();
  if (began < next_discovery_at_) return ok();
  Status same = source_.watch_layout();
  next_discovery_at_ = began + std::max(kDiscoverEvery, (monotonic_now() - began) * 10);
  return same;
}

Status Follower::copy_changes() {
  if (Status same = watch_layout(); !same) return same;
  for (const Bytes& name : doubts_.ask_nodes()) backlog_.add(Bytes(name));
  auto taken = backlog_.take();
  if (!taken) return taken.error();
  std::vector<Bytes>& names = taken->names;
  for (const Bytes& name : names) {
    suspects_.erase(name);
    changed_.add(0, name);
  }
  const Instant now = monotonic_now();
  large_keys_.sort_out(names, std::exchange(heard_until_, taken->heard_until), now, is_cutting_over_);
  // A notice names no database, so the key is copied in every database that is in use now.
  if (!names.empty() || now >= next_count_at_) {
    next_count_at_ = now + kCountEvery;
    if (const auto counted = source_.count_keys(); !counted) return counted.error();
  }
  for (const uint64_t database : std::set(source_.databases()))
    if (Status copied = copier_.copy(database, names); !copied) return copied;
  if (Status flushed = names.empty() ? ok() : copier_.flush(); !flushed) return flushed;
  copied_until_ = std::min(heard_until_, large_keys_.complete_until());
  console_.count_changes(names.size());
  backlog_.finish(large_keys_.postponed(), copied_until_);
  return ok();
}

Status Follower::copy_changes_in_between() {
  const Instant began = monotonic_now();
  if (began < next_changes_at_) return ok();
  Status copied = copy_changes();
  const Instant ended = monotonic_now();
  next_changes_at_ = ended + std::max(ended - began, kChangesEvery);
  return copied;
}

Status Follower::catch_up(Instant until) {
  for (;; sleep_for(kChangesEvery)) {
    if (Status copied = copy_changes(); !copied) return copied;
    if (copied_until_ < until) continue;
    const Status polled = streams_.poll(source_, backlog_);
    return polled ? copy_changes() : polled;
  }
}

Status Follower::meet_unfit(const rdb::Entry& entry, const rdb::Unfit& unfit) {
  if (!skips_unsupported_) return appeared_unfit(entry, unfit);
  if (mentioned_.insert(unfit.obstacle).second)
    console_.say("warning: " + unfit_text(entry, unfit) + "; all such keys are left out of the copy");
  return ok();
}

}  // namespace atolldb::tools::migration
