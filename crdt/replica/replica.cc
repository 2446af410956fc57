#include "crdt/replica/replica.h"

#include <cstring>

#include "crdt/base/canary.h"
#include "crdt/encoding/codec.h"
#include "crdt/replica/replica_impl.h"

namespace atolldb::crdt {

namespace {

// Version, clock, leaves, waiting rows; of 2 the exchange that is received; of 3, which is written where
// there is something to say, the clears that are under way and what is ahead of the clock.
constexpr uint64_t kStateVersionOldest = 1, kStateVersionPlain = 2, kStateVersion = 3;
constexpr size_t kStateFields[] = {0, 4, 5, 7};
constexpr size_t kSweepFields = 4;  // prefix, what is cleared, cursor, once more
constexpr size_t kDigestBytes = 16;

// A checkpoint writes 65,536 digests in one event, so each is appended in one piece, as a MessagePack bin.
void write_digest(Writer& writer, const Digest& digest) {
  const uint64_t halves[] = {__builtin_bswap64(digest.high), __builtin_bswap64(digest.low)};
  char packed[2 + kDigestBytes] = {'\xc4', kDigestBytes};
  std::memcpy(packed + 2, halves, kDigestBytes);
  writer.raw({packed, sizeof packed});
}

Digest read_digest(Reader& reader) {
  const BytesView packed = reader.bin();
  Digest out;
  if (packed.size() != kDigestBytes) {
    reader.fail("a digest has 16 bytes");
    return out;
  }
  for (size_t i = 0; i < 8; ++i) {
    out.high = out.high << 8 | static_cast<uint8_t>(packed[i]);
    out.low = out.low << 8 | static_cast<uint8_t>(packed[8 + i]);
  }
  return out;
}

void read_leaves(Reader& reader, std::vector<Digest>& leaves) {
  const size_t fields = reader.array();
  if (fields % 2 != 0) reader.fail("a leaf has two fields");
  for (size_t i = 0, next = 0; i < fields && reader.ok(); i += 2) {
    const uint64_t leaf = reader.uint(kTreeLeaves - 1);
    if (leaf < next) reader.fail("leaves out of order");
    leaves[leaf] = read_digest(reader);
    if (leaves[leaf] == Digest{}) reader.fail("an empty leaf is left out");
    next = leaf + 1;
  }
}

void read_waiting(Reader& reader, PartitionId partition, WaitingRows& waiting) {
  const size_t fields = reader.array();
  if (fields % 2 != 0) reader.fail("a waiting row has two fields");
  Bytes previous;
  for (size_t i = 0; i < fields && reader.ok(); i += 2) {
    Bytes key(reader.bin());
    const auto parts = parse_row_key(key);
    if (!parts || parts->place.partition != partition) reader.fail("a waiting row of another partition");
    if (key <= previous) reader.fail("waiting rows out of order");
    waiting.wait(key, read_dot(reader));
    previous = std::move(key);
  }
}

}  // namespace

Replica::Replica(PartitionId partition, const Placement& placement, Rows& rows, size_t cleared_at_once_max)
    : partition_(partition),
      placement_(placement),
      rows_(rows),
      leaves_(kTreeLeaves),
      idle_(kTreeLeaves),
      cleared_at_once_max_(cleared_at_once_max) {}

Replica::Replica(Replica&&) noexcept = default;
Replica::~Replica() = default;

Digest Replica::digest() const { return root_; }
Digest Replica::leaf(uint32_t leaf) const { return leaves_.at(leaf); }

Bytes Replica::encode_state() const {
  Bytes out;
  Writer writer(out);
  const DotSet ahead = minus(ahead_, clock_);
  const bool plain = ahead.empty() && (sweeps_.empty() || canary(Canary::sweep_not_kept));
  const uint64_t version = plain ? kStateVersionPlain : kStateVersion;
  writer.array(kStateFields[version]);
  writer.uint(version);
  write(writer, clock_);
  size_t used = 0;
  for (const Digest& leaf : leaves_) used += leaf == Digest{} ? 0 : 1;
  constexpr size_t kLeafBytesMax = 4 + kDigestBytes, kRestBytesUsual = 16;
  out.reserve(out.size() + used * kLeafBytesMax + kRestBytesUsual);
  writer.array(2 * used);
  for (uint32_t i = 0; i < kTreeLeaves; ++i) {
    if (leaves_[i] == Digest{}) continue;
    writer.uint(i);
    write_digest(writer, leaves_[i]);
  }
  writer.array(2 * waiting_.rows().size());
  for (const auto& [key, dot] : waiting_.rows()) {
    writer.bin(key);
    write(writer, dot);
  }
  writer.array(pull_ ? 2 : 0);
  if (pull_) {
    write(writer, pull_->clock);
    writer.bin(pull_->cursor);
  }
  if (plain) return out;
  writer.array(kSweepFields * sweeps_.size());
  for (const auto& [prefix, sweep] : sweeps_) {
    writer.bin(prefix);
    write(writer, sweep.cleared);
    writer.bin(sweep.cursor);
    writer.uint(sweep.again ? 1 : 0);
  }
  write(writer, ahead);
  return out;
}

Sweeps Replica::read_sweeps(Reader& reader) const {
  Sweeps out;
  const size_t fields = reader.array();
  if (fields % kSweepFields != 0) reader.fail("a clear that is under way has 4 fields");
  for (size_t i = 0; i < fields && reader.ok(); i += kSweepFields) {
    Bytes prefix(reader.bin());
    const Bytes header = row_key(prefix, header_row());
    const auto parts = parse_row_key(header);
    if (!parts || parts->prefix != prefix || parts->place.partition != partition_)
      reader.fail("a clear of another partition");
    if (!out.empty() && prefix <= out.rbegin()->first) reader.fail("clears out of order");
    Sweep sweep;
    sweep.cleared = read_dot_set(reader);
    sweep.cursor = reader.bin();
    if (!sweep.cursor.empty() && !sweep.cursor.starts_with(prefix)) reader.fail("a clear of another key");
    sweep.again = reader.uint(1) == 1;
    if (reader.ok()) out.emplace(std::move(prefix), std::move(sweep));
  }
  return out;
}

std::optional<Replica::Pull> Replica::read_pull(Reader& reader) {
  const size_t fields = reader.array();
  if (fields == 0) return std::nullopt;
  if (fields != 2) reader.fail("an exchange that runs has 2 fields");
  DotSet clock = read_dot_set(reader);
  return Pull{std::move(clock), Bytes(reader.bin())};
}

Status Replica::restore(BytesView state) {
  Reader reader(state);
  const size_t fields = reader.array();
  const uint64_t version = reader.uint();
  if (reader.ok() && (version < kStateVersionOldest || version > kStateVersion))
    return {Errc::version, "replica state: version " + std::to_string(version) + ", expected 1 to 3"};
  if (reader.ok() && fields != kStateFields[version])
    reader.fail("a replica's state has 4, 5 or 7 fields, of version 1, 2 or 3");
  DotSet clock = read_dot_set(reader);
  std::vector<Digest> leaves(kTreeLeaves);
  read_leaves(reader, leaves);
  WaitingRows waiting;
  read_waiting(reader, partition_, waiting);
  std::optional<Pull> pull;
  if (version > kStateVersionOldest) pull = read_pull(reader);
  Sweeps sweeps;
  DotSet ahead;
  if (version == kStateVersion) {
    sweeps = read_sweeps(reader);
    ahead = read_dot_set(reader);
  }
  if (!reader.done()) return reader.error("replica state");
  reset();
  clock_ = std::move(clock);
  leaves_ = std::move(leaves);
  for (const Digest& leaf : leaves_) root_ += leaf;
  waiting_ = std::move(waiting);
  pull_ = std::move(pull);
  sweeps_ = std::move(sweeps);
  ahead_ = std::move(ahead);
  if (!ahead_.empty()) ahead_leaves_.set();
  ahead_unknown_ = pull_ && version != kStateVersion;
  idle_known_ = false;
  return ok();
}

Status Replica::restore_counts(BytesView bytes) {
  const Status restored = counts_.restore(*this, bytes);
  for (const Bytes& collection : counts_.at_least(NamedItems::kListedFrom))
    if (is_item_with_value(static_cast<RowTag>(collection.back()))) named_.begin(collection);
  return restored;
}

void Replica::reset() {
  clock_.clear();
  leaves_.assign(kTreeLeaves, Digest{});
  root_ = {};
  idle_.assign(kTreeLeaves, 0);
  idle_known_ = true;
  waiting_.clear();
  retired_.clear();
  stable_floors_.clear();
  scans_.clear();
  check_ = {};
  pull_.reset();
  remembered_.reset();
  time_.prefix.clear();
  counts_ = {};
  named_ = {};
  sort_indexes_ = {};
  steps_.reset();
  sweeps_.clear();
  live_names_ = 0;
  ahead_.clear();
  ahead_leaves_.reset();
  ahead_unknown_ = false;
}

Replica::At Replica::locate(KeyView key) const {
  const KeyPlace place = place_of(key);
  return {key, key_prefix(place, key), placement_.leaf_of(place.hash)};
}

// A row that is not stored is empty.
Row Replica::stored(BytesView prefix, const RowName& name) const {
  Bytes bytes;
  return rows_.get(row_key(prefix, name), bytes) ? decode_stored(name, bytes) : Row{};
}

// Visits the rows of the range that retain a context.
void Replica::walk_waiting(const Bytes& begin, const Bytes& end, const Rows::Visitor& visit) const {
  Bytes bytes;
  const auto& waiting = waiting_.rows();
  for (auto row = waiting.lower_bound(begin); row != waiting.end() && row->first < end; ++row)
    if (rows_.get(row->first, bytes) && !visit(row->first, bytes)) return;
}

}  // namespace atolldb::crdt
