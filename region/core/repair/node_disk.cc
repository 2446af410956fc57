#include "region/core/repair/node_disk.h"

#include <algorithm>

#include "crdt/base/big_endian.h"
#include "region/core/repair/hint_store.h"
#include "region/request/versioned.h"

namespace atolldb::region {

namespace {
constexpr uint8_t kNodeStateVersion = 1;
constexpr const char *kNodeKey = "n", *kFormsKey = "f", *kWeakStartKey = "w", *kEventFlagsKey = "k",
                     *kClocksKey = "t";

struct KnownPeer {
  NodeNumber node{};
  uint32_t start = 0, random = 0;
  uint64_t position = 0;
  uint32_t forgot = 0;
  void fields(auto& io) { io(node, start, random, position, forgot); }
};

struct NodeImage {
  uint32_t start = 0, random = 0;
  uint8_t standing = 0;
  crdt::Hlc hlc;
  std::vector<KnownPeer> known;
  topology::RegionPlacements placement;
  bool earlier_disk_may_return = false;
  HistoryGap gap;
  WriteLoss loss = WriteLoss::none;
  uint32_t logged_random = 0;  // This belongs to `start`, whereas `random` may be that of a joining process.
  GapsRecord history;
  void fields(auto& io) {
    io(start, random, standing, hlc, known);
    const bool has_loss = loss != WriteLoss::none || logged_random != 0 || !history.gaps.empty();
    const bool has_gap = gap != HistoryGap() || has_loss;
    io.behind(!placement.empty() || earlier_disk_may_return || has_gap, placement);
    io.behind(earlier_disk_may_return || has_gap, earlier_disk_may_return);
    io.behind(has_gap, gap.after, gap.before);
    io.behind(has_loss, loss, logged_random);
    io.behind(!history.gaps.empty(), history.gaps, history.ends);
  }
};

Bytes partition_key(PartitionId id) {
  Bytes key = "p";
  append_big_endian(key, raw(id), 2);
  return key;
}

Error would_move(const std::string& what) {
  return {Errc::refused,
          "the topology file would move partitions that nodes hold, and they cannot move: " + what +
              ". Nothing was changed: start this node with the file that it had. Addresses, "
              "ports and keys may differ from that"};
}
}  // namespace

Status NodeDisk::check_placement(const topology::RegionPlacements& kept) {
  if (node_.revision.number > 0) return ok();  // Ring changes may have moved the partitions.
  const topology::RegionPlacements& own = node_.configurations.own().placement;
  const std::string moved = topology::difference(own, topology::without_removed(kept, own));
  if (!moved.empty()) return would_move(moved);
  if (!kept.empty()) own_.logged.placement = kept;
  return ok();
}

// Returns the partitions with a stored state. A checkpoint stores the state of each partition of this node.
std::set<PartitionId> NodeDisk::kept_states() const {
  std::set<PartitionId> kept;
  journal_.store.walk_meta("p", "q", [&](BytesView key, BytesView) {
    if (key.size() == 3) kept.insert(PartitionId{static_cast<uint16_t>(read_big_endian(key.substr(1)))});
    return true;
  });
  return kept;
}

void NodeDisk::hold_kept() {
  for (const PartitionId id : kept_states())
    if (exists(id)) partitions_.hold(id);
}

Status NodeDisk::check_states() const {
  const std::set<PartitionId> kept = kept_states();
  size_t gone = kept.size(), come = partitions_.all().size();
  for (const PartitionId id : kept)
    if (partitions_.all().contains(id)) --gone, --come;
  if (gone == 0 && come == 0) return ok();
  return would_move("found that this node holds " + std::to_string(partitions_.all().size()) +
                    " partitions, expected the " + std::to_string(kept.size()) +
                    " that are in its data directory; " + std::to_string(gone) + " would go and " +
                    std::to_string(come) + " come");
}

// For a log that does not record its placement, checks that each partition's last coordinator is a replica.
Status NodeDisk::check_epochs() const {
  if (!own_.logged.placement.empty() || node_.revision.number > 0) return ok();
  for (const auto& [id, partition] : partitions_.all()) {
    const Epoch& epoch = partition->promised();
    if (epoch.number > 0 && !partition->members().has(epoch.node))
      return would_move("found partition " + std::to_string(raw(id)) + " without node number " +
                        std::to_string(raw(epoch.node)) + ", expected it there, for it coordinated that one");
  }
  return ok();
}

Status NodeDisk::recover() {
  // Older programs cannot join a cluster with slots, so its topology stands for a logged agreement.
  if (const uint32_t first = format_implied_by(node_.topology); first != 0) {
    if (Status marked = node_.host.refuse_older(first); !marked) return marked;
    compatibility_.agreed = compatibility_.logged = compatibility_.required = first;
  }
  bool restored = false;
  Status failed = ok();
  const auto restore_once = [&] {
    if (!std::exchange(restored, true)) failed = restore_meta();
    return failed.has_value();
  };
  outbox_index_.find();
  const storage::LogRange known = outbox_index_.known();
  bool loaded = false;
  // The entries of the replication backlogs must be restored in log order.
  const auto load_up_to = [&](storage::LogPosition at) {
    if (!restore_once()) return false;
    if (at >= known.end && !std::exchange(loaded, true))
      failed = outbox_index_.load([this](const OutboxImage& image) {
        Partition* p = partitions_.wake(image.partition);
        return p != nullptr ? p->remember(image) : ok();
      });
    return failed.has_value();
  };
  auto recovered = journal_.store.recover(
      [&](storage::LogPosition at, BytesView bytes) {
        if (!load_up_to(at)) return false;
        auto record = decode_record(bytes);
        if (!record)
          failed = record.error();
        else if (const auto* delta = std::get_if<DeltaRecord>(&*record)) {
          if (Partition* p = partitions_.wake(delta->partition)) failed = p->remember(*delta, at);
        } else if (const auto* verdict = std::get_if<VerdictRecord>(&*record)) {
          if (Partition* p = partitions_.wake(verdict->partition))
            p->conditional.note_carried_out(verdict->dot, at);
        }
        return failed.has_value();
      },
      [&](storage::LogPosition at, BytesView bytes) {
        if (load_up_to(at)) failed = replay(at, bytes);
        return failed.has_value();
      },
      known);
  if (!recovered) return failed ? recovered : failed;  // An error of the replay takes precedence.
  if (!load_up_to(known.end)) return failed;
  if (auto same = check_epochs(); !same) return same;
  storage::Batch dropped;
  for (auto& [id, partition] : partitions_.all()) {
    partition->backlog.drop_before(node_.store.log_begin());
    exchanges_.recovered(*partition, dropped);
    partition->recount();
    work_.hlc.restore(std::max(work_.hlc.highest(), partition->stamp()));
  }
  journal_.durable = journal_.told_end = node_.store.log_end();
  // Partitions that the replay found corrupt are reset once this incarnation has joined (Node::check_news).
  const bool lost = standing_ == Standing::lost || node_.store.log_damaged() || !held_.damaged.empty();
  if (node_.store.log_damaged())
    node_.note(LogLevel::warn, "the write-ahead log is damaged remedy=\"check the disk\"");
  own_.logged.start = start_;
  own_.logged.standing = lost ? Standing::lost : standing_;  // A checkpoint must not hide the corruption.
  // Peers detect an outdated disk by where its log ends (rule 15), so nothing is logged before joining.
  storage::Batch on_joining;
  on_joining.records = std::exchange(dropped.records, {});
  memory_.begin(start_, node_.store.log_end(), lost, std::move(on_joining));
  if (!dropped.empty()) journal_.commit_from_reserve(std::move(dropped));
  return ok();
}

Status NodeDisk::restore_meta() {
  Bytes value;
  if (journal_.store.get_meta(kNodeKey, value) == storage::Found::damaged)
    return {Errc::corrupt, "the node's own state in LMDB is damaged"};
  if (!value.empty())
    if (auto restored = restore_node(value); !restored) return restored;
  if (journal_.store.get_meta(kFormsKey, value) == storage::Found::yes && value.size() == 1)
    compatibility_.agreed = compatibility_.logged =
        std::max<uint32_t>(compatibility_.logged, static_cast<uint8_t>(value[0]));
  if (Bytes start; journal_.store.get_meta(kWeakStartKey, start) == storage::Found::yes &&
                   start.size() == sizeof(uint64_t))
    work_.weak_start = static_cast<uint32_t>(read_big_endian(start));
  for (const char* key : {kEventFlagsKey, kClocksKey})
    if (Bytes record; journal_.store.get_meta(key, record) == storage::Found::yes)
      if (Status replayed = replay({}, record); !replayed) return replayed;
  if (node_.revision.number > 0) hold_kept();
  if (Status restored = held_.rows.kept().restore(); !restored) return restored;
  const std::vector<storage::Batch::Range> lost = node_.store.rows_damaged();
  for (auto& [id, partition] : partitions_.all()) {
    Bytes bytes;
    const storage::Found found = journal_.store.get_meta(partition_key(id), bytes);
    if (found == storage::Found::damaged)
      return {Errc::corrupt, "the state of partition " + std::to_string(raw(id)) + " in LMDB is damaged"};
    if (found == storage::Found::no) continue;
    if (auto restored = partition->restore(bytes, start_); !restored) return restored;
    for (const storage::Batch::Range& range : lost)
      if (crdt::partition_begin(id) < range.to && range.from < crdt::indexes_end(id))
        held_.damaged.insert(id);
  }
  return value.empty() || node_.revision.number > 0 ? ok() : check_states();
}

Status NodeDisk::restore_node(BytesView value) {
  crdt::Reader reader(value);
  const size_t elements = reader.array();
  const uint64_t version = reader.uint(255);
  if (reader.ok() && version != kNodeStateVersion)
    return {Errc::version, "the node's state has version " + std::to_string(version) +
                               "; this program reads " + std::to_string(kNodeStateVersion)};
  NodeImage image;
  if (!crdt::decode_typed(reader, elements, image) || !reader.done()) return reader.error("node state");
  if (auto same = check_placement(image.placement); !same) return same;
  start_ = image.start;
  own_.earlier_disk_may_return = image.earlier_disk_may_return;
  own_.logged.gap = image.gap;
  work_.lost_history.restore(image.history.gaps, image.history.ends);
  own_.logged.random = image.logged_random;
  own_.loss = image.loss;
  standing_ = static_cast<Standing>(image.standing);
  work_.hlc.restore(image.hlc);
  for (const KnownPeer& known : image.known) {
    Peer* peer = peers_.find(known.node);
    if (peer == nullptr) continue;
    peer->start = known.start;
    peer->random = known.random;
    peer->synced.value = known.position;
    peers_.note_forgot(known.node, known.forgot);
    peer->logged_forgot = peer->forgot;
  }
  return ok();
}

Bytes NodeDisk::encode_node() const {
  NodeImage image;
  image.start = own_.logged.start;
  image.random = own_.random;
  image.logged_random = own_.logged.random;
  image.standing = static_cast<uint8_t>(own_.logged.standing);
  image.hlc = work_.hlc.highest();
  for (const auto& [node, peer] : peers_.all())
    image.known.push_back({node, peer.start, peer.random, peer.synced.value, peer.forgot});
  image.placement = own_.logged.placement;
  image.earlier_disk_may_return = own_.earlier_disk_may_return;
  image.gap = own_.logged.gap;
  if (compatibility_.allows(Feature::node_watermarks))
    image.history = {work_.lost_history.all(), work_.lost_history.lasting_ends()};
  image.loss = own_.loss;
  return encode_versioned(kNodeStateVersion, image);
}

// Repeats the effect of one log record. A record that names a partition is applied together with that
// partition.
struct NodeDisk::Replay {
  template <typename Type>
  Status operator()(const Type& r) const {
    if constexpr (requires { r.partition; }) {
      if (disk.node_.revision.number > 0 && disk.exists(r.partition)) disk.partitions_.hold(r.partition);
      Partition* p = disk.partitions_.wake(r.partition);
      if (p == nullptr)
        return would_move("found partition " + std::to_string(raw(r.partition)) +
                          " at other nodes, expected it at this one, whose log has it");
      p->note_changed();  // No checkpoint has this record yet.
      return apply(*p, r);
    } else {
      return apply(r);
    }
  }

