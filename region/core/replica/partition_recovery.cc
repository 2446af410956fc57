// A partition saves its state in checkpoints, and recovers from a checkpoint and the log.

#include "crdt/base/canary.h"
#include "crdt/encoding/fields.h"
#include "region/core/replica/partition.h"

namespace atolldb::region {

namespace {
// Version 2 is written while a sync of only the differing leaves is staged. A reader of version 1 would
// mistake that sync for a full one.
constexpr uint8_t kStateVersionPlain = 1, kStateVersion = 2;

// This section says that a damaged row has ended a merge, which has left its keys incomplete.
constexpr uint64_t kAbandonedSection = UINT32_MAX;

struct PendingImage {
  Dot dot;
  Key key;
  crdt::Hlc stamp;
  BytesView delta;
  Epoch epoch;
  Verdict verdict = Verdict::none;
  Epoch judged;
  uint64_t at = 0;
  Bytes receipts;
  SharedBytes owner;  // This keeps `delta` alive until the checkpoint is encoded.
  void fields(auto& io) {
    io(dot, key, stamp, delta, epoch, verdict, judged, at);
    io.behind(!receipts.empty(), receipts);
  }
};

struct State {
  crdt::DotSet committed, confirmed;
  Epoch promised;
  crdt::Hlc stamp;
  uint64_t lost_epoch = 0;
  uint64_t ids_forgotten_ms = 0;
  uint64_t ids = 0;
  bool exchanging = false;  // If true, `sync` describes an incoming sync.
  StagedChunks::Image sync;
  Bytes data;
  Epoch entered;
  std::vector<PendingImage> pending;
  std::vector<std::pair<Key, crdt::DotSet>> journalled;  // only those that the backlog lacks (journalled.h)
  uint32_t learns_in = 0;
  Bytes idle_sums;
  Bytes equal;  // the Merkle tree leaves that the incoming sync leaves out
  crdt::DotSet applied_by_quorum;
  UpdateAges::Groups ages;
  // The item counts of large collections. An older version that changes rows writes the state without them.
  Bytes counts;
  Bytes receipts;  // a page of Receipts
  Bytes changes;   // the state of the ChangeIndex
  bool is_half_merged = false;
  uint64_t merged_section = 0, unmerged_parts = 0;  // See Replica::UnfinishedMerge.
  std::vector<uint64_t> sizes;  // Older programs skip these DatabaseSizes, and write the state without them.
  RemoteProgress::Covered covered;
  // Older programs skip these fields, too.
  crdt::LeafDigests::ScrubImage scrub;
  uint64_t measured_bytes = 0, largest_leaf_bytes = 0;  // See HeldRows::Size.
  bool has_scrub = false;                               // This is set for writing, and is not stored.
  crdt::DotSet dependent;                               // See Backlog::dependent.
  std::vector<MovedKey> moved_keys;
  crdt::DotSet unordered;
  void fields(auto& io) {
    io(committed, confirmed, promised, stamp, lost_epoch, ids_forgotten_ms, ids, exchanging, sync.clock,
       sync.staged, sync.merged, sync.complete, data);
    const bool with_dependent = !moved_keys.empty() || !dependent.empty(),
               with_scrub = has_scrub || with_dependent;
    const bool has_covered = with_scrub || !covered.empty(), has_sizes = has_covered || !sizes.empty();
    const bool has_merge = is_half_merged || has_sizes, has_changes = has_merge || !changes.empty(),
               has_receipts = has_changes || !receipts.empty();
    const bool counted = has_receipts || !counts.empty(), aged = counted || !ages.empty();
    const bool applied = aged || !applied_by_quorum.empty(), differs = applied || !equal.empty();
    const bool idle = differs || !idle_sums.empty(), learns = idle || learns_in > 0,
               with_journalled = learns || !journalled.empty();
    io.behind(entered.number != 0 || !pending.empty() || with_journalled, entered);
    io.behind(!pending.empty() || with_journalled, pending);
    io.behind(with_journalled, journalled);
    io.behind(learns, learns_in);
    io.behind(idle, idle_sums);
    io.behind(differs, equal, sync.difference.had);
    io.behind(applied, applied_by_quorum);
    io.behind(aged, ages);
    io.behind(counted, counts);
    io.behind(has_receipts, receipts);
    io.behind(has_changes, changes);
    io.behind(has_merge, is_half_merged, merged_section, unmerged_parts);
    io.behind(has_sizes, sizes);
    io.behind(has_covered, covered);
    io.behind(with_scrub, scrub, measured_bytes, largest_leaf_bytes);
    io.behind(with_dependent, dependent);
    io.behind(!moved_keys.empty(), moved_keys, unordered);
  }
};

Bytes encode_partition_state(State state, const crdt::Replica::Snapshot& replica,
                             const Receipts::Page& receipts) {
  state.data = replica.encode();
  state.idle_sums = replica.digests.encode_idle_sums();
  state.receipts = receipts.encode();
  constexpr size_t kBesideDataBytesUsual = 256;
  size_t bytes = state.data.size() + state.receipts.size() + state.counts.size() + kBesideDataBytesUsual;
  // The margin spares a large pending write a further copy.
  for (const PendingImage& write : state.pending) bytes += write.delta.size() + write.delta.size() / 8;
  Bytes out;
  out.reserve(bytes);
  crdt::encode_typed(state.equal.empty() ? kStateVersionPlain : kStateVersion, state, out);
  return out;
}

storage::Outbox::Entry image_of(const Dot& dot, const DeltaRecord& record, storage::LogPosition at) {
  const size_t receipt_bytes = Receipts::are_in(record.request_id) ? record.request_id.size() : 0;
  return {dot, at, static_cast<uint32_t>(record.delta.size() + receipt_bytes),
          record.verdict != Verdict::none, 0};
}

// Returns whether this replica has the update, and another replica or region may lack it.
bool is_still_needed(const Partition& partition, const Dot& dot) {
  return (partition.data().clock().contains(dot) || partition.conditional.waits(dot)) &&
         !partition.backlog.confirmed().contains(dot);
}
}  // namespace

Status Partition::replay(const DeltaRecord& record, storage::LogPosition at) {
  auto delta = crdt::decode_update(record.delta);
  if (!delta) return delta.error();
  follow_epoch(record.epoch, *delta);
  const bool fresh = record.verdict == Verdict::none && is_fresh(delta->dot(), record.epoch, record.stamp);
  note_logged_stamp(record.stamp);
  if (data_.clock().covers(delta->dots)) return ok();
  if (canary("dot_forgotten") && delta->dot().counter % 8 == 0) return ok();
  const Dot dot = delta->dot();
  note_move(*delta, record.delta, record.stamp);
  if (is_pending(record.verdict, record.judged)) {
    keep(dot, {delta->key, record.stamp, SharedBytes::copy_of(record.delta), record.epoch, record.verdict,
               record.judged, at, true, Bytes(record.request_id), delta->more_keys()});
  } else {
    if (const auto held = conditional.find(dot); held != conditional.end()) conditional.remove(held);
    storage::Batch batch;
    apply(*delta, record.stamp, Receipts::kept_of(record.request_id, record.verdict), fresh, batch,
          delta->omitted > 0 ? record.delta : BytesView());
    if (Status stored = commit_replayed_merge(std::move(batch)); !stored) return stored;
  }
  if (!backlog.confirmed().contains(dot)) backlog.add(image_of(dot, record, at));
  backlog.note_prerequisites(dot, record.delta);
  return ok();
}

Status Partition::replay(const VerdictRecord& record, storage::LogPosition at) {
  const auto held = conditional.find(record.dot);
  if (held == conditional.end()) {
    conditional.note_carried_out(record.dot, at);
    return ok();
  }
  const auto delta = crdt::decode_update(held->second.delta);
  ensure(delta.has_value(), "what waits for its verdict was decoded before");
  storage::Batch batch;
  if (take_effect(held, *delta, batch, delta->omitted > 0 ? BytesView(held->second.delta) : BytesView()))
    conditional.note_carried_out(record.dot, at);
  return commit_replayed_merge(std::move(batch));
}

Status Partition::remember(const DeltaRecord& record, storage::LogPosition at) {
  auto delta = crdt::decode_update(record.delta);
  if (!delta) return delta.error();
  const Dot dot = delta->dot();
  if (!is_still_needed(*this, dot)) return ok();
  backlog.add(image_of(dot, record, at));
  enter_again(dot, delta->key, record.stamp, delta->more_keys());
  if (data_.clock().contains(dot)) backlog.note_journalled(*delta);
  return ok();
}

// Restores an update as uncommitted. Unless the latest coordinator made the update, that coordinator may lack
// it and write a conflicting value, so the key is watched for conflicts.
void Partition::enter_again(const Dot& dot, KeyView key, crdt::Hlc stamp, std::span<const Key> more_keys) {
  commits.enter(dot, key, stamp, more_keys);
  if (epochs.entered().made(dot)) return;
  conflicts.expect(key);
  for (const Key& one : more_keys) conflicts.expect(one);
}

Status Partition::remember(const OutboxImage& image) {
  const bool whole = storage::unpack_entries(image.entries, [this](const storage::OutboxEntry& entry) {
    if (is_still_needed(*this, entry.dot)) backlog.add(entry);
  });
  if (!whole)
    return {Errc::corrupt, "the index of the log, partition " + std::to_string(raw(id)) +
                               ": found bytes that are no entries of a backlog"};
  for (const auto& [dot, entered_with, key, more_keys] : image.uncommitted)
    if (is_still_needed(*this, dot)) enter_again(dot, key, entered_with, more_keys);
  for (const auto& [dot, key] : image.journalled)
    if (is_still_needed(*this, dot)) backlog.journalled.note(key, dot, {}, backlog.dots());
  conditional.restore_carried_out(image.carried_out);
  return ok();
}

OutboxImage Partition::outbox_image(storage::LogRange range) const {
  OutboxImage image{id, {}, {}, {}, {}};
  std::multimap<Dot, KeyView> journalled;
  for (const auto& one : backlog.journalled.all())
    one.second.each([&](const Dot& dot) {
      journalled.emplace(dot, one.first);
      return true;
    });
  image.carried_out = conditional.carried_out_in(range);
  storage::EntryPacker packer(image.entries);
  for (uint64_t s = backlog.first_from(range.begin); s < backlog.end(); ++s) {
    const auto entry = backlog.at(s);
    if (entry.at >= range.end) break;
    if (backlog.confirmed().contains(entry.dot)) continue;
    packer.add(entry);
    for (auto [known, end] = journalled.equal_range(entry.dot); known != end; ++known)
      image.journalled.push_back({entry.dot, Key(known->second)});
    if (commits.committed().contains(entry.dot)) continue;
    const auto known = commits.uncommitted().find(entry.dot);
    if (known == commits.uncommitted().end()) continue;
    image.uncommitted.push_back({entry.dot, known->second.stamp, known->second.of_key->key()});
    for (const auto& of_key : known->second.of_more_keys)
      image.uncommitted.back().more_keys.push_back(of_key->key());
  }
  return image;
}

bool Partition::dirty() const {
  return dirty_ || commits.has_changed || request_ids.has_changed || staging.has_changed ||
         changes.has_changed;
}

void Partition::note_checkpoint(const std::optional<storage::LogRange>& imaged) {
  dirty_ = commits.has_changed = request_ids.has_changed = staging.has_changed = changes.has_changed = false;
  if (imaged) conditional.forget_places_before(imaged->end);
}

RemoteProgress::Covered Partition::lasting_watermarks() const {
  if (!node_.compatibility.allows(Feature::node_watermarks)) return {};
  return {remote.covered().begin(), remote.covered().end()};
}

storage::MetaEncoder Partition::snapshot_state() const {
  State state;
  state.committed = commits.committed();
  state.confirmed = backlog.confirmed();
  state.applied_by_quorum = commits.applied_by_quorum();
  state.promised = promised();
  state.stamp = stamp_;
  state.lost_epoch = request_ids.lost_epoch();
  state.ids_forgotten_ms = request_ids.forgotten_ms();
  state.ids = request_ids.count();
  state.changes = changes.encode_state();
  state.exchanging = staging.any();
  state.sync = staging.image();
  state.entered = epochs.entered();
  state.learns_in = learns_in_;
  const crdt::Replica::UnfinishedMerge merge = data_.unfinished_merge();
  state.is_half_merged = (!merge.update.empty() && checkpoints_respect_merges()) || has_abandoned_merge_;
  state.merged_section = has_abandoned_merge_ ? kAbandonedSection : merge.section;
  state.unmerged_parts = merge.left;
  state.sizes = data_.digests().sizes().image();
  state.covered = lasting_watermarks();
  state.has_scrub = data_.digest() != crdt::Digest() && !held_.damaged.contains(id);
  state.scrub = data_.digests().scrub_image();
  if (const auto size = held_.sizes.find(id); size != held_.sizes.end()) {
    state.measured_bytes = size->second.bytes;
    state.largest_leaf_bytes = size->second.largest_leaf_bytes;
  }
  state.ages = backlog.ages.groups();
  if (!backlog.confirmed().covers(backlog.dependent)) state.dependent = backlog.dependent;
  state.moved_keys = moved_keys();
  state.unordered = unordered_;
  if (!held_.damaged.contains(id)) state.counts = data_.counts().encode();
  if (!staging.difference().had.empty()) state.equal = crdt::to_bytes(staging.difference().equal);
  for (const auto& [dot, p] : conditional.pending())
    state.pending.push_back(
        {dot, p.key, p.stamp, p.delta, p.epoch, p.verdict, p.judged, p.at.value, p.receipts, p.delta});
  for (const auto& [key, dots] : backlog.journalled.all()) {
    if (backlog.dots().covers(dots)) continue;  // The backlog covers nearly every key.
    if (crdt::DotSet rest = minus(minus(dots, backlog.dots()), backlog.confirmed()); !rest.empty())
      state.journalled.emplace_back(key, std::move(rest));
  }
  return [rest = std::move(state), replica = data_.snapshot(),
          page = request_ids.receipts.page_for_checkpoint()]() mutable {
    return encode_partition_state(std::move(rest), replica, page);
  };
}

Status Partition::restore(BytesView bytes, uint32_t start) {
  crdt::Reader reader(bytes);
  const size_t elements = reader.array();
  const uint64_t version = reader.uint(255);
  if (reader.ok() && (version < kStateVersionPlain || version > kStateVersion))
    return {Errc::version, "a partition's state has version " + std::to_string(version) +
                               "; this program reads 1 and " + std::to_string(kStateVersion)};
  State state;
  if (!crdt::decode_typed(reader, elements, state) || !reader.done()) return reader.error("partition state");
  if (auto restored = data_.restore(state.data); !restored) return restored;
  if (auto restored = data_.digests().restore_idle_sums(state.idle_sums); !restored) return restored;
  data_.digests().restore_sizes(state.sizes);
  data_.digests().restore_scrub(std::move(state.scrub));
  if (state.measured_bytes > 0) held_.sizes[id] = {state.measured_bytes, state.largest_leaf_bytes};
  if (auto restored = data_.restore_counts(state.counts); !restored) return restored;
  if (auto restored = changes.restore(state.changes); !restored) return restored;
  commits.restore(std::move(state.committed), std::move(state.applied_by_quorum));
  backlog.note_confirmed(state.confirmed);
  epochs.restore(state.promised, state.entered);
  stamp_ = logged_stamp_ = state.stamp;
  request_ids.restore(state.ids_forgotten_ms, state.ids);
  request_ids.note_regained(state.lost_epoch, state.ids_forgotten_ms);
  request_ids.receipts.adopt(state.receipts, {});
  state.sync.difference.equal = crdt::leaves_of(state.equal);
  if (state.exchanging) staging.restore(std::move(state.sync));
  data_.go_on_by(staging.difference());
  for (PendingImage& p : state.pending) {
    const auto outline = crdt::decode_outline(p.delta, 0);
    if (!outline) return outline.error();
    keep(p.dot, {std::move(p.key),
                 p.stamp,
                 SharedBytes::copy_of(p.delta),
                 p.epoch,
                 p.verdict,
                 p.judged,
                 {p.at},
                 true,
                 std::move(p.receipts),
                 outline->more_keys()});
  }
  for (const auto& [key, dots] : state.journalled) backlog.journalled.join(key, dots);
  learns_in_ = state.learns_in;
  remote.cover(state.covered);
  backlog.ages.restore(std::move(state.ages));
  backlog.dependent = std::move(state.dependent);
  restore_moves(state.moved_keys, std::move(state.unordered));
  if (!state.is_half_merged) end_watches();
  conflicts.restore(start);
  held_.fences.reload(id);
  if (held_.deadlines.reload(id)) data_.read_time().note_dated();
  note_checkpoint(std::nullopt);
  changes.configure(node_.topology);
  if (state.merged_section == kAbandonedSection) {
    has_abandoned_merge_ = true;
    if (!canary("abandoned_merge_is_forgotten")) held_.damaged.insert(id);
    return ok();
  }
  return state.is_half_merged ? resume_merge(state.merged_section, state.unmerged_parts) : ok();
}

}  // namespace atolldb::region
