#include "region/core/replica/transaction_record.h"

#include <algorithm>
#include <utility>

#include "crdt/base/transaction_records.h"
#include "crdt/replica/key_rows.h"
#include "crdt/rows/long_keys.h"
#include "crdt/rows/row_key.h"
#include "region/core/replica/partition.h"
#include "region/request/versioned.h"

namespace atolldb::region {

namespace {

constexpr uint8_t kTransactionRecordVersion = 1;

Key key_of_chunk(KeyView record, size_t chunk) {
  return transaction_record_of(owner_of_record(record), transaction_id_in(record),
                               static_cast<uint8_t>(chunk));
}

// Gives the key's section this one part, and inserts that section in key order if the update lacks it.
void put_section(crdt::Delta& update, Key&& key, crdt::Part&& part) {
  crdt::Section section{std::move(key), {}};
  section.parts.push_back(std::move(part));
  if (section.key == update.key) {
    update.parts = std::move(section.parts);
    return;
  }
  auto place = std::ranges::lower_bound(update.more, section.key, KeyLess(), &crdt::Section::key);
  auto index = static_cast<size_t>(1 + (place - update.more.begin()));
  if (section.key < update.key) {
    std::swap(section.key, update.key);
    std::swap(section.parts, update.parts);
    index = 0;
  }
  update.more.insert(place, std::move(section));
  for (crdt::PackedItems& block : update.packed) block.section += block.section >= index ? 1 : 0;
}

}  // namespace

void add_record(crdt::Delta& update, KeyView key, const TransactionRecord& record, crdt::Hlc stamp) {
  const Bytes bytes = encode_versioned(kTransactionRecordVersion, record);
  for (size_t at = 0; at < bytes.size(); at += TransactionRecord::kChunkBytes) {
    crdt::Part part{.name = crdt::string_row()};
    part.live.push_back(
        {.dot = update.dot(), .hlc = stamp, .value = bytes.substr(at, TransactionRecord::kChunkBytes)});
    put_section(update, key_of_chunk(key, at / TransactionRecord::kChunkBytes), std::move(part));
  }
}

void add_removal_of_chunks(crdt::Delta& update, KeyView key, const Dot& record_dot, size_t first,
                           size_t end) {
  for (size_t chunk = first; chunk < end; ++chunk) {
    crdt::Part part{.name = crdt::string_row()};
    part.extra.insert(record_dot);
    put_section(update, key_of_chunk(key, chunk), std::move(part));
  }
}

crdt::Delta removal_of_record(KeyView key, const Dot& record_dot, size_t chunks, const Dot& dot) {
  crdt::Delta update{.key = Key(key)};
  update.dots.insert(dot);
  add_removal_of_chunks(update, key, record_dot, 0, chunks);
  return update;
}

std::optional<StoredRecord> read_record(const Partition& partition, KeyView key) {
  StoredRecord stored;
  Bytes bytes;
  for (; bytes.size() == stored.chunks * TransactionRecord::kChunkBytes; ++stored.chunks) {
    const Key chunk = key_of_chunk(key, stored.chunks);
    const crdt::Row row = crdt::KeyRows(partition.data(), chunk).stored(crdt::string_row());
    if (row.live.empty()) break;
    stored.dot = row.live.front().dot;
    bytes += row.live.front().value;
  }
  if (bytes.empty()) return std::nullopt;
  auto record =
      decode_versioned<TransactionRecord>(kTransactionRecordVersion, bytes, "a transaction's record");
  if (!record) return std::nullopt;
  stored.record = std::move(*record);
  return stored;
}

std::vector<Key> find_records(const NodeState& node, const Partition& partition) {
  const uint64_t first_hash = node.topology.placement.first_hash(raw(partition.id));
  const auto end = crdt::key_head({partition.id, first_hash + kTransactionRecordHashes});
  crdt::Rows& rows = partition.data().rows();
  std::vector<Bytes> prefixes;
  rows.walk_summaries(crdt::partition_begin(partition.id), {end.data(), end.size()},
                      [&prefixes](BytesView row_key, BytesView) {
                        const auto parts = crdt::parse_row_key(row_key);
                        if (parts && parts->name == crdt::string_row()) prefixes.emplace_back(parts->prefix);
                        return true;
                      });
  std::vector<Key> keys;
  for (const Bytes& prefix : prefixes) {
    std::optional<Key> key = crdt::find_key(rows, prefix);
    if (!key || !is_transaction_record(*key) || chunk_number_in(*key) != 0) continue;
    const std::optional<StoredRecord> stored = read_record(partition, *key);
    if (stored && (stored->record.region == node.region || !node.is_present(stored->record.region)))
      keys.push_back(std::move(*key));
  }
  return keys;
}

bool has_departed_records(const NodeState& node, const Partition& partition) {
  const auto is_departed = [&](const Key& key) {
    const std::optional<StoredRecord> stored = read_record(partition, key);
    return stored && stored->record.region != node.region;
  };
  return !node.revision.regions.empty() && std::ranges::any_of(find_records(node, partition), is_departed);
}

bool carries_own_record(const NodeState& node, const crdt::Delta& update) {
  return update.any_key([](const Key& key) { return has_record_shape(key) && is_transaction_record(key); }) &&
         node.region_of(update.dot().actor.node) == node.region;
}

}  // namespace atolldb::region
