// This file is the sender's side of an anti-entropy sync. The receiver's side is in exchange.cc.

#include <algorithm>
#include <set>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/base/canary.h"
#include "crdt/base/ensure.h"
#include "crdt/causality/restrict.h"
#include "region/core/repair/exchange.h"
#include "region/core/repair/exchange_cursor.h"
#include "region/core/repair/scrub.h"

namespace atolldb::region {

namespace {
constexpr uint64_t kScanNumbers = uint64_t{1} << 40;  // the range of scan numbers of one partition
constexpr char kReceiptsCursor = '\xff';              // No request id begins with this byte.
// For up to this many keys (5 MB at most), a sync names the updates that the key's next update must follow.
constexpr size_t kJournalledMax = 10'000;

// Returns whether all replicas that count in the ring are up, and fewer than `enough` of them vote.
bool is_short_of_voters(const NodeState& node, const RingMembers& ring, uint32_t enough) {
  const auto is_up = [&](NodeNumber one) { return one == node.self || node.peers.up(one); };
  const auto votes = [&](NodeNumber one) {
    return one == node.self ? node.own.standing == Standing::vote : node.peers.votes(one);
  };
  const std::vector<NodeNumber> nodes = ring.counting();
  return std::ranges::all_of(nodes, is_up) && std::ranges::count_if(nodes, votes) < enough;
}

// Returns whether this node is a replica of a partition that can commit nothing until a replica, possibly
// this node, has regained its vote.
bool commits_after_recovery(const NodeState& node, const Partition& partition) {
  const auto is_short = [&](const RingMembers& ring) { return is_short_of_voters(node, ring, ring.w); };
  return partition.members().has(node.self) && std::ranges::any_of(partition.members().rings(), is_short);
}

// Returns whether only a coordinator may answer the pull. Any other replica may hold an update without its
// predecessors, and the receiver's region would show that state (rule 48).
bool needs_coordinator(const NodeState& node, NodeNumber from, bool is_lost) {
  return node.topology.placement.by_slots && node.region_of(from) != node.region && !is_lost &&
         !canary("far_scan_anywhere");
}

// Requires: the partition has a coordinator on this node.
bool has_applied_all_committed(const NodeState& node, const Partition& partition) {
  return partition.highest().node == node.self && partition.epochs.entered() == partition.highest() &&
         !partition.conditional.has_inherited();
}

// A receiver's pace is a rate for each sender. Otherwise all nodes that fill a new node would share the least
// rate of one sender.
template <typename Pulls>
uint64_t per_sender(size_t bytes, const Pulls& pulls) {
  std::set<NodeNumber> senders;
  for (const auto& [partition, pull] : pulls) senders.insert(pull.from);
  return bytes / std::max<size_t>(senders.size(), 1);
}

// Returns whether the other replicas that can vote are too few for a write quorum.
bool is_needed_for_quorum(const NodeState& node, const Members& members) {
  const auto votes = [&](NodeNumber peer) { return node.peers.up(peer) && node.peers.votes(peer); };
  return std::ranges::any_of(members.rings(), [&](const RingMembers& ring) {
    return ring.counts(node.self) && std::ranges::count_if(ring.nodes, votes) < int64_t{ring.w};
  });
}

DiskShares::Use disk_use_of(MovePace::Step step) {
  return step == MovePace::Step::fetch ? DiskShares::Use::sync_fetch : DiskShares::Use::sync_merge;
}
}  // namespace

// Defers a pull that cannot be answered yet. The sender retries by itself, because the receiver backs off,
// and all requests for the partition in the receiver's region may be waiting for the answer.
void Exchanges::answer_later(NodeNumber from, const Pull& pull, Instant heard) {
  if (later_.size() >= kScansMax) return;
  Later& later = later_[{from, pull.partition}];
  later.cursor = Bytes(pull.cursor);
  later.pull = pull;
  later.sums = Bytes(pull.sums);
  later.pull.cursor = later.cursor;
  later.pull.sums = later.sums;
  later.heard = heard;
}

// Retries the deferred pulls. Old pulls are dropped, because a receiver that still waits has asked again.
void Exchanges::answer_those_that_wait(bool is_due) {
  const Instant now = node_.now.monotonic;
  if (later_.empty() || (!is_due && now - looked_ < (node_.revision.moves() ? MovePace::kBurst : kLookAgain)))
    return;
  looked_ = now;
  const auto waiting = std::exchange(later_, {});
  for (const auto& [key, later] : waiting)
    if (node_.peers.up(key.first) && now - later.heard < kScanDoneFar)
      answer(key.first, later.pull, later.heard);
}

void Exchanges::on_pull(NodeNumber from, const Pull& pull) {
  later_.erase({from, pull.partition});
  answer(from, pull, node_.now.monotonic);
}

void Exchanges::answer(NodeNumber from, const Pull& pull, Instant heard) {
  Partition* partition = wake_(pull.partition);
  if (partition == nullptr) return;
  if (pull.lost_start != 0) {
    // The receiver must have the latest topology revision, which says for whom it may vote after recovery.
    if (node_.peers.find(from)->revision < node_.revision.number) return;
    // A recovering receiver is answered only after this node has logged that the receiver's earlier
    // incarnations no longer count (rule 16).
    if (!note_forgot_(from, pull.lost_start)) return;
  }
  if (must_wait_for_merge(*partition, from, pull.lost_start != 0)) return answer_later(from, pull, heard);
  auto serving = scans_.find(pull.scan);
  if (sends_move(*partition, from) && !pace_.allows(MovePace::Step::send, node_.now.monotonic)) {
    // The scan must not expire while other partitions use up the rate.
    if (serving != scans_.end() && serving->second.pull == pull.id) serving->second.used = heard;
    return answer_later(from, pull, heard);
  }
  if (pull.scan == 0) {
    const auto same = [&](const auto& s) { return s.second.to == from && s.second.pull == pull.id; };
    serving = std::find_if(scans_.begin(), scans_.end(), same);  // If found, the first chunk was lost.
    if (serving == scans_.end()) {
      if (needs_coordinator(node_, from, pull.lost_start != 0) && partition->coordinator() == nullptr)
        return work_.out.send(from, PullGone{pull.partition, pull.id});
      if (!admit_scan(*partition, from, pull) || awaits_resumable_start(*partition, pull, heard))
        return answer_later(from, pull, heard);
      const PullGone::Why refusal = refusal_of(*partition, pull);
      if (refusal == PullGone::Why::unresumable && pull.stored.unanswered < kAsksSome &&
          may_resume_soon(*partition, pull))
        return answer_later(from, pull, heard);
      // A deferred pull names an outdated version vector. Its sender asks again with the present vector.
      if (refusal == PullGone::Why::log_lost && heard != node_.now.monotonic) return;
      if (refusal != PullGone::Why::unsaid)
        return work_.out.send(from, PullGone{pull.partition, pull.id, refusal});
      serving = begin_scan(*partition, from, pull);
    }
  }
  if (serving == scans_.end() || serving->second.to != from || serving->second.pull != pull.id) {
    // The chunks that are still queued may complete the sync.
    if (!sender_.is_under_way(from, pull.id)) work_.out.send(from, PullGone{pull.partition, pull.id});
    return;
  }
  serving->second.used = heard;
  if (pull.credit > 0) {
    note_credit(serving->second, pull);
    return stream_to(from);
  }
  if (is_under_way(serving->second, pull.cursor)) return;
  const Step step = send_chunk(*partition, serving, pull.cursor);
  if (step == Step::later || step == Step::reading) answer_later(from, pull, heard);
}

// A pull waits while this node merges the rows of another sync, as they are ahead of the version vector.
// Until that sync's deltas are logged, too, they may still be lost, so a remote node gets the rows only if
// it is recovering from a lost disk.
bool Exchanges::must_wait_for_merge(const Partition& partition, NodeNumber to, bool is_lost) const {
  return partition.rows_ahead() || (partition.staging.complete() && !is_near(to) && !is_lost);
}

Exchanges::Step Exchanges::send_chunk(Partition& partition, Scans::iterator scan, BytesView cursor) {
  Serving& serving = scan->second;
  const NodeNumber to = serving.to;
  const bool needs_order = needs_coordinator(node_, to, serving.lost) && is(kRows, cursor);
  const Step order = needs_order ? check_order(partition, serving) : Step::done;
  if (order == Step::later) return order;
  Chunk out;
  Held held;
  out.cursor = cursor;
  // A move has begun since the offer, and this sync would bring it without its prerequisites (rule 117).
  const bool must_be_streamed = serving.streamable_from &&
                                !serving.streamable_from->covers(partition.backlog.dependent) &&
                                !canary("running_sync_passes_prerequisites");
  if (must_be_streamed) serving.failure.why = PullGone::Why::unresumable;
  const Step filled = order == Step::failed || must_be_streamed || give_up_if_late(partition, serving)
                          ? Step::failed
                          : fill(partition, serving, scan->first, out, held);
  are_scans_reading_ = are_scans_reading_ || filled == Step::reading;
  if (filled == Step::reading) return filled;
  if (filled == Step::failed) {
    if (held_.damaged.contains(partition.id)) return Step::failed;
    work_.out.send(to, PullGone{partition.id, std::exchange(serving.pull, 0), serving.failure.why,
                                serving.failure.log_bytes_needed});
    serving.used = Instant{INT64_MIN / 2};  // The next tick with disk space ends the scan.
    return Step::failed;
  }
  if (!out.last && out.next == out.cursor) return Step::later;  // The sent updates are not committed yet.
  if (sends_move(partition, to)) pace_.spend(MovePace::Step::send, out.units.size(), node_.now.monotonic);
  if (const Peer* peer = node_.peers.find(to);
      !out.last && peer != nullptr && has_feature(*peer, Feature::resumed_syncs)) {
    out.bytes_left = estimate_bytes_left(partition, serving, out);
    out.is_resumable = serving.awaited.has_value();
    if (serving.awaited) out.awaited = *serving.awaited;
  }
  if (!partition.members().has(to)) work_.counted.bytes_taught += out.units.size();
  note_chunk(out);
  // The chunk is sent only when this node's log is synced, because the receiver will acknowledge its updates.
  if (serving.has_credit()) {
    out.serial = ++serving.serial;
    serving.next = Bytes(out.next);
    streamed_bytes_ += out.last ? out.units.size() : node_.clears.sync_chunk_bytes;
    sender_.send(to, out);
  } else {
    serving.sent_cursor = Bytes(cursor);
    serving.sent = node_.now.monotonic;
    work_.out.send_when(node_.store.log_end(), to, out);
  }
  serving.done = out.last;
  return Step::done;
}

// Returns whether the chunk that is requested again is still queued on a slow link. A copy would only queue
// behind the original.
bool Exchanges::is_under_way(const Serving& serving, BytesView cursor) const {
  const Duration delay = node_.peers.delay(node_.now, serving.to);
  return delay > Duration{} && cursor == serving.sent_cursor &&
         node_.now.monotonic - serving.sent < delay + kPatience;
}

bool Exchanges::sends_move(const Partition& partition, NodeNumber to) const {
  return is_near(to) && !partition.members().has(to);
}

bool Exchanges::receives_move(PartitionId id) const {
  const auto pull = pulls_.find(id);
  return pull != pulls_.end() && !pull->second.lost && is_near(pull->second.from) && !wake_(id)->is_member();
}

bool Exchanges::may_receive(PartitionId id, MovePace::Step step) const {
  if (receives_move(id) && !pace_.allows(step, node_.now.monotonic)) return false;
  if (work_.disk_shares.allows_sync(node_, disk_use_of(step))) return true;
  // A sync is exempt if clients may wait for it. A voting follower cannot tell whether the others lag too.
  const Partition& partition = *wake_(id);
  const auto pull = pulls_.find(id);
  const bool is_local = pull != pulls_.end() && is_near(pull->second.from);
  const bool votes = node_.own.standing == Standing::vote;
  if (!is_local && step == MovePace::Step::fetch && votes) return false;
  if (partition.coordinator() != nullptr) return true;
  return ((is_local && votes && partition.is_member()) || is_needed_for_quorum(node_, partition.members())) &&
         !canary("needed_sync_throttled");
}

void Exchanges::note_received(PartitionId id, MovePace::Step step, size_t bytes) {
  if (receives_move(id)) pace_.spend(step, per_sender(bytes, pulls_), node_.now.monotonic);
  work_.disk_shares.spend(node_, disk_use_of(step), bytes);
}

void Exchanges::adjust_pace() {
  if (!node_.revision.moves()) return;
  // A slow disk leaves the event loop idle, while the clients' writes wait behind all unsynced chunks.
  constexpr uint64_t kUnsyncedBytesMax = 2 * kChunkBytes;
  const bool disk_keeps_up = node_.store.has_room() &&
                             node_.store.log_end().value <= node_.journal.durable.value + kUnsyncedBytesMax;
  pace_.observe({node_.now.monotonic, node_.host.idle_time(), disk_keeps_up},
                node_.revision.bytes_per_second);
  work_.load.has_spare_capacity = pace_.has_spare_capacity();
}

bool Exchanges::is_outside(const Partition& partition, NodeNumber to) const {
  return !is_near(to) || !partition.members().has(to);
}

bool Exchanges::admit_scan(const Partition& partition, NodeNumber to, const Pull& pull) {
  if (scans_.size() >= kScansMax || is_being_mended(node_, partition.id)) return false;
  if (partition.data().is_half_merged() && !canary("half_merged_is_scanned")) return false;
  if (needs_coordinator(node_, to, pull.lost_start != 0) && !has_applied_all_committed(node_, partition))
    return false;
  const auto told = told_uncommitted_.find(partition.id);
  if (told == told_uncommitted_.end() || !is_outside(partition, to)) return true;
  if (pull.lost_start != 0 && needs_other_regions(partition)) return true;
  if (pull.lost_start != 0 && is_near(to) && commits_after_recovery(node_, partition)) return true;
  if (!partition.commits.committed().covers(told->second)) return false;
  told_uncommitted_.erase(told);
  return true;
}

// Replicas that have processed the same updates have the same rows, unless a replica is corrupt. No rows are
// sent then, because the receiver would treat rows that the sender lacks as deleted.
crdt::Difference Exchanges::difference(const Partition& partition, const Pull& pull) {
  const bool same = pull.had == partition.data().clock();
  return {same ? ~crdt::Leaves() : partition.data().equal_leaves(crdt::sums_of(pull.sums)), pull.had};
}

Exchanges::Scans::iterator Exchanges::begin_scan(Partition& partition, NodeNumber from, const Pull& pull) {
  crdt::Replica& data = partition.data();
  const bool resumes = pull.kind == PullKind::resume,
             uses_backlog = !resumes && may_use_backlog(partition, from, pull);
  crdt::Difference by{~crdt::Leaves(), pull.had};
  if (resumes)
    by.equal = crdt::leaves_of(pull.stored.equal);
  else if (!uses_backlog)
    by = pull.had.empty() ? crdt::Difference{} : difference(partition, pull);
  auto scan = data.begin_scan(by);
  Serving serving;
  if (!by.had.empty()) serving.equal = crdt::to_bytes(by.equal);
  serving.partition = partition.id;
  serving.to = from;
  serving.pull = pull.id;
  serving.clock = resumes ? pull.stored.clock : scan.clock;
  serving.data_bytes = bytes_of_rows(partition);
  serving.bytes_ahead = node_.clears.sync_chunk_bytes;
  if (resumes) {
    take_from_backlog(partition, crdt::minus(crdt::minus(scan.clock, serving.clock), pull.stored.known),
                      serving);
    if (is(kRows, pull.cursor) && !canary("resumed_leaf_unverified")) serving.verified.emplace();
  } else if (uses_backlog) {
    // The receiver treats an update in this vector as deleted if no row has it.
    if (!canary("backlog_sync_claims_all")) serving.clock.intersect(pull.had);
    take_from_backlog(partition, crdt::minus(scan.clock, pull.had), serving);
  }
  if (!resumes && (uses_backlog || is_worth_resuming(partition))) serving.awaited = awaited_dots(partition);
  serving.vote = node_.own.standing == Standing::vote;
  serving.entered = partition.entered_deltas.begin_scan();
  if (!serving.lacks.empty()) partition.entered_deltas.pin_backlog(serving.backlog_begin);
  // retain_log() narrows this hold within a second. A small log could turn over before then.
  journal_.store.hold_log(node_.store.log_begin());
  serving.checked = serving.entered;
  serving.ordered = scan.clock;
  serving.far = !is_near(from);
  serving.outside = is_outside(partition, from);
  serving.lost = pull.lost_start != 0;
  if (const auto offered = offered_.find(partition.id);
      offered != offered_.end() && serving.far && !serving.lost && !pull.had.covers(offered->second)) {
    const auto is_own = [this](const Actor& actor) { return is_near(actor.node); };
    const crdt::DotSet own = crdt::restrict_to(partition.commits.committed(), is_own);
    if (partition.backlog.can_deliver(crdt::minus(own, pull.had))) serving.streamable_from = pull.had;
  }
  if (serving.lost && serving.far && node_.compatibility.allows(Feature::node_watermarks))
    serving.covered = partition.remote.covered_of(node_.region_of(from));
  serving.epoch = partition.highest();
  return scans_.emplace((uint64_t{raw(partition.id)} << 40) + scan.number, std::move(serving)).first;
}

// Records, when the last row is sent, the updates that must commit before the sync may end. These are only
// this region's own updates, because other regions commit their updates before they send them.
void Exchanges::note_told(const Partition& partition, Serving& serving) {
  serving.told =
      crdt::restrict_to(partition.data().clock(), [this](const Actor& actor) { return is_near(actor.node); });
  serving.told_end = partition.entered_deltas.end();
  serving.told_at = node_.now.monotonic;
}

// Returns whether this region has lost so many disks that it needs other regions to recover (rule 16).
bool Exchanges::needs_other_regions(const Partition& partition) const {
  return std::ranges::any_of(partition.members().rings(), [this](const RingMembers& ring) {
    return is_short_of_voters(node_, ring, std::min(ring.n() - 1, ring.alone()));
  });
}

// Returns whether the last chunk may be sent. An uncommitted increment may be lost here and then retried, so
// it must not leave the region. One exception keeps two regions that have both lost their disks from waiting
// for each other. It is safe because this region then forgets its request ids, and runs no retry.
//
// A second exception keeps two recovering nodes of this region from waiting for each other, when each is a
// future replica of a partition that needs the other's vote. It is safe because chunks are durable here, and
// a retry runs only after this replica has reported to the coordinator with its disk intact (rule 14).
bool Exchanges::may_end(const Partition& partition, const Serving& serving) const {
  if (!serving.outside) return true;
  if (!serving.told) return false;
  if (partition.commits.committed().covers(*serving.told)) return true;
  if (!serving.lost || !is_late(serving)) return false;
  return needs_other_regions(partition) || (!serving.far && commits_after_recovery(node_, partition));
}

bool Exchanges::is_late(const Serving& serving) const {
  return serving.told && node_.now.monotonic - serving.told_at > kCommitPatience;
}

// Gives up a scan whose updates do not commit, so that no receiver waits for a region without a quorum.
bool Exchanges::give_up_if_late(const Partition& partition, const Serving& serving) {
  if (!is_late(serving) || may_end(partition, serving)) return false;
  told_uncommitted_.insert_or_assign(partition.id, *serving.told);
  if (serving.lost)
    node_.note(LogLevel::warn,
               "a peer cannot resync from this node until this region has a write quorum again peer=" +
                   node_.name_of(serving.to) + " partition=" + std::to_string(raw(partition.id)));
  return true;
}

Exchanges::Scans::iterator Exchanges::end_scan(Scans::iterator scan) {
  ensure(scan != scans_.end(), "only a running scan can end");
  const PartitionId id = scan->second.partition;
  const uint64_t number = scan->first % kScanNumbers;
  const auto after = scans_.erase(scan);
  Partition* partition = wake_(id);
  if (partition == nullptr) return after;
  partition->data().end_scan(number);
  partition->note_changed();
  storage::Batch batch;  // The batch removes the causal contexts that were kept only for the scan.
  held_.rows.drain(batch);
  if (!batch.empty()) journal_.commit_from_reserve(std::move(batch));
  std::optional<uint64_t> needed;
  for (const auto& [other, serving] : scans_)
    if (serving.partition == id) needed = std::min(needed.value_or(serving.entered), serving.entered);
  partition->entered_deltas.keep_from(needed);
  if (!needed) partition->note_confirmed({});  // The confirmed entries that scans have kept can go now.
  return after;
}

// Returns false if the disk has no room for the row changes that ending a scan causes.
bool Exchanges::end_scans(PartitionId partition) {
  for (auto at = scans_.begin(); at != scans_.end();) {
    if (at->second.partition == partition && !node_.store.has_reserve()) return false;
    at = at->second.partition == partition ? end_scan(at) : std::next(at);
  }
  return true;
}

// Fills the chunk `out` with what follows its cursor. Fails if those rows or deltas are no longer available.
Exchanges::Step Exchanges::fill(Partition& partition, Serving& serving, uint64_t scan, Chunk& out,
                                Held& held) {
  const bool local = !serving.far;
  out.partition = partition.id;
  out.id = serving.pull;
  out.scan = scan;
  out.clock = serving.clock;
  out.equal = serving.equal;
  out.vote = serving.vote;
  out.covered = serving.covered;
  // Another sender, which has forgotten fewer request ids, may send the last chunk.
  if (local) out.ids_forgotten_ms = partition.request_ids.forgotten_ms();
  Step step = Step::done;
  if (out.cursor.empty() || is(kIds, out.cursor))
    fill_ids(partition, local, out, held);
  else if (is(kRows, out.cursor))
    step = fill_rows(partition, serving, scan % kScanNumbers, out, held);
  else if (out.cursor == kBehindRows)
    end_rows(partition, serving, out, held);
  else
    step = sequence_of(out.cursor) != 0 ? fill_from_backlog(partition, serving, out, held)
                                        : fill_entries(partition, serving, out, held);
  out.next = held.next;
  if (step == Step::done && out.last) out.moved_keys = partition.moved_keys_for_sync();
  if (step != Step::done || !out.last || !local) return step;  // The remaining fields stay within the region.
  out.committed = partition.commits.committed();
  out.stamp = partition.stamp();
  out.promised = partition.promised();
  out.entered = partition.epochs.entered();
  out.lost_epoch = partition.request_ids.lost_epoch();
  out.journalled = partition.backlog.journalled.list(kJournalledMax);
  return step;
}

// Returns true while the rows of a sync's range are being fetched from the disk.
bool Exchanges::awaits_rows(const Partition& partition, const crdt::Leaves& equal, BytesView cursor,
                            BytesView next, size_t bytes) const {
  storage::ScanStep step{{}, SIZE_MAX, bytes + bytes / 4};
  for (auto& [from, to] : partition.data().ranges_to_sync(equal, cursor, next))
    step.ranges.push_back({std::move(from), std::move(to)});
  return !step.ranges.empty() && node_.store.read_ahead(std::move(step));
}

Exchanges::Step Exchanges::fill_rows(Partition& partition, Serving& serving, uint64_t scan, Chunk& out,
                                     Held& held) {
  crdt::Replica& data = partition.data();
  const BytesView cursor = out.cursor.substr(1);
  // A row that this disk has lost shows only in the sum of its whole leaf, and would travel as a delete.
  if (serving.verified) {
    const size_t bytes = 4 * node_.clears.sync_chunk_bytes;
    const Bytes from = std::max(*serving.verified, data.digests().begin_of(data.digests().leaf_at(cursor)));
    if (awaits_rows(partition, {}, from, cursor, bytes)) return Step::reading;
    serving.verified = data.verify_before(scan, cursor, bytes);
    if (*serving.verified != cursor) return Step::reading;
    serving.verified.reset();
  }
  const crdt::Leaves equal = crdt::leaves_of(serving.equal);
  if (awaits_rows(partition, equal, cursor, {}, serving.bytes_ahead)) return Step::reading;
  held.rows = data.scan(scan, cursor, node_.clears.sync_chunk_bytes);
  note_missing(node_, held_, partition.id, held.rows.differing);
  // The scan fails if rows are missing here, because the receiver would treat those rows as deleted.
  if (is_being_mended(node_, partition.id) || held_.damaged.contains(partition.id)) return Step::failed;
  out.units = held.rows.units;
  if (held.rows.next.empty()) {
    end_rows(partition, serving, out, held);
    return Step::done;
  }
  held.next = kRows + held.rows.next;
  // The next rows can arrive while this chunk travels.
  serving.bytes_ahead = std::max(held.rows.bytes_read, node_.clears.sync_chunk_bytes);
  awaits_rows(partition, equal, held.rows.next, {}, serving.bytes_ahead);
  return Step::done;
}

void Exchanges::end_rows(const Partition& partition, Serving& serving, Chunk& out, Held& held) {
  if (serving.outside) note_told(partition, serving);
  out.last = serving.lacks.empty() && partition.entered_deltas.end() == serving.entered &&
             (serving.far || partition.conditional.pending().empty()) && !partition.staging.complete() &&
             may_end(partition, serving);
  if (!out.last) held.next = entries_from(serving.entered, 0, serving.backlog_begin);
}

// Fills `out` with a page of request ids, or with the pages of receipts that follow them. Neither ever leaves
// its region.
void Exchanges::fill_ids(Partition& partition, bool local, Chunk& out, Held& held) {
  const BytesView cursor = out.cursor.empty() ? BytesView() : out.cursor.substr(1);
  auto& ids = held.ids;
  const bool is_in_receipts = cursor.starts_with(kReceiptsCursor);
  if (local && !is_in_receipts && partition.request_ids.count() > 0 && !canary("request_ids_not_exchanged"))
    partition.request_ids.walk(cursor, [&](BytesView id, BytesView entry) {
      ids.emplace_back(id, entry);
      return ids.size() < kIdsPerChunk;
    });
  held.next = ids.size() < kIdsPerChunk ? Bytes(1, kRows) : kIds + ids.back().first;
  if (local && ids.size() < kIdsPerChunk) {
    uint64_t next = is_in_receipts ? read_big_endian(cursor.substr(1, sizeof(uint64_t))) : 0;
    if (Bytes page = partition.request_ids.receipts.page_for_sync(next); !page.empty())
      ids.emplace_back(Bytes(), std::move(page));
    if (next != 0) append_big_endian(held.next = {kIds, kReceiptsCursor}, next);
  }
  for (const auto& [id, entry] : ids) out.request_ids.emplace_back(id, entry);
}

}  // namespace atolldb::region
