#include "region/core/repair/sync_links.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::region {

namespace {
constexpr uint64_t kPartsPerWindow = 8, kPartBytesMin = 2U << 10, kPartBytesMax = 64U << 10;
constexpr size_t kEncodedChunkBytesMax = 256U << 20;  // This exceeds the largest frame.
constexpr uint64_t kSyncBytesMax = 16U << 20;  // A sender queues this much, plus one chunk for each link.
constexpr Duration kSyncProbeEvery = Duration::millis(500);
constexpr Duration kSyncLinkBusyFor = Duration::seconds(2);
constexpr Duration kSyncLinkTimeout = Duration::seconds(30);

class ChunkDelivery final : public MessageHandler {
 public:
  ChunkDelivery(NodeNumber from, const ChunkReceiver::Take& take) : from_(from), take_(take) {}
  using MessageHandler::on;
  void on(const Chunk& chunk) override { must_wait_ = !take_(from_, chunk); }
  bool must_wait() const { return must_wait_; }

 private:
  NodeNumber from_;
  const ChunkReceiver::Take& take_;
  bool must_wait_ = false;
};
}  // namespace

// -- The sender

uint64_t ChunkSender::room_of(const Link& link) {
  const uint64_t in_flight = link.sent - link.acked, granted = link.grant - std::min(link.grant, in_flight);
  if (canary("sync_ignores_grant")) return link.window.room(in_flight);
  return canary("sync_ignores_window") ? granted : std::min(granted, link.window.room(in_flight));
}

// Some bytes are read in advance, because they have to wait for the log.
bool ChunkSender::has_room(NodeNumber to) const {
  const auto at = links_.find(to);
  if (at == links_.end() || at->second.chunks.empty()) return true;
  const Link& link = at->second;
  return bytes_ < kSyncBytesMax && link.end - link.sent < room_of(link) + kPartBytesMax;
}

void ChunkSender::send(NodeNumber to, const Chunk& chunk) {
  Link& link = links_[to];
  if (link.stream == 0) link.stream = (work_.prng.next() >> 32) + 1;
  if (link.chunks.empty()) link.progressed = link.probed = node_.now.monotonic;
  Bytes bytes;
  encode(chunk, bytes);
  bytes.shrink_to_fit();
  link.end += bytes.size();
  bytes_ += bytes.size();
  link.chunks.push_back({std::move(bytes), link.end, chunk.id, node_.store.log_end(), node_.now.monotonic});
  work_.out.run_when(node_.store.log_end(), [this, to] {
    if (const auto at = links_.find(to); at != links_.end()) flush(to, at->second);
  });
}

// The parts of one event share a frame, which is acknowledged only as a whole. An event therefore sends only
// a quarter of the window, or a slow link would idle for a round trip after each frame.
void ChunkSender::flush(NodeNumber to, Link& link) {
  const uint64_t part_bytes = std::clamp(link.window.bytes() / kPartsPerWindow, kPartBytesMin, kPartBytesMax);
  const auto first = std::ranges::lower_bound(link.flights, node_.now.monotonic, {}, &Flight::sent);
  const uint64_t burst_begin = first == link.flights.begin() ? link.acked : std::prev(first)->end;
  const uint64_t burst_end = burst_begin + link.window.bytes() / kPartsPerWindow * 2;
  for (const uint64_t limit = std::min({link.end, link.sent + room_of(link), burst_end});
       link.sent < limit;) {
    const Queued& chunk = *std::ranges::upper_bound(link.chunks, link.sent, {}, &Queued::end);
    if (chunk.after > node_.journal.durable) return;
    const BytesView rest = BytesView(chunk.bytes).substr(chunk.bytes.size() - (chunk.end - link.sent));
    const BytesView bytes = rest.substr(0, part_bytes);
    work_.out.send(to, ChunkPart{link.stream, link.round, link.sent, bytes.size() == rest.size(), bytes});
    link.sent += bytes.size();
    link.flights.push_back({link.sent, link.sent - link.acked, node_.now.monotonic});
    link.probed = node_.now.monotonic;
  }
}

bool ChunkSender::is_under_way(NodeNumber to, uint64_t pull) const {
  const auto at = links_.find(to);
  return at != links_.end() && std::ranges::count(at->second.chunks, pull, &Queued::pull) > 0;
}

Duration ChunkSender::delay(NodeNumber to) const {
  const auto at = links_.find(to);
  if (at == links_.end() || at->second.chunks.empty()) return {};
  return node_.now.monotonic - at->second.chunks.front().since;
}

void ChunkSender::on_ack(NodeNumber from, const ChunkAck& ack) {
  const auto at = links_.find(from);
  if (at == links_.end() || at->second.stream != ack.stream || ack.received > at->second.end) return;
  Link& link = at->second;
  // All parts behind a gap report that gap. The round tells the first report from the others.
  const bool has_new_gap = ack.has_gap && ack.round == link.round;
  if (ack.received < link.acked) {
    if (has_new_gap && ack.received == 0) drop(from);  // The receiver no longer knows the stream.
    return;
  }
  advance(link, ack);
  if (has_new_gap) {
    ++link.round;
    link.sent = link.acked;
    link.flights.clear();
  }
  flush(from, link);
}

