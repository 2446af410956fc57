#include "region/core/expiry_surveys.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/replica/key_state.h"
#include "region/core/state/cut_off.h"
#include "region/core/state/key_observer.h"

namespace atolldb::region {

namespace {
constexpr size_t kSurveysMax = 32, kSurveyedKeysMax = 512, kSurveyedKeyBytesMax = 64U << 10;
constexpr uint64_t kSurveyAfterMs = 2'000;
constexpr Duration kSurveyEvery = Duration::seconds(1), kSurveyPatience = Duration::seconds(10);
constexpr Duration kSurveyRepeatedAfter = Duration::millis(300);

// Returns whether the key's rows show exactly its committed updates.
bool has_settled_rows(const Coordinator& coordinator, KeyView key) {
  const Partition& partition = coordinator.term().partition;
  const auto uncommitted = partition.commits.uncommitted_of(key);
  return (!uncommitted || uncommitted->empty()) && partition.commits.bulk().empty() &&
         !partition.staging.is_merging() && !coordinator.is_in_use(key);
}

enum class Remains : uint8_t { nothing, expired, lasting };

Remains remains_of(Partition& partition, KeyView key, uint64_t at_ms) {
  partition.data().set_time(at_ms);
  const crdt::KeyState state(partition.data(), key, crdt::KeyState::to_read);
  const auto is_in_force = [at_ms](const crdt::Timer& timer) { return timer.until_ms > at_ms; };
  const crdt::Row string = state.stored_string();
  Remains out = state.holds_any_value() || !string.timers.empty() ? Remains::expired : Remains::nothing;
  if (state.type() != crdt::Type::none || !state.rootless_heads().empty() ||
      std::ranges::any_of(string.timers, is_in_force))
    out = Remains::lasting;
  partition.tell_time();
  return out;
}

// Returns true once no coordinator of this region can extend a TTL that has ended by `until_ms`.
bool close_time(Coordinator& coordinator, uint64_t until_ms) {
  if (coordinator.raised_stamp().wall_ms() >= until_ms) return true;
  coordinator.want_watermark(crdt::Hlc::from_wall(coordinator.term().node.data_time_ms()), false);
  return false;
}
}  // namespace

// -- The node that answers

void ExpirySurveys::answer(NodeNumber to, Coordinator& coordinator, const AskExpired& question) {
  if (!coordinator.active() || coordinator.deposed() || question.keys.size() > kSurveyedKeysMax) return;
  const bool is_follower = node_.region_of(to) == node_.region;
  if (!is_follower && !close_time(coordinator, question.until_ms)) return;
  Partition& partition = coordinator.term().partition;
  const Remains allowed = canary("survey_ignores_extension") ? Remains::lasting
                          : is_follower                      ? Remains::nothing
                                                             : Remains::expired;
  ExpiredKeys out{partition.id, question.until_ms, {}, partition.commits.committed()};
  for (const Key& key : question.keys)
    if (crdt::check_key(key) &&
        node_.topology.placement.place_stored(partition.id, key).partition == partition.id &&
        has_settled_rows(coordinator, key) && remains_of(partition, key, question.until_ms) <= allowed)
      out.keys.push_back(key);
  if (!coordinator.term().is_damaged()) work_.out.send(to, out);
}

// -- The node that asks

void ExpirySurveys::note_answer(NodeNumber from, const ExpiredKeys& answer) {
  const auto at = surveys_.find(answer.partition);
  if (at == surveys_.end()) return;
  Survey& survey = at->second;
  // A repeated answer about an earlier portion names other keys.
  const auto is_asked = [&](const Key& key) { return survey.keys.contains(key); };
  if (!answer.keys.empty() && std::ranges::none_of(answer.keys, is_asked)) return;
  if (answer.until_ms != survey.until_ms || survey.awaited.erase(node_.region_of(from)) == 0) return;
  const std::set<Key> allowed(answer.keys.begin(), answer.keys.end());
  std::erase_if(survey.keys, [&](const auto& one) { return !allowed.contains(one.first); });
  survey.committed = answer.committed;
  survey.answered = node_.now.monotonic;
}

bool ExpirySurveys::is_needed(const Partition& partition) const {
  const Coordinator* coordinator = partition.coordinator();
  if (coordinator == nullptr)
    return reports_full_disk(node_) && partition.follows_another() && !canary("full_follower_keeps_expired");
  return has_full_replica(node_, partition.id) && coordinator->active() && !coordinator->deposed() &&
         node_.region_serves() && !canary("full_regions_await_each_other");
}

void ExpirySurveys::tick(const std::function<void(Partition&)>& wake) {
  if (!node_.full && !node_.peers.has_heard_of_full_disk()) return surveys_.clear();
  if (node_.now.monotonic >= next_round_) begin_surveys();
  size_t work = 0;
  for (auto at = surveys_.begin(); at != surveys_.end() && work < kSurveyedKeysMax;) {
    if (!node_.store.has_reserve() || !held_.half_merged.empty() || !held_.damaged.empty()) return;
    Partition& partition = *partitions_.at(at->first);
    wake(partition);
    at = advance(partition, at->second, work) ? std::next(at) : surveys_.erase(at);
  }
}

void ExpirySurveys::begin_surveys() {
  const Instant now = node_.now.monotonic;
  for (auto at = partitions_.lower_bound(next_); at != partitions_.end(); ++at) {
    next_ = at->first;
    if (surveys_.size() == kSurveysMax) return;
    const Partition& partition = *at->second;
    if (!is_needed(partition)) continue;
    const Coordinator* coordinator = partition.coordinator();
    uint64_t until_ms = node_.data_time_ms() - std::min(node_.data_time_ms(), kSurveyAfterMs);
    // Notifications of expiries need a watermark, so they are awaited only while watermarks can be made.
    if (work_.key_observer != nullptr && coordinator != nullptr &&
        coordinator->watermark() == coordinator->raised_stamp())
      until_ms = std::min(until_ms, work_.key_observer->expiries_seen_ms(partition));
    if (held_.deadlines.first_of(partition.id) <= until_ms)
      surveys_.try_emplace(partition.id,
                           Survey{partition.promised(), coordinator != nullptr, until_ms, now, now});
  }
  next_ = {};
  next_round_ = now + kSurveyEvery;
}

// Returns false when the survey has ended.
bool ExpirySurveys::advance(Partition& partition, Survey& survey, size_t& work) {
  Coordinator* coordinator = partition.coordinator();
  if (!is_needed(partition) || partition.promised() != survey.epoch ||
      survey.coordinates != (coordinator != nullptr) ||
      node_.now.monotonic > survey.answered + kSurveyPatience)
    return false;
  if (coordinator != nullptr && !close_time(*coordinator, survey.until_ms)) return true;
  if (survey.keys.empty() && !choose_keys(partition, survey, work)) return false;
  if (survey.awaited.empty())
    remove_keys(partition, survey, work);
  else if (!survey.keys.empty() && node_.now.monotonic >= survey.next_question)
    ask(partition, survey);
  return true;
}

// Returns false if no entry is left.
bool ExpirySurveys::choose_keys(Partition& partition, Survey& survey, size_t& work) {
  const size_t work_before = work;
  size_t bytes = 0;
  for (DeadlineIndex::Due& entry : held_.deadlines.behind(partition.id, survey.after, kSurveyedKeysMax)) {
    if (entry.at_ms > survey.until_ms || bytes > kSurveyedKeyBytesMax) break;
    ++work;
    survey.after = entry.name;
    std::optional<Key> key = crdt::find_key(partition.rows(), entry.prefix);
    if (!key || remains_of(partition, *key, survey.until_ms) != Remains::expired) continue;
    bytes += key->size();
    survey.keys.emplace(std::move(*key), std::move(entry.name));
  }
  survey.awaited.clear();
  for (const topology::Region& region : node_.topology.regions)
    if ((region.id != node_.region) == survey.coordinates &&
        node_.revision.step_of(region.id) != topology::RegionStep::gone)
      survey.awaited.insert(region.id);
  survey.answered = survey.next_question = node_.now.monotonic;
  return work > work_before;
}

// Older programs skip the question, so their regions count as absent.
void ExpirySurveys::ask(const Partition& partition, Survey& survey) {
  const Instant now = node_.now.monotonic;
  survey.next_question = now + std::max(kSurveyRepeatedAfter, now - survey.answered);
  AskExpired question{partition.id, survey.until_ms, {}};
  for (const auto& [key, entry] : survey.keys) question.keys.push_back(key);
  for (const RegionId region : survey.awaited) {
    if (!node_.is_present(region)) continue;
    for (const NodeNumber replica : node_.rings.replicas(region, partition.id))
      if (replica != node_.self && node_.peers.up(replica)) work_.out.send(replica, question);
  }
}

void ExpirySurveys::remove_keys(Partition& partition, Survey& survey, size_t& work) {
  Coordinator* coordinator = partition.coordinator();
  while (!survey.keys.empty() && work < kSurveyedKeysMax && node_.store.has_reserve() &&
         held_.half_merged.empty() && held_.damaged.empty()) {
    auto one = survey.keys.extract(survey.keys.begin());
    const Key& key = one.key();
    const uint64_t erased = held_.rows.rows_erased();
    if (remains_of(partition, key, survey.until_ms) != Remains::expired) continue;
    const bool is_gone = coordinator == nullptr
                             ? !partition.conditional.waits_for(key) &&
                                   partition.data().remove_ahead(key, survey.committed) &&
                                   partition.store_rows()
                             : has_settled_rows(*coordinator, key) &&
                                   coordinator->remove_expired(key, survey.until_ms) == crdt::kNever;
    work += 1 + (held_.rows.rows_erased() - erased) / StoreRows::kRowsOfRemoval;
    if (!is_gone || !held_.damaged.empty() || !node_.store.has_reserve()) continue;
    storage::Batch batch;
    batch.meta.push_back({std::move(one.mapped()), std::nullopt});
    held_.deadlines.drain(batch);
    journal_.commit_from_reserve(std::move(batch));
  }
}

}  // namespace atolldb::region
