#include "region/core/coordinator/cache_evictor.h"

#include <algorithm>
#include <map>
#include <numeric>

#include "crdt/base/canary.h"

namespace atolldb::region {

namespace {
constexpr size_t kEvictionsOfCall = 1'024, kWorkOfVainSample = 64, kVainSamplesUntilRest = 64;
constexpr size_t kEvictionsOfVolatileWrite = 4;
constexpr uint64_t kForgivenBytesMin = 64;
// The rest of a pool is left for other keys, so that a sample always has a better victim than a growing key.
constexpr uint64_t kKeyPercentOfPool = 95;
constexpr uint64_t kKeyGrowsForMs = 1'000;
constexpr Duration kEvictionTurn = Duration::seconds(1), kEvictionRest = Duration::millis(100);

bool is_whole_sample(const std::vector<EvictionSample::Candidate>& candidates) {
  return candidates.size() >= (canary("sample_stays_in_partition") ? 1 : EvictionSample::kKeys);
}
}  // namespace

// -- The pool

// Returns nullptr unless this node can evict from the partition now.
Evictions* CacheEvictor::evictions_of(PartitionId id) const {
  const auto found = partitions_.find(id);
  Coordinator* coordinator = found != partitions_.end() ? found->second->coordinator() : nullptr;
  return coordinator != nullptr && coordinator->evictions().may_evict() ? &coordinator->evictions() : nullptr;
}

// A node that starts gets its partitions back one by one. Those that are still to come count already, because
// the first partition alone might exceed its share.
bool CacheEvictor::is_pooled(const Partition& partition) const {
  if (partition.coordinator() != nullptr) return true;
  if (node_.topology.is_stretched() || !partition.is_member()) return false;
  const NodeNumber matching = node_.rings.matching(partition.id);
  if (matching != NodeNumber{}) return matching == node_.self;
  const auto replicas = node_.replicas(partition.id);
  return !replicas.empty() && replicas.front() == node_.self;
}

// A key has to fit into its pool in every region, or another region would evict it while it is written.
uint64_t CacheEvictor::fewest_partitions() {
  CachePools& caches = work_.caches;
  if (std::exchange(caches.revision, node_.revision.number) == node_.revision.number)
    return caches.fewest_partitions;
  const uint32_t partitions = node_.topology.placement.partitions;
  std::map<NodeNumber, uint64_t> led;
  for (const RegionId region : node_.present)
    for (uint32_t id = 0; id < partitions; ++id)
      if (const auto replicas = node_.rings.replicas(region, PartitionId{static_cast<uint16_t>(id)});
          !replicas.empty())
        ++led[replicas.front()];
  caches.fewest_partitions = partitions;
  for (const auto& [node, count] : led) caches.fewest_partitions = std::min(caches.fewest_partitions, count);
  return caches.fewest_partitions;
}

void CacheEvictor::measure_pool(uint8_t database) {
  const topology::Topology& topology = node_.topology;
  CachePool& pool = pool_of(database);
  pool.share = topology.cache_share(database);
  pool.key_bytes_max = pool.share * (topology.placement.is_whole(database) ? 1 : fewest_partitions()) *
                       kKeyPercentOfPool / 100;
  const auto add_limit = [](uint64_t sum, const auto& settings) { return sum + settings.cache_bytes_max; };
  work_.recent_uses.reserve(
      std::accumulate(topology.databases.begin(), topology.databases.end(), uint64_t{0}, add_limit));
  std::erase_if(pool.sizes, [&](const auto& member) {
    const auto found = partitions_.find(member.first);
    if (found != partitions_.end() && is_pooled(*found->second)) return false;
    pool.bytes -= member.second;
    pool.unfinished.erase(member.first);
    return true;
  });
  for (const auto& [id, partition] : partitions_) {
    if (!topology.placement.may_hold(id, database) || !is_pooled(*partition)) continue;
    // The data that a partition brings along is no growth, and earns no evictions.
    const auto [member, is_new] =
        pool.sizes.try_emplace(id, partition->data().database_bytes(database).value_or(0));
    if (is_new) pool.bytes += member->second;
    measure(*partition, database, member->second);
  }
}

// Updates the pool's record of one partition, whose size it had as `size`.
void CacheEvictor::measure(const Partition& partition, uint8_t database, uint64_t& size) {
  CachePool& pool = pool_of(database);
  const uint64_t before = std::exchange(size, partition.data().database_bytes(database).value_or(0));
  pool.bytes += size - before;
  if (size > before) pool.owed_bytes += (size - before) * 3 / 2;
  pool.owed_bytes = std::min(pool.owed_bytes, pool.excess());
  if (pool.excess() == 0) {
    pool.over_since.reset();
    pool.vain_samples = 0;
  } else if (!pool.over_since) {
    pool.over_since = node_.now.monotonic;
  }
  if (partition.coordinator() != nullptr && partition.coordinator()->evictions().is_erasing(database))
    pool.unfinished.insert(partition.id);
  else
    pool.unfinished.erase(partition.id);
}

// -- When to evict

void CacheEvictor::before_write(Coordinator& coordinator, KeyView key) {
  const uint8_t database = key.database();
  Partition& partition = coordinator.term().partition;
  CachePool& pool = pool_of(database);
  // A write must not be refused because the pool has missed a delete in another partition.
  if (const auto member = pool.sizes.find(partition.id);
      member == pool.sizes.end() || pool.share != node_.topology.cache_share(database) || pool.is_stuck())
    measure_pool(database);
  else
    measure(partition, database, member->second);
  partition.note_use(key);
  pool.written = node_.now.monotonic;
  // A cache that spares keys has to find out whether anything is left to evict.
  size_t unearned = node_.topology.spares_keys_without_ttl(database) ? kEvictionsOfVolatileWrite : 0;
  if (pool.is_behind() && !canary("writes_outrun_eviction")) shrink(database, unearned);
  coordinator.evictions().sample_of(database).note_write(coordinator.term(), key);
}

// A region without writes of its own gives the evictions of other regions time to arrive. Otherwise several
// regions would each free the same excess, with different keys.
bool CacheEvictor::awaits_other_regions(const CachePool& pool) const {
  const Instant now = node_.now.monotonic;
  const int64_t turn = 1 + raw(topology::position_in_file(node_.topology, node_.region));
  return node_.has_other_regions() && now > pool.written + kEvictionTurn &&
         now < pool.over_since.value_or(now) + kEvictionTurn * turn;
}

void CacheEvictor::step(size_t& unearned) {
  const size_t allowance = unearned;
  for (uint8_t database = 0; database < kDatabases; ++database) {
    CachePool& pool = pool_of(database);
    if (node_.topology.cache_bytes_max(database) == 0) {
      if (pool.share != 0) pool = {};
      continue;
    }
    measure_pool(database);
    const bool waits = awaits_other_regions(pool);
    if (waits) pool.owed_bytes = 0;
    size_t left = allowance;  // One cache must not starve the others.
    shrink(database, left, waits || node_.now.monotonic < pool.rests_until);
    unearned = std::min(unearned, left);
  }
}

void CacheEvictor::shrink(uint8_t database, size_t& unearned, bool only_finishes) {
  CachePool& pool = pool_of(database);
  for (size_t work = 0; work < kEvictionsOfCall && (pool.owed_bytes > 0 || unearned > 0);) {
    const uint64_t before = pool.bytes, owed = pool.owed_bytes, erased = node_.held.rows.rows_erased();
    Partition* changed = continue_erasing(database);
    if (changed == nullptr && (only_finishes || pool.excess() == 0)) break;
    if (changed == nullptr) changed = evict_next(database);
    if (changed != nullptr) {
      pool.vain_samples = 0;
      measure(*changed, database, pool.sizes.at(changed->id));
      wake_(*changed);
    }
    const size_t cost = (changed == nullptr ? kWorkOfVainSample : 1) +
                        (node_.held.rows.rows_erased() - erased) / StoreRows::kRowsOfRemoval;
    work += cost;
    if (owed == 0) unearned -= std::min(unearned, cost);
    // A vain search lowers the debt too, so that it does not slow down all later writes.
    const uint64_t paid =
        changed == nullptr ? std::max(owed / 8, kForgivenBytesMin) : before - std::min(before, pool.bytes);
    pool.owed_bytes = std::min(pool.owed_bytes, owed - std::min(owed, paid));
  }
}

// The rows of a large deleted key still count, so erasing them takes the place of further evictions.
Partition* CacheEvictor::continue_erasing(uint8_t database) {
  for (const PartitionId id : pool_of(database).unfinished)
    if (Evictions* evictions = evictions_of(id);
        evictions != nullptr && evictions->continue_erasing(database))
      return partitions_.at(id).get();
  return nullptr;
}

// -- What to evict

// The samples pass through the partitions in order, so every key of the pool has the same chance.
CacheEvictor::Sample CacheEvictor::take_sample(uint8_t database) {
  CachePool& pool = pool_of(database);
  Sample sample;
  size_t rows = 0, ended = 0;
  for (size_t visits = 0; visits <= pool.sizes.size() && rows < 2 * EvictionSample::kRowsMax; ++visits) {
    auto member = pool.sizes.lower_bound(pool.sampled);
    if (member == pool.sizes.end()) member = pool.sizes.begin();
    pool.sampled = member->first;
    EvictionSample::Progress progress{.has_ended = true};
    if (Evictions* evictions = member->second > 0 ? evictions_of(member->first) : nullptr)
      progress = evictions->sample_of(database).add_to(
          sample.candidates, partitions_.at(member->first)->coordinator()->term(), database);
    rows += progress.rows;
    ended += progress.has_ended ? 1 : 0;
    const bool is_complete = is_whole_sample(sample.candidates);
    if (progress.has_ended || !is_complete)
      pool.sampled = PartitionId{static_cast<uint16_t>(raw(member->first) + 1)};
    if (is_complete) break;
  }
  sample.has_all_keys = ended > pool.sizes.size();
  std::ranges::stable_sort(sample.candidates, {}, &EvictionSample::Candidate::used_ms);
  return sample;
}

// Returns the partition of the victim, or nullptr.
Partition* CacheEvictor::evict_next(uint8_t database) {
  CachePool& pool = pool_of(database);
  const Sample sample = take_sample(database);
  const bool is_fair = sample.has_all_keys || is_whole_sample(sample.candidates);
  bool has_busy_key = false;
  for (const EvictionSample::Candidate& candidate : sample.candidates) {
    // The next commands would create the rest of such a key, so it has to lose against a whole sample.
    if (!is_fair && candidate.has_many_rows && candidate.used_ms + kKeyGrowsForMs > node_.data_time_ms()) {
      has_busy_key = true;
      continue;
    }
    Partition& partition = *partitions_.at(crdt::partition_of(candidate.prefix));
    const Evictions::Outcome outcome = partition.coordinator()->evictions().evict(candidate);
    if (outcome == Evictions::Outcome::evicted) return &partition;
    has_busy_key = has_busy_key || outcome == Evictions::Outcome::busy;
  }
  // The sample has skipped the partitions that wait for their replicas, and those may have victims.
  const auto is_overloaded = [this](const auto& member) {
    Coordinator* coordinator = partitions_.at(member.first)->coordinator();
    return member.second > 0 && coordinator != nullptr && coordinator->active() &&
           !coordinator->evictions().may_evict();
  };
  const bool is_busy = has_busy_key || std::ranges::any_of(pool.sizes, is_overloaded);
  pool.vain_samples = is_busy ? 0 : pool.vain_samples + 1;
  if (sample.has_all_keys) pool.owed_bytes = 0;
  if (sample.has_all_keys || pool.vain_samples % kVainSamplesUntilRest == kVainSamplesUntilRest - 1)
    pool.rests_until = node_.now.monotonic + kEvictionRest;
  return nullptr;
}

}  // namespace atolldb::region
