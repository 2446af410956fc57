#include "wan/io/compression.h"

#include <algorithm>
#include <utility>

#include "crdt/base/big_endian.h"

namespace atolldb::wan {

namespace {
constexpr size_t kLargeFrameBytes = 4U << 10;
// If a large frame shrinks by less than a sixteenth, eight times its size is sent without trying.
constexpr size_t kLeastSavingShare = 16, kSkippedForOneTry = 8;

// Persistent on the wire.
enum class StreamFault : uint8_t { unreadable = 0, no_room = 1 };
constexpr size_t kRefusalBytes = 5;
constexpr Duration kRestWithoutRoom = Duration::seconds(600);

Bytes refusal_of(uint32_t number, StreamFault fault) {
  Bytes body;
  append_big_endian(body, uint64_t{number} << 8 | static_cast<uint8_t>(fault), kRefusalBytes);
  return body;
}
}  // namespace

// A shared end cannot refer to earlier frames. Each period therefore measures the peer's own stream first,
// and returns to that stream if sharing costs a quarter more bytes.
bool Compression::prefers_sharing(const Outgoing& outgoing) {
  constexpr size_t kMeasuredBytes = 512U << 10;
  const auto ratio = [](const Yield& yield) {
    return static_cast<double>(yield.packed) / static_cast<double>(yield.plain + 1);
  };
  return outgoing.streamed.plain >= kMeasuredBytes &&
         ratio(outgoing.shared) <= 1.25 * ratio(outgoing.streamed);
}

FrameKind Compression::pack(Instant now, NodeNumber to, Bytes& frame, bool reads_shared_ends) {
  if (frame.empty() || frame.size() > kCompressedFrameBytesMax) return FrameKind::node;
  Outgoing& outgoing = outgoing_[to];
  const size_t size = frame.size();
  outgoing.bytes += size;
  if (size >= kLargeFrameBytes && outgoing.bytes_to_skip > 0) {
    outgoing.bytes_to_skip -= std::min(outgoing.bytes_to_skip, size);
    return FrameKind::node;
  }
  if (!outgoing.stream) {
    if (outgoing.bytes < kBusyBytes || compressors_ == kCompressorsMax || now < outgoing.rests_until)
      return FrameKind::node;
    outgoing.stream.emplace(static_cast<uint32_t>(random_.next()));
    ++compressors_;
  }
  FrameKind kind = FrameKind::shared_end;
  if (!reads_shared_ends || !prefers_sharing(outgoing) || !shared_.pack(frame)) {
    kind = outgoing.stream->has_begun() ? FrameKind::next_compressed : FrameKind::first_compressed;
    frame = outgoing.stream->compress(frame);
  }
  if (size < kLargeFrameBytes) return kind;
  Yield& yield = kind == FrameKind::shared_end ? outgoing.shared : outgoing.streamed;
  yield.plain += size;
  yield.packed += frame.size();
  if (frame.size() > size - size / kLeastSavingShare) outgoing.bytes_to_skip = size * kSkippedForOneTry;
  return kind;
}

void Compression::end_stream(Outgoing& outgoing) {
  if (outgoing.stream) --compressors_;
  outgoing.stream.reset();
}

void Compression::restart(NodeNumber to) {
  if (const auto at = outgoing_.find(to); at != outgoing_.end()) end_stream(at->second);
}

// Every frame of a broken stream is refused, and those refusals must not end the next stream.
void Compression::on_refusal(Instant now, NodeNumber from, BytesView body) {
  const auto at = outgoing_.find(from);
  if (at == outgoing_.end() || body.size() < kRefusalBytes) return;
  Outgoing& outgoing = at->second;
  if (!outgoing.stream || !outgoing.stream->has_issued(number_of_compressed(body).value_or(0))) return;
  end_stream(outgoing);
  if (body[kRefusalBytes - 1] == static_cast<char>(StreamFault::no_room))
    outgoing.rests_until = now + kRestWithoutRoom;
}

// A frame with another number than the expected one may be a late frame of an earlier connection, so it
// leaves the present stream as it is.
Compression::Unpacked Compression::unpack(NodeNumber from, FrameKind kind, BytesView body) {
  if (kind == FrameKind::shared_end) {
    Unpacked unpacked{shared_.unpack(body)};
    unpacked.is_damaged = !unpacked.frame;
    return unpacked;
  }
  const std::optional<uint32_t> number = number_of_compressed(body);
  if (!number) return {.frame = {}, .is_damaged = true};
  if (kind == FrameKind::first_compressed) {
    incoming_.erase(from);
    if (incoming_.size() == kDecompressorsMax) return {{}, refusal_of(*number, StreamFault::no_room)};
    incoming_.emplace(from, Incoming{Decompressor(*number)});
  }
  const auto at = incoming_.find(from);
  if (at == incoming_.end() || at->second.stream.expected() != *number)
    return {{}, refusal_of(*number, StreamFault::unreadable)};
  at->second.was_used = true;
  if (std::optional<Bytes> frame = at->second.stream.decompress(body)) return {std::move(frame)};
  incoming_.erase(at);
  return {{}, refusal_of(*number, StreamFault::unreadable), true};
}

// A stream in use carries the heartbeats, too. If a decompressor is freed too early, a refusal repairs that.
void Compression::tick(Instant now) {
  if (now < period_ends_) return;
  period_ends_ = now + kPeriod;
  shared_ = {};
  for (auto at = outgoing_.begin(); at != outgoing_.end();) {
    const bool is_quiet = std::exchange(at->second.bytes, 0) < kBusyBytes;
    at->second.streamed = at->second.shared = {};
    if (is_quiet) end_stream(at->second);
    at = is_quiet && now >= at->second.rests_until ? outgoing_.erase(at) : std::next(at);
  }
  for (auto at = incoming_.begin(); at != incoming_.end();)
    at = std::exchange(at->second.was_used, false) ? std::next(at) : incoming_.erase(at);
}

}  // namespace atolldb::wan
