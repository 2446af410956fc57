#pragma once
// A busy node sends the same updates to each other region, in frames that differ only at their beginning.
// This class compresses the common end of such frames once (docs/internals/formats/transport.md#compression).
// Compression owns it.

#include <optional>
#include <vector>

#include "crdt/base/bytes.h"
#include "wan/io/zstd_stream.h"

namespace atolldb::wan {

class SharedEnds {
 public:
  // Finds the ends that several of these frames have, and forgets those of the previous call.
  void announce(const std::vector<BytesView>& frames);
  // If the frame has such an end, replaces the frame by a body of the kind `shared_end`, and returns true.
  bool pack(Bytes& frame);
  // Returns nothing if the body is damaged.
  std::optional<Bytes> unpack(BytesView body);

 private:
  struct End {
    Bytes plain;
    Bytes packed = {};  // This is empty until the first frame needs it.
  };

  std::vector<End> ends_;
  std::optional<Compressor> compressor_;
  std::optional<Decompressor> decompressor_;
};

}  // namespace atolldb::wan
