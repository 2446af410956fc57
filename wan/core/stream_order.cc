// Keeps one region's updates of a group in their order at the other regions (rule 48 of
// docs/internals/replication.md), and an update behind its prerequisites in other partitions (rule 117).
// Without slots, a Batch names held updates only while one of them may have prerequisites.

#include <algorithm>
#include <forward_list>
#include <map>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/deltas/delta.h"
#include "wan/core/streams.h"

namespace atolldb::wan {

namespace {
// Returns the lowest dots of each actor, each with its position among the dots of that actor.
std::map<Dot, size_t> lowest_of_actors(const crdt::DotSet& dots) {
  const size_t each_max = 1 + storage::DeltaStream::kWindowEntries / dots.entries().size();
  std::map<Dot, size_t> positions;
  for (const crdt::DotSet::Entry& entry : dots.entries()) {
    crdt::DotSet of_actor;
    of_actor.append(crdt::DotSet::Entry(entry));
    size_t position = 0;
    of_actor.each([&](const Dot& dot) {
      positions.emplace(dot, position);
      return ++position < each_max;
    });
  }
  return positions;
}

// Returns the ascending sequence numbers of about one batch of the wanted updates, from `first` on. It always
// has each actor's lowest dot, because one of those is the oldest update, on which all others may depend.
std::vector<uint64_t> choose_wanted(const storage::Outbox& outbox, uint64_t first,
                                    const crdt::DotSet& wanted) {
  struct Found {
    size_t position;
    uint64_t sequence, bytes;
  };
  const std::map<Dot, size_t> positions = lowest_of_actors(wanted);
  std::vector<Found> found;
  for (uint64_t sequence = first; sequence < outbox.end() && found.size() < positions.size(); ++sequence) {
    const storage::Outbox::Entry entry = outbox.at(sequence);
    if (const auto at = positions.find(entry.dot); at != positions.end() && outbox.is_newest(entry))
      found.push_back({at->second, sequence, entry.bytes});
  }
  std::ranges::stable_sort(found, {}, &Found::position);
  std::vector<uint64_t> sequences;
  uint64_t bytes = 0;
  for (const Found& one : found) {
    bytes += one.bytes;
    if (one.position > 0 && bytes > Streams::kBatchBytes) break;
    sequences.push_back(one.sequence);
  }
  std::ranges::sort(sequences);
  return sequences;
}
}  // namespace

// -- sender

// Appends a Batch with those updates that the log still has, if there are any, and returns their dots. A new
// coordinator does not know which of its pending writes are committed, so the batch names them all as held.
crdt::DotSet Streams::append_batch(PartitionId partition, const std::vector<uint64_t>& sequences,
                                   bool was_wanted, Bytes& out) {
  const storage::Outbox& outbox = port_.outbox(partition);
  std::forward_list<Bytes> reread;
  Batch batch{partition, {}, {}, was_wanted};
  batch.deltas.reserve(sequences.size());
  crdt::DotSet dots;
  for (const uint64_t sequence : sequences) {
    const auto entry = outbox.at(sequence);
    BytesView delta = port_.borrow(partition, entry);
    if (delta.empty()) {
      if (!port_.read_or_mark_lost(partition, entry, reread.emplace_front())) continue;
      delta = reread.front();
    }
    batch.deltas.push_back(delta);
    dots.insert(entry.dot);
  }
  if (batch.deltas.empty()) return dots;
  // A later write of a move's source would remove the data just like the move itself.
  const bool by_slots = port_.placement().by_slots;
  if (by_slots ||
      (port_.may_have_prerequisites(partition, port_.clock(partition)) && !canary("write_passes_move"))) {
    const crdt::DotSet all =
        canary("held_without_pending") ? port_.clock(partition) : port_.entered(partition);
    batch.held = crdt::minus(crdt::minus(of_region(all, port_.region()), crdt::floors_of(all)),
                             port_.confirmed(partition));
    if (!by_slots && !port_.may_have_prerequisites(partition, batch.held)) batch.held.clear();
  }
  // Only the last delta can be large, and a growing buffer would copy it once more.
  if (const size_t last = batch.deltas.back().size(); last > kBatchBytes) out.reserve(last + 2 * kBatchBytes);
  encode(batch, out, port_.dot_form());
  return dots;
}

// A failover logs pending writes again, behind the updates that follow them. Those updates may fill the
// stream's window, so the wanted ones are sent outside the window. Nothing is sent while the receiver has to
// wait for a sync or for a commit, because the receiver would refuse it again.
void Streams::send_wanted(PartitionId partition, Sending& sending, crdt::DotSet wanted) {
  const storage::Outbox& outbox = port_.outbox(partition);
  const crdt::DotSet lacks =
      crdt::minus(of_region(port_.committed(partition), port_.region()), sending.stream.acked());
  wanted.intersect(port_.entered(partition));
  wanted.subtract(sending.stream.acked());
  if (wanted.empty() || !lacks.covers(wanted) || !outbox.can_deliver(lacks) ||
      syncs_.holds({partition, port_.region_of(sending.target)}) || canary("wanted_ignored"))
    return;
  const std::vector<uint64_t> chosen =
      choose_wanted(outbox, outbox.end() - sending.stream.behind(outbox), wanted);
  std::vector<uint64_t> sequences;
  size_t bytes = 0;
  for (const uint64_t sequence : chosen) {
    sequences.push_back(sequence);
    bytes += outbox.at(sequence).bytes;
    if (bytes < kBatchBytes && sequence != chosen.back()) continue;
    Bytes batch;
    append_batch(partition, sequences, sequences.front() == chosen.front(), batch);
    if (!batch.empty()) port_.send(sending.target, batch);
    sequences.clear();
    bytes = 0;
  }
  sending.stream.go_back();
}

// -- receiver

// Enters the delta unless it has seen an update of `held` that is missing here. A delta that is `waiting` in
// backlog_ may pass the waiting deltas of other groups. A parcel is admitted as a whole, so its deltas need
// no share of their own, and `of_parcel` collects their dots.
Backlog::Entered Streams::enter(const Key& key, BytesView delta, const crdt::DotSet& held,
                                const Backlog::Delta* waiting, crdt::DotSet* of_parcel) {
  const PartitionId partition = key.first;
  if (!port_.coordinates(partition)) return Backlog::Entered::never;  // The next coordinator gets it again.
  if (of_parcel == nullptr && !has_share()) return Backlog::Entered::not_now;
  const bool is_ordered = !held.empty() && !canary("arrival_passes_context");
  crdt::DotSet missing;
  const auto head = crdt::decode_head(delta, is_ordered ? &missing : nullptr);
  if (!head) return Backlog::Entered::behind;  // A damaged delta is dropped, and is never acknowledged.
  if (of_parcel != nullptr) of_parcel->insert(head->dot);
  if (is_ordered) {
    const crdt::DotSet& clock = port_.clock(partition);
    if (!clock.covers(missing) && !clock.contains(head->dot)) {
      missing.intersect(held);
      missing.subtract(clock);
      missing.erase(head->dot);
      if (waiting != nullptr &&
          (!backlog_.has_of_same_group(key, *waiting, missing) || canary("arrival_passes_own_group")))
        missing = backlog_.absent(key, std::move(missing));
      if (!missing.empty()) {
        missing.insert(head->dot);
        want(key, missing);
        return Backlog::Entered::behind;
      }
    }
  }
  Bytes unordered;
  if (crdt::has_prerequisites(delta) && !port_.clock(partition).contains(head->dot) &&
      !canary("arrival_passes_prerequisites")) {
    const crdt::Prerequisites prerequisites = crdt::prerequisites_of(delta);
    if (!awaited_.try_meet(key, prerequisites))
      return has_live_sender(key) ? Backlog::Entered::not_now : Backlog::Entered::never;
    if (awaited_.is_any_unordered(key, prerequisites) && !canary("synced_prerequisite_is_trusted"))
      delta = unordered = crdt::as_unordered(delta);
  }
  if (port_.enter(partition, delta)) return Backlog::Entered::yes;
  return port_.may_enter(partition) ? Backlog::Entered::behind : Backlog::Entered::not_now;
}

// The prerequisites from a failed region may never come, and the waiting updates would keep backlog_ full.
bool Streams::has_live_sender(const Key& key) const {
  const auto at = receiving_.find(key);
  return is_present(key.second) && at != receiving_.end() && port_.up(at->second.sender);
}

void Streams::resume(const std::set<Key>& streams) {
  for (const Key& stream : streams)
    backlog_.drain_stream(stream, [this](const Key& key, const Backlog::Delta& delta) {
      return enter(key, delta.bytes, *delta.held, &delta);
    });
}

// Another region asks only after a long wait. Its waiting updates keep this stream from timing out, so a
// prerequisite that was lost on its way would never be sent again.
void Streams::on(const AskCommitted& m) {
  awaited_.handle_question(now_.monotonic, from_, m);
  const auto at = sending_.find({m.partition, port_.region_of(from_)});
  if (at != sending_.end() && at->second.blocked + kInviteEvery * 2 > now_.monotonic)
    at->second.stream.go_back();
}

// A region that has lost a prerequisite may also have lost the waiting update, and reused its reserved dot.
// Only what that region sends again is therefore taken.
void Streams::on(const Committed& m) {
  const std::set<Key> streams = awaited_.handle_answer(from_, m);
  if (port_.region_of(from_) == port_.region()) return resume(streams);
  for (const Key& stream : streams) {
    backlog_.drain_stream(stream, [](const Key&, const Backlog::Delta&) { return Backlog::Entered::never; });
    if (const auto at = receiving_.find(stream); at != receiving_.end() && port_.coordinates(stream.first))
      invite(stream, at->second);
  }
}

void Streams::want(const Key& key, const crdt::DotSet& dots) {
  const auto at = receiving_.find(key);
  if (at == receiving_.end()) return;
  at->second.wanted.join(dots);
  ack_soon(key, at->second);
}

// Returns the field `wanted` of the next Ack. The request is repeated only after its answer, or after a
// pause. While backlog_ has no room, the answer would be dropped.
crdt::DotSet Streams::take_wanted(const Key& key, Receiving& receiving) {
  if (receiving.wanted.empty()) return {};
  receiving.wanted = backlog_.absent(key, crdt::minus(std::move(receiving.wanted), port_.clock(key.first)));
  if (receiving.wanted.empty()) return {};
  wanting_.insert(key);
  if (now_.monotonic < receiving.want_at || receiving.dropped) return {};
  receiving.want_at = now_.monotonic + kInviteEvery + port_.delay(receiving.sender);
  return receiving.wanted;
}

}  // namespace atolldb::wan
