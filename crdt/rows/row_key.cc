#include "crdt/rows/row_key.h"

#include <xxhash.h>

#include <algorithm>
#include <bit>
#include <cstring>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/encoding/codec.h"

namespace atolldb::crdt {

namespace {

constexpr size_t kBeforeKey = 2 + 8 + 2;
constexpr size_t kAfterKey = 1 + sizeof(RowId);
constexpr char kBehindAllTags = '\xff';

// The database and the key's size share the last two bytes.
std::array<char, kBeforeKey> before_key(const KeyPlace& place, size_t database, size_t key_size) {
  std::array<char, kBeforeKey> out;
  std::ranges::copy(key_head(place), out.begin());
  out[kBeforeKey - 2] = static_cast<char>(database << 4 | key_size >> 8);
  out[kBeforeKey - 1] = static_cast<char>(key_size);
  return out;
}

[[gnu::flatten]] Bytes with_behind(BytesView prefix, char last) {
  Bytes out;
  out.reserve(prefix.size() + 1);
  out.append(prefix);
  out.push_back(last);
  return out;
}

RowId id_of(const XXH128_hash_t& hash) {
  XXH128_canonical_t canonical;
  XXH128_canonicalFromHash(&canonical, hash);
  RowId id;
  static_assert(sizeof canonical.digest == sizeof(RowId));
  std::copy(std::begin(canonical.digest), std::end(canonical.digest), id.begin());
  return id;
}

}  // namespace

RowId hashed_id(BytesView item) { return id_of(XXH3_128bits(item.data(), item.size())); }

Bytes id_before(RowId id) {
  for (size_t i = id.size(); i-- > 0;)
    if (std::exchange(id[i], static_cast<char>(id[i] - 1)) != 0) return {id.data(), id.size()};
  return {};
}

uint16_t sample_bits(BytesView row_key) {
  const BytesView name = row_key.substr(row_key.size() - kAfterKey);
  const bool ends_with_hash = static_cast<RowTag>(name.front()) <= RowTag::item;
  return static_cast<uint16_t>(ends_with_hash ? read_big_endian(name.substr(kAfterKey - 2))
                                              : XXH3_64bits(name.data(), name.size()));
}

RowName journal_row(const Dot& loser) { return {RowTag::journal, padded_id(pack(loser))}; }

RowName journal_row(const Dot& loser, BytesView item) {
  const auto packed = pack(loser);
  const XXH64_hash_t seed = XXH3_64bits(packed.data(), packed.size());
  return {RowTag::journal, id_of(XXH3_128bits_withSeed(item.data(), item.size(), seed))};
}

Actor actor_of(const RowName& total) { return unpack_actor({total.id.data(), kActorBytes}); }

std::array<char, 10> key_head(const KeyPlace& place) {
  const uint16_t partition = std::byteswap(raw(place.partition));
  const uint64_t hash = std::byteswap(place.hash);
  std::array<char, 10> out;
  std::memcpy(out.data(), &partition, sizeof partition);
  std::memcpy(out.data() + sizeof partition, &hash, sizeof hash);
  return out;
}

// Unlike with XXH3, no way is known to construct collisions of SipHash, which would bypass rights by prefix.
Bytes fingerprint_of(uint64_t hash, KeyView key) {
  Bytes out;
  append_big_endian(out, key.size(), 4);
  append_big_endian(out, siphash24({hash, key.size()}, key.bytes()));
  return out;
}

size_t size_in_fingerprint(BytesView fingerprint) { return read_big_endian(fingerprint.substr(0, 4)); }

KeyView key_in(BytesView prefix) {
  return {prefix.substr(kBeforeKey), static_cast<uint8_t>(static_cast<uint8_t>(prefix[kBeforeKey - 2]) >> 4)};
}

Bytes long_key_prefix(const KeyPlace& place, KeyView fingerprint) {
  Bytes out(before_key(place, fingerprint.database(), kLongKeyMark).data(), kBeforeKey);
  return out.append(fingerprint.bytes());
}

KeyBounds::KeyBounds(const KeyPlace& place, KeyView key) {
  static_assert(kBeforeKey + kShortKeyBytesMax < sizeof bytes_);
  if (is_long(key)) {
    size_ = key_prefix(place, key).copy(bytes_.data(), bytes_.size() - 1);
  } else {
    std::ranges::copy(before_key(place, key.database(), key.size()), bytes_.begin());
    size_ = kBeforeKey + key.bytes().copy(&bytes_[kBeforeKey], key.size());
  }
  bytes_[size_] = kBehindAllTags;
}

[[gnu::flatten]] Bytes key_prefix(const KeyPlace& place, KeyView key) {
  Bytes out;
  if (is_long(key)) {
    out = long_key_prefix(place, {fingerprint_of(place.hash, key), key.database()});
    return out;
  }
  out.reserve(kBeforeKey + key.size() + kAfterKey + 2);  // a row key and the store's chunk number fit as well
  out.append(before_key(place, key.database(), key.size()).data(), kBeforeKey);
  out.append(key.bytes());
  return out;
}

Bytes key_end(BytesView prefix) { return with_behind(prefix, kBehindAllTags); }

Bytes tag_begin(BytesView prefix, RowTag tag) { return with_behind(prefix, static_cast<char>(tag)); }

Bytes tag_end(BytesView prefix, RowTag tag) {
  if (tag == kLastRowTag) return key_end(prefix);
  return with_behind(prefix, static_cast<char>(static_cast<uint8_t>(tag) + 1));
}

Bytes items_begin(BytesView prefix) { return tag_begin(prefix, kCollections.front().tag); }

[[gnu::flatten]] Bytes row_key(BytesView prefix, const RowName& name) {
  Bytes out;
  out.reserve(prefix.size() + kAfterKey + 2);
  out.append(prefix);
  out.push_back(static_cast<char>(name.tag));
  out.append(name.id.data(), name.id.size());
  return out;
}

Bytes partition_begin(PartitionId partition) {
  Bytes out;
  append_big_endian(out, raw(partition), 2);
  return out;
}

PartitionId partition_of(BytesView row_key) {
  ensure(row_key.size() >= 2, "row keys begin with their partition");
  return PartitionId{static_cast<uint16_t>(read_big_endian(row_key.substr(0, 2)))};
}

// No row's database and length begin with 0xff.
Bytes partition_end(PartitionId partition) {
  return partition_begin(partition).append(kBeforeKey - 2, '\xff');
}

Bytes indexes_end(PartitionId partition) { return partition_end(partition) + '\2'; }

Bytes name_place(BytesView place) {
  return (partition_end(partition_of(place)) + '\1').append(place.substr(2));
}

std::optional<Bytes> prefix_named_at(BytesView store_key) {
  constexpr size_t kNamePlaceBytes = kBeforeKey + 1 + kBeforeKey - 2 + kFingerprintBytes;
  if (store_key.size() != kNamePlaceBytes || !is_index_node(store_key) || store_key[kBeforeKey] != '\1')
    return std::nullopt;
  return Bytes(store_key.substr(0, 2)).append(store_key.substr(kBeforeKey + 1));
}

Bytes index_place(BytesView place) {
  return (partition_end(partition_of(place)) + '\0').append(place.substr(2, sizeof(uint64_t)));
}

bool is_index_node(BytesView store_key) {
  return store_key.size() > kBeforeKey && store_key[kBeforeKey - 2] == '\xff';
}

// The lowest hash that Placement::leaf_of() puts there.
Bytes leaf_begin(const Placement& placement, PartitionId partition, uint32_t leaf) {
  static_assert(kTreeLeaves == 256);
  const Uint128 place = static_cast<Uint128>(raw(partition)) << 64 | static_cast<Uint128>(leaf) << 56;
  Bytes out = partition_begin(partition);
  append_big_endian(out, static_cast<uint64_t>((place + placement.partitions - 1) / placement.partitions), 8);
  return out;
}

[[gnu::flatten]] std::optional<RowKeyParts> parse_row_key(BytesView row_key) {
  std::optional<RowKeyParts> out;  // made in place: walks parse every row's key
  if (row_key.size() < kBeforeKey + kAfterKey) return out;
  const uint64_t database_and_size = read_big_endian(row_key.substr(10, 2));
  const size_t key_size = key_size_of(database_and_size), prefix_size = kBeforeKey + key_size;
  if (key_size > kShortKeyBytesMax || row_key.size() != prefix_size + kAfterKey) return out;
  const auto tag = static_cast<uint8_t>(row_key[prefix_size]);
  if (!is_row_tag(tag)) return out;
  RowKeyParts& parts = out.emplace();
  parts.place = {partition_of(row_key), read_big_endian(row_key.substr(2, 8))};
  parts.prefix = row_key.substr(0, prefix_size);
  parts.key = {row_key.substr(kBeforeKey, key_size), static_cast<uint8_t>(database_and_size >> 12)};
  parts.name.tag = RowTag{tag};
  std::memcpy(parts.name.id.data(), row_key.data() + prefix_size + 1, sizeof(RowId));
  return out;
}

RowName name_in(BytesView row_key) {
  ensure(row_key.size() >= kBeforeKey + kAfterKey, "the store holds row keys");
  const char* tag = row_key.data() + row_key.size() - kAfterKey;
  RowName name{static_cast<RowTag>(*tag), {}};
  std::memcpy(name.id.data(), tag + 1, sizeof(RowId));
  return name;
}

}  // namespace atolldb::crdt
