#include "region/core/state/awaited_keys.h"

#include <algorithm>

namespace atolldb::region {

void AwaitedKeys::add(const Key& key, const Place& place, Instant until) {
  lines_[key][place] = until;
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

void AwaitedKeys::expire(Instant now) {
  std::erase_if(reserved_, [now](const auto& one) { return one.second.until <= now; });
  for (auto line = lines_.begin(); line != lines_.end();) {
    std::erase_if(line->second, [now](const auto& wait) { return wait.second <= now; });
    line = line->second.empty() ? lines_.erase(line) : std::next(line);
  }
}

void AwaitedKeys::note_change_of_all() {
  for (const auto& [key, line] : lines_) changed_.insert(key);
}

std::optional<Key> AwaitedKeys::take_changed() {
  if (changed_.empty()) return std::nullopt;
  return std::move(changed_.extract(changed_.begin()).value());
}

}  // namespace atolldb::region
