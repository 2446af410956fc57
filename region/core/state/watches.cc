#include "region/core/state/watches.h"

namespace atolldb::region {

uint64_t Watches::begin(KeyView key, Instant now) {
  auto at = by_key_.find(key);
  if (at == by_key_.end()) {
    const auto added = by_age_.emplace(by_age_.end());
    added->key = Key(key);
    weight_ += key_weight(key);
    at = by_key_.emplace(added->key, added).first;
  }
  Watched& watched = *at->second;
  by_age_.splice(by_age_.end(), by_age_, at->second);
  watched.watched_at = now;
  if (watched.version == 0 && watched.claimed_until <= now) watched.version = ++last_version_;
  drop_oldest(now);
  return watched.version;
}

bool Watches::holds(KeyView key, uint64_t version, BytesView claimant, Instant now) const {
  const auto at = by_key_.find(key);
  if (at == by_key_.end() || version == 0) return false;
  const Watched& watched = *at->second;
  return watched.version == version && (watched.claimed_until <= now || watched.claimant == claimant);
}

void Watches::claim(KeyView key, BytesView claimant, Instant now) {
  const Place place = by_key_.at(key);
  by_age_.splice(by_age_.end(), by_age_, place);
  place->watched_at = now;
  place->claimant = claimant;
  place->claimed_until = now + kClaimedFor;
}

void Watches::release(KeyView key, BytesView claimant) {
  const auto at = by_key_.find(key);
  if (at != by_key_.end() && at->second->claimant == claimant) at->second->claimed_until = Instant{INT64_MIN};
}

void Watches::invalidate(KeyView key, Instant now) {
  if (const auto at = by_key_.find(key); at != by_key_.end()) {
    if (now < at->second->claimed_until)
      at->second->version = 0;
    else
      drop(at->second);
  }
  drop_oldest(now);
}

void Watches::drop(Place place) {
  weight_ -= key_weight(place->key);
  by_key_.erase(place->key);
  by_age_.erase(place);
}

// One outdated entry for each call keeps up with begin(), and no call takes long.
void Watches::drop_oldest(Instant now) {
  while (weight_ > kKeysMax) drop(by_age_.begin());
  if (!by_age_.empty() && now - by_age_.front().watched_at > kKeptFor) drop(by_age_.begin());
}

}  // namespace atolldb::region
