#include "wan/io/zstd_stream.h"

#include <zstd.h>

#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/base/ensure.h"

namespace atolldb::wan {

namespace {
constexpr int kZstdLevel = 1, kZstdWindowLog = 19;
constexpr size_t kNumberBytes = 4, kSizeBytes = 3, kCompressedHeadBytes = kNumberBytes + kSizeBytes;
constexpr size_t kZstdHeaderBytesMax = 32;
// The library also reads its older formats, and would not limit their windows.
constexpr BytesView kZstdMagic = "\x28\xb5\x2f\xfd";

bool has_failed(size_t result) { return ZSTD_isError(result) != 0; }
}  // namespace

std::optional<uint32_t> number_of_compressed(BytesView body) {
  if (body.size() < kNumberBytes) return std::nullopt;
  return static_cast<uint32_t>(read_big_endian(body.substr(0, kNumberBytes)));
}

Compressor::Compressor(uint32_t first_number)
    : context_(ZSTD_createCCtx(), ZSTD_freeCCtx), first_(first_number), next_(first_number) {
  ensure(context_ != nullptr, "out of memory for a compressor");
  ZSTD_CCtx_setParameter(context_.get(), ZSTD_c_compressionLevel, kZstdLevel);
  ZSTD_CCtx_setParameter(context_.get(), ZSTD_c_windowLog, kZstdWindowLog);
}

Bytes Compressor::compress(BytesView frame) {
  ensure(frame.size() <= kCompressedFrameBytesMax, "large frames are not compressed");
  Bytes body;
  append_big_endian(body, next_++, kNumberBytes);
  append_big_endian(body, frame.size(), kSizeBytes);
  body.resize(kCompressedHeadBytes + kZstdHeaderBytesMax + ZSTD_compressBound(frame.size()));
  ZSTD_inBuffer in{frame.data(), frame.size(), 0};
  ZSTD_outBuffer out{body.data(), body.size(), kCompressedHeadBytes};
  const size_t left = ZSTD_compressStream2(context_.get(), &out, &in, ZSTD_e_flush);
  ensure(left == 0 && in.pos == in.size, "a compressed frame fits into its bound");
  body.resize(out.pos);
  return body;
}

void Compressor::restart() {
  ZSTD_CCtx_reset(context_.get(), ZSTD_reset_session_only);
  next_ = first_;
}

Decompressor::Decompressor(uint32_t first_number)
    : context_(ZSTD_createDCtx(), ZSTD_freeDCtx), next_(first_number) {
  ensure(context_ != nullptr, "out of memory for a decompressor");
  ZSTD_DCtx_setParameter(context_.get(), ZSTD_d_windowLogMax, kZstdWindowLog);
}

std::optional<Bytes> Decompressor::decompress(BytesView body) {
  if (body.size() < kCompressedHeadBytes || number_of_compressed(body) != next_++) return std::nullopt;
  const size_t size = read_big_endian(body.substr(kNumberBytes, kSizeBytes));
  const BytesView data = body.substr(kCompressedHeadBytes);
  const bool is_first = !std::exchange(has_begun_, true);
  if (size > kCompressedFrameBytesMax || (is_first && !data.starts_with(kZstdMagic))) return std::nullopt;
  Bytes frame(size + 1, '\0');  // The last byte shows that the data holds more than it has said.
  ZSTD_inBuffer in{data.data(), data.size(), 0};
  ZSTD_outBuffer out{frame.data(), frame.size(), 0};
  while (in.pos < in.size && out.pos < out.size) {
    const size_t wanted = ZSTD_decompressStream(context_.get(), &out, &in);
    if (wanted == 0 || has_failed(wanted)) return std::nullopt;  // 0 is the end of the zstd frame.
  }
  if (out.pos != size) return std::nullopt;
  frame.pop_back();
  return frame;
}

void Decompressor::restart(uint32_t first_number) {
  ZSTD_DCtx_reset(context_.get(), ZSTD_reset_session_only);
  next_ = first_number;
  has_begun_ = false;
}

}  // namespace atolldb::wan
