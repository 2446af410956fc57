#pragma once
// Decides which frames to other regions are compressed, and keeps the streams of both directions
// (docs/internals/formats/transport.md#compression). It does no I/O. Owned by the transport.
//
// Invariants:
// - A frame is handed on exactly as it was sent, or not at all.
// - Memory is bounded by kCompressorsMax and kDecompressorsMax, however many peers there are.
// - A receiver that cannot read a frame says so, and its sender then begins a new stream.

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/prng.h"
#include "crdt/base/time.h"
#include "wan/io/frame.h"
#include "wan/io/shared_ends.h"
#include "wan/io/zstd_stream.h"

namespace atolldb::wan {

class Compression {
 public:
  static constexpr size_t kCompressorsMax = 32, kDecompressorsMax = 64;
  // A peer gets a compressor if it is sent so many bytes within one period. Heartbeats stay below that.
  static constexpr size_t kBusyBytes = 8U << 10;
  static constexpr Duration kPeriod = Duration::seconds(30);

  explicit Compression(uint64_t seed) : random_(seed) {}

  // -- sending, to a peer that reads compressed frames

  void announce(const std::vector<BytesView>& frames) { shared_.announce(frames); }
  // Compresses the frame in place if that is worthwhile, and returns its kind.
  FrameKind pack(Instant now, NodeNumber to, Bytes& frame, bool reads_shared_ends = false);
  // A compressed frame may not arrive, so the next one begins a new stream.
  void restart(NodeNumber to);
  void on_refusal(Instant now, NodeNumber from, BytesView body);

  // -- receiving

  struct Unpacked {
    std::optional<Bytes> frame;
    Bytes refusal = {};  // If it is not empty, it is the body of a frame for the sender.
    bool is_damaged = false;
  };
  // Requires: the kind is `first_compressed`, `next_compressed` or `shared_end`.
  Unpacked unpack(NodeNumber from, FrameKind kind, BytesView body);

  // Frees the streams that have become quiet. It has to be called regularly.
  void tick(Instant now);
  size_t compressors() const { return compressors_; }
  size_t decompressors() const { return incoming_.size(); }

 private:
  struct Yield {
    size_t plain = 0, packed = 0;
  };
  struct Outgoing {
    Yield streamed, shared;  // These count the large frames of this period.
    std::optional<Compressor> stream;
    size_t bytes = 0;  // in this period
    size_t bytes_to_skip =
        0;  // Large frames stay uncompressed for so long, because the last one did not shrink.
    Instant rests_until{INT64_MIN};
  };
  struct Incoming {
    Decompressor stream;
    bool was_used = true;  // in this period
  };

  static bool prefers_sharing(const Outgoing& outgoing);
  void end_stream(Outgoing& outgoing);

  Prng random_;
  SharedEnds shared_;
  std::map<NodeNumber, Outgoing> outgoing_;
  std::map<NodeNumber, Incoming> incoming_;
  size_t compressors_ = 0;
  Instant period_ends_{INT64_MIN};
};

}  // namespace atolldb::wan