  Status apply(Partition& p, const DeltaRecord& r) const { return p.replay(r, at); }
  Status apply(Partition& p, const VerdictRecord& r) const { return p.replay(r, at); }
  Status apply(Partition& p, const PullChunkRecord& r) const { return disk.exchanges_.replay(p, r); }
  Status apply(Partition& p, const PullAppliedRecord& r) const { return disk.exchanges_.replay(p, r); }
  Status apply(Partition& p, const PullAbandonRecord& r) const { return disk.exchanges_.replay(p, r); }
  Status apply(Partition& p, const PullSourceRecord& r) const { return disk.exchanges_.replay(p, r); }
  Status apply(const HintRecord& r) const { return HintStore::replay(disk.journal_, r); }

  static Status apply(Partition& p, const PullBeginRecord& r) {
    p.staging.begin(r.clock);
    return ok();
  }

  static Status apply(Partition& p, const DifferenceBeginRecord& r) {
    p.staging.begin(r.clock, {crdt::leaves_of(r.equal), r.had});
    return ok();
  }

  static Status apply(Partition& p, const PromiseRecord& r) {
    p.epochs.promise_at_least(r.epoch);
    return ok();
  }

  static Status apply(Partition& p, const StampRecord& r) {
    p.note_logged_stamp(r.stamp);
    p.enter_epoch(r.entered);
    return ok();
  }

