#include "region/core/repair/exchange.h"

#include <algorithm>
#include <set>

#include "crdt/base/canary.h"
#include "crdt/base/ensure.h"
#include "crdt/causality/hlc.h"
#include "crdt/causality/restrict.h"
#include "crdt/deltas/delta.h"
#include "region/core/formats/forms.h"
#include "region/core/repair/exchange_cursor.h"

namespace atolldb::region {

namespace {
constexpr uint32_t kStagedInReserve = 4;  // the most chunks of one sync that a nearly full disk stores

// Returns whether a pull has to wait, because it would discard the chunks of an interrupted sync from another
// region. A replica without a vote has little to offer. A third region waits for about as long as a slow link
// needs for those chunks.
bool yields_to_paused(const NodeState& node, const StagedChunks& staging, NodeNumber from,
                      Instant paused_at) {
  constexpr Duration kWaitMin = Duration::seconds(10), kWaitPerChunk = Duration::millis(50);
  const RegionId region = node.region_of(staging.resume_point()->from);
  if (region == node.region || region == node.region_of(from) ||
      staging.staged() < Exchanges::kLongSyncChunks)
    return false;
  if (node.region_of(from) == node.region)
    return !node.peers.votes(from) && node.own.standing == Standing::lost &&
           !canary("local_pull_discards_chunks");
  return node.now.monotonic - paused_at < kWaitMin + kWaitPerChunk * int64_t{staging.staged()};
}
}  // namespace

// This file is the receiver's side of an anti-entropy sync. The sender's side is in exchange_scans.cc.

// Queued pulls from a node that is down do not count: they may never run, and other nodes can be asked.
bool Exchanges::wanted(PartitionId partition) const {
  if (is_delegated(partition)) return true;
  return pulls_.contains(partition) || std::any_of(queue_.begin(), queue_.end(), [&](const Wanted& w) {
           return w.partition == partition && node_.peers.up(w.from);
         });
}

bool Exchanges::wanted_from_afar(PartitionId partition) const {
  const auto running = pulls_.find(partition);
  return (running != pulls_.end() && !is_near(running->second.from)) ||
         std::ranges::any_of(queue_,
                             [&](const Wanted& w) { return w.partition == partition && !is_near(w.from); });
}

bool Exchanges::answers(PartitionId partition, NodeNumber from) const {
  const auto running = pulls_.find(partition);
  if (running != pulls_.end() && running->second.from == from) return running->second.unanswered <= kAsksSome;
  return std::none_of(queue_.begin(), queue_.end(), [&](const Wanted& w) {
    return w.partition == partition && w.from == from && w.unanswered > kAsksSome;
  });
}

void Exchanges::want(PartitionId partition, NodeNumber from, bool lost, crdt::DotSet lacks) {
  if (!lost && is_delegated(partition)) return redirect_delegation(partition, from);
  const auto running = pulls_.find(partition);
  if (running != pulls_.end() && running->second.from == from && running->second.lost == lost) return;
  for (const Wanted& wanted : queue_)
    if (wanted.partition == partition && wanted.from == from) return;
  queue_.push_back({partition, from, lost, 0, 0, {}, std::move(lacks)});
  start_next();
}

void Exchanges::start_next() {
  // A remote region may stay silent for long, so unanswered remote pulls do not count toward the limit.
  size_t busy = 0, aside = 0;
  for (const auto& [partition, running] : pulls_) {
    if (applying_.contains(partition))
      aside += weight(partition);
    else
      busy += is_near(running.from) || running.unanswered == 0 ? weight(partition) : 0;
  }
  // Interrupted syncs go before new ones, because their chunks take disk space.
  if (!paused_.empty())
    std::stable_partition(queue_.begin(), queue_.end(),
                          [this](const Wanted& w) { return paused_.contains(w.partition); });
  // Pulls within the region go first, as its replicas wait for them, and other syncs for those replicas.
  std::stable_partition(queue_.begin(), queue_.end(), [this](const Wanted& w) { return is_near(w.from); });
  constexpr size_t kMost = kPullsMax * kSmallPulls;
  for (auto at = queue_.begin(); at != queue_.end() && busy < kMost;) {
    if (!is_near(at->from) && busy + aside >= kMost) break;
    if (pulls_.contains(at->partition) || applying_.contains(at->partition) || !node_.peers.up(at->from)) {
      ++at;
      continue;
    }
    if (const auto paused = paused_.find(at->partition);
        paused != paused_.end() &&
        yields_to_paused(node_, wake_(at->partition)->staging, at->from, paused->second)) {
      ++at;
      continue;
    }
    if (!at->lacks.empty() && wake_(at->partition)->data().clock().covers(at->lacks)) {
      at = queue_.erase(at);
      continue;
    }
    Running& running = pulls_[at->partition];
    running.from = at->from;
    running.lost = at->lost;
    running.id = at->id;
    running.compared = std::move(at->compared);
    running.lacks = std::move(at->lacks);
    running.unanswered = at->unanswered;
    // A pull from another region starts with the rows, because request ids never leave their region.
    if (!is_near(at->from)) running.cursor = kRows;
    const PartitionId partition = at->partition;
    running.began = node_.now.monotonic;
    running.kind = at->is_refresh ? PullKind::refresh : PullKind::ordinary;
    at = queue_.erase(at);
    plan_resumption(*wake_(partition), running);
    // The senders have to keep the updates of third regions from the scan's first moment on.
    if (!is_near(running.from) && node_.present.size() > 2 && !finished_.contains(partition))
      tell_need(partition, running.from);
    ask(partition, running, running.id != 0);
    busy += weight(partition);
  }
}

// Returns whether a pull should yield to queued pulls, above all to those of the same partition. A sender may
// be silent for long if its disk is full, if it is about to merge a sync itself, or if it waits for its
// region to commit. A pull from another region yields to a local pull even if chunks have arrived.
bool Exchanges::gives_way(PartitionId partition, const Running& running, bool silent) const {
  // If the other pull cannot start, this pull would begin again at each tick, before any answer has arrived.
  const auto paused = paused_.find(partition);
  const auto may_start = [&](const Wanted& w) {
    return paused == paused_.end() || canary("resumption_gives_way_in_vain") ||
           !yields_to_paused(node_, wake_(partition)->staging, w.from, paused->second);
  };
  const auto waits = [&](auto&& which) {
    return std::any_of(queue_.begin(), queue_.end(), [&](const Wanted& w) {
      return w.partition == partition && node_.peers.up(w.from) && which(w) && may_start(w);
    });
  };
  // If the sender in this region has not answered either, its pull and the remote pull take turns.
  const auto near = [&](const Wanted& w) {
    return is_near(w.from) && (w.unanswered == 0 || running.dropped);
  };
  if ((silent || running.unanswered > 0) && !is_near(running.from) && waits(near))
    return node_.store.has_reserve();
  if (!silent || queue_.empty() || receiver_.is_busy(running.from)) return false;
  const bool in_vain = running.unanswered > kAsksMax, others = waits([](const Wanted&) { return true; });
  return running.begun ? in_vain && others && node_.store.has_reserve() : in_vain || others;
}

void Exchanges::ask(PartitionId partition, Running& running, bool is_repeated) {
  if (running.id == 0) {
    running.id = (work_.prng.next() >> 16 << 8) + ++next_pull_ % 256 + 1;
    if (running.kind != PullKind::resume) compare(*wake_(partition), running);
  }
  running.asked = node_.now.monotonic;
  running.dropped = false;
  Pull pull{partition, running.id, running.scan, running.lost ? node_.own.start : 0, running.cursor};
  const Bytes sums = running.scan == 0 ? crdt::to_bytes(running.compared.sums) : Bytes();
  pull.sums = sums;
  if (!sums.empty()) pull.had = running.compared.had;
  if (running.scan == 0) pull.kind = running.kind;
  if (pull.kind == PullKind::resume) describe_stored(*wake_(partition), running, pull);
  pull.credit = credit_for(partition, running);
  pull.taken = running.taken;
  pull.is_repeated = is_repeated && !receiver_.holds_chunks(running.from);
  work_.out.send(running.from, pull);
}

// Prepares a sync that sends only differing rows, except in two cases. An empty replica needs all rows. A
// disk with corrupt rows may have more of them, and a full sync finds them because it reads all rows.
void Exchanges::compare(const Partition& partition, Running& running) const {
  running.compared = {};
  if (!node_.compatibility.allows(Feature::syncs_by_difference) || partition.data().clock().empty()) return;
  const auto fetched = fetched_in_full_.find(partition.id);
  if (running.lost &&
      work_.counted.partitions_lost > (fetched == fetched_in_full_.end() ? 0 : fetched->second))
    return;
  running.compared.had = partition.data().clock();
  running.compared.sums = partition.data().sums();
}

// Begins to store a sync. Returns false if the pull must restart, because the sender leaves out equal rows
// although this replica did not ask for that, or has lost updates since the comparison.
bool Exchanges::begin(Partition& partition, Running& running, const Chunk& chunk, storage::Batch& batch) {
  crdt::Difference difference = std::exchange(running.compared, {});
  difference.equal = crdt::leaves_of(chunk.equal);
  if (running.kind == PullKind::resume) {
    if (paused_.erase(partition.id) == 0) return false;
    meter_.note_resumed(partition.id, uint64_t{partition.staging.staged()} * kChunkBytes);
    node_.note(LogLevel::info, "a sync resumes partition=" + std::to_string(raw(partition.id)) +
                                   " peer=" + node_.name_of(running.from));
  } else if (chunk.equal.empty()) {
    batch.records.push_back(to_bytes(PullBeginRecord{partition.id, chunk.clock}));
    partition.staging.begin(chunk.clock);
  } else {
    if (difference.had.empty() || !partition.data().clock().covers(difference.had)) return false;
    if (canary("late_by_present_clock")) difference.had = partition.data().clock();
    batch.records.push_back(
        to_bytes(DifferenceBeginRecord{partition.id, chunk.clock, chunk.equal, difference.had}));
    partition.staging.begin(chunk.clock, std::move(difference));
  }
  running.begun = true;
  if (running.kind == PullKind::ordinary && !finished_.contains(partition.id))
    meter_.note_size(chunk.units.size() + chunk.bytes_left);
  if (running.kind != PullKind::resume &&
      !(chunk.is_resumable && node_.compatibility.allows(Feature::resumed_syncs)))
    return true;
  const PullSourceRecord source{partition.id, running.from, chunk.awaited};
  batch.records.push_back(to_bytes(source));
  note_source(partition, source, batch);
  return true;
}

void Exchanges::abandon(PartitionId id, storage::Batch& batch) {
  std::erase_if(queue_, [&](const Wanted& w) { return w.partition == id; });
  stop(id, batch);
  drop_paused(id, batch);
}

// A sync whose chunks have all arrived is kept, because it no longer needs its sender.
void Exchanges::stop(PartitionId id, storage::Batch& batch, bool may_resume) {
  const auto at = pulls_.find(id);
  if (at == pulls_.end() || applying_.contains(id)) return;
  Partition& partition = *wake_(id);
  if (at->second.begun && !(may_resume && try_pause(partition))) {
    if (may_resume) note_restart(partition, at->second.from, "interrupted");
    drop(partition, batch);
  }
  pulls_.erase(at);
}

void Exchanges::give_up(PartitionId id, bool may_resume) {
  storage::Batch batch;
  stop(id, batch, may_resume);
  if (!batch.empty()) journal_.commit_from_reserve(std::move(batch));
}

void Exchanges::drop(Partition& partition, storage::Batch& batch) {
  batch.records.push_back(to_bytes(PullAbandonRecord{partition.id}));
  partition.staging.drop(batch);
  if (partition.data().pulling()) partition.changes.note_repair(node_.data_time_ms());
  partition.data().abandon_pull();
  held_.rows.drain(batch);
}

void Exchanges::abandon_all(storage::Batch& batch) {
  queue_.clear();
  sender_.drop_all();
  std::vector<PartitionId> running;
  for (const auto& [partition, pull] : pulls_) running.push_back(partition);
  for (const auto& [partition, since] : paused_) running.push_back(partition);
  for (const PartitionId partition : running) abandon(partition, batch);
  finished_.clear();
}

void Exchanges::forget(PartitionId partition) {
  pulls_.erase(partition);
  applying_.erase(partition);
  paused_.erase(partition);
  finished_.erase(partition);
}

void Exchanges::on_peer_down(NodeNumber node) {
  sender_.drop(node);
  for (auto& [number, serving] : scans_)
    if (serving.to == node) serving.serial_max = 0;
  // Without disk space to log their end, the pulls stay as they are, and are retried when the peer is back.
  if (!node_.store.has_reserve()) return;
  std::vector<Wanted> broken;
  for (const auto& [partition, running] : pulls_)
    if (running.from == node && !applying_.contains(partition))
      broken.push_back(
          {partition, node, running.lost, 0, 0, {}, running.lacks, running.kind == PullKind::refresh});
  storage::Batch batch;
  for (Wanted& wanted : broken) {
    stop(wanted.partition, batch, true);
    queue_.push_back(std::move(wanted));  // The pull goes on when the peer is back.
  }
  if (!batch.empty()) journal_.commit_from_reserve(std::move(batch));
  start_next();
}

void Exchanges::on_chunk(NodeNumber from, const Chunk& chunk) {
  const auto at = pulls_.find(chunk.partition);
  if (at == pulls_.end() || at->second.from != from || at->second.id != chunk.id) return;
  if (applying_.contains(chunk.partition)) return;
  Running& running = at->second;
  if (chunk.cursor != running.cursor || (running.scan != 0 && chunk.scan != running.scan))
    return;  // The chunk is a duplicate.
  // A chunk that was read before its predecessor could end the sync without the deltas of the newer rows.
  if (chunk.serial != 0 && chunk.serial <= running.taken) return;
  // If too many pulls have chunks waiting on disk, this chunk is dropped and requested again later. A
  // streamed pull that was answered in time has kept its place among the running pulls.
  const bool has_place = running.begun || is_near(from) || (chunk.serial != 0 && running.unanswered == 0);
  if (!has_place && begun() >= kPullsMax * kSmallPulls) return;
  Partition& partition = *wake_(chunk.partition);
  if (!running.begun && running.lost && node_.own.earlier_disk_may_return &&
      partition.reset_if_outdated(chunk.clock))
    return;
  if (partition.reset_if_ring_has_changed(chunk.promised)) return;
  if (is_from_former_replica(partition, from, chunk)) {
    if (node_.store.has_reserve()) give_up(chunk.partition);
    return;
  }
  if (running.kind != PullKind::resume && paused_.contains(chunk.partition)) {
    running.dropped = !node_.store.has_reserve();
    if (running.dropped) return;
    note_restart(partition, from, "other_sender");
    storage::Batch dropped;
    drop_paused(chunk.partition, dropped);
    journal_.commit_from_reserve(std::move(dropped));
  }
  if (!running.lost && try_delegate(partition, from, chunk)) return;
  PullChunkRecord record{
      chunk.partition, chunk.cursor,           chunk.units,       chunk.next,    chunk.last,
      chunk.committed, chunk.ids_forgotten_ms, chunk.request_ids, chunk.entries, chunk.entered,
      chunk.stamp,     chunk.journalled,       chunk.moved_keys};
  if (!is_near(from) && brings_own(partition, chunk))
    record.ids_forgotten_ms =
        std::max(work_.hlc.highest().wall_ms(), node_.data_time_ms()) + crdt::HybridClock::kDriftMaxMs;
  const Bytes bytes = to_bytes(record);
  running.dropped =
      !may_stage(partition) || !journal_.store.secure_space(bytes.size(), storage::IfNoSpace::wait);
  if (running.dropped) return;  // The chunk is requested again when the disk has room.
  storage::Batch batch;
  if (!running.begun && !begin(partition, running, chunk, batch)) {
    const Running again = std::move(running);
    pulls_.erase(at);
    return want(chunk.partition, from, again.lost, again.lacks);
  }
  if (running.scan == 0 && chunk.serial != 0) are_partitions_small_ = !is(kRows, chunk.next);
  running.scan = chunk.scan;
  running.taken = chunk.serial;
  running.bytes += bytes.size();
  ++running.chunks;
  note_chunk(chunk);
  ++progress_;
  if (running.kind != PullKind::refresh)
    meter_.note_fetched(node_.now.monotonic, chunk.partition, bytes.size(), chunk.bytes_left);
  batch.records.push_back(bytes);
  keep_aside(partition, record, bytes, batch);
  journal_.commit_from_reserve(std::move(batch));
  note_received(chunk.partition, MovePace::Step::fetch, bytes.size());
  if (partition.staging.complete()) {
    running.vote = chunk.vote;
    running.covered = chunk.covered;
    running.promised = chunk.promised;
    applying_.insert(chunk.partition);
    return apply_some(chunk.partition);
  }
  running.cursor = Bytes(chunk.next);
  running.unanswered = 0;
  running.held = !may_go_on(chunk.partition);
  if (!running.held) ask(chunk.partition, running);
}

// A replica that has left the ring may hold an increment that the client has since retried, so its sync is
// refused (rule 21). Only the last chunk reveals the sender's stage of the ring change. A sender in a later
// stage is accepted, because it may have become a member without this replica knowing.
bool Exchanges::is_from_former_replica(const Partition& partition, NodeNumber from,
                                       const Chunk& chunk) const {
  if (!is_near(from) || partition.members().has(from) || canary("leaver_is_synced")) return false;
  return chunk.last && stage_of(chunk.promised) <= stage_of(partition.promised());
}

bool Exchanges::merges_from_outside(PartitionId id, const Epoch& epoch) const {
  if (!applying_.contains(id) || !node_.rings.moves(id)) return false;
  const auto pull = pulls_.find(id);
  if (pull == pulls_.end()) return true;  // After a restart, the sender is unknown.
  const NodeNumber from = pull->second.from;
  return is_near(from) && !node_.rings.members(id, stage_of(epoch)).has(from);
}

// Returns whether a remote chunk brings updates of this region that this replica lacks. Their request ids do
// not come with them, so the caller must mark ids as forgotten, or a retried increment could count twice.
bool Exchanges::brings_own(const Partition& partition, const Chunk& chunk) const {
  const auto lacks = [&](const crdt::DotSet& dots) {
    const crdt::DotSet own =
        crdt::restrict_to(dots, [this](const Actor& actor) { return is_near(actor.node); });
    return !partition.data().clock().covers(own);
  };
  return (chunk.last && lacks(chunk.clock)) ||
         std::any_of(chunk.entries.begin(), chunk.entries.end(), [&](const Entry& entry) {
           const auto delta = crdt::decode_update(entry.delta);
           return delta && lacks(delta->dots);
         });
}

// Another region's deltas do not say whether they stem from conditional writes. Each update of this region
// among them is therefore marked as an applied conditional write, which an election must wait for (rule 12).
Entry Exchanges::as_possible_outcome(Entry entry) const {
  if (entry.stamp != crdt::Hlc{} || entry.verdict != Verdict::none) return entry;
  const auto delta = crdt::decode_update(entry.delta);
  if (!delta || !is_near(delta->dot().actor.node)) return entry;
  entry.verdict = Verdict::unchanged;
  entry.judged = kFinal;
  return entry;
}

// Returns whether a pull from another region is probably small, and so mostly waits for the network. A small
// pull has brought at most one chunk, and either fetches only differences or has all its rows already. Before
// the first chunk, an empty replica judges by the size of the previous partition.
bool Exchanges::expects_little(PartitionId id) const {
  const auto at = pulls_.find(id);
  const StagedChunks& staging = wake_(id)->staging;
  const bool differs = !at->second.compared.had.empty() || !staging.difference().had.empty();
  const bool seems_small =
      at->second.begun ? staging.complete() || !is(kRows, at->second.cursor) : are_partitions_small_;
  return !is_near(at->second.from) && (differs || seems_small) && staging.staged() <= 1;
}

size_t Exchanges::weight(PartitionId id) const { return expects_little(id) ? 1 : kSmallPulls; }

// Returns the total weight of the pulls that have chunks waiting on disk. Limiting it bounds disk usage.
size_t Exchanges::begun() const {
  size_t out = 0;
  for (const auto& [partition, running] : pulls_) out += running.begun ? weight(partition) : 0;
  return out;
}

// Returns whether the pull may ask for its next chunk. Only a few large remote pulls continue at a time.
bool Exchanges::may_go_on(PartitionId id) const {
  // The link holds the chunks of a streamed sync back while the disk is busy.
  if (pulls_.at(id).taken == 0 && !may_receive(id, MovePace::Step::fetch)) return false;
  if (is_near(pulls_.at(id).from) || expects_little(id)) return true;
  size_t before = 0;
  for (const auto& [partition, running] : pulls_) {
    if (partition == id) break;
    before += running.begun && !is_near(running.from) && !expects_little(partition) ? 1 : 0;
  }
  return before < kPullsMax;
}

// A nearly full disk still accepts a small sync, which may free space by deleting rows that other replicas
// have deleted. A large sync has to wait, because it would use up the disk's reserve.
bool Exchanges::may_stage(const Partition& partition) const {
  if (node_.store.has_room()) return true;
  return node_.store.has_reserve() && partition.staging.left() < kStagedInReserve;
}

// Stores a chunk for the later merge. Request ids take effect at once; the rest waits for the last chunk.
void Exchanges::keep_aside(Partition& partition, const PullChunkRecord& record, BytesView bytes,
                           storage::Batch& batch) {
  partition.request_ids.adopt(record.request_ids, batch);
  for (const auto& [id, page] : record.request_ids)
    if (id.empty()) partition.request_ids.receipts.adopt(page, partition.data().clock());
  if (is(kRows, record.cursor) || is(kEntries, record.cursor)) {
    partition.staging.add(bytes, record.last, batch);
    advance_resume_point(partition, record, batch);
  }
  partition.request_ids.note_forgotten(record.ids_forgotten_ms);
  // The epoch and timestamp apply before the merge ends, as a peer that pulls from here meanwhile needs them.
  if (!record.last) return;
  partition.enter_epoch(record.entered);
  partition.raise_stamp(record.stamp);
  partition.take_moved_keys(record.moved_keys);
}

void Exchanges::on_pull_gone(NodeNumber from, const PullGone& gone) {
  const auto at = pulls_.find(gone.partition);
  if (at == pulls_.end() || at->second.from != from || at->second.id != gone.id) return;
  if (!node_.store.has_reserve() || applying_.contains(gone.partition) || receiver_.holds_chunks(from))
    return;
  const bool lost = at->second.lost, may_resume = gone.why == PullGone::Why::unsaid;
  const PullKind kind = at->second.kind;
  storage::Batch batch;
  if (!may_resume && kind != PullKind::refresh)
    note_restart(*wake_(gone.partition), from,
                 gone.why == PullGone::Why::log_lost ? "log_lost" : "unresumable", gone.log_bytes_needed);
  stop(gone.partition, batch, may_resume);
  if (!may_resume || kind == PullKind::refresh) drop_paused(gone.partition, batch);
  if (!batch.empty()) journal_.commit_from_reserve(std::move(batch));
  if (kind == PullKind::refresh) {
    if (!may_resume) finished_.erase(gone.partition);  // Another sync follows once this node votes.
    return start_next();
  }
  // The sender may no longer coordinate. Its region's coordinator offers the sync again (rule 48).
  if (node_.topology.placement.by_slots && !is_near(from) && !lost) return start_next();
  want(gone.partition, from, lost);
}

// Drops the pulls from nodes and regions that have left the cluster, because they will never answer.
void Exchanges::drop_departed() {
  const auto has_departed = [this](NodeNumber node) { return !node_.is_present(node_.region_of(node)); };
  const auto is_removed = [this](NodeNumber node) {
    return !node_.peers.up(node) && node_.topology.find(node) == nullptr && !canary("pull_awaits_removed");
  };
  std::erase_if(queue_,
                [&](const Wanted& wanted) { return has_departed(wanted.from) || is_removed(wanted.from); });
  if (!node_.store.has_reserve()) return;
  storage::Batch batch;
  for (auto at = pulls_.begin(); at != pulls_.end();) {
    const auto& [partition, running] = *at++;
    if (has_departed(running.from))
      stop(PartitionId(partition), batch);
    else if (is_removed(running.from))
      stop(PartitionId(partition), batch, true);  // Another replica of that region may resume the sync.
  }
  if (!batch.empty()) journal_.commit_from_reserve(std::move(batch));
}

void Exchanges::tick() {
  const Instant now = node_.now.monotonic;
  adjust_pace();
  tick_streams();
  if (!pulls_.empty() || !queue_.empty()) drop_departed();
  meter_.observe(now, is_repairing());
  if (!node_.own.joining && now >= next_needs_) {
    next_needs_ = now + Duration::seconds(1);
    expire_paused();
    refresh_finished();
    tell_needs();
  }
  reading_merges_.clear();
  if (!node_.own.joining)  // The log must not change while the disk is being checked (rule 15).
    for (const PartitionId partition : std::set<PartitionId>(applying_)) apply_some(partition);
  for (auto at = pulls_.begin(); at != pulls_.end();) {
    auto& [partition, running] = *at;
    if (applying_.contains(partition) || (running.held && !may_go_on(partition))) {
      ++at;
      continue;
    }
    // The deltas have arrived by another way. The pull would otherwise keep the sender's log (rule 113).
    if (!running.begun && !running.lost && !running.lacks.empty() &&
        wake_(partition)->data().clock().covers(running.lacks)) {
      give_up((at++)->first, true);
      continue;
    }
    if (std::exchange(running.held, false)) ask(partition, running);
    // Retries back off, because asking again does not help a slow sender.
    // A pull is not unanswered while its chunk may be queued behind the chunks that are arriving.
    const bool is_queued = receiver_.is_busy(running.from);
    const int64_t factor = int64_t{1} << (is_queued ? 2U : std::min(running.unanswered, 3U));
    const bool silent = now - running.asked > kPatience * factor + node_.peers.delay(node_.now, running.from);
    running.unanswered += silent && !is_queued ? 1 : 0;
    if (gives_way(partition, running, silent)) {
      // A pull that has received chunks gets a new id, so that chunks in flight do not match the next pull.
      const uint64_t id = running.begun || running.kind == PullKind::resume ? 0 : running.id;
      const Wanted again{
          partition,          running.from,     running.lost,  id,
          running.unanswered, running.compared, running.lacks, running.kind == PullKind::refresh};
      give_up((at++)->first, true);
      queue_.push_back(again);
      continue;
    }
    if (silent || (running.dropped && node_.store.has_room())) ask(partition, running, true);
    ++at;
  }
  for (auto at = scans_.begin(); at != scans_.end();) {
    const Duration done = at->second.far ? kScanDoneFar : kScanDone;
    if (now - at->second.used <=
        (at->second.done ? done : kScanIdle) + node_.peers.delay(node_.now, at->second.to)) {
      ++at;
      continue;
    }
    if (!node_.store.has_reserve()) break;  // Ending a scan writes rows, which needs disk space.
    at = end_scan(at);
  }
  if (!node_.own.joining) answer_those_that_wait(std::exchange(are_scans_reading_, false));
  start_next();
}

void Exchanges::continue_reading() {
  if (node_.own.joining) return;
  for (const PartitionId partition : std::exchange(reading_merges_, {}))
    if (applying_.contains(partition)) apply_some(partition);
  if (!std::exchange(are_scans_reading_, false)) return;
  answer_those_that_wait(true);
  stream_to_all();
}

}  // namespace atolldb::region
