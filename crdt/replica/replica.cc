#include "crdt/replica/replica.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/encoding/codec.h"
#include "crdt/replica/expiry_rules.h"
#include "crdt/replica/key_state.h"
#include "crdt/rows/field_ttls.h"

namespace atolldb::crdt {

namespace {

// The encoded state holds its version, the version vector, the leaf digests and the WaitingRows. Version 2
// adds the incoming sync. Version 3 adds the Sweeps and AheadDots, and is written only if there are any.
// Version 4 adds the erasures of sweeps and the PartitionFences, and is written only after a fence.
constexpr uint64_t kStateVersionOldest = 1, kStateVersionPlain = 2, kStateVersionSweeps = 3,
                   kStateVersion = 4;
constexpr size_t kStateFields[] = {0, 4, 5, 7, 9};
constexpr size_t kRowOfHeadsBytesMax = 16U << 10;  // A larger string row has a whole value.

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
      cleared_at_once_max_(cleared_at_once_max),
      digests_(partition, placement) {}

Replica::Replica(Replica&&) noexcept = default;
Replica::~Replica() = default;

Bytes Replica::Snapshot::encode() const {
  Bytes out = before_digests;
  Writer writer(out);
  digests.write(writer);
  writer.raw(after_digests);
  return out;
}

Replica::Snapshot Replica::snapshot() const {
  Snapshot out{{}, digests_.snapshot()};
  Writer head(out.before_digests), writer(out.after_digests);
  const DotSet ahead = ahead_.dots(clock_);
  const bool plain = fences_.empty() && ahead.empty() && (sweeps_.empty() || canary("sweep_not_kept"));
  const uint64_t version = plain ? kStateVersionPlain : fences_.empty() ? kStateVersionSweeps : kStateVersion;
  head.array(kStateFields[version]);
  head.uint(version);
  write(head, clock_);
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
  sweeps_.write(writer);
  write(writer, ahead);
  if (version != kStateVersion) return out;
  sweeps_.write_erased(writer);
  fences_.write(writer);
  return out;
}

Status Replica::restore(BytesView state) {
  Reader reader(state);
  const size_t fields = reader.array();
  const uint64_t version = reader.uint();
  if (reader.ok() && (version < kStateVersionOldest || version > kStateVersion))
    return {Errc::version, "replica state: version " + std::to_string(version) + ", expected 1 to 4"};
  if (reader.ok() && fields != kStateFields[version])
    reader.fail("a replica's state has 4, 5, 7 or 9 fields, of version 1, 2, 3 or 4");
  DotSet clock = read_dot_set(reader);
  LeafDigests digests(partition_, placement_);
  digests.read(reader);
  WaitingRows waiting;
  read_waiting(reader, partition_, waiting);
  std::optional<Pull> pull;
  if (const size_t pull_fields = version > kStateVersionOldest ? reader.array() : 0; pull_fields != 0) {
    if (pull_fields != 2) reader.fail("an exchange that runs has 2 fields");
    pull = Pull{read_dot_set(reader), Bytes(reader.bin())};
  }
  Sweeps sweeps;
  DotSet ahead;
  if (version >= kStateVersionSweeps) {
    sweeps = Sweeps::read(reader, partition_);
    ahead = read_dot_set(reader);
  }
  PartitionFences fences;
  if (version == kStateVersion) {
    sweeps.read_erased(reader);
    fences = PartitionFences::read(reader);
  }
  if (!reader.done()) return reader.error("replica state");
  reset();
  clock_ = std::move(clock);
  digests_ = std::move(digests);
  waiting_ = std::move(waiting);
  pull_ = std::move(pull);
  sweeps_ = std::move(sweeps);
  ahead_ = AheadDots(std::move(ahead), pull_ && version < kStateVersionSweeps);
  if (!canary("checkpoint_without_fences")) fences_ = std::move(fences);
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
  digests_ = LeafDigests(partition_, placement_);
  waiting_ = {};
  retired_.clear();
  stable_floors_.clear();
  scans_.end_all();
  pull_.reset();
  remembered_.reset();
  time_.forget_key();
  counts_ = {};
  named_ = {};
  sort_indexes_ = {};
  steps_.reset();
  sweeps_ = {};
  fences_ = {};
  passed_fences_.clear();
  ahead_ = {};
}

// Gives a new replica the state that it needs to read one key of `base`.
void Replica::copy_for_key(const Replica& base, const Bytes& prefix) {
  is_copy_ = true;
  clock_ = base.clock_;
  pull_ = base.pull_;
  sweeps_ = base.sweeps_.of_key(prefix);
  time_.lay_over(base.time_);
  const auto& waiting = base.waiting_.rows();
  for (auto at = waiting.lower_bound(prefix); at != waiting.end() && at->first.starts_with(prefix); ++at)
    waiting_.wait(at->first, at->second);
}

void Replica::copy_for_reading(const Replica& base) {
  ensure(!base.is_half_merged(), "a snapshot is taken of whole updates");
  copy_for_key(base, partition_begin(partition_));
  sweeps_ = base.sweeps_;
  retired_ = base.retired_;
  origin_ = base.origin_;
  ensure(counts_.restore(*this, base.counts_.encode()).has_value(), "counts can be copied");
}

Replica::At Replica::locate(KeyView key) const {
  const KeyPlace place = place_of(key);
  return {key, key_prefix(place, key), placement_.leaf_of(place.hash)};
}

// -- Operations on keys of any type

Type Replica::type(KeyView key) const {
  if (!check_key(key)) return Type::none;
  if (dated()) return KeyState(*this, key, KeyState::to_describe).type();
  const KeyRows rows(*this, key);
  if (sweeps_.find(rows.prefix()) != nullptr) return KeyState(*this, key, KeyState::to_describe).type();
  Type out = Type::none;
  bool undecided = false;  // True if the walk stopped early, so that later rows may decide the type.
  bool may_have_head = false;
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    const RowTag tag = name_in(row_key).tag;
    if (tag != RowTag::journal && (is_summary(bytes) || holds_live(bytes))) out = key_type_of(tag);
    may_have_head =
        tag == RowTag::string && !is_summary(bytes) && is_dated(bytes) && bytes.size() <= kRowOfHeadsBytesMax;
    undecided = out == Type::none && (is_item(tag) || tag == RowTag::journal);
    return out == Type::none && !undecided;
  };
  rows_.walk_summaries(rows.prefix(), key_end(rows.prefix()), std::cref(visit));
  if (may_have_head) return KeyState(*this, key, KeyState::to_describe).type();
  if (!undecided) return out;
  for (const Collection& collection : kCollections)
    if (rows.has_items(collection.tag)) return key_type_of(collection.tag);
  return Type::none;
}

// SCAN and DBSIZE call this function while they walk over all keys. One row decides the type of most keys.
// Expired keys may far outnumber live keys, so this function avoids further reads for an expired key.
std::optional<Type> Replica::type_by(const RowKeyParts& row, BytesView bytes) {
  const RowTag tag = row.name.tag;
  if (tag == RowTag::header) return Type::none;
  if (tag == RowTag::journal || tag == RowTag::extent) return std::nullopt;  // There may be very many.
  Bytes buffer;
  if (const auto outline = tag == RowTag::string ? outline_of(bytes, buffer) : std::nullopt)
    bytes = outline->row;
  if (is_summary(bytes)) return std::nullopt;
  const bool timed = tag != RowTag::string && time_.has_cached_timers(row.prefix);
  if (is_item(tag) && (timed || sweeps_.find(row.prefix) != nullptr)) return std::nullopt;
  if (!timed && !is_dated(bytes)) return holds_live(bytes) ? key_type_of(tag) : Type::none;
  if (const uint64_t latest_ms = timed ? 0 : latest_deadline(bytes); latest_ms != 0) {
    if (latest_ms > time()) return key_type_of(tag);
    note_passed(latest_ms);
    return Type::none;
  }
  Row decoded = decode_stored(row.name, bytes);
  if (any_field_ttl(decoded.live)) return std::nullopt;  // Very many expired fields may follow.
  if (std::ranges::any_of(decoded.live, &Live::is_head)) return std::nullopt;  // A head needs its root.
  if (tag == RowTag::string) time_.enter_key(*this, row.prefix, decoded);
  time_.strip(*this, row.prefix, row.name, decoded);
  return decoded.live.empty() ? Type::none : key_type_of(tag);
}

void Replica::remember(KeyState&& key, PlainFields&& fields) {
  if (key.altered()) return remembered_.reset();
  remembered_ = std::make_unique<Remembered>();
  remembered_->prefix = std::move(key.prefix_);
  remembered_->item_rows = key.has_item_rows();
  remembered_->fields = std::move(fields);
  if (!key.has_item_rows()) remembered_->rows.reserve(4 + key.totals_.size());
  for (HeldRow* held : {&key.header_, &key.string_})
    if (held->present) remembered_->rows.push_back(std::move(*held));
  std::move(key.totals_.begin(), key.totals_.end(), std::back_inserter(remembered_->rows));
}

bool Replica::remove_ahead(KeyView key, const DotSet& seen) {
  if (!scans_.empty() || pull_ || steps_ || !seen.covers(clock_) || clock_.covers(seen)) return false;
  const KeyState state(*this, key, KeyState::to_read);
  if (!state.string().fences.empty() || is_fenced(key)) return false;
  Delta removal = state.remove_all({{}, 1});
  std::erase_if(removal.parts, is_delete_mark);
  const auto leaves_row = [](const Part& part) {
    return part.baseline || !part.baselines.empty() || !part.live.empty();
  };
  if (removal.any_part(leaves_row)) return false;
  const At at = locate(key);
  remembered_.reset();
  ahead_.expect(seen, at.leaf);
  merge_key(at, {clock_}, {{.name = header_row(), .context = 0}, {.name = string_row(), .context = 0}},
            nullptr);
  return true;
}

Result<Mutation> Replica::del(KeyView key, const Dot& dot, Hlc) {
  if (Status checked = check_key(key); !checked) return checked.error();
  KeyState state(*this, key, KeyState::to_write);
  if (!state.holds_any_value()) return Mutation{};
  const bool exists = state.type() != Type::none;
  Mutation out{.delta = state.remove_value(dot), .count = exists ? 1 : 0, .is_change = exists};
  if (!state.clear_within_limit(dot, out.update())) return needs_portions();
  release_anchors(out.update());
  remember(std::move(state));
  return out;
}

}  // namespace atolldb::crdt
