#pragma once
// Bytes on their way to a client: small pieces gather in one buffer, large values keep their own, so that
// they are never copied again on their way to the socket.

#include <utility>
#include <vector>

#include "crdt/base/bytes.h"

namespace atolldb::resp {

enum class ErrorCode : uint8_t;  // dispatch/failure.h

struct ReplyOutcome {
  ErrorCode code{};
  bool is_retryable = false;  // The command has had no effect, and its client may simply send it again.
};

class Output {
 public:
  static constexpr size_t kOwnBufferBytes = 16u << 10;  // values from this size on keep theirs

  Output() = default;
  explicit Output(ReplyOutcome outcome) : outcome_(outcome) {}

  // The buffer that small pieces are appended to.
  Bytes& tail() {
    if (buffers_.empty() || closed_) {
      buffers_.emplace_back();
      closed_ = false;
    }
    return buffers_.back();
  }
  void append(BytesView bytes) { tail().append(bytes); }
  void append(Bytes&& bytes) {
    if (bytes.size() < kOwnBufferBytes) return append(BytesView(bytes));
    buffers_.push_back(std::move(bytes));
    closed_ = true;
  }
  void append(Output&& other) {
    if (buffers_.empty()) {
      *this = std::move(other);
    } else {
      for (Bytes& buffer : other.buffers_) append(std::move(buffer));
    }
    other = {};
  }
  bool empty() const { return buffers_.empty(); }
  // Both describe the first reply.
  ReplyOutcome outcome() const { return outcome_; }
  BytesView front() const { return buffers_.empty() ? BytesView() : BytesView(buffers_.front()); }
  size_t size() const {
    size_t size = 0;
    for (const Bytes& buffer : buffers_) size += buffer.size();
    return size;
  }
  std::vector<Bytes> take() {
    closed_ = false;
    outcome_ = {};
    return std::exchange(buffers_, {});
  }
  // All bytes in one buffer.
  Bytes joined() && {
    Bytes out = buffers_.empty() ? Bytes() : std::move(buffers_.front());
    for (size_t i = 1; i < buffers_.size(); ++i) out += buffers_[i];
    return out;
  }

 private:
  std::vector<Bytes> buffers_;
  bool closed_ = false;  // the last one is a value's own
  ReplyOutcome outcome_;
};

}  // namespace atolldb::resp
