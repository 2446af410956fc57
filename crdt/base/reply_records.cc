#include "crdt/base/reply_records.h"

#include <algorithm>
#include <bitset>

#include "crdt/base/big_endian.h"
#include "crdt/base/placement.h"
#include "crdt/base/transaction_records.h"

namespace atolldb {

namespace {
constexpr size_t kRecordMarkBytes = 6, kRecordMarkAt = kReplyRecordIdBytes - kRecordMarkBytes;

BytesView id_of_record(KeyView record) {
  return record.bytes().substr(kReplyRecordPrefix.size(), kReplyRecordIdBytes);
}

Bytes mark_of_record_id(BytesView id) {
  Bytes mark;
  append_big_endian(mark, siphash24({}, id.substr(0, kRecordMarkAt)));
  mark.resize(kRecordMarkBytes);
  return mark;
}

Bytes inverted(Bytes mark) {
  for (char& byte : mark) byte = static_cast<char>(~byte);
  return mark;
}
}  // namespace

bool has_record_mark(KeyView key) {
  const BytesView id = id_of_record(key);
  const Bytes mark = mark_of_record_id(id);
  return id.ends_with(mark) || id.ends_with(inverted(mark));
}

bool is_transaction_record(KeyView key) {
  return has_record_shape(key) && id_of_record(key).ends_with(inverted(mark_of_record_id(id_of_record(key))));
}

Key transaction_record_of(KeyView owner, BytesView transaction_id, uint8_t chunk) {
  static_assert(kTransactionIdBytes + 1 == kRecordMarkAt);
  const Bytes id = Bytes(transaction_id) + static_cast<char>(chunk);
  return unmarked_record_of(owner, id + inverted(mark_of_record_id(id)));
}

bool has_random_record_id(KeyView key) {
  const BytesView id = id_of_record(key);
  std::bitset<256> seen;
  for (const char byte : id) seen.set(static_cast<uint8_t>(byte));
  const auto is_ascii = [](char byte) { return static_cast<uint8_t>(byte) < 128; };
  return seen.count() > id.size() / 2 && !std::ranges::all_of(id, is_ascii);
}

Key unmarked_record_of(KeyView owner, BytesView id) {
  return {Bytes(kReplyRecordPrefix).append(id).append(owner.bytes()), owner.database()};
}

Key reply_record_of(KeyView owner, BytesView id) {
  return unmarked_record_of(owner, Bytes(id.substr(0, kRecordMarkAt)) + mark_of_record_id(id));
}

// Version 0.4 has no slots. With slots, an unmarked key can therefore always follow its owner, as in
// format 12.
KeyView Placement::anchor_of(KeyView key) const {
  if (has_record_mark(key)) key = owner_of_record(key);
  return by_slots && has_record_shape(key) ? owner_of_record(key) : key;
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