  Status apply(const StampsRecord& r) const {
    for (const PartitionId id : r.partitions)
      if (Status applied = (*this)(StampRecord{id, r.stamp}); !applied) return applied;
    return ok();
  }

  Status apply(const CoveredRecord& r) const {
    for (const SharedWatermark& watermark : r.watermarks)
      for (const PartitionId id : watermark.partitions)
        if (Partition* p = disk.partitions_.wake(id)) {
          p->remote.cover(watermark.region, watermark.stamp);
          p->note_changed();
        }
    return ok();
  }

  Status apply(const GapsRecord& r) const {
    disk.work_.lost_history.restore(r.gaps, r.ends);
    return ok();
  }

  Status apply(Partition& p, const ResetRecord& r) const {
    disk.held_.damaged.erase(r.partition);
    return p.replay_reset();
  }

  Status apply(const StartRecord& r) const {
    disk.start_ = r.start;
    disk.own_.logged.random = r.random;
    return disk.check_placement(r.placement);
  }

  Status apply(const StandingRecord& r) const {
    disk.standing_ = static_cast<Standing>(r.standing);
    if (r.earlier_disk != EarlierDisk::unsaid)
      disk.own_.earlier_disk_may_return = r.earlier_disk == EarlierDisk::may_return;
    if (r.has_gap) disk.own_.logged.gap = r.gap;
    if (r.loss != WriteLoss::unsaid) disk.own_.loss = r.loss;
    disk.compatibility_.logged = std::max(disk.compatibility_.logged, r.forms);
    disk.compatibility_.agreed = std::max(disk.compatibility_.agreed, r.forms);
    return ok();
  }

