#pragma once
// The two ends of one compressed stream of frames (docs/internals/formats/transport.md#compression). The
// stream is a single zstd frame (RFC 8878) that never ends and is flushed after each of our frames, so a
// frame can refer to earlier frames. Frames are numbered, because none can be read once an earlier one is
// missing.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>

#include "crdt/base/bytes.h"

struct ZSTD_CCtx_s;
struct ZSTD_DCtx_s;

namespace atolldb::wan {

// Larger frames travel uncompressed, so that no frame holds the event loop for long.
inline constexpr size_t kCompressedFrameBytesMax = 4U << 20;

// Returns the number of a compressed frame, or nothing if the body is too short.
std::optional<uint32_t> number_of_compressed(BytesView body);

class Compressor {
 public:
  explicit Compressor(uint32_t first_number);

  bool has_begun() const { return next_ != first_; }
  bool has_issued(uint32_t number) const { return number - first_ < next_ - first_; }
  // Requires: the frame has at most kCompressedFrameBytesMax bytes.
  Bytes compress(BytesView frame);
  // Begins a new stream with the same first number, and keeps the memory.
  void restart();

 private:
  std::unique_ptr<ZSTD_CCtx_s, size_t (*)(ZSTD_CCtx_s*)> context_;
  uint32_t first_;
  uint32_t next_;
};

// Whatever it is given, it takes less than 1 MiB beside the frame that it returns.
class Decompressor {
 public:
  explicit Decompressor(uint32_t first_number);

  uint32_t expected() const { return next_; }
  // Returns nothing if the body is not the stream's next frame, or is damaged. The stream has then ended.
  std::optional<Bytes> decompress(BytesView body);
  void restart(uint32_t first_number);

 private:
  std::unique_ptr<ZSTD_DCtx_s, size_t (*)(ZSTD_DCtx_s*)> context_;
  uint32_t next_;
  bool has_begun_ = false;
};

}  // namespace atolldb::wan
