#include "region/core/fence_removals.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/rows/fences.h"
#include "region/core/state/cleanup_pace.h"
#include "region/core/state/cut_off.h"

namespace atolldb::region {

namespace {
constexpr size_t kFencesAStep = 32, kFencesBesideClients = 8;
constexpr Duration kSurveyFencesEvery = Duration::millis(250), kFenceRoundEvery = Duration::seconds(2);
// Each region waits one turn longer than the previous region, so that usually only one region removes a
// fence.
constexpr uint64_t kFenceAgeMinS = 2, kFenceTurnS = 15;
// A horizon normally passes a fence within this time. Followers look for outdated entries only afterwards.
constexpr uint64_t kFenceOverdueS = 30;
constexpr uint64_t kFencePercentMax = 50, kYoungFencePercentMax = 400;  // of a cache's share
constexpr uint64_t kFenceBytesOfFullDisk = 1U << 20;  // Fewer fences would free no useful space.
}  // namespace

// A region that is still being added, or is closed for removal, must issue no updates.
Coordinator* FenceRemovals::remover_of(Partition& partition) const {
  Coordinator* coordinator = partition.coordinator();
  return coordinator != nullptr && coordinator->active() && !coordinator->deposed() && node_.region_serves()
             ? coordinator
             : nullptr;
}

// A fence from a wrong clock does not wait for its time.
bool FenceRemovals::has_age(uint32_t at_s, uint64_t age_s) const {
  const uint64_t now_s = node_.data_time_ms() / 1'000;
  return at_s + age_s <= now_s || at_s > now_s + kFenceOverdueS;
}

bool FenceRemovals::is_due(Scope scope, uint32_t at_s, bool removes) const {
  if (!removes) return has_age(at_s, kFenceOverdueS);
  const uint64_t turn = raw(topology::position_in_file(node_.topology, node_.region));
  return has_age(at_s, kFenceAgeMinS + turn * kFenceTurnS) || exceeds(scope, kFencePercentMax);
}

bool FenceRemovals::exceeds(Scope scope, uint64_t percent_of_share) const {
  const uint64_t share = node_.topology.cache_share(scope.second);
  return share > 0 && held_.fences.tally(scope.first, scope.second).bytes > share / 100 * percent_of_share;
}

// A flush replaces a whole cache by fences. While all nodes are up, a horizon gets time to pass those fences.
bool FenceRemovals::must_make_room(Scope scope, uint32_t at_s) const {
  const bool is_overdue = has_age(at_s, kFenceOverdueS);
  if (exceeds(scope, kFencePercentMax) && !canary("fences_fill_cache"))
    return is_overdue || exceeds(scope, kYoungFencePercentMax) ||
           std::ranges::any_of(node_.peers.all(), [](const auto& peer) { return !peer.second.up; });
  return bytes_ > kFenceBytesOfFullDisk && is_overdue && has_full_replica(node_, scope.first);
}

void FenceRemovals::begin_passes() {
  const Instant now = node_.now.monotonic;
  next_survey_ = now + kSurveyFencesEvery;
  std::erase_if(schedules_, [this](const auto& one) { return !held_.fences.scopes().contains(one.first); });
  bytes_ = held_.fences.bytes();
  for (const auto& [scope, tally] : held_.fences.scopes()) {
    if (tally.keys > 0 && tally.first_s == crdt::Rows::kKeyFenceTime) continue;
    Schedule& schedule = schedules_[scope];
    if (now < schedule.next || !partitions_.contains(scope.first)) continue;
    Coordinator* remover = tally.keys > 0 ? remover_of(*partitions_.at(scope.first)) : nullptr;
    const bool is_urgent = remover != nullptr && must_make_room(scope, tally.first_s);
    if (tally.keys > 0 && !is_due(scope, tally.first_s, remover != nullptr) && !is_urgent) continue;
    schedule.next = now + kFenceRoundEvery;
    const bool has_horizon = remover != nullptr && remover->term().horizon_at >= schedule.began &&
                             !remover->term().horizon.empty();
    if ((remover == nullptr || has_horizon || is_urgent) && passes_.try_emplace(scope).second)
      schedule.began = now;
    if (remover != nullptr && (!has_horizon || is_urgent)) remover->horizons().advance();
  }
}

// Returns whether the pass goes on. A follower only erases outdated entries, and stops at the first valid
// one.
bool FenceRemovals::continue_pass(Scope scope, Bytes& cursor, size_t& keys_left) {
  Partition& partition = *partitions_.at(scope.first);
  Coordinator* remover = remover_of(partition);
  const size_t wanted = std::min(keys_left--, kFencesAStep);
  const std::vector<FenceIndex::Entry> entries = held_.fences.read(scope, cursor, wanted);
  for (const FenceIndex::Entry& entry : entries) {
    if (entry.at_s == crdt::Rows::kKeyFenceTime) return false;
    const bool is_forced = remover != nullptr && must_make_room(scope, entry.at_s);
    if (!is_forced && !is_due(scope, entry.at_s, remover != nullptr)) return false;
    if (!node_.store.has_reserve() || (remover != nullptr && !remover->term().has_few_uncommitted(2)))
      return false;
    keys_left -= std::min<size_t>(keys_left, 1);
    cursor = entry.name;
    const crdt::Row string = crdt::stored_row(partition.rows(), entry.prefix, crdt::string_row());
    const std::optional<Key> key = crdt::find_key(partition.rows(), entry.prefix);
    if (!held_.damaged.empty()) return false;
    if (const uint32_t first_s = crdt::first_fence_s(string); first_s != entry.at_s) {
      storage::Batch batch;
      held_.fences.note(entry.prefix, entry.at_s, first_s);
      held_.fences.drain(batch);
      journal_.commit_from_reserve(std::move(batch));
    } else if (remover == nullptr) {
      return false;
    } else if (key && !canary("string_fences_stay")) {
      remover->remove_fences(*key, string, is_forced);
    }
  }
  return entries.size() == wanted;
}

// The step grows with the number of new fences, so that the removals keep pace with the deletes (rule 104).
bool FenceRemovals::step(const std::function<void(Partition&)>& wake) {
  if (node_.now.monotonic >= next_survey_) begin_passes();
  const uint64_t added = held_.fences.added() - std::exchange(added_, held_.fences.added());
  size_t keys_left = (work_.load.waiting > 0 ? kFencesBesideClients : kFencesAStep) +
                     std::min<uint64_t>(2 * added, CleanupPace::kStepMax);
  while (keys_left > 0 && !passes_.empty()) {
    auto pass = passes_.upper_bound(last_);
    if (pass == passes_.end()) pass = passes_.begin();
    last_ = pass->first;
    if (!continue_pass(last_, pass->second, keys_left)) passes_.erase(pass);
    wake(*partitions_.at(last_.first));
  }
  return !passes_.empty();
}

}  // namespace atolldb::region
