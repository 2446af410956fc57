#include "tools/atoll/transfer/mirror/loss_guard.h"

#include <algorithm>

namespace atolldb::tools::migration {
namespace {

constexpr Duration kPopsCountedEvery = Duration::millis(200);
constexpr uint64_t kWithheldBytesMax = 128U << 20, kWithheldOverheadBytes = 80;

uint64_t excess(uint64_t a, uint64_t b) { return a - std::min(a, b); }

}  // namespace

uint32_t LossGuard::uncovered_databases() const {
  uint32_t mask = 0;
  for (uint8_t database = 0; database < kDatabases; ++database)
    mask |= covers({BytesView(), database}) ? 0 : 1U << database;
  return mask;
}

Result<Overlap> LossGuard::find_overlap(const History& history) {
  Overlap overlap;
  const auto add = [&](const Key& key, uint64_t held, uint64_t original) {
    overlap.is_occupied = true;
    if (held == kAbsent || is_about_to_expire(held) || withheld_.contains(key)) return;
    if (!covers(key)) {
      ++overlap.cached;
      return;
    }
    const bool is_lost = original == kAbsent || is_cut_short(held, original, wall_now_ms());
    if (ledger_.is_watched(KeyHash()(key))) {
      ++overlap.watched;
      return;
    }
    ++(original == kAbsent ? overlap.lacking : is_lost ? overlap.cut_short : overlap.shared);
    if (!history.affects(key)) return;
    ++overlap.affected;
    overlap.affected_lost += is_lost ? 1 : 0;
  };
  const Status listed = target_.list([&](Keys keys, std::span<const uint64_t> held) -> Status {
    const auto originals = source_.ends(keys);
    if (!originals) return originals.error();
    for (size_t i = 0; i < keys.size(); ++i)
      if (keys[i] != claim_.key()) add(keys[i], held[i], (*originals)[i]);
    return ok();
  });
  if (!listed) return listed.error();
  return overlap;
}

void LossGuard::confirm(const Overlap& overlap) {
  ledger_ = {overlap.keys(), overlap.lost()};
  origin_ = overlap.is_occupied ? Origin::own : Origin::none;
}

void LossGuard::inherit(Consent consent) {
  is_prompted_ = consent == Consent::prompt;
  bookmark_ = is_prompted_ ? source_.bookmark() : claim_.bookmark();
  if (consent == Consent::yes || consent == Consent::prompt) return;
  origin_ = consent == Consent::replace && !claim_.has_copied_all() ? Origin::replaced : Origin::earlier_run;
}

Result<std::string> LossGuard::check(const Compare& compare) {
  std::string warning;
  if (!allows_all_ && origin_ != Origin::none) {
    const auto history = source_.history_since(bookmark_);
    if (!history) return history.error();
    ledger_.advance(wall_now_ms());
    const auto overlap = find_overlap(*history);
    if (!overlap) return overlap.error();
    if (origin_ == Origin::replaced) confirm(*overlap);
    ledger_.recount(overlap->keys());
    if (Status judged = judge(*overlap, *history); !judged) return judged.error();
    if (overlap->is_occupied) {
      auto doubt = require_continuity(*history, compare);
      if (!doubt) return doubt;
      warning = std::move(*doubt);
    }
  }
  origin_ = Origin::own;
  is_prompted_ = accepts_gap_ = false;
  // After a gap, the count may come from another server.
  if (Status asked = count_pops(); !asked) return asked.error();
  spent_pops_ = pops_;
  jobs_.judge_departures(false, wall_now_ms());
  if (Status renewed = renew_bookmark(); !renewed) return renewed.error();
  return warning;
}

Status LossGuard::judge(const Overlap& overlap, const History& history) {
  const uint64_t lost = excess(overlap.lost(), ledger_.confirmed());
  const auto left_with = [&history](uint64_t left, uint64_t all) {
    return (history.has_restarted ? "has restarted with " : "is left with ") + std::to_string(left) +
           " of its " + std::to_string(all) + " keys";
  };
  if (origin_ == Origin::earlier_run ? overlap.is_mass_loss() : lost > overlap.shared)
    return loss(left_with(overlap.shared, overlap.shared + lost) +
                (overlap.cut_short > 0 ? ", apart from keys with shortened TTLs" : ""));
  if (history.has_lost_writes && overlap.is_occupied)
    return loss(
        "lacks writes that it had before: it has lost disks, has been restored, or lags behind the region "
        "that was read before");
  // The bar is higher for a part of the keys, because clients do not delete evenly.
  const uint64_t part_lost = excess(overlap.affected_lost, ledger_.confirmed());
  if (part_lost >= kLostKeysMin && 4 * part_lost > 3 * overlap.affected)
    return loss("has lost " + std::to_string(part_lost) + " of the " + std::to_string(overlap.affected) +
                " keys on some of its servers");
  if (!history.is_broken || overlap.watched == 0) return ok();
  // Only the number of the young keys matters, because a queue may have replaced all its jobs meanwhile.
  const uint64_t all = overlap.shared + lost + overlap.watched;
  const auto left = source_.count_keys(all, uncovered_databases());
  if (!left) return left.error();
  const uint64_t missing = excess(all, *left);
  return missing >= kLostKeysMin && missing > *left ? loss(left_with(*left, all)) : ok();
}

Result<std::string> LossGuard::require_continuity(const History& history, const Compare& compare) {
  const std::string doubt =
      source_.name() + " may have lost writes, because " +
      (claim_.bookmark().empty()
           ? "the earlier run has left no record of the source's history. "
           : "the source has had a restart, a failover or a repair, or is another server. ");
  if (history.is_continuous) {
    if (!is_prompted_) return std::string();
    const auto whole = source_.history_since(claim_.bookmark());
    if (!whole) return whole.error();
    return whole->is_continuous ? std::string() : doubt + "As confirmed, its data replaces the copy.";
  }
  if (accepts_gap_) return doubt + "Because of --accept-gap, its data replaces the copy.";
  const auto different = compare();
  if (!different) return different.error();
  if (different->count == 0)
    return doubt +
           "No copied key differs. Keys that only the source has are copied, and may include keys that "
           "clients had deleted.";
  return {Errc::refused,
          doubt + "It lacks or has other values for " + counted(different->count, "key") +
              " of the copy:" + different->lines + "\n" + advice_ +
              " If clients have made these changes, --accept-gap is enough, and keeps the other safeguards."};
}

Status LossGuard::renew_bookmark() {
  bookmark_ = source_.bookmark();
  return claim_.save_bookmark(bookmark_);
}

Status LossGuard::begin_following() {
  ledger_.begin_following(wall_now_ms());
  claim_.note_copied_all();
  return renew_bookmark();
}

LossGuard::Change LossGuard::note(const Key& key, uint64_t before, uint64_t after, uint64_t now_ms,
                                  bool is_confirmed) {
  const Change uncounted = is_cut_short(before, after, now_ms) ? Change::removal : Change::harmless;
  if (allows_all_ || !covers(key)) return uncounted;
  const size_t hash = KeyHash()(key);
  if (withheld_.contains(key)) {
    // The ledger has counted the loss already, so a key that comes back is a new key.
    if (uncounted == Change::harmless || ledger_.is_watched(hash)) ledger_.note(hash, kAbsent, after, now_ms);
    if (uncounted == Change::removal && !is_confirmed) return Change::withheld;
    withheld_.erase(key);
    withheld_bytes_ -= key.size() + kWithheldOverheadBytes;
    return uncounted;
  }
  if (ledger_.note(hash, before, after, now_ms)) {
    jobs_.note_loss(key, before, now_ms);
    return Change::loss;
  }
  if (uncounted == Change::removal) jobs_.note_removal(key, now_ms);
  return uncounted;
}

bool LossGuard::withhold(const Key& key) {
  if (withholds_ && withheld_.insert(key).second) withheld_bytes_ += key.size() + kWithheldOverheadBytes;
  return withholds_;
}

Status LossGuard::count_pops() {
  if (allows_all_) return ok();
  const auto pops = source_.count_pops();
  if (!pops) return pops.error();
  pops_ = *pops;
  pops_counted_at_ = monotonic_now();
  return ok();
}

Status LossGuard::note_copied_until(Instant until) {
  if (until < pops_counted_at_ + kPopsCountedEvery) return ok();
  spent_pops_ = pops_;
  return count_pops();
}

Status LossGuard::judge_departures() {
  if (!jobs_.has_departures()) return ok();
  const auto pops = source_.count_pops();
  if (!pops) return pops.error();
  jobs_.judge_departures(!pops->has_value() || *pops != spent_pops_, wall_now_ms());
  return ok();
}

// A long queue is copied far less often than its jobs end, so the guard reads the queues before it refuses.
Status LossGuard::admit() {
  if (withheld_bytes_ > kWithheldBytesMax)
    return loss(
        "has lost too many keys to keep them for the cut-over, although they look like finished jobs");
  Status status = judge_departures();
  if (status) status = judge_balance();
  if (status || status.error().code != Errc::refused) return status;
  const Status read = source_.read_keys(jobs_.queues(), Source::Purpose::compare, [this](KeyContent&& queue) {
    note_items(queue);
    return ok();
  });
  return read && judge_departures() ? judge_balance() : status;
}

// The source's count shows a loss earlier than its notices do, and it lacks the keys that have expired.
Status LossGuard::judge_balance() {
  const LossLedger::Balance balance = ledger_.balance();
  if (!ledger_.has_new_losses()) return ok();
  withholds_ = false;
  if (balance.lost >= kLostKeysMin) {
    const auto remaining =
        count_source(balance.kept + balance.replaced, balance.lost + balance.doomed + balance.replaced);
    if (!remaining) return remaining.error();
    // New keys do not make up for the keys that they have evicted.
    const auto evicted =
        balance.replaced > 0 && !expects_evictions_ ? source_.count_evictions() : uint64_t{0};
    if (!evicted) return evicted.error();
    if (*evicted > 0) ledger_.forgo_settlement();
    const uint64_t replaced = std::min(balance.replaced, excess(balance.lost, *evicted));
    const uint64_t lost = balance.lost - replaced;
    const uint64_t kept =
        replaced + std::min(balance.kept, excess(*remaining, balance.doomed + balance.replaced));
    const uint64_t tolerated = std::max(kept, kLostKeysMin - 1), unexcused = excess(lost, balance.excused);
    withholds_ = lost > tolerated;
    // Where no pops are counted, a flush also empties the queues. Only a flush takes every key in one step.
    const bool is_flush = !pops_ && kept == 0 && withheld_.empty();
    if ((is_flush ? lost : unexcused) > tolerated)
      return loss(
          (balance.doomed > 0 ? "has lost, or has shortened the TTLs of, at least " : "has lost at least ") +
          std::to_string(lost) + " keys, and is left with " + std::to_string(kept) + " of the copied keys");
  }
  ledger_.accept_losses();
  return ok();
}

// Scans take about a twentieth of the time. A scan that has ended early is repeated if it has found too few
// keys.
Result<uint64_t> LossGuard::count_source(uint64_t kept, uint64_t enough) {
  const Instant began = monotonic_now();
  const uint64_t estimate = scanned_ + excess(kept, kept_at_scan_);
  if (began < next_scan_at_ && (is_scan_whole_ || estimate >= enough)) return estimate;
  auto keys = source_.count_keys(2 * enough, uncovered_databases());
  if (!keys || source_.counts_quickly()) return keys;
  next_scan_at_ = began + (monotonic_now() - began) * 20;
  kept_at_scan_ = kept;
  is_scan_whole_ = *keys < 2 * enough;
  return scanned_ = *keys;
}

}  // namespace atolldb::tools::migration
