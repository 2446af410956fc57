#include "region/core/scheduler/snapshot_reads.h"

#include <utility>

#include "crdt/rows/row_key.h"

namespace atolldb::region {

namespace {
// This name tells the snapshots of these reads from those of dumps.
constexpr BytesView kSnapshotReader = "lone command";
constexpr const char* kSnapshotWasDropped =
    "too much of the key has changed while it was being read, and nothing was done; try again";
}  // namespace

// A transaction with a WATCH token or a lock needs the key's current state, so it cannot use a snapshot. A
// snapshot has only one key.
bool SnapshotReads::takes(const Request& transaction) const {
  return transaction.op == Op::transaction_read && is_yielding(transaction) && transaction.args.size() > 1 &&
         !uses_group(transaction) && transaction.args[0].empty() &&
         name_of_transaction(transaction).empty() && !partition_.rows().snapshots().is_full();
}

void SnapshotReads::add(KeyWaits::Waiter&& read) {
  work_.load.blocked_bytes += bytes_of(read.request);
  ++work_.load.waiting;
  read.batch.reset();
  const auto [at, is_new] = by_key_.try_emplace(read.request.key);
  at->second.waiting.push_back(std::move(read));
  if (is_new) ask_for_turn(at->first);
}

std::optional<SnapshotReads::Ended> SnapshotReads::run(const Key& key, crdt::Hlc stamp, uint64_t steps,
                                                       bool may_begin) {
  const auto at = by_key_.find(key);
  if (at == by_key_.end()) return std::nullopt;
  Reads& reads = at->second;
  std::optional<Ended> ended;
  Result<Batch::Ran> ran =
      reads.draft || may_begin ? advance(reads, stamp, steps) : Batch::Ran{Batch::Progress::paused};
  if (!ran || ran->progress == Batch::Progress::ended) {
    if (ran) partition_.data().note_passed(reads.draft->draft().passed());
    ended = Ended{std::move(reads.waiting.front()), ran ? std::move(ran->response) : rejected(ran.error())};
    reads.waiting.pop_front();
    forget(ended->waiter);
    drop_draft(key, reads);
  }
  if (reads.waiting.empty())
    by_key_.erase(at);
  else
    ask_for_turn(key);
  return ended;
}

// Begins or continues the key's first read. The read fails if its snapshot has been dropped meanwhile.
Result<Batch::Ran> SnapshotReads::advance(Reads& reads, crdt::Hlc stamp, uint64_t steps) {
  const Request& read = reads.waiting.front().request;
  DumpSnapshots& snapshots = partition_.rows().snapshots();
  crdt::Replica& data = partition_.data();
  const Instant now = node_.now.monotonic;
  if (!reads.draft) {
    if (partition_.staging.is_merging() || data.is_half_merged(read.key) || snapshots.is_full())
      return Batch::Ran{Batch::Progress::paused};
    data.set_time(stamp.wall_ms());
    reads.snapshot = work_.prng.next() | 1;
    const auto& snapshot = snapshots.open(data, read.key, KeyView(kSnapshotReader), reads.snapshot, now);
    const KeyDraft::Setting setting{{node_.actor(), kDotCounterMax}, stamp};
    reads.draft = std::make_unique<Batch>(snapshot.rows.data(), read.key, setting, *node_.host.interpreter);
  }
  const auto* snapshot =
      snapshots.resume(crdt::key_prefix(data.place_of(read.key), read.key), KeyView(kSnapshotReader), now);
  if (snapshot == nullptr || snapshot->id != reads.snapshot) return {Errc::busy, kSnapshotWasDropped};
  auto ran = reads.draft->run(read, reads.snapshot, steps);
  if (ran && !work_.kept_replies.has_room_for(read, reads.draft->reply_bytes()))
    return {Errc::busy, kNoRoomToKeepReplies};
  return ran;
}

// Snapshot reads always make progress, so the timeouts of Redis requests are extended as far as allowed.
void SnapshotReads::expire(Errc code, const char* why, Instant due) {
  for (auto at = by_key_.begin(); at != by_key_.end();) {
    std::deque<KeyWaits::Waiter>& waiting = at->second.waiting;
    for (KeyWaits::Waiter& read : waiting) extend_deadline(node_, work_, read);
    if (waiting.front().deadline <= due) drop_draft(at->first, at->second);
    std::erase_if(waiting, [&](const KeyWaits::Waiter& read) {
      if (due < read.deadline) return false;
      forget(read);
      replies_.reject(read.to, code, why);
      return true;
    });
    at = waiting.empty() ? by_key_.erase(at) : std::next(at);
  }
}

void SnapshotReads::ask_for_turn(const Key& key) {
  work_.scripts.add_paused({.partition = partition_.id, .key = key, .reads_snapshot = true});
}

void SnapshotReads::drop_draft(const Key& key, Reads& reads) {
  reads.draft.reset();
  partition_.rows().snapshots().close(crdt::key_prefix(partition_.data().place_of(key), key),
                                      KeyView(kSnapshotReader));
}

void SnapshotReads::forget(const KeyWaits::Waiter& read) {
  work_.load.blocked_bytes -= bytes_of(read.request);
  --work_.load.waiting;
}

}  // namespace atolldb::region
