#include "region/core/scheduler/key_claims.h"

namespace atolldb::region {

void KeyClaim::add(KeyView key) {
  if (is_wide_ && !outsider_ && !all_.placement_.are_in_one_group(key, home_)) outsider_.emplace(key);
  if (weight_ > kKeysMax) return;
  const auto [at, is_new] = keys_.emplace(key);
  if (!is_new) return;
  if (state_ != State::unlisted) all_.by_key_[*at].push_back(this);
  weight_ += key_weight(key);
  if (weight_ > kKeysMax) add_whole_group();
}

void KeyClaim::add_whole_group() {
  const State state = state_;
  set_state(State::unlisted);
  keys_.clear();
  weight_ = kKeysMax + 1;
  set_state(state);
}

void KeyClaim::add_keys_of(const KeyClaim& other) {
  if (other.is_whole() && !is_whole()) add_whole_group();
  for (const Key& key : other.keys()) add(key);
}

void KeyClaim::set_state(State state) {
  if (state == state_) return;
  if (state_ == State::unlisted)
    all_.list(*this);
  else
    all_.has_freed = true;
  if (state == State::unlisted) all_.unlist(*this);
  state_ = state;
}

bool KeyClaims::overlaps(const KeyClaim& claim, const UpdateScope& scope) const {
  const auto is_in_group = [&](KeyView key) { return placement_.are_in_one_group(key, scope.key); };
  if (!scope.is_wide && !claim.scope().is_wide) return is_in_group(claim.home());
  return claim.home().database() == scope.key.database() &&
         (scope.is_wide || claim.is_whole() || std::ranges::any_of(claim.keys(), is_in_group));
}

void KeyClaims::list(const KeyClaim& claim) {
  listed_.push_back(&claim);
  if (claim.is_whole()) whole_.push_back(&claim);
  for (const Key& key : claim.keys()) by_key_[key].push_back(&claim);
}

void KeyClaims::unlist(const KeyClaim& claim) {
  std::erase(listed_, &claim);
  std::erase(whole_, &claim);
  for (const Key& key : claim.keys()) {
    const auto at = by_key_.find(key);
    std::erase(at->second, &claim);
    if (at->second.empty()) by_key_.erase(at);
  }
}

}  // namespace atolldb::region