  Status apply(const KnownRecord& r) const {
    Peer* peer = disk.peers_.find(r.node);
    if (peer == nullptr) return ok();
    peer->start = r.start;
    peer->random = r.random;
    peer->synced.value = r.position;
    return ok();
  }

  Status apply(const ForgotRecord& r) const {
    disk.peers_.note_forgot(r.node, r.start);
    if (Peer* peer = disk.peers_.find(r.node)) peer->logged_forgot = peer->forgot;
    return ok();
  }

  Status apply(const RegainedRecord& r) const {
    for (const auto& [id, epoch] : r.lost_epochs)
      if (Partition* p = disk.partitions_.wake(id)) p->request_ids.note_regained(epoch, r.ids_forgotten_ms);
    return ok();
  }

  Status apply(const WeakRecord& r) const {
    disk.work_.weak_start = r.start;
    return ok();
  }

  Status apply(const EventFlagsRecord& r) const {
    disk.event_flags_ = r;
    return ok();
  }

  Status apply(const ClockRecord& r) const {
    disk.clocks_ = r;
    return ok();
  }

  NodeDisk& disk;
  const storage::LogPosition at;
};

Status NodeDisk::replay(storage::LogPosition at, BytesView bytes) {
  const auto record = decode_record(bytes);
  return record ? std::visit(Replay{*this, at}, *record) : Status(record.error());
}

void NodeDisk::store(const EventFlagsRecord& record) {
  event_flags_ = record;
  journal_.commit_from_reserve({.records = {to_bytes(record)}});
}

void NodeDisk::log_time(const ClockRecord& record) {
  if (own_.joining || !compatibility_.allows(Feature::agreed_time) || !node_.store.has_room()) return;
  clocks_ = record;
  journal_.commit_hearsay({.records = {to_bytes(clocks_)}});
}

// The update itself takes the log's room until it is written. Any other lack of room needs the checkpoint.
bool NodeDisk::awaits_huge_update() const {
  const HugeUpdate::Logged* huge = work_.huge_update.find(node_.now.monotonic);
  if (huge == nullptr || !partitions_.all().contains(huge->partition)) return false;
  if (journal_.durable <= huge->at) return !node_.store.disk_full(storage::Room::plenty);
  return node_.store.has_room() &&
         (work_.huge_update.followers_take_turns(node_.now.monotonic) ||
          !partitions_.all().at(huge->partition)->commits.committed().contains(huge->dot));
}

bool NodeDisk::is_checkpoint_due() const {
  if (checkpoint_runs_ || !node_.store.wants_checkpoint() || awaits_huge_update()) return false;
  // Older programs could not finish a half-merged update, and have to replay it from the log.
  return node_.held.half_merged.empty() || compatibility_.allows(Feature::packed_items) ||
         !checkpoints_respect_merges();
}

bool NodeDisk::checkpoint(std::vector<storage::Batch::Change>&& meta) {
  meta.push_back({kNodeKey, encode_node()});
  if (compatibility_.agreed > 0)
    meta.push_back({kFormsKey, Bytes(1, static_cast<char>(compatibility_.agreed))});
  if (event_flags_.version > 0) meta.push_back({kEventFlagsKey, to_bytes(event_flags_)});
  if (clocks_.agreed_ms > 0) meta.push_back({kClocksKey, to_bytes(clocks_)});
  if (work_.weak_start > 0) {
    Bytes start;
    append_big_endian(start, uint64_t{work_.weak_start});
    meta.push_back({kWeakStartKey, std::move(start)});
  }
  std::vector<storage::DeferredMeta> states;
  for (auto& [id, partition] : partitions_.all()) {
    if (!partition->dirty()) continue;
    states.push_back({partition_key(id), partition->snapshot_state()});
    partition->save_merge(meta, states);
  }
  const auto indexed = index_outboxes(meta);
  if (!journal_.store.begin_checkpoint(std::move(meta), std::move(states))) return false;
  checkpoint_runs_ = true;
  work_.huge_update.note_checkpoint_begun(node_.now.monotonic);
  if (indexed) outbox_index_.written(*indexed);
  for (auto& [id, partition] : partitions_.all()) partition->note_checkpoint(indexed);
  return true;
}

// Indexes the backlog, so that a restart reads less of the log, once a segment's worth of log is unindexed.
std::optional<storage::LogRange> NodeDisk::index_outboxes(std::vector<storage::Batch::Change>& meta) const {
  const auto range = outbox_index_.due([this](storage::LogPosition from) {
    std::optional<storage::LogPosition> lowest;
    for (const auto& [id, partition] : partitions_.all()) {
      const uint64_t first = partition->backlog.first_from(from);
      if (first == partition->backlog.end()) continue;
      const storage::LogPosition at = partition->backlog.at(first).at;
      lowest = std::min(lowest.value_or(at), at);
    }
    return lowest;
  });
  if (!range) return std::nullopt;
  std::vector<OutboxImage> images;
  for (const auto& [id, partition] : partitions_.all())
    if (OutboxImage image = partition->outbox_image(*range); !image.empty())
      images.push_back(std::move(image));
  outbox_index_.write(*range, images, meta);
  return range;
}

}  // namespace atolldb::region
