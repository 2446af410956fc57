#include "region/core/state/awaited_keys.h"

#include <algorithm>

namespace atolldb::region {

void AwaitedKeys::add(const Key& key, const Place& place, Instant until) {
  const auto [wait, is_new] = lines_[key].try_emplace(place, Kept{++arrivals_, until});
  wait->second.until = until;
  if (is_new && place.destination) ++sources_[Key(KeyView(*place.destination, key.database()))][key];
  changed_.insert(key);
  const auto reserved = is_new ? reserved_.find(key) : reserved_.end();
  if (reserved != reserved_.end() && place.since_us <= reserved->second.latest_since_us) end_return(key);
}

void AwaitedKeys::remove(const Key& key, const Place& place) {
  const auto line = lines_.find(key);
  if (line == lines_.end() || line->second.erase(place) == 0) return;
  forget_source(key, place);
  if (line->second.empty()) lines_.erase(line);
}

void AwaitedKeys::forget_source(const Key& key, const Place& place) {
  if (!place.destination) return;
  const auto at = sources_.find(KeyView(*place.destination, key.database()));
  if (--at->second.at(key) == 0) at->second.erase(key);
  if (at->second.empty()) sources_.erase(at);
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

bool AwaitedKeys::has_waits(KeyView key, bool for_sorted_set) const {
  const auto line = lines_.find(key);
  const auto is_of_kind = [&](const auto& wait) { return wait.first.for_sorted_set == for_sorted_set; };
  return line != lines_.end() && std::ranges::any_of(line->second, is_of_kind);
}

void AwaitedKeys::reserve(const Key& key, const Place& place, Instant now, Duration travel) {
  Reservation& reservation = reserved_[key];
  reservation.clients = now < reservation.until ? reservation.clients + 1 : 1;
  reservation.until = now + kReservedFor + travel;
  reservation.latest_since_us = std::max(reservation.latest_since_us, place.since_us);
}

void AwaitedKeys::end_reservation(const Key& key) {
  const auto at = reserved_.find(key);
  if (at == reserved_.end() || at->second.clients == 0) return;
  if (--at->second.clients == 0 && at->second.returning == 0) reserved_.erase(at);
}

size_t AwaitedKeys::count_woken(const Key& key, Instant now) const {
  const auto at = reserved_.find(key);
  return at != reserved_.end() && now < at->second.until ? at->second.clients : 0;
}

void AwaitedKeys::expect_return(const Key& key, Instant now, Duration travel) {
  const auto at = reserved_.find(key);
  if (at == reserved_.end()) return;
  Reservation& reservation = at->second;
  reservation.returning = now < reservation.returning_until ? reservation.returning + 1 : 1;
  reservation.returning_until = now + kReservedFor + travel;
}

void AwaitedKeys::end_return(const Key& key) {
  const auto at = reserved_.find(key);
  if (at == reserved_.end() || at->second.returning == 0) return;
  if (--at->second.returning == 0 && at->second.clients == 0) reserved_.erase(at);
}

bool AwaitedKeys::is_reserved(const Key& key, bool for_sorted_set, Instant now) const {
  if (const auto at = reserved_.find(key); at != reserved_.end()) {
    const Reservation& reservation = at->second;
    if (reservation.clients > 0 && now < reservation.until) return true;
    if (reservation.returning > 0 && now < reservation.returning_until) return true;
  }
  return changed_.contains(key) && has_waits(key, for_sorted_set);
}

void AwaitedKeys::begin_move(const Key& source, KeyView destination, uint64_t ticket, Instant now,
                             Duration travel) {
  Move move{source, source, ticket, now + kReservedFor + travel};
  for (auto [at, end] = moves_.equal_range(source); at != end; ++at)
    if (const Move& before = at->second; before.has_run && now < before.until && before.ticket <= move.ticket)
      move = {source, before.origin, before.ticket, before.until};
  moves_.emplace(Key(destination), std::move(move));
}

void AwaitedKeys::end_move(const Key& source, KeyView destination, Instant now) {
  const auto [begin, end] = moves_.equal_range(destination);
  const auto oldest = std::find_if(begin, end, [&](const auto& one) {
    return !one.second.has_run && one.second.source == source && now < one.second.until;
  });
  if (oldest == end) return;
  oldest->second.has_run = true;
  if (!has_blocked_move(destination)) moves_.erase(oldest);
}

void AwaitedKeys::end_chains_at(KeyView key) {
  for (auto [at, end] = moves_.equal_range(key); at != end;)
    at = at->second.has_run ? moves_.erase(at) : std::next(at);
}

bool AwaitedKeys::has_blocked_move(KeyView source) const {
  const auto line = sources_.empty() ? lines_.end() : lines_.find(source);
  const auto moves = [](const auto& wait) { return wait.first.destination.has_value(); };
  return line != lines_.end() && std::ranges::any_of(line->second, moves);
}

bool AwaitedKeys::any_upstream(KeyView key, const std::function<bool(KeyView)>& test) const {
  if (test(key)) return true;
  if (!sources_.contains(key)) return false;
  std::set<KeyView, KeyLess> seen{key};
  std::vector<KeyView> destinations{key};
  for (size_t i = 0; i < destinations.size(); ++i)
    for (const auto& [source, waits] : sources_.find(destinations[i])->second) {
      if (test(source)) return true;
      if (sources_.contains(source) && seen.emplace(source).second) destinations.emplace_back(source);
    }
  return false;
}

void AwaitedKeys::expire(Instant now) {
  std::erase_if(moves_, [now](const auto& one) { return one.second.until <= now; });
  std::erase_if(reserved_, [now](const auto& one) {
    return std::max(one.second.until, one.second.returning_until) <= now;
  });
  for (auto line = lines_.begin(); line != lines_.end();) {
    std::erase_if(line->second, [&](const auto& wait) {
      if (now < wait.second.until) return false;
      forget_source(line->first, wait.first);
      return true;
    });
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
