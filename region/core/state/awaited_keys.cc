#include "region/core/state/awaited_keys.h"

#include <algorithm>

namespace atolldb::region {

void AwaitedKeys::add(const Key& key, const Place& place, Instant until) {
  lines_[key].try_emplace(place, Kept{++arrivals_, until}).first->second.until = until;
  changed_.insert(key);
}

void AwaitedKeys::remove(const Key& key, const Place& place) {
  const auto line = lines_.find(key);
  if (line != lines_.end() && line->second.erase(place) > 0 && line->second.empty()) lines_.erase(line);
}

std::vector<AwaitedKeys::Place> AwaitedKeys::take_first(const Key& key, bool for_sorted_set, uint64_t count) {
  std::vector<Place> taken;
  const auto line = lines_.find(key);
  if (line == lines_.end()) return taken;
  for (auto at = line->second.begin(); at != line->second.end() && taken.size() < count; ++at)
    if (at->first.reader.empty() && at->first.for_sorted_set == for_sorted_set) taken.push_back(at->first);
  for (const Place& place : taken) remove(key, place);
  return taken;
}

std::vector<AwaitedKeys::Place> AwaitedKeys::take_readers(const Key& key, const CountReady& count) {
  std::vector<Place> taken;
  const auto line = lines_.find(key);
  if (line == lines_.end()) return taken;
  const auto behind = [&line](const Bytes& reader) { return line->second.lower_bound({reader + '\0'}); };
  for (auto at = behind({}); at != line->second.end();) {
    const auto end = behind(at->first.reader);
    for (uint64_t left = count(at->first.reader, static_cast<uint64_t>(std::distance(at, end)));
         left > 0 && at != end; --left)
      taken.push_back(at++->first);
    at = end;
  }
  for (const Place& place : taken) remove(key, place);
  return taken;
}

void AwaitedKeys::reserve(const Key& key, Instant now) {
  Reservation& reservation = reserved_[key];
  reservation = {now < reservation.until ? reservation.clients + 1 : 1, now + kReservedFor};
}

void AwaitedKeys::end_reservation(const Key& key) {
  if (const auto at = reserved_.find(key); at != reserved_.end() && --at->second.clients == 0)
    reserved_.erase(at);
}

bool AwaitedKeys::is_reserved(const Key& key, bool for_sorted_set, Instant now) const {
  if (const auto at = reserved_.find(key); at != reserved_.end() && now < at->second.until) return true;
  const auto is_of_kind = [&](const auto& wait) { return wait.first.for_sorted_set == for_sorted_set; };
  return changed_.contains(key) && lines_.contains(key) && std::ranges::any_of(lines_.at(key), is_of_kind);
}

// A key in the middle of a chain begins no chain of its own. The moves that fill such a key pass its waiting
// reads, so these reads could starve.
void AwaitedKeys::note_woken_pop(const Key& source, const std::optional<Key>& fed, Instant now) {
  std::erase_if(chains_, [&](const auto& one) {
    return one.second.until <= now || (!fed && one.second.end == source);
  });
  if (!fed) return;
  bool continues = false;
  for (auto& [origin, chain] : chains_) {
    if (chain.end != source) continue;
    chain.end = *fed;
    continues = true;
  }
  if (!continues) chains_[source] = {*fed, now + kReservedFor};
}

const Key* AwaitedKeys::end_of_chain(const Key& origin, Instant now) const {
  const auto at = chains_.find(origin);
  return at != chains_.end() && now < at->second.until ? &at->second.end : nullptr;
}

void AwaitedKeys::begin_move(const Key& source, KeyView destination, uint64_t ticket, Instant now) {
  moves_.emplace(Key(destination), Move{source, ticket, now + kReservedFor});
}

void AwaitedKeys::end_move(const Key& source, KeyView destination, Instant now) {
  const auto [begin, end] = moves_.equal_range(destination);
  const auto oldest = std::find_if(
      begin, end, [&](const auto& one) { return one.second.source == source && now < one.second.until; });
  if (oldest != end) moves_.erase(oldest);
}

void AwaitedKeys::expire(Instant now) {
  std::erase_if(moves_, [now](const auto& one) { return one.second.until <= now; });
  std::erase_if(chains_, [now](const auto& one) { return one.second.until <= now; });
  std::erase_if(reserved_, [now](const auto& one) { return one.second.until <= now; });
  for (auto line = lines_.begin(); line != lines_.end();) {
    std::erase_if(line->second, [now](const auto& wait) { return wait.second.until <= now; });
    line = line->second.empty() ? lines_.erase(line) : std::next(line);
  }
}

void AwaitedKeys::note_change_of_all() {
  for (const auto& [key, line] : lines_) changed_.insert(key);
}

std::vector<Key> AwaitedKeys::take_changed() {
  std::vector<Key> keys;
  for (const Key& key : changed_)
    if (lines_.contains(key)) keys.push_back(key);
  changed_.clear();
  std::ranges::sort(keys, {}, [this](const Key& key) { return lines_.at(key).begin()->second.arrival; });
  return keys;
}

}  // namespace atolldb::region
