#include "tools/atoll/transfer/mirror/mirror.h"

#include <algorithm>
#include <utility>

namespace atolldb::tools::migration {
namespace {

using Change = LossGuard::Change;

constexpr size_t kBatchKeysMax = 1000, kLossesMax = 20'000;
constexpr uint64_t kBatchBytes = 4U << 20, kLossBytes = 16U << 20;
// The application waits for a comparison, and each batch costs a round trip to the target.
constexpr size_t kComparedKeysMax = 4 * kBatchKeysMax;

Source::Purpose purpose_of(const Mirror::Pass& pass) {
  return pass.action == Mirror::Action::compare ? Source::Purpose::compare : Source::Purpose::copy;
}

std::vector<Key> keys_of_contents(const std::vector<KeyContent>& contents) {
  std::vector<Key> keys(contents.size());
  std::ranges::transform(contents, keys.begin(), &KeyContent::key);
  return keys;
}

}  // namespace

void Mirror::Contents::add(KeyContent&& key) {
  bytes += key.key().size() + key.bytes();
  keys.push_back(std::move(key));
}

// A paused pass may still have writes in flight.
Status Mirror::pass_keys(Keys keys, const Pass& pass) {
  Batch batch{pass};
  const auto visit = [&](KeyContent&& key) { return add(batch, std::move(key)); };
  Status status = target_.flush();
  if (status) status = source_.read_keys(keys, purpose_of(pass), visit);
  if (status) status = finish(batch);
  return status ? target_.flush() : status;
}

Status Mirror::pass_parts(uint32_t first, uint32_t end, const Pass& pass) {
  Batch batch{pass};
  const auto visit = [&](KeyContent&& key) { return add(batch, std::move(key)); };
  Status status = source_.read_parts(first, end, purpose_of(pass), visit, [&] { return pause(batch); });
  if (status) status = finish(batch);
  return status ? target_.flush() : status;
}

Status Mirror::find_surplus(const std::vector<bool>& parts,
                            const std::function<Status(Keys, size_t listed)>& visit) {
  return target_.list_names([&](Keys listed) -> Status {
    std::vector<Key> keys, surplus;
    for (const Key& key : listed)
      if (parts[source_.part_of(key)]) keys.push_back(key);
    const auto ends = source_.ends(keys);
    if (!ends) return ends.error();
    for (size_t i = 0; i < keys.size(); ++i)
      if ((*ends)[i] == kAbsent) surplus.push_back(std::move(keys[i]));
    return visit(surplus, listed.size());
  });
}

// A comparison writes nothing, so it may pause although the source has read ahead.
Status Mirror::add(Batch& batch, KeyContent&& key) {
  if (key.key() == claim_.key()) return claim_.check_not_echoed(key);
  if (Status fitted = target_.fit(key); !fitted) return fitted;
  batch.pass.seen(key);
  const bool compares = batch.pass.action == Action::compare;
  if (!compares) guard_.note_items(key);
  batch.read.add(std::move(key));
  const size_t keys = batch.read.keys.size();
  if (keys >= (compares ? kComparedKeysMax : kBatchKeysMax) || batch.read.bytes >= kBatchBytes)
    return compares ? finish(batch) : handle_read(batch);
  return keys % kBatchKeysMax == 0 ? pause(batch) : ok();
}

Status Mirror::pause(Batch& batch) {
  return batch.pass.action == Action::compare ? batch.pass.pause() : finish(batch);
}

Status Mirror::handle_read(Batch& batch) {
  std::vector<KeyContent> keys = std::exchange(batch.read, {}).keys;
  const auto ends = choose(keys, batch.pass);
  if (!ends) return ends.error();
  if (Status checked = keys.empty() ? ok() : source_.check_reads(keys_of_contents(keys)); !checked)
    return checked;
  const uint64_t now_ms = wall_now_ms();
  Contents harmless;
  std::vector<Key> uncovered;
  for (size_t i = 0; i < keys.size(); ++i) {
    if (source_.must_read_again(keys[i].key(), batch.began)) {
      uncovered.push_back(keys[i].key());
      continue;
    }
    const uint64_t before = (*ends)[i], after = keys[i].fingerprint().end();
    const Change change = guard_.note(keys[i].key(), before, after, now_ms, batch.pass.is_confirmed);
    if (change == Change::withheld) continue;
    if (change != Change::harmless) batch.are_counted.push_back(change == Change::loss);
    (change == Change::harmless ? harmless : batch.losses).add(std::move(keys[i]));
  }
  if (Status written = write(std::move(harmless)); !written) return written;
  if (Status repeated = uncovered.empty() ? ok() : pass_keys(uncovered, {}); !repeated) return repeated;
  return batch.losses.keys.size() < kLossesMax && batch.losses.bytes < kLossBytes ? ok()
                                                                                  : write_losses(batch);
}

Status Mirror::write_losses(Batch& batch) {
  if (Status admitted = guard_.admit(); !admitted) return admitted;
  std::vector<KeyContent> keys = std::exchange(batch.losses, {}).keys;
  const std::vector<bool> are_counted = std::exchange(batch.are_counted, {});
  Contents followed;
  for (size_t i = 0; i < keys.size(); ++i)
    if (!are_counted[i] || !guard_.withhold(keys[i].key())) followed.add(std::move(keys[i]));
  return write(std::move(followed));
}

Status Mirror::finish(Batch& batch) {
  Status status = handle_read(batch);
  if (status && batch.pass.action != Action::compare) status = write_losses(batch);
  return status ? batch.pass.pause() : status;
}

Result<std::vector<uint64_t>> Mirror::choose(std::vector<KeyContent>& contents, const Pass& pass) {
  if (pass.action == Action::fill) return std::vector<uint64_t>(contents.size(), kAbsent);
  const std::vector<Key> keys = keys_of_contents(contents);
  if (pass.action == Action::write) return target_.ends(keys);
  const auto held = target_.fingerprints(keys);
  if (!held) return held.error();
  std::vector<uint64_t> ends;
  std::vector<KeyContent> all = std::exchange(contents, {});
  for (size_t i = 0; i < all.size(); ++i) {
    const bool is_evicted = pass.action == Action::compare && (*held)[i].end() == kAbsent &&
                            all[i].exists() && target_.ask_if_evicting(keys[i]);
    const bool is_withheld = pass.action == Action::compare && guard_.withheld().contains(keys[i]);
    const bool differs = !is_evicted && !is_withheld && differ(all[i].fingerprint(), (*held)[i], pass.action);
    if (differs) pass.different(all[i]);
    if (pass.action == Action::compare || (pass.action == Action::repair && !differs)) continue;
    ends.push_back((*held)[i].end());
    contents.push_back(std::move(all[i]));
  }
  return ends;
}

bool Mirror::differ(const Fingerprint& original, const Fingerprint& held, Action action) const {
  if (action == Action::repair) return original.differs_from(held, Slack::none);
  return original.differs_from(held, std::max(source_.slack(), target_.slack())) ||
         (action == Action::watch && original.outlives(held));
}

Status Mirror::write(Contents contents) {
  Status status = contents.keys.empty() ? ok() : guard_.cover_writes();
  for (size_t i = 0; status && i < contents.keys.size(); ++i) status = target_.write(contents.keys[i]);
  return status;
}

}  // namespace atolldb::tools::migration
