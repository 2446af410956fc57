#include "region/services/tracking/tracker.h"

#include "crdt/base/big_endian.h"
#include "crdt/base/canary.h"

namespace atolldb::tracking {

namespace {
constexpr size_t kEntryBytes = 144, kReaderBytes = 112, kQueuedBytes = 64, kPrefixBytes = 80;
constexpr size_t kPartitionBytes = 2, kNameHeadBytes = 3;
constexpr Duration kRetryAfter = Duration::millis(500), kWakeEvery = Duration::millis(100);
// These pauses limit a node to about 5,000 polls a second for which no connection waits.
constexpr Duration kPausePerPoll = Duration::micros(200);
constexpr Duration kPauseMin = Duration::millis(1), kPauseMax = Duration::millis(200);
constexpr Duration kExpiryPollEvery = Duration::millis(20);

Bytes head_of(PartitionId partition) {
  Bytes head;
  append_big_endian(head, raw(partition), kPartitionBytes);
  return head;
}

Bytes name_of(PartitionId partition, KeyView key) {
  Bytes name = head_of(partition);
  name.append(1, static_cast<char>(key.database())).append(key.bytes());
  return name;
}
}  // namespace

bool Cache::has_prefix_of(BytesView key) const {
  const auto behind = prefixes.upper_bound(key);
  return behind != prefixes.begin() && key.starts_with(*std::prev(behind));
}

// -- Caches

Cache& Tracker::open(uint64_t handle) {
  Cache& cache = caches_[handle];
  cache.handle = handle;
  return cache;
}

Cache* Tracker::find(uint64_t handle) {
  const auto found = caches_.find(handle);
  return found == caches_.end() ? nullptr : &found->second;
}

void Tracker::close(uint64_t handle) {
  Cache* cache = find(handle);
  if (cache == nullptr) return;
  stop(*cache);
  clear(cache->ready);
  caches_.erase(handle);
}

void Tracker::stop(Cache& cache) {
  for (const auto& [name, read] : std::exchange(cache.reads, {})) {
    const auto entry = table_.find(name);
    entry->second.handles.erase(cache.handle);
    table_bytes_ -= kReaderBytes;
    if (entry->second.handles.empty()) invalidate(entry);
  }
  for (const Bytes& prefix : std::exchange(cache.prefixes, {})) prefix_bytes_ -= kPrefixBytes + prefix.size();
  if (with_prefixes_.erase(cache.handle) > 0) polled_prefixes_.clear();
  clear(cache.pending);
}

bool Tracker::needs_poll(PartitionId partition, KeyView key) const {
  if (const auto known = followed_.find(partition); known != followed_.end() && known->second.has_failed)
    return false;
  const auto entry = table_.find(name_of(partition, key));
  return entry == table_.end() || !entry->second.is_registered;
}

void Tracker::track(Cache& cache, PartitionId partition, KeyView key, uint64_t read) {
  Followed& followed = followed_[partition];
  followed.is_wanted = true;
  if (followed.has_failed) return push(cache, &Cache::pending, {Bytes(key.bytes()), read});
  const auto [entry, is_new] = table_.try_emplace(name_of(partition, key));
  if (is_new) table_bytes_ += kEntryBytes + entry->first.size();
  if (entry->second.handles.insert(cache.handle).second) table_bytes_ += kReaderBytes;
  cache.reads[entry->first] = read;
  if (!entry->second.is_registered) add_wait(cache, partition, Key(key));
}

bool Tracker::add_prefixes(Cache& cache, const std::vector<BytesView>& prefixes, uint32_t partitions) {
  size_t bytes = prefix_bytes_;
  for (const BytesView prefix : prefixes) bytes += kPrefixBytes + prefix.size();
  if (bytes > kPrefixBytesMax) return false;
  cache.is_starting = cache.prefixes.empty();
  for (const BytesView prefix : prefixes)
    if (cache.prefixes.emplace(prefix).second) prefix_bytes_ += kPrefixBytes + prefix.size();
  with_prefixes_[cache.handle] = &cache;
  polled_prefixes_.clear();
  for (uint32_t i = 0; i < partitions; ++i) add_wait(cache, PartitionId{static_cast<uint16_t>(i)}, {});
  return true;
}

void Tracker::await(Cache& cache, const region::WriteMark& mark) {
  const auto known = followed_.find(mark.partition);
  if (known == followed_.end() || known->second.has_failed) return;
  const region::TrackingCursor& cursor = known->second.cursor;
  if (cursor.log != mark.cursor.log || cursor.position < mark.cursor.position)
    add_wait(cache, mark.partition, {});
}

void Tracker::add_wait(Cache& cache, PartitionId partition, std::optional<Key> key) {
  Followed& followed = followed_[partition];
  followed.waits.push_back({cache.handle, std::move(key)});
  ++cache.awaited;
  if (followed.poll == 0) urgent_.insert(partition);
}

void Tracker::end_waits(PartitionId partition, Followed& followed, size_t count) {
  for (; count > 0; --count, followed.waits.pop_front()) {
    const Wait& wait = followed.waits.front();
    const auto entry = wait.key ? table_.find(name_of(partition, *wait.key)) : table_.end();
    if (entry != table_.end()) entry->second.is_registered = true;
    Cache* cache = find(wait.handle);
    if (cache == nullptr || --cache->awaited > 0) continue;
    cache->is_starting = false;
    wake(*cache);
  }
}

// -- Invalidations

void Tracker::push(Cache& cache, Queue Cache::*which, Invalidation&& invalidation) {
  Queue& queue = cache.*which;
  wake(cache);
  if (!invalidation.key || queue.drops_all() || queue.bytes > kQueueBytesMax ||
      queue_bytes_ > kQueueBytesOfNodeMax) {
    clear(queue);
    queue.items.emplace_back();
    return;
  }
  queue.bytes += kQueuedBytes + invalidation.key->size();
  queue_bytes_ += kQueuedBytes + invalidation.key->size();
  queue.last_read = std::max(queue.last_read, invalidation.read);
  queue.items.push_back(std::move(invalidation));
}

Tracker::Table::iterator Tracker::invalidate(Table::iterator entry, uint64_t writer) {
  const Bytes& name = entry->first;
  for (const uint64_t handle : entry->second.handles) {
    Cache& cache = caches_.at(handle);
    push(cache, &Cache::pending, {name.substr(kNameHeadBytes), cache.reads.at(name), writer});
    cache.reads.erase(name);
  }
  table_bytes_ -= kEntryBytes + name.size() + kReaderBytes * entry->second.handles.size();
  return table_.erase(entry);
}

// A key that is not registered yet has not been read either, so earlier changes do not concern it.
void Tracker::note_change(PartitionId partition, const region::ChangedKey& changed) {
  const auto entry = table_.find(name_of(partition, changed.key));
  if (entry != table_.end() && entry->second.is_registered) invalidate(entry, changed.writer);
  for (const auto& [handle, cache] : with_prefixes_)
    if (!cache->is_starting && cache->has_prefix_of(changed.key.bytes()))
      push(*cache, &Cache::pending, {changed.key.bytes(), 0, changed.writer, changed.key.database()});
}

void Tracker::invalidate_partition(PartitionId partition, bool with_unregistered) {
  const Bytes head = head_of(partition);
  for (auto entry = table_.lower_bound(head); entry != table_.end() && entry->first.starts_with(head);)
    entry = with_unregistered || entry->second.is_registered ? invalidate(entry) : std::next(entry);
  drop_broadcast_caches();
}

void Tracker::drop_broadcast_caches() {
  for (const auto& [handle, cache] : with_prefixes_)
    if (!cache->is_starting) push(*cache, &Cache::pending, {});
}

// Keys are evicted in rotation, so that no key is evicted again and again.
void Tracker::evict() {
  while (table_bytes_ > kTableBytesMax) {
    auto entry = table_.upper_bound(last_evicted_);
    if (entry == table_.end()) entry = table_.begin();
    last_evicted_ = entry->first;
    invalidate(entry);
  }
}

// -- Polls

std::vector<Tracker::Poll> Tracker::advance(Instant now) {
  now_ = now;
  evict();
  if (now >= next_wake_) {
    next_wake_ = now + kWakeEvery;
    woken_.merge(std::exchange(sleeping_, {}));
  }
  std::vector<Poll> polls;
  for (const PartitionId partition : std::exchange(urgent_, {}))
    polls.push_back(begin_poll(partition, followed_.at(partition)));
  if (now >= std::max(next_look_, paused_until_)) look(polls);
  return polls;
}

Instant Tracker::next_deadline() const {
  if (has_urgent_polls()) return now_;
  return std::min(std::max(next_look_, paused_until_), sleeping_.empty() ? Instant::never() : next_wake_);
}

void Tracker::look(std::vector<Poll>& polls) {
  const auto has_keys = [this](PartitionId partition) {
    const auto first = table_.lower_bound(head_of(partition));
    return first != table_.end() && first->first.starts_with(head_of(partition));
  };
  next_look_ = Instant::never();
  for (auto at = followed_.begin(); at != followed_.end();) {
    auto& [partition, followed] = *at;
    if (now_ >= followed.timeout()) fail(partition, followed);
    if (followed.poll == 0 && now_ >= followed.next_poll) {
      if (!followed.is_wanted && with_prefixes_.empty() && !has_keys(partition)) {
        at = followed_.erase(at);
        continue;
      }
      polls.push_back(begin_poll(partition, followed));
    }
    next_look_ = std::min(next_look_, followed.next_event());
    ++at;
  }
  paused_until_ = now_ + std::clamp(kPausePerPoll * std::ssize(polls), kPauseMin, kPauseMax);
}

// The id of a poll ends with its partition.
Tracker::Poll Tracker::begin_poll(PartitionId partition, Followed& followed) {
  Poll poll{++polls_ << 16 | raw(partition), partition, {followed.cursor, {}, polled_prefixes()}};
  size_t weight = 0, count = 0;
  for (; count < followed.waits.size() && weight < region::kPolledKeysMax; ++count)
    if (const std::optional<Key>& key = followed.waits[count].key)
      weight += key_weight(poll.value.keys.emplace_back(*key));
  followed.waits_in_poll = count;
  followed.poll = poll.id;
  followed.sent_at = now_;
  followed.next_poll = now_ + kPollEvery;
  followed.is_wanted = false;
  next_look_ = std::min(next_look_, followed.next_event());
  return poll;
}

// Shorter prefixes stand in for long ones, and the empty prefix stands in for too many.
const std::vector<Bytes>& Tracker::polled_prefixes() {
  if (!polled_prefixes_.empty()) return polled_prefixes_;
  std::set<Bytes> all;
  for (const auto& [handle, cache] : with_prefixes_)
    for (const Bytes& prefix : cache->prefixes) {
      all.insert(prefix.substr(0, region::kPolledPrefixBytesMax));
      if (all.size() > region::kPolledPrefixesMax) return polled_prefixes_ = std::vector<Bytes>(1);
    }
  polled_prefixes_.assign(all.begin(), all.end());
  return polled_prefixes_;
}

void Tracker::handle_reply(Instant now, uint64_t id, const region::TrackingNews* news) {
  now_ = now;
  const auto known = followed_.find(PartitionId{static_cast<uint16_t>(id)});
  if (known == followed_.end() || known->second.poll != id) return;
  auto& [partition, followed] = *known;
  if (news == nullptr) return fail(partition, followed);
  if (news->has_gap) invalidate_partition(partition, false);
  if (news->lacks_expiries) drop_broadcast_caches();
  for (const region::ChangedKey& changed : news->changed) note_change(partition, changed);
  end_waits(partition, followed, followed.waits_in_poll);
  followed.cursor = news->cursor;
  followed.poll = 0;
  followed.has_failed = false;
  followed.lease_end = followed.sent_at + kLease;
  followed.next_poll =
      std::min(followed.next_poll, now + std::max(kExpiryPollEvery, Duration::millis(news->next_expiry_ms)));
  next_look_ = std::min(next_look_, followed.next_event());
  if (!followed.waits.empty()) urgent_.insert(partition);
}

void Tracker::fail(PartitionId partition, Followed& followed) {
  if (!canary("cache_outlives_lease")) invalidate_partition(partition, true);
  end_waits(partition, followed, followed.waits.size());
  followed.cursor = {};
  followed.poll = 0;
  followed.has_failed = true;
  followed.lease_end = Instant::never();
  followed.next_poll = now_ + kRetryAfter;
  next_look_ = std::min(next_look_, followed.next_poll);
}

void Tracker::handle_nudge(PartitionId partition) {
  const auto known = followed_.find(partition);
  if (known == followed_.end()) return;
  known->second.next_poll = now_;
  next_look_ = std::min(next_look_, known->second.next_event());
}

}  // namespace atolldb::tracking