void ChunkSender::advance(Link& link, const ChunkAck& ack) {
  const Instant now = node_.now.monotonic;
  if (ack.received > link.acked || ack.received == link.sent) link.progressed = now;
  link.acked = ack.received;
  link.sent = std::max(link.sent, link.acked);
  link.grant = ack.grant;
  const Duration stalls = Duration::millis(int64_t{ack.stall_ms} + work_.load.stall_ms);
  for (; !link.flights.empty() && link.flights.front().end <= link.acked; link.flights.pop_front())
    if (const Flight& flight = link.flights.front(); flight.end == link.acked && ack.round == link.round)
      link.window.note(now, node_.agreed_time_ms(),
                       {flight.sent, now - flight.sent, flight.in_flight, ack.arrived_ms, stalls});
  for (; !link.chunks.empty() && link.chunks.front().end <= link.acked; link.chunks.pop_front())
    bytes_ -= link.chunks.front().bytes.size();
}

// Silence causes only an empty part, because the bytes in flight may merely be slow. The reply to that part
// reports a gap, or replaces a lost acknowledgement.
void ChunkSender::tick() {
  const Instant now = node_.now.monotonic;
  for (auto at = links_.begin(); at != links_.end();) {
    auto& [to, link] = *at++;
    flush(to, link);
    if (now - link.progressed > kSyncLinkTimeout + node_.peers.delay(node_.now, to)) {
      drop(to);
    } else if (!link.chunks.empty() && now - link.probed >= kSyncProbeEvery) {
      link.probed = now;
      work_.out.send(to, ChunkPart{link.stream, link.round, link.sent, false, {}});
    }
  }
}

void ChunkSender::drop(NodeNumber to) {
  if (const auto link = links_.extract(to))
    for (const Queued& chunk : link.mapped().chunks) bytes_ -= chunk.bytes.size();
}

void ChunkSender::drop_all() {
  links_.clear();
  bytes_ = 0;
}

// -- The receiver

bool ChunkReceiver::holds_chunks(NodeNumber from) const {
  const auto at = links_.find(from);
  return at != links_.end() && !at->second.waiting.empty();
}

bool ChunkReceiver::is_busy(NodeNumber from) const {
  const auto at = links_.find(from);
  return at != links_.end() &&
         (!at->second.waiting.empty() || node_.now.monotonic - at->second.progressed < kSyncLinkBusyFor);
}

bool ChunkReceiver::on_part(NodeNumber from, const ChunkPart& part) {
  Link& link = links_[from];
  link.heard = node_.now.monotonic;
  if (part.stream != link.stream) {
    if (part.offset != 0) {
      work_.out.send(from, ChunkAck{part.stream, part.round, 0, storage::LinkWindow::kBytesAtFirst, true});
      return false;
    }
    link.stream = part.stream;
    link.received = 0;
    link.partial.clear();
  }
  link.round = part.round;
  if (canary("sync_gap_ignored")) link.received = std::max(link.received, part.offset);
  // A repeated part may overlap the received bytes, because the size of parts follows the window.
  const bool is_new = part.offset <= link.received && link.received - part.offset < part.bytes.size() &&
                      link.waiting_bytes + link.partial.size() < kEncodedChunkBytesMax;
  if (is_new) {
    link.partial.append(part.bytes.substr(link.received - part.offset));
    link.received = part.offset + part.bytes.size();
    link.progressed = node_.now.monotonic;
  }
  if (is_new && part.ends_chunk) {
    link.waiting_bytes += link.partial.size();
    link.waiting.emplace_back(std::exchange(link.partial, {})).shrink_to_fit();
    deliver(from, link);
  }
  acknowledge(from, link, part.offset > link.received);
  return is_new;
}

// Returns whether any chunk was taken. One call takes only a few large chunks, because clients wait for it.
bool ChunkReceiver::deliver(NodeNumber from, Link& link) {
  constexpr uint64_t kBytesAtOnce = 2U << 20;
  const uint64_t before = link.waiting_bytes;
  for (; !link.waiting.empty() && before - link.waiting_bytes < kBytesAtOnce; link.waiting.pop_front()) {
    ChunkDelivery delivery(from, take_);
    if (const Status read = dispatch(link.waiting.front(), delivery); !read)
      node_.note(LogLevel::warn, "a peer's frame is broken peer=" + node_.name_of(from) + " why=\"" +
                                     read.error().message + "\"");
    if (delivery.must_wait()) break;
    link.waiting_bytes -= link.waiting.front().size();
  }
  return link.waiting_bytes != before;
}

void ChunkReceiver::acknowledge(NodeNumber from, const Link& link, bool has_gap) {
  uint64_t senders = 1;
  for (const auto& [other, unused] : links_) senders += other != from && is_busy(other) ? 1 : 0;
  const uint64_t share = node_.clears.sync_grant_bytes / senders;
  work_.out.send(from,
                 ChunkAck{link.stream, link.round, link.received, share - std::min(share, link.waiting_bytes),
                          has_gap, storage::LinkWindow::reading_ms(link.progressed), work_.load.stall_ms});
}

void ChunkReceiver::tick() {
  for (auto& [from, link] : links_)
    if (deliver(from, link) && node_.peers.up(from)) acknowledge(from, link, false);
  std::erase_if(links_, [this](const auto& one) {
    const Duration timeout = kSyncLinkTimeout * 2 + node_.peers.delay(node_.now, one.first);
    return one.second.waiting.empty() && node_.now.monotonic - one.second.heard > timeout;
  });
}

}  // namespace atolldb::region
