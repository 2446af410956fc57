#include "tools/atoll/transfer/mirror/loss_guard.h"

#include <algorithm>
#include <array>
#include <utility>

#include "tools/atoll/transfer/cluster/dump.h"

namespace atolldb::tools::migration {
namespace {

constexpr size_t kOverlapBatchKeys = 500;

uint64_t excess(uint64_t a, uint64_t b) { return a - std::min(a, b); }

// Keys of one database, with their ends in the cluster.
struct HeldKeys {
  std::vector<Bytes> names;
  std::vector<uint64_t> ends;
};

Status add_to_overlap(Overlap& overlap, RedisSource& source, uint8_t database, const HeldKeys& held) {
  const auto ttls = source.ask_ttls(database, held.names);
  if (!ttls) return ttls.error();
  const uint64_t now_ms = wall_now_ms();
  for (size_t i = 0; i < ttls->size(); ++i) {
    const int64_t ttl_ms = (*ttls)[i];
    const uint64_t end = ttl_ms < 0 ? kPermanent : now_ms + static_cast<uint64_t>(ttl_ms);
    if (ttl_ms == kNoKey)
      ++overlap.lacking;
    else
      ++(is_cut_short(held.ends[i], end, now_ms) ? overlap.cut_short : overlap.shared);
  }
  return ok();
}

}  // namespace

Result<Overlap> find_overlap(const Cluster& cluster, RedisSource& source, const LossLedger* ledger) {
  Overlap overlap;
  std::array<HeldKeys, kDatabases> batches;
  const auto count = [&](uint8_t database) {
    return add_to_overlap(overlap, source, database, std::exchange(batches[database], {}));
  };
  backup::Meter silent("comparing", 0, backup::Meter::Shown::no);
  uint64_t end = kAbsent;
  const auto token = backup::dump(cluster, source.selection(), silent, [&](backup::Line&& line) {
    const Key& key = line.piece.key;
    overlap.is_occupied = overlap.is_occupied || line.is_shown();
    if (line.is_shown() && !is_about_to_expire(line.piece.until_ms)) end = end_of(line.piece.until_ms);
    const uint64_t of_key = line.more ? kAbsent : std::exchange(end, kAbsent);
    if (of_key == kAbsent) return ok();
    if (ledger != nullptr && ledger->is_watched(KeyHash()(key))) {
      ++overlap.watched;
      return ok();
    }
    HeldKeys& batch = batches[key.database()];
    batch.names.push_back(key.bytes());
    batch.ends.push_back(of_key);
    return batch.names.size() < kOverlapBatchKeys ? ok() : count(key.database());
  });
  if (!token) return token.error();
  for (uint8_t database = 0; database < kDatabases; ++database)
    if (Status counted = count(database); !counted) return counted.error();
  return overlap;
}

Status LossGuard::begin_session(bool is_first) {
  if (allows_all_) return ok();
  auto history = source_.ask_history();
  if (!history) return history.error();
  if (!is_first || source_.has_restarted())
    if (Status checked = check_overlap(*history != history_); !checked) return checked;
  history_ = std::move(*history);
  return ok();
}

Status LossGuard::check_overlap(bool has_new_history) {
  ledger_.advance(wall_now_ms());
  const auto overlap = find_overlap(cluster_, source_, &ledger_);
  if (!overlap) return overlap.error();
  ledger_.recount(overlap->keys());
  const uint64_t lost = excess(overlap->lost(), ledger_.confirmed());
  const auto left_with = [this](uint64_t left, uint64_t all) {
    return (source_.has_restarted() ? "has restarted with " : "is left with ") + std::to_string(left) +
           " of its " + std::to_string(all) + " keys";
  };
  if (lost > overlap->shared)
    return loss(left_with(overlap->shared, overlap->shared + lost) +
                (overlap->cut_short > 0 ? ", apart from keys with shortened TTLs" : ""));
  if (!has_new_history || overlap->watched == 0) return ok();
  // Only the number of the young keys matters, because a queue may have replaced all its jobs meanwhile.
  next_scan_at_ = {};
  const auto left = count_source(overlap->keys());
  if (!left) return left.error();
  const uint64_t all = overlap->shared + lost + overlap->watched, missing = excess(all, *left);
  return missing >= kLostKeysMin && missing > *left ? loss(left_with(*left, all)) : ok();
}

// The source's count shows a loss earlier than its notices do, and it lacks the keys that have expired.
Status LossGuard::admit() {
  const LossLedger::Balance balance = ledger_.balance();
  if (ledger_.has_new_losses() && balance.lost >= kLostKeysMin) {
    const auto remaining = count_source(balance.kept + balance.replaced);
    if (!remaining) return remaining.error();
    // New keys do not make up for the keys that they have evicted.
    const auto evicted = balance.replaced > 0 ? source_.count_evictions() : uint64_t{0};
    if (!evicted) return evicted.error();
    if (*evicted > 0) ledger_.forgo_settlement();
    const uint64_t replaced = std::min(balance.replaced, excess(balance.lost, *evicted));
    const uint64_t lost = balance.lost - replaced;
    const uint64_t kept =
        replaced + std::min(balance.kept, excess(*remaining, balance.doomed + balance.replaced));
    if (lost >= kLostKeysMin && lost > kept)
      return loss(
          (balance.doomed > 0 ? "has lost, or has shortened the TTLs of, at least " : "has lost at least ") +
          std::to_string(lost) + " keys, and is left with " + std::to_string(kept) + " of the copied keys");
  }
  ledger_.accept_losses();
  return ok();
}

// Only a scan can count the keys with a prefix. Such scans take at most about a twentieth of the time.
Result<uint64_t> LossGuard::count_source(uint64_t kept) {
  if (source_.selection().prefix.empty()) return source_.count_keys();
  const Instant began = monotonic_now();
  if (began < next_scan_at_) return scanned_ + excess(kept, kept_at_scan_);
  uint64_t keys = 0;
  const Status scanned = source_.scan([&keys](uint64_t, Names names) {
    keys += names.size();
    return ok();
  });
  if (!scanned) return scanned.error();
  next_scan_at_ = began + (monotonic_now() - began) * 20;
  kept_at_scan_ = kept;
  return scanned_ = keys;
}

Error LossGuard::loss(const std::string& finding) const {
  return {
      Errc::refused,
      source_.name() + " " + finding +
          ". The import stops, so that Atoll keeps the keys that Redis has lost.\n"
          "If the loss is an accident, take a backup of the cluster now. If the loss is intended, run the "
          "import again and confirm the loss at the prompt, or pass --allow-mass-deletion."};
}

}  // namespace atolldb::tools::migration
