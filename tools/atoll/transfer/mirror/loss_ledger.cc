#include "tools/atoll/transfer/mirror/loss_ledger.h"

#include <algorithm>
#include <utility>

namespace atolldb::tools::migration {
namespace {

constexpr uint64_t kAdvanceEveryMs = 1000;

void reduce(uint64_t& count, uint64_t by) { count -= std::min(count, by); }
// Both sides must still have the key, whatever their clocks say.
bool lasts(uint64_t end, uint64_t now_ms) { return end > now_ms + kTimeSlackMs; }

}  // namespace

bool is_cut_short(uint64_t before, uint64_t after, uint64_t now_ms) {
  reduce(before, now_ms);
  reduce(after, now_ms);
  return after < before / 2 && after + kTimeSlackMs < before;
}

void LossLedger::begin_following(uint64_t now_ms) {
  settles_at_ms_ = std::min(settles_at_ms_, now_ms + kYouthMs);
  confirmed_ = 0;
  has_young_keys_ = kept_ >= kLostKeysMin;
}

bool LossLedger::note(size_t key_hash, uint64_t before, uint64_t after, uint64_t now_ms) {
  advance(now_ms);
  if (const auto watched = watched_.find(key_hash); watched != watched_.end()) {
    if (!change_watched(watched->second, after, now_ms)) watched_.erase(watched);
  } else if (!lasts(before, now_ms)) {
    if (lasts(after, now_ms)) add_key(key_hash, after, now_ms);
  } else if (is_cut_short(before, after, now_ms)) {
    const bool counts = confirmed_ == 0;
    lose_key(key_hash, before, after);
    return counts;
  } else if (before != kPermanent && after == kPermanent && account_of(after).lost > 0) {
    // The key makes up for a key of its new kind, and is missing from its old kind instead.
    --account_of(after).lost;
    count_loss(before);
  }
  return false;
}

void LossLedger::excuse(uint64_t keys, bool are_permanent) {
  account_of(are_permanent ? kPermanent : kAbsent).excused += keys;
}

void LossLedger::forget_excused() {
  for (Account& account : accounts_) reduce(account.lost, std::exchange(account.excused, 0));
}

void LossLedger::add_key(size_t key_hash, uint64_t end, uint64_t now_ms) {
  if (!has_young_keys_ || watched_.size() >= kWatchedMax) return establish(end);
  watched_[key_hash] = {.end = end, .established_at_ms = now_ms + kYouthMs};
  ++account_of(end).young;
  ++account_of(end).new_young;
}

void LossLedger::establish(uint64_t end) {
  ++kept_;
  ++account_of(end).new_established;
}

void LossLedger::count_loss(uint64_t end) {
  Account& account = account_of(end);
  account.excused = std::min(account.excused, account.lost);
  ++account.lost;
  if (end != kPermanent) lost_ends_.push(end);
}

void LossLedger::lose_key(size_t key_hash, uint64_t before, uint64_t after) {
  reduce(kept_, after == kAbsent || confirmed_ == 0 ? 1 : 0);
  if (confirmed_ > 0) return reduce(confirmed_, 1);
  count_loss(before);
  has_new_losses_ = true;
  if (after == kAbsent) return;
  ++doomed_;
  doomed_until_ms_ = std::max(doomed_until_ms_, after);
  if (watched_.size() < kWatchedMax) watched_[key_hash] = {.end = after, .original_end = before};
}

bool LossLedger::change_watched(Watched& key, uint64_t after, uint64_t now_ms) {
  const uint64_t before = std::exchange(key.end, after);
  if (key.original_end == kAbsent) {
    --account_of(before).young;
    if (after != kAbsent) ++account_of(after).young;
    return after != kAbsent;
  }
  if (after != kAbsent && is_cut_short(key.original_end, after, now_ms)) return true;
  reduce(doomed_, 1);
  if (after != kAbsent) establish(key.original_end);
  return false;
}

void LossLedger::advance(uint64_t now_ms) {
  if (now_ms - advanced_at_ms_ < kAdvanceEveryMs) return;
  advanced_at_ms_ = now_ms;
  if (now_ms > doomed_until_ms_) doomed_ = 0;
  age_watched(now_ms);
  if (now_ms >= settles_at_ms_ && !std::exchange(is_settled_, true))
    for (Account& account : accounts_)
      reduce(account.lost, std::min(std::exchange(account.replaced, 0), account.young));
  // New keys have made up for the lost keys with the earliest ends.
  uint64_t& lost = account_of(now_ms).lost;
  while (!lost_ends_.empty() && (lost_ends_.size() > lost || lost_ends_.top() <= now_ms)) lost_ends_.pop();
  lost = lost_ends_.size();
}

// A key that has come of age does not wait for balance(), where it would make up for later losses too.
void LossLedger::age_watched(uint64_t now_ms) {
  std::erase_if(watched_, [&](const auto& entry) {
    const Watched& key = entry.second;
    const bool has_expired = key.end <= now_ms;
    if (key.original_end != kAbsent || (!has_expired && now_ms < key.established_at_ms)) return has_expired;
    --account_of(key.end).young;
    if (has_expired) return true;
    ++kept_;
    reduce(account_of(key.end).lost, 1);
    return true;
  });
}

void LossLedger::recount(uint64_t keys) {
  uint64_t surplus = keys;
  reduce(surplus, std::exchange(kept_, keys));
  for (const uint64_t kind : {kPermanent, kAbsent}) {
    const uint64_t found = std::min(surplus, account_of(kind).lost);
    account_of(kind).lost -= found;
    surplus -= found;
  }
}

// A new key makes up only for the losses so far. Otherwise a burst of jobs would cover a later accident.
LossLedger::Balance LossLedger::balance() {
  Balance all{.kept = kept_};
  for (Account& account : accounts_) {
    reduce(account.lost, std::exchange(account.new_established, 0));
    account.replaced =
        std::min({account.replaced + std::exchange(account.new_young, 0), account.lost, account.young});
    account.excused = std::min(account.excused, account.lost);
    all.lost += account.lost;
    all.excused += account.excused;
    all.replaced += account.replaced;
  }
  all.doomed = doomed_ = std::min(doomed_, all.lost);
  return all;
}

}  // namespace atolldb::tools::migration
