#include "region/services/tracking/tracker.h"

#include "crdt/base/big_endian.h"
#include "crdt/base/canary.h"

namespace atolldb::tracking {

namespace {
constexpr size_t kEntryBytes = 144, kReaderBytes = 112, kQueuedBytes = 80, kPrefixBytes = 80;
constexpr size_t kPartitionBytes = 2, kNameHeadBytes = 3;
constexpr Duration kRetryAfter = Duration::millis(500), kWakeEvery = Duration::millis(100);
// These pauses limit a node to about 5,000 polls a second for which no connection waits.
constexpr Duration kPausePerPoll = Duration::micros(200);
constexpr Duration kPauseMin = Duration::millis(1), kPauseMax = Duration::millis(200);
constexpr Duration kExpiryPollEvery = Duration::millis(20);
// A nearby coordinator answers within this time, so only distant coordinators and full polls cause side
// polls.
constexpr Duration kSidePollEvery = Duration::millis(5);
constexpr size_t kSidePollsMax = 64;

constexpr const char* kChangesAreLost = "this node has missed changes of the keys that the client follows";
constexpr const char* kInvalidationsUnread = "it has too many unread invalidations";

// Each reader pays for the name, because its invalidation will have a copy of the key.
size_t bytes_of_reader(BytesView name) { return kReaderBytes + name.size(); }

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

std::optional<uint32_t> Cache::length_of_prefix(BytesView key) const {
  const auto behind = prefixes.upper_bound(key);
  if (behind == prefixes.begin() || !key.starts_with(*std::prev(behind))) return std::nullopt;
  return static_cast<uint32_t>(std::prev(behind)->size());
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

// The target of a redirection may not notice that this connection has ended, so it gets the tracked keys.
void Tracker::close(uint64_t handle) {
  Cache* cache = find(handle);
  if (cache == nullptr) return;
  end(*cache);
  if (Cache* target = target_of(*cache); target != nullptr && target != cache && cache->prefixes.empty()) {
    for (Invalidation& one : take(cache->pending, 0, cache->pending.items.size()))
      push(*target, &Cache::ready, std::move(one));
    for (const auto& [name, read] : cache->reads)
      push(*target, &Cache::ready, {Bytes(name.substr(kNameHeadBytes))});
  }
  stop(*cache);
  caches_.erase(handle);
}

void Tracker::end(Cache& cache) {
  if (!cache.ready.empty() && cache.is_backed_up) drop(cache, kInvalidationsUnread);
  cache.has_ended = true;
  if (cache.ready.empty()) return;
  clear(cache.ready);
  for (const uint64_t handle : cache.sources) {
    caches_.at(handle).has_lost_target = true;
    woken_.insert(handle);
  }
}

// The table stays as it is until the connection has closed, because callers may be iterating over it.
void Tracker::drop(Cache& cache, const char* why) {
  if (cache.why_dropped != nullptr) return;
  cache.why_dropped = why;
  for (Queue* queue : {&cache.pending, &cache.repeats, &cache.ready}) clear(*queue);
  wake(cache);
  if (Cache* target = target_of(cache)) drop(*target, why);
  for (const uint64_t handle : cache.sources) drop(caches_.at(handle), why);
}

void Tracker::stop(Cache& cache) {
  for (const auto& [name, read] : std::exchange(cache.reads, {})) {
    const auto entry = table_.find(name);
    entry->second.handles.erase(cache.handle);
    table_bytes_ -= bytes_of_reader(name);
    if (entry->second.handles.empty()) invalidate(entry);
  }
  for (const Bytes& prefix : std::exchange(cache.prefixes, {})) prefix_bytes_ -= kPrefixBytes + prefix.size();
  if (with_prefixes_.erase(cache.handle) > 0) polled_prefixes_.clear();
  clear(cache.pending);
  clear(cache.repeats);
  redirect(cache, std::nullopt);
}

void Tracker::redirect(Cache& cache, std::optional<uint64_t> target) {
  if (Cache* previous = cache.target ? find(*cache.target) : nullptr) previous->sources.erase(cache.handle);
  cache.target = target;
  cache.has_lost_target = false;
  if (!target) return;
  Cache& next = open(*target);
  next.sources.insert(cache.handle);
  next.is_target = true;
  wake(next);
}

Cache* Tracker::target_of(Cache& cache) {
  if (!cache.target) return &cache;
  Cache* target = find(*cache.target);
  return target == nullptr || target->has_ended ? nullptr : target;
}

void Tracker::track(Cache& cache, PartitionId partition, KeyView key, uint64_t read) {
  Followed& followed = followed_[partition];
  followed.is_wanted = true;
  if (followed.has_failed) return push(cache, &Cache::pending, {Bytes(key.bytes()), read});
  const auto [entry, is_new] = table_.try_emplace(name_of(partition, key));
  if (is_new) table_bytes_ += kEntryBytes;
  if (entry->second.handles.insert(cache.handle).second) table_bytes_ += bytes_of_reader(entry->first);
  cache.reads[entry->first] = read;
  if (!entry->second.is_registered) cache.requests_after = add_wait(cache, partition, Key(key));
}

bool Tracker::add_prefixes(Cache& cache, const std::vector<BytesView>& prefixes, uint32_t partitions) {
  size_t bytes = prefix_bytes_;
  for (const BytesView prefix : prefixes) bytes += kPrefixBytes + prefix.size();
  if (bytes > kPrefixBytesMax) return false;
  for (uint32_t i = 0; i < partitions; ++i) add_wait(cache, PartitionId{static_cast<uint16_t>(i)}, {});
  cache.requests_after = cache.replies_after = cache.last_ticket;
  if (cache.prefixes.empty()) cache.starts_after = cache.last_ticket;
  for (const BytesView prefix : prefixes)
    if (cache.prefixes.emplace(prefix).second) prefix_bytes_ += kPrefixBytes + prefix.size();
  with_prefixes_[cache.handle] = &cache;
  polled_prefixes_.clear();
  return true;
}

void Tracker::await(Cache& cache, const region::WriteMark& mark) {
  const auto known = followed_.find(mark.partition);
  if (known == followed_.end() || known->second.has_failed) return;
  const region::TrackingCursor& cursor = known->second.cursor;
  if (cursor.log != mark.cursor.log || cursor.position < mark.cursor.position)
    cache.replies_after = add_wait(cache, mark.partition, {});
}

// Returns the ticket of the wait.
uint64_t Tracker::add_wait(Cache& cache, PartitionId partition, std::optional<Key> key) {
  Followed& followed = followed_[partition];
  Waits& waits = key ? followed.for_any_poll : followed.for_main_poll;
  waits.push_back({cache.handle, ++cache.last_ticket, std::move(key)});
  cache.open_tickets.insert(cache.open_tickets.end(), cache.last_ticket);
  urgent_.insert(partition);
  return cache.last_ticket;
}

void Tracker::end_waits(PartitionId partition, Waits& waits) {
  for (const Wait& wait : std::exchange(waits, {})) {
    const auto entry = wait.key ? table_.find(name_of(partition, *wait.key)) : table_.end();
    if (entry != table_.end()) entry->second.is_registered = true;
    Cache* cache = find(wait.handle);
    if (cache == nullptr) continue;
    cache->open_tickets.erase(wait.ticket);
    if (cache->has_passed(wait.ticket)) wake(*cache);
  }
}

// -- Invalidations

void Tracker::push(Cache& cache, Queue Cache::*which, Invalidation&& invalidation) {
  if (cache.why_dropped != nullptr) return;
  Queue& queue = cache.*which;
  wake(cache);
  queue.bytes += kQueuedBytes + invalidation.key.size();
  queue_bytes_ += kQueuedBytes + invalidation.key.size();
  queue.last_read = std::max(queue.last_read, invalidation.read);
  queue.items.push_back(std::move(invalidation));
  while (queue_bytes_ > kQueueBytesMax) drop_fullest();
}

void Tracker::drop_fullest() {
  const auto queued_bytes = [](const auto& one) {
    return one.second.pending.bytes + one.second.repeats.bytes + one.second.ready.bytes;
  };
  drop(std::ranges::max_element(caches_, {}, queued_bytes)->second, kInvalidationsUnread);
}

std::vector<Invalidation> Tracker::take(Queue& queue, size_t from, size_t to) {
  const auto first = queue.items.begin() + static_cast<ptrdiff_t>(from);
  const auto last = queue.items.begin() + static_cast<ptrdiff_t>(to);
  std::vector<Invalidation> taken(std::make_move_iterator(first), std::make_move_iterator(last));
  queue.items.erase(first, last);
  for (const Invalidation& one : taken) {
    queue.bytes -= kQueuedBytes + one.key.size();
    queue_bytes_ -= kQueuedBytes + one.key.size();
  }
  if (queue.empty()) clear(queue);
  return taken;
}

void Tracker::clear(Queue& queue) {
  queue_bytes_ -= std::exchange(queue.bytes, 0);
  queue.items.clear();
  queue.sent_early = queue.last_read = 0;
}

Tracker::Table::iterator Tracker::invalidate(Table::iterator entry, uint64_t writer) {
  const Bytes& name = entry->first;
  for (const uint64_t handle : entry->second.handles) {
    Cache& cache = caches_.at(handle);
    push(cache, &Cache::pending, {name.substr(kNameHeadBytes), cache.reads.at(name), writer});
    cache.reads.erase(name);
  }
  table_bytes_ -= kEntryBytes + bytes_of_reader(name) * entry->second.handles.size();
  return table_.erase(entry);
}

// A key that is not registered yet has not been read either, so earlier changes do not concern it.
void Tracker::note_change(PartitionId partition, const region::ChangedKey& changed) {
  const auto entry = table_.find(name_of(partition, changed.key));
  if (entry != table_.end() && entry->second.is_registered) invalidate(entry, changed.writer);
  for (const auto& [handle, cache] : with_prefixes_)
    if (const auto length = cache->length_of_prefix(changed.key.bytes());
        length && cache->has_passed(cache->starts_after))
      push(*cache, &Cache::pending, {changed.key.bytes(), 0, changed.writer, length, changed.key.database()});
}

void Tracker::invalidate_partition(PartitionId partition, bool with_unregistered) {
  const Bytes head = head_of(partition);
  for (auto entry = table_.lower_bound(head); entry != table_.end() && entry->first.starts_with(head);)
    entry = with_unregistered || entry->second.is_registered ? invalidate(entry) : std::next(entry);
}

void Tracker::drop_broadcast_caches() {
  for (const auto& [handle, cache] : with_prefixes_)
    if (cache->has_passed(cache->starts_after)) drop(*cache, kChangesAreLost);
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
  if (now >= next_side_poll_) {
    next_side_poll_ = Instant::never();
    urgent_.merge(std::exchange(delayed_, {}));
  }
  if (now >= std::max(next_look_, paused_until_)) look(polls);
  for (const PartitionId partition : std::exchange(urgent_, {})) send_waits(partition, polls);
  return polls;
}

Instant Tracker::next_deadline() const {
  if (has_urgent_polls()) return now_;
  return std::min({std::max(next_look_, paused_until_), next_side_poll_,
                   sleeping_.empty() ? Instant::never() : next_wake_});
}

// Every reply makes the partition urgent again, so only the pause between side polls needs a timer.
void Tracker::send_waits(PartitionId partition, std::vector<Poll>& polls) {
  const auto known = followed_.find(partition);
  if (known == followed_.end() || !known->second.has_unsent()) return;
  Followed& followed = known->second;
  if (followed.poll == 0) polls.push_back(begin_poll(partition, followed));
  // A side poll without a valid cursor would make the coordinator trim its log.
  if (followed.cursor.log == 0) return;
  while (!followed.for_any_poll.empty() && followed.side_polls.size() < kSidePollsMax) {
    if (now_ < followed.next_side_poll && followed.for_any_poll.size() < region::kPolledKeysMax) {
      delayed_.insert(partition);
      next_side_poll_ = std::min(next_side_poll_, followed.next_side_poll);
      return;
    }
    Poll& poll = polls.emplace_back(make_poll(partition, followed));
    SidePoll& side = followed.side_polls[poll.id];
    side.sent_at = now_;
    fill(poll, followed.for_any_poll, side.waits);
    followed.next_side_poll = now_ + kSidePollEvery;
  }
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
    auto& sides = followed.side_polls;
    while (!sides.empty() && now_ >= sides.begin()->second.sent_at + kPollTimeout)
      handle_side_reply(partition, followed, sides.extract(sides.begin()).mapped().waits, nullptr);
    if (followed.poll == 0 && now_ >= followed.next_poll) {
      const bool is_awaited = followed.has_unsent() || !sides.empty();
      if (!followed.is_wanted && !is_awaited && with_prefixes_.empty() && !has_keys(partition)) {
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
Tracker::Poll Tracker::make_poll(PartitionId partition, const Followed& followed) {
  return {++polls_ << 16 | raw(partition), partition, {followed.cursor, {}, polled_prefixes()}};
}

// Moves as many waits as the poll has room for.
void Tracker::fill(Poll& poll, Waits& from, Waits& to) {
  size_t weight = 0;
  for (const Key& key : poll.value.keys) weight += key_weight(key);
  for (; !from.empty() && weight < region::kPolledKeysMax; to.splice(to.end(), from, from.begin()))
    if (const std::optional<Key>& key = from.front().key)
      weight += key_weight(poll.value.keys.emplace_back(*key));
}

Tracker::Poll Tracker::begin_poll(PartitionId partition, Followed& followed) {
  Poll poll = make_poll(partition, followed);
  fill(poll, followed.for_main_poll, followed.in_main_poll);
  fill(poll, followed.for_any_poll, followed.in_main_poll);
  followed.next_side_poll = now_ + kSidePollEvery;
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
  if (known == followed_.end()) return;
  auto& [partition, followed] = *known;
  if (auto side = followed.side_polls.extract(id))
    return handle_side_reply(partition, followed, side.mapped().waits, news);
  if (followed.poll != id) return;
  news == nullptr ? fail(partition, followed) : handle_main_reply(partition, followed, *news);
}

void Tracker::handle_main_reply(PartitionId partition, Followed& followed, const region::TrackingNews& news) {
  if (news.has_gap) invalidate_partition(partition, false);
  if (news.has_gap || news.lacks_expiries) drop_broadcast_caches();
  for (const region::ChangedKey& changed : news.changed) note_change(partition, changed);
  end_waits(partition, followed.in_main_poll);
  followed.cursor = news.cursor;
  followed.poll = 0;
  followed.has_failed = false;
  followed.lease_end = followed.sent_at + kLease;
  note_next_expiry(followed, news);
  if (followed.has_unsent()) urgent_.insert(partition);
}

// The main polls ignore the changes of unregistered keys. If they have read past this reply, one of these
// keys may have changed unnoticed, and have lost its registration. The next main poll then registers them
// again.
void Tracker::handle_side_reply(PartitionId partition, Followed& followed, Waits& waits,
                                const region::TrackingNews* news) {
  if (news != nullptr && news->cursor.log == followed.cursor.log &&
      news->cursor.position >= followed.cursor.position)
    end_waits(partition, waits);
  else
    followed.for_main_poll.splice(followed.for_main_poll.end(), waits);
  if (followed.has_unsent()) urgent_.insert(partition);
  if (news == nullptr) return;
  // The coordinator sends no nudge for the changes that it has put into this reply.
  if (news->has_gap || !news->changed.empty()) followed.next_poll = now_;
  note_next_expiry(followed, *news);
}

void Tracker::note_next_expiry(Followed& followed, const region::TrackingNews& news) {
  followed.next_poll =
      std::min(followed.next_poll, now_ + std::max(kExpiryPollEvery, Duration::millis(news.next_expiry_ms)));
  next_look_ = std::min(next_look_, followed.next_event());
}

// Clients with prefixes stay until the lease ends, because a later poll may still find the log complete. That
// log lacks the changes under new prefixes, so the cursor is given up if such prefixes may be waiting.
void Tracker::fail(PartitionId partition, Followed& followed) {
  if (!canary("cache_outlives_lease")) {
    invalidate_partition(partition, true);
    if (now_ >= followed.lease_end) drop_broadcast_caches();
  }
  if (now_ >= followed.lease_end || followed.lease_end == Instant::never())
    followed.lease_end = now_ + kLease;
  Waits& waits = followed.in_main_poll;
  waits.splice(waits.end(), followed.for_main_poll);
  waits.splice(waits.end(), followed.for_any_poll);
  for (auto& [id, side] : std::exchange(followed.side_polls, {})) waits.splice(waits.end(), side.waits);
  if (std::ranges::any_of(waits, [](const Wait& wait) { return !wait.key; })) followed.cursor = {};
  end_waits(partition, waits);
  followed.poll = 0;
  followed.has_failed = true;
  followed.next_poll = now_ + kRetryAfter;
  next_look_ = std::min(next_look_, followed.next_event());
}

void Tracker::handle_nudge(PartitionId partition) {
  const auto known = followed_.find(partition);
  if (known == followed_.end()) return;
  known->second.next_poll = now_;
  next_look_ = std::min(next_look_, known->second.next_event());
}

}  // namespace atolldb::tracking
