#include "region/core/state/hot_keys.h"

#include <algorithm>
#include <span>
#include <tuple>

#include "crdt/base/printable.h"
#include "region/request/request_own_keys.h"

namespace atolldb::region {

namespace {

constexpr Duration kSummarySpan = Duration::seconds(1);

// The key of a request for a whole partition only selects that partition. Oversized keys are refused.
bool uses_its_key(const Request& request) {
  const OpEffect effect = info_of(request.op).effect;
  return (effect == OpEffect::read || effect == OpEffect::write) && !request.key.empty() &&
         request.key.size() <= kKeyBytesMax && !is_own(request.key) &&
         !has_trait(request.op, op_table::kByCursor | op_table::kReadsPartition);
}

RequestRates rates_of(const RequestRates& counts, uint64_t window_ms) {
  return {counts.reads * 1'000'000 / window_ms, counts.writes * 1'000'000 / window_ms};
}

}  // namespace

void HotKeys::sample(const Request& request) {
  if (!uses_its_key(request)) return;
  Second& second = seconds_[current_];
  if (second.entries.empty()) {
    second.entries.resize(kSets * kWays);
    second.partitions.resize(placement_.partitions);
  }
  const uint32_t weight = second.samples < kCountedExactly ? 1 : kSampledOneIn;
  if (++second.samples == kCountedExactly) sampled_up_to_ = UINT64_MAX / kSampledOneIn;
  const KeyPlace place = placement_.place(request.key);
  Entry& entry = admit(second, request.key, place.hash);
  entry.weight += weight;
  ++entry.samples;
  const auto kind = reads_key(request.op) ? &Counts::reads : &Counts::writes;
  entry.counts.*kind += weight;
  second.partitions[raw(place.partition)].*kind += weight;
}

// The high bits of the hash choose the partition, so the low bits spread the keys of one hot partition. The
// hash ignores the database.
HotKeys::Entry& HotKeys::admit(Second& second, KeyView key, uint64_t hash) {
  Bytes abridged;
  if (key.size() > kShownBytesMax) {
    abridged = Bytes(utf8_beginning(key.bytes(), kShownBytesMax)) + "..." + hex_word(hash);
    key = {abridged, key.database()};
  }
  const std::span<Entry> set(&second.entries[(hash + key.database()) % kSets * kWays], kWays);
  Entry* lightest = set.data();
  for (Entry& entry : set) {
    if (entry.hash == hash && entry.samples > 0 && KeyView(entry.key, entry.database) == key) return entry;
    if (entry.weight < lightest->weight) lightest = &entry;
  }
  lightest->hash = hash;
  lightest->samples = 0;
  lightest->counts = {};
  lightest->database = key.database();
  lightest->key.assign(key.bytes());
  return *lightest;
}

void HotKeys::tick(Instant now) {
  Instant& began = seconds_[current_].began;
  began = std::min(began, now);
  if (now - began < kSummarySpan) return;
  current_ = (current_ + 1) % kSeconds;
  Second& next = seconds_[current_];
  next.began = now;
  sampled_up_to_ = UINT64_MAX;
  if (next.samples == 0) return;
  next.samples = 0;
  for (Entry& entry : next.entries) entry.weight = entry.samples = 0;
  std::ranges::fill(next.partitions, Counts());
}

HotReport HotKeys::report(Instant now) const {
  Instant began = now - kSummarySpan;
  std::vector<const Entry*> entries;
  std::vector<RequestRates> counts(placement_.partitions);
  for (const Second& second : seconds_) {
    // Ticks come a little late, but only a process that was paused has a summary of twice the window's age.
    if (second.began < now - kSummarySpan * (2 * kSeconds)) continue;
    began = std::min(began, second.began);
    for (const Entry& entry : second.entries)
      if (entry.samples > 0) entries.push_back(&entry);
    for (size_t id = 0; id < second.partitions.size(); ++id)
      counts[id].add({second.partitions[id].reads, second.partitions[id].writes});
  }
  HotReport out;
  out.window_ms = static_cast<uint64_t>((now - began).as_millis());
  add_keys(entries, out);
  out.keep_hottest(kReportedMax);
  for (size_t id = 0; id < counts.size(); ++id) {
    if (counts[id].all() == 0) continue;
    out.partitions.push_back(
        {PartitionId{static_cast<uint16_t>(id)}, "", rates_of(counts[id], out.window_ms)});
    out.total.add(out.partitions.back().rates);
  }
  return out;
}

// Adds up the entries that a key has in different seconds.
void HotKeys::add_keys(std::vector<const Entry*>& entries, HotReport& report) const {
  const auto name = [](const Entry* entry) { return std::tie(entry->hash, entry->database, entry->key); };
  std::ranges::sort(entries, [&](const Entry* a, const Entry* b) { return name(a) < name(b); });
  for (auto at = entries.begin(); at != entries.end();) {
    const Entry* first = *at;
    RequestRates counts;
    uint64_t samples = 0;
    for (; at != entries.end() && name(*at) == name(first); ++at) {
      counts.add({(*at)->counts.reads, (*at)->counts.writes});
      samples += (*at)->samples;
    }
    if (samples >= kSamplesMin)
      report.keys.push_back({Key(first->key, first->database), placement_.partition_of(first->hash), "",
                             rates_of(counts, report.window_ms)});
  }
}

}  // namespace atolldb::region
