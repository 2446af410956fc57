#include "region/core/commit/cache_room.h"

#include <algorithm>
#include <functional>
#include <string>

#include "crdt/base/canary.h"
#include "crdt/base/human_bytes.h"
#include "crdt/base/printable.h"
#include "crdt/deltas/packed_items.h"
#include "crdt/replica/key_state.h"
#include "region/request/request_own_keys.h"

namespace atolldb::region {

namespace {
// Beside its key and its values, a row has at most about this many bytes of names, dots and times.
constexpr uint64_t kRowOverheadBytes = 80;
// On average, one growing key is chosen for counting whenever this fraction of the limit has been written.
constexpr uint64_t kCountsBegunPerLimit = 128;
// A write measures this much of its key, so a count is complete long before the key has doubled.
constexpr uint64_t kMeasuredBytesMin = 64U << 10, kMeasuredBytesMax = 1U << 20, kMeasuredPerAddedByte = 16;

struct Growth {
  uint64_t bytes = 0;
  bool adds_items = false, clears = false;
};

uint64_t row_overhead(KeyView key) { return kRowOverheadBytes + std::min(key.size(), kShortKeyBytesMax); }

uint64_t added_bytes(KeyView key, const crdt::Part& part) {
  uint64_t bytes = 0;
  for (const crdt::Live& value : part.live)
    if (value.is_added() && !value.is_field_timer && part.name.tag != crdt::RowTag::journal)
      bytes += row_overhead(key) + part.subject.size() + value.value.size();
  return bytes;
}

// The first block stands for all blocks of the section, because unpacking them would take too long.
uint64_t packed_bytes(const crdt::Delta& update, size_t section) {
  const auto first = std::ranges::find(update.packed, section, &crdt::PackedItems::section);
  if (first == update.packed.end() || first->count == 0) return 0;
  const crdt::PackedView view{{section, first->count, first->context, first->provisional}, {}, first->bytes};
  uint64_t bytes = 0, items = 0;
  for (const crdt::Part& part : view.unpack(update.dot()).value_or(std::vector<crdt::Part>()))
    bytes += added_bytes(update.section(section).key, part);
  for (auto block = first; block != update.packed.end(); ++block)
    if (block->section == section) items += block->count;
  return bytes * items / first->count;
}

Growth growth_of(const crdt::Delta& update, size_t section) {
  const auto [key, parts] = update.section(section);
  Growth growth{packed_bytes(update, section)};
  if (section == 0)
    for (const BytesView member : update.more_elements) growth.bytes += row_overhead(key) + member.size();
  growth.adds_items = growth.bytes > 0;
  for (const crdt::Part& part : parts) {
    const uint64_t bytes = added_bytes(key, part);
    growth.bytes += bytes;
    growth.adds_items = growth.adds_items || (bytes > 0 && crdt::is_item(part.name.tag));
    growth.clears = growth.clears || part.name.tag == crdt::RowTag::header;
  }
  return growth;
}

int64_t counted_bytes(BytesView row_key, BytesView row) {
  return crdt::digest_of_row(row_key, crdt::name_in(row_key).tag, row).value_or(crdt::RowDigest()).bytes;
}

void continue_count(crdt::Rows& rows, crdt::KeySizes::Count& count, uint64_t bytes_max) {
  const Bytes end = crdt::key_end(count.prefix), from = std::exchange(count.next, end);
  uint64_t read = 0;
  const auto add = [&](BytesView row_key, BytesView row) {
    if (read >= bytes_max) {
      count.next = row_key;
      return false;
    }
    read += row_key.size() + row.size();
    count.bytes += counted_bytes(row_key, row);
    return true;
  };
  if (from != end) rows.walk(from, end, std::cref(add));
}

// Returns the key's size as far as it is known. Each write picks its key for counting with a chance that is
// proportional to its size, so a key is counted before it can become large.
uint64_t measure_key(const Term& term, KeyView key, uint64_t added, uint64_t limit) {
  crdt::Replica& data = term.partition.data();
  const KeyPlace place = data.place_of(key);
  const crdt::KeyBounds bounds(place, key);
  crdt::KeySizes& sizes = data.digests().key_sizes();
  crdt::KeySizes::Count* count = sizes.find(bounds.prefix());
  if (count == nullptr) {
    if (Prng(term.partition.stamp().value ^ place.hash).below(limit / kCountsBegunPerLimit + 1) >= added)
      return 0;
    count = &sizes.add(bounds.prefix());
  }
  continue_count(data.rows(), *count,
                 std::clamp(kMeasuredPerAddedByte * added, kMeasuredBytesMin, kMeasuredBytesMax));
  return static_cast<uint64_t>(std::max<int64_t>(count->bytes, 0));
}

// Returns how much of the key's `stored` bytes outlasts the update. Deleted and expired rows are on their way
// out.
uint64_t lasting_bytes(const Term& term, const crdt::SectionView& section, uint64_t stored) {
  crdt::Replica& data = term.partition.data();
  const crdt::KeyState state(data, section.key, crdt::KeyState::to_describe);
  const bool has_expired = state.type() == crdt::Type::none && state.altered();
  if (has_expired || data.sweeps().find(state.prefix()) != nullptr) return 0;
  Bytes row;
  for (const crdt::Part& part : section.parts)
    if (const Bytes row_key = crdt::row_key(state.prefix(), part.name); data.rows().get(row_key, row))
      stored -= std::min(stored, static_cast<uint64_t>(counted_bytes(row_key, row)));
  return stored;
}

Error out_of_memory(const Term& term, uint8_t database, const std::string& why) {
  ++term.work.counted.cache_refusals[database];
  term.work.caches.of_database[database].refused = term.now();
  return {cause::kOutOfMemory, "OOM command not allowed, because " + why +
                                   ", or enlarge the cache with `atoll topology database " +
                                   std::to_string(database) + " --cache SIZE`"};
}

bool is_full_of_spared_keys(const Term& term, uint8_t database) {
  return term.work.caches.of_database[database].is_stuck() && is_volatile_cache(term, database) &&
         !canary("spared_keys_outgrow_cache");
}

Status check_size(const Term& term, KeyView key, uint64_t bytes) {
  const uint8_t database = key.database();
  if (is_full_of_spared_keys(term, database))
    return out_of_memory(term, database,
                         "the cache is full, and evicts only keys with a TTL: delete keys, give them a TTL");
  const uint64_t limit = term.work.caches.of_database[database].key_bytes_max;
  if (bytes <= limit || canary("key_outgrows_cache")) return ok();
  return out_of_memory(term, database,
                       "the key '" + printable_name(key.bytes()) + "' would have " +
                           human_bytes(static_cast<double>(bytes)) + ", and a key of this cache may have " +
                           human_bytes(static_cast<double>(limit)) + ": store less in the key");
}
}  // namespace

bool is_never_evicted(KeyView key) {
  return is_own(key) || is_transfer_claim(key) || (has_record_shape(key) && has_random_record_id(key));
}

bool is_volatile_cache(const Term& term, uint8_t database) {
  return term.node.topology.spares_keys_without_ttl(database) && !canary("spared_key_is_evicted");
}

Status check_cache_room(const Term& term, const crdt::Delta& update) {
  const uint8_t database = update.key.database();
  if (term.node.topology.cache_bytes_max(database) == 0 || crdt::only_removes(update)) return ok();
  const uint64_t limit = term.work.caches.of_database[database].key_bytes_max;
  const uint64_t in_partition = term.partition.data().database_bytes(database).value_or(0);
  for (size_t i = 0; i <= update.more.size(); ++i) {
    const crdt::SectionView section = update.section(i);
    const Growth growth = growth_of(update, i);
    if (growth.bytes == 0 || is_never_evicted(section.key)) continue;
    uint64_t stored = 0;
    if (growth.adds_items && !growth.clears && in_partition + growth.bytes > limit / 2)
      stored = measure_key(term, section.key, growth.bytes, limit);
    if (stored + growth.bytes > limit) stored = lasting_bytes(term, section, stored);
    if (Status fits = check_size(term, section.key, stored + growth.bytes); !fits) return fits;
  }
  return ok();
}

bool may_lack_cache_room(const Term& term, KeyView key, size_t value_bytes) {
  const CachePool& pool = term.work.caches.of_database[key.database()];
  return pool.share > 0 &&
         (row_overhead(key) + value_bytes > pool.key_bytes_max ||
          is_full_of_spared_keys(term, key.database()) || term.now() < pool.refused + Duration::seconds(1));
}

}  // namespace atolldb::region
