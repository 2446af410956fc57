#pragma once
// Counts how much of the copy the source has lost (docs/internals/import.md). Owned by LossGuard.
//
// Only *established* keys can be lost. A key that appears while the mirror follows is *young* for a minute,
// so that jobs and locks may come and go in any number. An established key is lost when it is deleted or its
// life is cut short, and it counts once. A new key makes up for a lost key if both have a TTL or both have
// none; otherwise a stream of sessions would hide any slow loss of the other keys. A lost key stops
// counting when it would have expired.
//
// The first copy may consist of jobs too, whose ages are unknown. The ledger therefore *settles* once, after
// a minute of following: it forgets the losses that young keys make up for at that moment.

#include <array>
#include <cstdint>
#include <functional>
#include <queue>
#include <unordered_map>
#include <vector>

#include "tools/atoll/transfer/mirror/presence.h"

namespace atolldb::tools::migration {

// A source with a handful of keys loses most of them in its ordinary work.
inline constexpr uint64_t kLostKeysMin = 10;

// Takes two ends of a key (presence.h). Returns whether the key loses more than half of its remaining life.
// Smaller cuts are common, because applications add a random amount to their TTLs.
bool is_cut_short(uint64_t before, uint64_t after, uint64_t now_ms);

class LossLedger {
 public:
  static constexpr uint64_t kYouthMs = 60'000;
  // Further new keys are established at once, and further keys that are cut short may count twice.
  static constexpr size_t kWatchedMax = 250'000;

  struct Balance {
    uint64_t lost = 0;      // No established key has made up for these keys.
    uint64_t excused = 0;   // This many of the lost keys look like finished jobs.
    uint64_t replaced = 0;  // Young keys make up for this many of the lost keys, as long as they live.
    uint64_t doomed = 0;    // Up to this many of the lost keys still exist, because they have not expired.
    uint64_t kept = 0;      // At most this many established keys remain. Keys expire without being noted.
  };

  // The first `confirmed` losses do not count.
  LossLedger(uint64_t keys, uint64_t confirmed) : kept_(keys), confirmed_(confirmed) {}

  // Ends the confirmation. From now on new keys are young, if enough keys exist to show an accident.
  void begin_following(uint64_t now_ms);
  void forgo_settlement() { is_settled_ = true; }
  // Returns whether the key has been counted as lost.
  bool note(size_t key_hash, uint64_t before, uint64_t after, uint64_t now_ms);
  // Records that so many lost keys look like finished jobs. Permanent keys have no TTL.
  void excuse(uint64_t keys, bool are_permanent);
  // The operator has agreed to the excused losses, so they no longer count.
  void forget_excused();
  // Whether the key is young, or has been counted as lost.
  bool is_watched(size_t key_hash) const { return watched_.contains(key_hash); }
  void advance(uint64_t now_ms);
  // Takes a count of the copy's other keys. A surplus shows that noted deletions were never made.
  void recount(uint64_t keys);

  uint64_t confirmed() const { return confirmed_; }
  bool has_new_losses() const { return has_new_losses_; }
  // Returns the balance of everything that has been noted. New keys count only in this call and later ones.
  Balance balance();
  void accept_losses() { has_new_losses_ = false; }

 private:
  struct Watched {
    uint64_t end = 0;
    uint64_t original_end = kAbsent;  // This is set for a key that was cut short.
    uint64_t established_at_ms = 0;   // This is set for a young key.
  };
  // The keys with a TTL, or those without.
  struct Account {
    uint64_t lost = 0, replaced = 0, young = 0;
    uint64_t excused = 0;  // This count may exceed `lost` until the next loss or balance().
    uint64_t new_young = 0, new_established = 0;  // since the latest balance()
  };

  Account& account_of(uint64_t end) { return accounts_[end == kPermanent ? 1 : 0]; }
  void add_key(size_t key_hash, uint64_t end, uint64_t now_ms);
  void lose_key(size_t key_hash, uint64_t before, uint64_t after);
  void count_loss(uint64_t end);
  void age_watched(uint64_t now_ms);
  void establish(uint64_t end);
  // Returns false if the key need not be watched any longer.
  bool change_watched(Watched& key, uint64_t after, uint64_t now_ms);

  uint64_t kept_, confirmed_;
  bool has_young_keys_ = false, has_new_losses_ = false, is_settled_ = false;
  uint64_t settles_at_ms_ = kPermanent;
  std::array<Account, 2> accounts_;
  std::unordered_map<size_t, Watched> watched_;
  // The original ends of the lost keys with a TTL, with the earliest on top.
  std::priority_queue<uint64_t, std::vector<uint64_t>, std::greater<>> lost_ends_;
  uint64_t doomed_ = 0, doomed_until_ms_ = 0, advanced_at_ms_ = 0;
};

}  // namespace atolldb::tools::migration
