#include "crdt/sync/leaf_digests.h"

#include <xxhash.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>

#include "crdt/base/big_endian.h"
#include "crdt/rows/long_keys.h"
#include "crdt/rows/row_type.h"
#include "crdt/rows/value_rows.h"

namespace atolldb::crdt {

namespace {

constexpr size_t kDigestBytes = 16;

constexpr size_t kPackedLeafBytesMax = 4 + kDigestBytes;

// Writes the leaf's number and digest as MessagePack, and returns their end. This bypasses Writer, because a
// checkpoint encodes 65,536 leaves.
char* pack_leaf(char* out, uint32_t leaf, const Digest& digest) {
  static_assert(kTreeLeaves <= 256);
  if (leaf >= 0x80) *out++ = '\xcc';
  *out++ = static_cast<char>(leaf);
  *out++ = '\xc4';
  *out++ = kDigestBytes;
  const uint64_t halves[] = {std::byteswap(digest.high), std::byteswap(digest.low)};
  std::memcpy(out, halves, kDigestBytes);
  return out + kDigestBytes;
}

Digest read_digest(Reader& reader) {
  const BytesView packed = reader.bin();
  if (packed.size() == kDigestBytes)
    return {read_big_endian(packed.substr(0, 8)), read_big_endian(packed.substr(8))};
  reader.fail("a digest has 16 bytes");
  return {};
}

// Returns a row's share of its leaf's checksum of unused baselines. `which` is the row's old_baselines().
uint64_t idle_sum(BytesView row_key, uint64_t which) {
  return which == 0 ? 0 : XXH3_64bits_withSeed(row_key.data(), row_key.size(), which);
}

// Empty replicas and drafts share these zeros, and allocate nothing.
template <typename T>
SharedVector<T> zero_for_each_leaf() {
  thread_local const SharedVector<T> zeros{std::vector<T>(kTreeLeaves)};
  return zeros;
}

bool has_digested_row(Rows& rows, BytesView prefix) {
  bool found = false;
  rows.walk(prefix, key_end(prefix),
            [&found](BytesView, BytesView row) { return !(found = holds_live(row) || is_dated(row)); });
  return found;
}

}  // namespace

LeafDigests::LeafDigests(PartitionId partition, const Placement& placement)
    : partition_(partition),
      placement_(placement),
      leaves_(zero_for_each_leaf<Digest>()),
      idle_(zero_for_each_leaf<uint64_t>()) {}

uint32_t LeafDigests::leaf_at(BytesView position) const {
  uint64_t hash = 0;
  for (size_t i = 2; i < 10; ++i)
    hash = hash << 8 | (i < position.size() ? static_cast<uint8_t>(position[i]) : 0u);
  return placement_.leaf_of(hash);
}

Bytes LeafDigests::begin_of(uint32_t leaf) const {
  return leaf < kTreeLeaves ? leaf_begin(placement_, partition_, leaf) : partition_end(partition_);
}

void LeafDigests::set_leaf(uint32_t leaf, const Digest& digest) {
  root_ -= leaves_[leaf];
  root_ += leaves_.change(leaf) = digest;
}

void LeafDigests::account_idle(uint32_t leaf, BytesView row_key, uint64_t before, uint64_t after) {
  if (before == after || is_off() || (!idle_known_ && row_key > scrub_.at())) return;
  idle_.change(leaf) += idle_sum(row_key, after) - idle_sum(row_key, before);
}

void LeafDigests::count_idle(Rows& rows, uint32_t leaf) {
  idle_.change(leaf) = 0;
  const auto add = [&](BytesView key, BytesView bytes) {
    const uint64_t old = old_baselines(decode_stored(parse_row_key(key)->name, bytes));
    account_idle(leaf, key, 0, old);
    return true;
  };
  walk_leaf(rows, leaf, std::cref(add));
}

LeafDigests::Checked LeafDigests::check(Rows& rows, size_t rows_max, size_t bytes_max) {
  Checked out;
  size_t bytes_seen = 0;
  bool all = true;
  Bytes last = scrub_.at();
  std::vector<Bytes> long_keys;  // The first rows of these keys lie in this step.
  Bytes named;                   // the prefix of the latest long key whose name was found
  bool is_key_open = false;      // The key of `last` began in this step, and has shown no value yet.
  uint32_t last_leaf = 0;
  const auto count_key = [&](BytesView prefix) {
    is_key_open = false;
    if (const std::optional<uint8_t> counter = counter_of(rows, prefix)) keys_.note_scrubbed(*counter, 1);
  };
  if (!idle_known_ && last.empty()) idle_ = zero_for_each_leaf<uint64_t>();
  const auto show = [&](BytesView key, BytesView bytes) {
    if (out.rows == rows_max || bytes_seen >= bytes_max) return all = false;
    ++out.rows;
    bytes_seen += bytes.size();
    const std::optional<RowKeyParts> row = parse_row_key(key);
    ensure(row.has_value(), "the store holds row keys");
    const uint32_t leaf = placement_.leaf_of(row->place.hash);
    const std::optional<RowDigest> sized = digest_of_row(key, row->name.tag, bytes);
    if (!is_reply_record(row->key)) sizes_.note_scrubbed(row->key.database(), bytes_of(sized));
    if (!last.starts_with(row->prefix)) {
      is_key_open = true;
      if (is_of_long_key(key)) long_keys.emplace_back(row->prefix);
    }
    if (is_key_open && holds_value(row->name, bytes)) count_key(row->prefix);
    std::optional<Digest> digest = sized;
    if (is_of_long_key(key) && named != row->prefix) {
      if (const std::optional<Key> name = find_key(rows, row->prefix)) {
        named = row->prefix;
        bytes_seen += name->size();
      } else {
        digest = digest_without_name(key, digest);
      }
    }
    scrub_.show(leaf, digest, leaves());
    out.bytes += key.size() + bytes.size();
    last_leaf = leaf;
    if (row_type(row->name.tag).may_hold_old_baselines(bytes))
      if (const uint64_t old = old_baselines(decode_stored(row->name, bytes)); old != 0) {
        rows.note_old_baselines(key, old);
        if (!idle_known_) idle_.change(leaf) += idle_sum(key, old);
      }
    last = key;
    return true;
  };
  rows.walk(next_to_check(), partition_end(partition_), std::cref(show));
  for (const Bytes& prefix : long_keys)
    if (has_digested_row(rows, prefix)) sizes_.note_scrubbed(key_in(prefix).database(), name_bytes(prefix));
  if (is_key_open && !all)
    if (const BytesView prefix = parse_row_key(last)->prefix; has_value_row(rows, prefix)) count_key(prefix);
  scrubbed_bytes_.add(last_leaf, out.bytes);
  out.so_far = scrubbed_bytes_;
  scrub_.reach(std::move(last));
  if (all) scrub_.end(leaves());
  out.differing = scrub_.take_differing();
  out.all = all;
  if (!all) return out;
  scrub_ = {};
  sizes_.end_scrub();
  keys_.end_scrub();
  scrubbed_bytes_ = {};
  idle_known_ = true;
  return out;
}

Bytes LeafDigests::next_to_check() const {
  return scrub_.at().empty() ? partition_begin(partition_) : scrub_.at() + '\0';
}

void LeafDigests::Snapshot::write(Writer& writer) const {
  std::array<char, kTreeLeaves * kPackedLeafBytesMax> packed{};
  char* end = packed.data();
  size_t used = 0;
  uint32_t number = 0;
  for (const Digest& digest : leaves.all()) {
    if (digest != Digest{}) {
      end = pack_leaf(end, number, digest);
      ++used;
    }
    ++number;
  }
  writer.array(2 * used);
  writer.raw({packed.data(), static_cast<size_t>(end - packed.data())});
}

void LeafDigests::read(Reader& reader) {
  const size_t fields = reader.array();
  if (fields % 2 != 0) reader.fail("a leaf has two fields");
  for (size_t i = 0, next = 0; i < fields && reader.ok(); i += 2) {
    const uint64_t leaf = reader.uint(kTreeLeaves - 1);
    if (leaf < next) reader.fail("leaves out of order");
    leaves_.change(leaf) = read_digest(reader);
    if (leaves_[leaf] == Digest{}) reader.fail("an empty leaf is left out");
    next = leaf + 1;
  }
  for (const Digest& leaf : leaves()) root_ += leaf;
  idle_known_ = false;
  restore_sizes({});
  keys_.restore({}, root_ == Digest());
}

// Unknown idle sums are not stored, so the scrub has to compute them from the first row again.
LeafDigests::ScrubImage LeafDigests::scrub_image() const {
  ScrubImage out;
  out.checked_ms = checked_ms_;
  out.keys = keys_.image();
  if (out.keys.empty() && keys_.of(0)) out.keys.push_back(0);
  if (!idle_known_ || !has_begun_check()) return out;
  out.check = scrub_;
  out.scrubbed_sizes = sizes_.scrubbed_image();
  out.scrubbed_keys = keys_.scrubbed_image();
  out.bytes = scrubbed_bytes_;
  return out;
}

void LeafDigests::restore_scrub(ScrubImage&& image) {
  checked_ms_ = image.checked_ms;
  keys_.restore(image.keys, root_ == Digest());
  const std::optional<RowKeyParts> position = parse_row_key(image.check.at());
  if (!idle_known_ || !position || position->place.partition != partition_) return;
  scrub_ = std::move(image.check);
  sizes_.restore_scrubbed(image.scrubbed_sizes);
  keys_.restore_scrubbed(image.scrubbed_keys);
  scrubbed_bytes_ = image.bytes;
}

Bytes LeafDigests::Snapshot::encode_idle_sums() const {
  Bytes out;
  if (!idle.has_elements()) return out;
  Writer writer(out);
  const size_t used = kTreeLeaves - static_cast<size_t>(std::ranges::count(idle.all(), uint64_t{0}));
  writer.array(2 * used);
  if (used == 0) return out;
  for (uint32_t leaf = 0; leaf < kTreeLeaves; ++leaf) {
    if (idle[leaf] == 0) continue;
    writer.uint(leaf);
    writer.uint(idle[leaf]);
  }
  return out;
}

Status LeafDigests::restore_idle_sums(BytesView bytes) {
  if (bytes.empty()) return ok();
  Reader reader(bytes);
  LeafSums sums(kTreeLeaves);
  const size_t fields = reader.array();
  for (size_t i = 0; i < fields && reader.ok(); i += 2) {
    const uint64_t leaf = reader.uint(kTreeLeaves - 1);
    sums[leaf] = reader.uint();
  }
  if (!reader.done()) return reader.error("sums of idle baselines");
  idle_ = fields == 0 ? zero_for_each_leaf<uint64_t>() : SharedVector(std::move(sums));
  idle_known_ = true;
  return ok();
}

}  // namespace atolldb::crdt
