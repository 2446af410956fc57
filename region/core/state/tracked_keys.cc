#include "region/core/state/tracked_keys.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "region/request/request_own_keys.h"
#include "region/request/versioned.h"

namespace atolldb::region {

namespace {
constexpr size_t kRegisteredKeyBytes = 176, kLoggedKeyBytes = 64, kTrackingNewsBytesMax = 4U << 20;
constexpr Duration kPollerKeptFor = Duration::seconds(5), kExpiriesLagForMax = Duration::millis(1'500);
constexpr uint64_t kExpiriesUsualLagMs = 1'000;

uint64_t poller_bit(NodeNumber node) { return uint64_t{1} << (raw(node) % 64); }

bool has_any_prefix(KeyView key, const std::vector<Bytes>& prefixes) {
  return std::ranges::any_of(prefixes, [key](const Bytes& prefix) { return key.starts_with(prefix); });
}
}  // namespace

TrackingNews TrackedKeys::poll(const Source& source, NodeNumber from, const TrackingPoll& poll) {
  Log& log = open_log(source);
  Poller& poller = log.pollers[from];
  poller.is_nudged = true;  // This reply carries the expiries.
  while (!log.by_expiry.empty() && log.by_expiry.begin()->first <= source.time_ms)
    note_change(source.partition, Key(log.by_expiry.begin()->second));
  TrackingNews news = read(log, from, poll);
  news.lacks_expiries = !poll.prefixes.empty() && !renew_broadcast(log, source);
  poller = {source.now, news.has_gap ? log.end() : poll.cursor.position, poller.owed, poll.prefixes};
  uint64_t received = log.end();
  for (const auto& [node, other] : log.pollers) received = std::min(received, other.received);
  trim(log, received);
  for (const Key& key : poll.keys) add_key(log, source, from, key);
  evict_keys();
  const uint64_t next_ms = log.by_expiry.empty() ? UINT64_MAX : log.by_expiry.begin()->first;
  news.next_expiry_ms = static_cast<uint32_t>(std::min<uint64_t>(next_ms - source.time_ms, UINT32_MAX));
  return news;
}

TrackedKeys::Log& TrackedKeys::open_log(const Source& source) {
  if (const auto known = logs_.find(source.partition); known != logs_.end()) {
    if (known->second.term == source.term) return known->second;
    drop(known);
  }
  Log& log = logs_[source.partition];
  log.id = source.new_id | 1;
  log.term = source.term;
  return log;
}

TrackedKeys::Logs::iterator TrackedKeys::drop(Logs::iterator log) {
  key_bytes_ -= log->second.key_bytes;
  entry_bytes_ -= log->second.entry_bytes;
  if (log->second.broadcast) --broadcasts_;
  return logs_.erase(log);
}

TrackingNews TrackedKeys::read(const Log& log, NodeNumber from, const TrackingPoll& poll) {
  TrackingNews news;
  news.cursor = {log.id, log.end()};
  if (poll.cursor.log != log.id || poll.cursor.position < log.begin || poll.cursor.position > log.end()) {
    news.has_gap = !canary("cache_survives_takeover");
    return news;
  }
  size_t bytes = 0;
  for (uint64_t at = poll.cursor.position; at < log.end() && !news.has_gap; ++at) {
    const Logged& entry = log.entries[at - log.begin];
    if ((entry.nodes & poller_bit(from)) == 0 && !has_any_prefix(entry.changed.key, poll.prefixes)) continue;
    news.changed.push_back(entry.changed);
    bytes += kLoggedKeyBytes + entry.changed.key.size();
    news.has_gap = bytes > kTrackingNewsBytesMax;
  }
  if (news.has_gap) news.changed.clear();
  return news;
}

// Returns false if the search for expired keys has been behind for too long.
bool TrackedKeys::renew_broadcast(Log& log, const Source& source) {
  const bool is_current = source.expiries_seen_ms >= source.time_ms - kExpiriesUsualLagMs;
  const Instant had_expiries_at = log.broadcast && !is_current ? log.broadcast->had_expiries_at : source.now;
  if (!log.broadcast) ++broadcasts_;
  log.broadcast = Broadcast{source.now, had_expiries_at};
  return source.now - had_expiries_at < kExpiriesLagForMax;
}

void TrackedKeys::add_key(Log& log, const Source& source, NodeNumber from, const Key& key) {
  const auto [at, is_new] = log.keys.try_emplace(key);
  Registered& registered = at->second;
  registered.nodes |= poller_bit(from);
  if (!is_new) return;
  log.key_bytes += kRegisteredKeyBytes + key.size();
  key_bytes_ += kRegisteredKeyBytes + key.size();
  registered.expires_ms = source.expiry_of(key);
  if (registered.expires_ms <= source.time_ms)
    note_change(source.partition, key);
  else if (registered.expires_ms != crdt::kNever && !canary("cache_ignores_expiry"))
    log.by_expiry.emplace(registered.expires_ms, at->first);
}

uint64_t TrackedKeys::next_writer(PartitionId partition) {
  const auto log = logs_.find(partition);
  return log == logs_.end() ? 0 : log->second.id + ++log->second.writers;
}

void TrackedKeys::note_change(PartitionId partition, KeyView key, uint64_t writer) {
  const auto found = logs_.find(partition);
  if (found == logs_.end()) return;
  Log& log = found->second;
  uint64_t nodes = 0;
  if (const auto at = log.keys.find(key); at != log.keys.end()) {
    nodes = at->second.nodes;
    log.by_expiry.erase({at->second.expires_ms, key});
    log.key_bytes -= kRegisteredKeyBytes + key.size();
    key_bytes_ -= kRegisteredKeyBytes + key.size();
    log.keys.erase(at);
  }
  if ((nodes == 0 && !log.broadcast) || is_own(key)) return;
  log.entries.push_back({{Key(key), writer}, nodes});
  log.entry_bytes += kLoggedKeyBytes + key.size();
  entry_bytes_ += kLoggedKeyBytes + key.size();
  for (auto& [node, poller] : log.pollers) {
    if ((nodes & poller_bit(node)) == 0 && !has_any_prefix(key, poller.prefixes)) continue;
    poller.owed = log.end();
    if (!std::exchange(poller.is_nudged, true)) nudges_[node].push_back(partition);
  }
  while (entry_bytes_ > kLogBytesOfNodeMax) {
    Log& longest = largest(&Log::entry_bytes).second;
    trim(longest, longest.begin + 1 + longest.entries.size() / 8);
  }
}

Bytes TrackedKeys::mark_for(PartitionId partition, NodeNumber node, uint64_t writer) const {
  const auto log = logs_.find(partition);
  if (log == logs_.end()) return {};
  const auto poller = log->second.pollers.find(node);
  if (poller == log->second.pollers.end() || poller->second.owed <= poller->second.received) return {};
  return encode_versioned(kTrackingVersion,
                          WriteMark{partition, {log->second.id, poller->second.owed}, writer});
}

void TrackedKeys::trim(Log& log, uint64_t position) {
  for (; log.begin < position; ++log.begin, log.entries.pop_front()) {
    const size_t bytes = kLoggedKeyBytes + log.entries.front().changed.key.size();
    log.entry_bytes -= bytes;
    entry_bytes_ -= bytes;
  }
}

TrackedKeys::Logs::value_type& TrackedKeys::largest(size_t Log::*bytes) {
  return *std::ranges::max_element(logs_, {}, [bytes](const auto& one) { return one.second.*bytes; });
}

// The keys of the largest table are evicted in rotation, so that no key is evicted again and again.
void TrackedKeys::evict_keys() {
  while (key_bytes_ > kKeyBytesOfNodeMax) {
    auto& [partition, log] = largest(&Log::key_bytes);
    const auto next = log.keys.upper_bound(log.last_evicted);
    log.last_evicted = (next == log.keys.end() ? log.keys.begin() : next)->first;
    note_change(partition, log.last_evicted);
  }
}

// A broadcast ends with its log, so that a node which resumes its polls notices the gap.
void TrackedKeys::expire(Instant now) {
  if (now < next_expire_) return;
  next_expire_ = now + Duration::seconds(1);
  for (auto at = logs_.begin(); at != logs_.end();) {
    Log& log = at->second;
    std::erase_if(log.pollers,
                  [now](const auto& one) { return now - one.second.polled_at > kPollerKeptFor; });
    const bool ends =
        log.pollers.empty() || (log.broadcast && now - log.broadcast->polled_at > kPollerKeptFor);
    at = ends ? drop(at) : std::next(at);
  }
}

}  // namespace atolldb::region
