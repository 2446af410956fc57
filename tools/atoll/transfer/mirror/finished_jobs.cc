#include "tools/atoll/transfer/mirror/finished_jobs.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <utility>

namespace atolldb::tools::migration {
namespace {

constexpr uint64_t kJobPeriodMs = LossLedger::kYouthMs;
constexpr uint64_t kExcusesPerJob = 3;  // One of these is for the job's own key.
constexpr size_t kJobEntriesMax = 500'000, kShortQueuesMax = 10'000;
constexpr size_t kRandomIdBytesMin = 20, kUuidBytes = 36, kSearchedJobBytes = 2048, kIdsOfJobMax = 8;

// Returns the first long run of hexadecimal digits and hyphens, such as a UUID, or else an empty text.
BytesView find_random_id(BytesView text) {
  const auto fits = [](char c) { return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f') || c == '-'; };
  for (size_t begin = 0, end = 0; end <= text.size(); ++end) {
    if (end < text.size() && fits(text[end])) continue;
    // The word before a UUID may end in a hexadecimal letter, as in "task-meta-".
    if (end - begin > kUuidBytes && text[end - kUuidBytes - 1] == '-') begin = end - kUuidBytes;
    if (end - begin >= kRandomIdBytesMin) return text.substr(begin, end - begin);
    begin = end + 1;
  }
  return {};
}

// The result is a part of the name. In both "job:17" and "job:17:logs", that part is "17".
BytesView find_job_id(BytesView name) {
  if (const BytesView random = find_random_id(name); !random.empty()) return random;
  const auto last_part = [](BytesView text) { return text.substr(text.rfind(':') + 1); };
  const auto is_number = [](BytesView text) {
    return text.find_first_not_of("0123456789") == BytesView::npos;
  };
  const BytesView last = last_part(name), before = last_part(name.substr(0, name.rfind(':')));
  return !before.empty() && is_number(before) && last.find_first_of("0123456789") == BytesView::npos ? before
                                                                                                     : last;
}

// Many sorted sets are indexes, so their items stand only for keys whose names have the same first part.
size_t job_scope_of(BytesView name) { return 2 * std::hash<BytesView>()(name.substr(0, name.find(':'))) + 1; }

FinishedJobs::Id hash_job_id(BytesView id, size_t scope) {
  return static_cast<FinishedJobs::Id>(std::hash<BytesView>()(id) + scope);
}

}  // namespace

void FinishedJobs::Items::add(BytesView queue, bool is_list, BytesView item) {
  if (ids.size() > kQueuedMax) return;
  ++count;
  const size_t scope = is_list ? 0 : job_scope_of(queue);
  item = item.substr(0, kSearchedJobBytes);
  BytesView id = find_job_id(item);
  for (size_t taken = 0; taken < kIdsOfJobMax && !id.empty(); ++taken) {
    ids.push_back(hash_job_id(id, scope));
    id = find_random_id(item.substr(static_cast<size_t>(id.data() - item.data()) + id.size()));
  }
}

void FinishedJobs::note_items(KeyView key, Items items) {
  std::vector<Id>& ids = items.ids;
  const bool is_whole = ids.size() <= kQueuedMax;
  std::ranges::sort(ids);
  ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
  if (const auto found = queues_.find(key); found != queues_.end()) {
    const Items earlier = std::move(found->second);
    queues_.erase(found);
    queued_ -= earlier.ids.size() + key.size();
    if (is_whole) std::ranges::set_difference(earlier.ids, ids, std::back_inserter(departures_));
  }
  if (!is_whole || ids.empty() || (items.count < kLostKeysMin && queues_.size() >= kShortQueuesMax)) return;
  // The queues that are in use come back with their next change.
  if (queued_ + ids.size() > kQueuedMax) {
    queues_.clear();
    queued_ = 0;
  }
  queued_ += ids.size() + key.size();
  ids.shrink_to_fit();
  queues_.emplace(Key(key), std::move(items));
}

std::vector<Key> FinishedJobs::queues() const {
  std::vector<Key> keys;
  keys.reserve(queues_.size());
  for (const auto& queue : queues_) keys.push_back(queue.first);
  return keys;
}

void FinishedJobs::judge_departures(bool may_be_popped, uint64_t now_ms) {
  const std::vector<Id> ids = std::exchange(departures_, {});
  if (!may_be_popped) return;
  for (const Id id : ids) {
    advance(now_ms);
    note_dequeued(id);
  }
}

void FinishedJobs::note_dequeued(Id id) {
  for (Period& period : periods_)
    if (const auto job = period.lost.extract(id)) return excuse(job.mapped(), true);
  periods_.front().dequeued.insert(id);
}

// Many families count from 1, so a departure stands for only one key. A key such as "job:17:logs" leaves
// the departure to "job:17", and relies on the excuses of its family.
bool FinishedJobs::match(KeyView key, Family family) {
  const BytesView text = find_job_id(key.bytes());
  if (text.size() < kRandomIdBytesMin && !key.bytes().ends_with(text)) return false;
  const std::array ids{hash_job_id(text, 0), hash_job_id(text, job_scope_of(key.bytes()))};
  for (const Id id : ids)
    for (Period& period : periods_)
      if (period.dequeued.extract(id)) return true;
  for (const Id id : ids) periods_.front().lost.emplace(id, family);
  return false;
}

void FinishedJobs::note_removal(KeyView key, uint64_t now_ms) {
  advance(now_ms);
  match(key, kUncounted);
}

void FinishedJobs::note_loss(KeyView key, uint64_t end, uint64_t now_ms) {
  advance(now_ms);
  const BytesView name = key.bytes();
  const KeyView stem(BytesView(name.data(), find_job_id(name).data()), key.database());
  const Family family = KeyHash()(stem) << 1 | (end == kPermanent ? 1 : 0);
  ++unexcused_[family];
  excuse(family, match(key, family));
}

void FinishedJobs::excuse(Family family, bool has_finished_job) {
  if (has_finished_job) periods_.front().excuses[family] += kExcusesPerJob;
  uint64_t& unexcused = unexcused_[family];
  for (Period* period : {&periods_.back(), &periods_.front()}) {
    const auto excuses = period->excuses.find(family);
    if (excuses == period->excuses.end()) continue;
    const uint64_t keys = std::min(unexcused, excuses->second);
    unexcused -= keys;
    excuses->second -= keys;
    ledger_.excuse(keys, (family & 1) != 0);
  }
}

void FinishedJobs::advance(uint64_t now_ms) {
  if (unexcused_.size() > kJobEntriesMax) unexcused_.clear();
  Period& present = periods_.front();
  const uint64_t age_ms = now_ms - period_began_ms_;
  if (age_ms < kJobPeriodMs &&
      present.dequeued.size() + present.lost.size() + present.excuses.size() < kJobEntriesMax)
    return;
  periods_.back() = std::exchange(present, {});
  if (age_ms >= 2 * kJobPeriodMs) periods_.back() = {};
  period_began_ms_ = now_ms;
}

}  // namespace atolldb::tools::migration
