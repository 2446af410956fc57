#pragma once
// The envelope of every frame between nodes (docs/internals/formats/transport.md): version, kind, then the
// body, which belongs to the cores. One frame is one ZeroMQ message.

#include <cstddef>
#include <cstdint>
#include <optional>

#include "crdt/base/bytes.h"

namespace atolldb::wan {

inline constexpr uint8_t kFrameVersion = 1;
inline constexpr size_t kFrameHeadBytes = 2;

// Persistent: numbers are never reused or renumbered.
enum class FrameKind : uint8_t {
  node = 1,              // The body is what one engine says to another.
  first_compressed = 2,  // The body is such a frame, and begins a compressed stream (compression.h).
  next_compressed = 3,
  stream_refused = 4,  // A compressed frame of the receiver could not be read.
  segment = 5,         // The body is a part of one lane's messages. Only links within a region have lanes.
  copy = 6,        // The body is like that of `node`, and has taken the second connection (bypass_link.h).
  shared_end = 7,  // The end of the body is compressed once for several peers (shared_ends.h).
};

// A node that reads compressed frames begins the ZeroMQ routing ids of its connections with this.
inline constexpr BytesView kReadsCompressed = "zstd1:";
// A node that also reads frames of several parts begins its routing ids with this.
inline constexpr BytesView kReadsParts = "zstd1:parts1:";
// A node that also reads frames of the kind `shared_end` begins its routing ids with this.
inline constexpr BytesView kReadsSharedEnds = "zstd1:parts1:shared1:";
// A shorter end compresses much better within the stream of each peer.
inline constexpr size_t kSharedEndBytesMin = 8U << 10;
// ZeroMQ copies each part twice to encrypt it. A frame of more than one largest value is therefore split.
inline constexpr size_t kUnsplitFrameBytesMax = 20U << 20, kFramePartBytes = 1U << 20;

struct FrameHead {
  uint8_t version = kFrameVersion;
  uint8_t kind = static_cast<uint8_t>(FrameKind::node);
  friend bool operator==(const FrameHead&, const FrameHead&) = default;
};

// Nothing: too short to have a head.
inline std::optional<FrameHead> read_head(BytesView message) {
  if (message.size() < kFrameHeadBytes) return std::nullopt;
  return FrameHead{static_cast<uint8_t>(message[0]), static_cast<uint8_t>(message[1])};
}

}  // namespace atolldb::wan
