#pragma once
// Buffers the bytes of a connection whose commands have not begun.

#include "region/resp/dispatch/command.h"
#include "region/resp/protocol/parser.h"

namespace atolldb::resp {

class InputBuffer {
 public:
  explicit InputBuffer(const ParserLimits& limits) : parser(limits, note_of_last_key) {}

  BytesView buffered() const { return {bytes_.data() + begun_, bytes_.size() - begun_}; }
  // The parser skips an oversized command without buffering it, but that command still counts as input.
  bool empty() const { return buffered().empty() && !parser.passes_over(); }
  size_t capacity() const { return bytes_.capacity(); }
  void append(BytesView bytes) { bytes_.append(bytes); }
  void consume(size_t bytes) {
    begun_ += bytes;
    if (begun_ <= bytes_.size() / 2) return;
    bytes_.erase(0, begun_);
    begun_ = 0;
    if (bytes_.empty() && bytes_.capacity() > kKeptBytesMax) discard();
  }
  void discard() {
    Bytes().swap(bytes_);
    begun_ = 0;
  }

  CommandParser parser;

 private:
  static constexpr size_t kKeptBytesMax = 16U << 10;  // An empty buffer keeps at most this much memory.

  Bytes bytes_;
  size_t begun_ = 0;
};

}  // namespace atolldb::resp
