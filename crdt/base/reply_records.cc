#include "crdt/base/reply_records.h"

#include <algorithm>
#include <bitset>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/base/placement.h"
#include "crdt/base/transaction_records.h"

namespace atolldb {

namespace {
constexpr size_t kRecordMarkBytes = 6, kRecordMarkAt = kReplyRecordIdBytes - kRecordMarkBytes;
constexpr size_t kRecordMarkBits = 8 * kRecordMarkBytes;
constexpr uint64_t kAllBitsOfMark = (uint64_t{1} << kRecordMarkBits) - 1;

BytesView id_of_record(KeyView record) {
  return record.bytes().substr(kReplyRecordPrefix.size(), kReplyRecordIdBytes);
}

// A mark consists of the highest bytes of this hash, or of the inverted hash.
uint64_t hash_of_record_id(BytesView id) { return siphash24({}, id.substr(0, kRecordMarkAt)); }

Bytes marked_id(BytesView id, uint64_t hash) {
  Bytes marked(id.substr(0, kRecordMarkAt));
  append_big_endian(marked, hash);
  marked.resize(kReplyRecordIdBytes);
  return marked;
}

// Returns the bits in which the key's mark differs from the mark of a reply record.
uint64_t flipped_bits_of_mark(KeyView key) {
  const BytesView id = id_of_record(key);
  const uint64_t mark = read_big_endian(id.substr(kReplyRecordIdBytes - sizeof(uint64_t)));
  return (mark ^ (hash_of_record_id(id) >> (64 - kRecordMarkBits))) & kAllBitsOfMark;
}
}  // namespace

bool has_record_mark(KeyView key) {
  const uint64_t flipped = flipped_bits_of_mark(key);
  return flipped == 0 || flipped == kAllBitsOfMark;
}

bool is_transaction_record(KeyView key) {
  return has_record_shape(key) && flipped_bits_of_mark(key) == kAllBitsOfMark;
}

Key transaction_record_of(KeyView owner, BytesView transaction_id, uint8_t chunk) {
  static_assert(kTransactionIdBytes + 1 == kRecordMarkAt);
  const Bytes id = Bytes(transaction_id) + static_cast<char>(chunk);
  return unmarked_record_of(owner, marked_id(id, ~hash_of_record_id(id)));
}

bool has_random_record_id(KeyView key) {
  const BytesView id = id_of_record(key);
  std::bitset<256> seen;
  for (const char byte : id) seen.set(static_cast<uint8_t>(byte));
  const auto is_ascii = [](char byte) { return static_cast<uint8_t>(byte) < 128; };
  return seen.count() > id.size() / 2 && !std::ranges::all_of(id, is_ascii);
}

Key unmarked_record_of(KeyView owner, BytesView id) {
  Bytes name;
  name.reserve(kReplyRecordHeadBytes + owner.size());
  name.append(kReplyRecordPrefix).append(id).append(owner.bytes());
  return {std::move(name), owner.database()};
}

Key reply_record_of(KeyView owner, BytesView id) {
  return unmarked_record_of(owner, marked_id(id, hash_of_record_id(id)));
}

// Version 0.4 has no slots. With slots, an unmarked key can therefore always follow its owner, as in
// format 12.
KeyView Placement::anchor_of(KeyView key) const {
  const KeyView owner = owner_of_record(key);
  if (!by_slots) return has_record_mark(key) ? owner : key;
  return has_record_shape(owner) && has_record_mark(key) ? owner_of_record(owner) : owner;
}

KeyPlace Placement::place_record_shaped(KeyView key, std::optional<PartitionId> holder) const {
  const uint64_t hash = siphash24(seed, key.bytes());
  // The reply records of one key spread over all leaves of that key's partition.
  const uint64_t hashes = is_transaction_record(key) ? kTransactionRecordHashes : UINT64_MAX / partitions;
  const auto as_record_in = [&](PartitionId partition) {
    return KeyPlace{partition, first_hash(raw(partition)) + hash % hashes};
  };
  if (by_slots) return as_record_in(partition_by_slots(anchor_of(key)));
  const PartitionId own = partition_of(hash),
                    owners = partition_of(siphash24(seed, owner_of_record(key).bytes()));
  // The partition tells an unmarked record from a user's key. If both would lie in one partition, the id
  // does.
  const bool is_record =
      has_record_mark(key) || (own == owners ? has_random_record_id(key) : holder == owners);
  return is_record ? as_record_in(owners) : KeyPlace{own, hash};
}

}  // namespace atolldb
