// Packs the updates of all partitions into the parcels of one stream for each pair of nodes, and admits the
// parcels that arrive (rules 97 and 98 of docs/internals/replication.md).

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "wan/core/streams.h"

namespace atolldb::wan {

namespace {
// These bound the updates of other regions that a node has admitted and not yet committed.
constexpr uint64_t kAdmittedBytesMin = 128U << 10, kAdmittedBytesMax = 4U << 20;
// With equal shares, a region that has once fallen behind would never catch up.
constexpr uint64_t kShareOfOtherRegion = 2;
// A blocked partition still gets this much, because a later delete or an update of another key may pass.
constexpr uint64_t kBlockedPartitionBytes = 4U << 20;
constexpr Duration kDoubtfulRoundTrip = Duration::millis(500);
constexpr int64_t kBeatMsMax = 20, kStallMsMax = 500;
}  // namespace

void Streams::flush(Now now) {
  if (outbound_.empty() && inbound_.is_idle()) return;
  now_ = now;
  if (now.monotonic > flush_due_)
    stall_ms_.raise(now.monotonic,
                    static_cast<uint64_t>(std::min((now.monotonic - flush_due_).as_millis(), kStallMsMax)));
  if (std::exchange(has_inbound_news_, false)) send_receipts(true);
  if (std::exchange(has_outbound_news_, false)) {
    SharedBatches shared;
    std::erase_if(busy_links_, [&](NodeNumber to) {
      OutboundLink& link = outbound_.at(to);
      send_parcels(to, link, shared);
      return link.is_idle();
    });
  }
  flush_due_ = idle() ? Instant::never() : std::max(now.monotonic, next_deadline());
}

// -- sender

// All nodes send at the same multiples of the agreed time, so the replicas of a receiver share their syncs.
Instant Streams::next_beat() const {
  const auto beat_ms = static_cast<uint64_t>(canary("updates_skip_beat") ? 1 : beat_ms_);
  return now_.monotonic +
         Duration::millis(static_cast<int64_t>(beat_ms - port_.agreed_time_ms(now_) % beat_ms));
}

// The beat is about a quarter of the shortest round trip. Halving keeps the beats of all nodes aligned.
void Streams::choose_beat() {
  std::optional<Duration> shortest;
  for (const auto& [node, link] : outbound_)
    if (link.round_trip() > Duration{} && port_.up(node))
      shortest = std::min(link.round_trip(), shortest.value_or(link.round_trip()));
  beat_ms_ = kBeatMsMax;
  while (beat_ms_ > 1 && Duration::millis(3 * beat_ms_) > shortest.value_or(Duration{})) beat_ms_ /= 2;
}

// An idle link takes no further measurement, and its only one may have waited behind a large frame.
void Streams::repeat_doubtful_measurements() {
  for (auto& [node, link] : outbound_) {
    if (link.round_trip() < kDoubtfulRoundTrip || !link.is_idle() || !port_.up(node)) continue;
    link.ask_for_probe();
    busy_links_.insert(node);
    has_outbound_news_ = true;
  }
}

void Streams::skip_beat(Now now) {
  now_ = now;
  if (!fresh_.empty() && !canary("awaited_update_waits_for_beat")) send_fresh();
}

// Returns the bytes that this region has logged in the partition since the last call.
uint64_t Streams::count_own_bytes(PartitionId partition) {
  const storage::Outbox& outbox = port_.outbox(partition);
  if (counted_until_.size() <= raw(partition)) counted_until_.resize(size_t{raw(partition)} + 1, UINT64_MAX);
  const uint64_t first = std::exchange(counted_until_[raw(partition)], outbox.end());
  uint64_t bytes = 0;
  for (uint64_t sequence = std::max(first, outbox.begin()); sequence < outbox.end(); ++sequence)
    if (const auto entry = outbox.at(sequence); port_.region_of(entry.dot.actor.node) == port_.region())
      bytes += entry.bytes;
  return bytes;
}

bool Streams::may_send(PartitionId partition, const Sending& sending) const {
  return sending.open && port_.up(sending.target) &&
         (syncs_.empty() || !syncs_.holds({partition, port_.region_of(sending.target)}));
}

// Gives the partition a turn on the link to its target. The updates stay in the log until that turn comes.
void Streams::pump(PartitionId partition, Sending& sending) {
  if (!may_send(partition, sending) || try_send_unpaced(partition, sending)) return;
  if (std::exchange(sending.queued_for, sending.target) == sending.target) return;
  OutboundLink& link = outbound_[sending.target];
  if (!link.has_turns()) busy_links_.insert(sending.target);
  const storage::Outbox& outbox = port_.outbox(partition);
  link.add_turn({partition, outbox.empty() ? storage::LogPosition{} : sending.stream.next_position(outbox)});
  has_outbound_news_ = true;
}

void Streams::take_updates(PartitionId partition, Sending& sending, size_t bytes_max,
                           std::optional<uint64_t> window) {
  const auto may_leave = [&committed = port_.committed(partition),
                          withheld = port_.withheld()](const storage::Outbox::Entry& entry) {
    return committed.contains(entry.dot) && entry.at != withheld;
  };
  sequences_.clear();
  if (canary("blocked_partition_keeps_sending")) {
    window = UINT64_MAX;
    sending.stream.open_window();
  }
  sending.stream.use_window(window);
  sending.stream.take(now_.monotonic, port_.outbox(partition), bytes_max, may_leave, sequences_);
}

void Streams::send_parcels(NodeNumber to, OutboundLink& link, SharedBatches& shared) {
  if (!port_.up(to)) link.reset();
  bool is_first = true;
  const auto send_parcel = [&](Filling&& filling) {
    Parcel parcel{.process = port_.incarnation(),
                  .commit_bytes = own_commit_bytes_.max(now_.monotonic),
                  .is_urgent = filling.is_urgent};
    link.note_sent(now_.monotonic, parcel, filling.batches.size(), std::move(filling.parts));
    if (!std::exchange(is_first, false)) port_.end_frame(to);
    send_large(to, encode_around(parcel, std::move(filling.batches)));
  };
  if (port_.up(to) && link.needs_probe(now_.monotonic, port_.delay(to))) send_parcel({});
  for (uint64_t room = link.room(); room > 0 && link.has_turns(); room = link.room()) {
    Filling filling;
    while (filling.batches.size() < room && link.has_turns())
      take_turn(to, link, room - filling.batches.size(), filling, shared);
    if (!filling.parts.empty()) send_parcel(std::move(filling));
  }
  link.end_burst();
}

void Streams::send_large(NodeNumber to, Bytes&& message) {
  if (message.size() > kHugeBatchBytes)
    port_.send_huge(to, std::move(message));
  else
    port_.send(to, message);
}

// Adds a batch of the link's next partition to the parcel. A partition with more updates queues again.
void Streams::take_turn(NodeNumber to, OutboundLink& link, size_t bytes_max, Filling& filling,
                        SharedBatches& shared) {
  const auto [partition, turn_bytes] = link.take_turn();
  bytes_max = std::min<size_t>(bytes_max, turn_bytes);
  const auto at = sending_.find({partition, port_.region_of(to)});
  if (at == sending_.end() || at->second.queued_for != to) return;
  Sending& sending = at->second;
  sending.queued_for = {};
  if (sending.target != to || !port_.coordinates(partition) || !may_send(partition, sending)) return;
  // The updates of a blocked partition leave the receiver's queue, so the link's window does not bound them.
  take_updates(partition, sending, bytes_max, std::max(link.granted_window(), kBlockedPartitionBytes));
  if (sequences_.empty()) return;
  const size_t begin = filling.batches.size();
  crdt::DotSet dots = append_shared_batch(partition, filling.batches, shared);
  if (!dots.empty()) filling.parts.push_back({partition, sending.generation, std::move(dots)});
  filling.is_urgent = filling.is_urgent || sending.stream.is_half_full(port_.outbox(partition));
  if (filling.batches.size() - begin < bytes_max) return;
  sending.queued_for = to;
  link.add_turn({partition, sending.stream.next_position(port_.outbox(partition))});
}

// A partition's streams to different regions are usually at the same position, and share one encoded batch.
crdt::DotSet Streams::append_shared_batch(PartitionId partition, Bytes& out, SharedBatches& shared) {
  const auto key = std::pair(partition, sequences_.front());
  if (const auto at = shared.find(key); at != shared.end() && at->second.sequences == sequences_) {
    out += at->second.bytes;
    return at->second.dots;
  }
  const size_t begin = out.size();
  crdt::DotSet dots = append_batch(partition, sequences_, false, out);
  if (port_.regions().size() > 2 && out.size() <= kHugeBatchBytes)
    shared[key] = {sequences_, out.substr(begin), dots};
  return dots;
}

void Streams::on(const Receipt& m) {
  const auto link = outbound_.find(from_);
  if (link == outbound_.end() || (m.process != port_.incarnation() && !canary("receipt_of_any_process")))
    return;
  has_outbound_news_ = true;
  const RegionId region = port_.region_of(from_);
  const uint32_t process = port_.process(from_);
  const Duration stall = Duration::millis(stall_ms(now_.monotonic));
  for (const auto& part : link->second.note_receipt(now_.monotonic, port_.agreed_time_ms(now_), stall, m)) {
    const auto at = sending_.find({part.partition, region});
    if (at == sending_.end() || !port_.coordinates(part.partition)) continue;
    // In any other state, only a complete version vector can say what the other region has.
    Sending& sending = at->second;
    if (!sending.open || sending.target != from_ || sending.process != process ||
        sending.generation != part.generation)
      continue;
    note_acknowledged(at->first, sending, part.dots);
    if (!fresh_.contains(part.partition) && !sending.stream.caught_up(port_.outbox(part.partition)))
      pump(part.partition, sending);
  }
}

// Returns whether the stream has to start again. Updates that wait in the receiver's queue are not lost.
bool Streams::check_stalled(PartitionId partition, Sending& sending) {
  const storage::Outbox& outbox = port_.outbox(partition);
  const Instant judged_at = now_.monotonic - port_.delay(sending.target);
  if (!sending.stream.stalled(judged_at, outbox, kPatience)) return false;
  const auto link = outbound_.find(sending.target);
  const Dot oldest = outbox.at(outbox.end() - sending.stream.behind(outbox)).dot;
  if (link == outbound_.end() || !link->second.carries(partition, oldest, judged_at - kPatience) ||
      canary("queued_parcel_resent"))
    return true;
  sending.stream.wait(now_.monotonic);
  return false;
}

// -- receiver

// Local writes queue behind the admitted updates. Each other region therefore gets only a multiple of the
// bytes that the busiest clients, here or at a sender, put into one commit.
bool Streams::has_share() const {
  const uint64_t busiest =
      std::max(own_commit_bytes_.max(now_.monotonic), remote_commit_bytes_.max(now_.monotonic));
  const uint64_t others = canary("arrivals_have_fixed_share") ? 0 : port_.regions().size() - 1;
  return port_.arriving_bytes() <
         std::clamp(kShareOfOtherRegion * others * busiest, kAdmittedBytesMin, kAdmittedBytesMax);
}

void Streams::on(const Parcel& m) {
  if (port_.region_of(from_) == port_.region()) return;
  hurry();
  has_inbound_news_ = true;
  remote_commit_bytes_.raise(now_.monotonic, std::min(m.commit_bytes, kAdmittedBytesMax));
  if (!inbound_.note_arrival(now_.monotonic, from_, m)) return;
  const InboundLinks::Id id{from_, m.process, m.number};
  if (inbound_.queue().empty() && admits_parcels())
    admit(id, m.batches);
  else
    inbound_.enqueue(id, m.batches);
}

void Streams::admit_queued() {
  has_inbound_news_ = !inbound_.is_idle();
  while (!inbound_.queue().empty() && admits_parcels()) {
    const InboundLinks::Queued oldest = inbound_.dequeue();
    admit(oldest.id, oldest.batches);
  }
}

void Streams::admit(const InboundLinks::Id& id, BytesView batches) {
  InboundLinks::Contents contents;
  bool is_whole = true;
  const bool is_readable = each_batch(batches, [&](const Batch& batch, BytesView message) {
    if (!port_.coordinates(batch.partition)) {
      is_whole = false;
      return port_.relay(batch.partition, id.from, message);
    }
    crdt::DotSet& dots = contents.emplace_back(batch.partition, crdt::DotSet()).second;
    is_whole = receive(id.from, batch, &dots) && is_whole;
  });
  if (!is_whole || !is_readable) contents.clear();
  inbound_.note_admitted(now_.monotonic, id, std::move(contents));
}

void Streams::send_receipts(bool only_urgent) {
  for (auto& [to, receipt, committed] : inbound_.take_receipts(now_.monotonic, only_urgent)) {
    receipt.stall_ms = stall_ms(now_.monotonic);
    Bytes message;
    encode(receipt, message);
    port_.send(to, message);
    const auto opposite = outbound_.find(to);
    if (opposite != outbound_.end() && opposite->second.is_overfull() && !port_.is_backed_up(to))
      port_.send_copy(to, message);
    for (const auto& [partition, dots] : committed) {
      const auto at = receiving_.find({partition, port_.region_of(to)});
      if (at != receiving_.end() && at->second.sender == to) at->second.told.join(dots);
    }
  }
}

}  // namespace atolldb::wan
