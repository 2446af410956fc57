#pragma once
// The bytes of one connection, understood as requests one after the other. It has neither socket nor clock:
// who feeds it ends what does not go on.

#include <optional>
#include <utility>

#include "region/http/protocol/body.h"
#include "region/http/protocol/head.h"

namespace atolldb::http {

class RequestReader {
 public:
  enum class State : uint8_t {
    idle,  // nothing of a request is here
    head,
    body,
    whole,    // take_call() has it
    refused,  // refusal() says why; nothing that follows can be understood
  };

  RequestReader(size_t head_bytes_max, size_t body_bytes_max)
      : head_bytes_max_(head_bytes_max), body_bytes_max_(body_bytes_max) {}

  // Takes what has arrived. Nothing of the next request is looked at before take_call().
  State take(BytesView bytes);
  State state() const { return state_; }
  // Hands the request over. What is here of the next one, take({}) tells.
  Call take_call();
  const Answer& refusal() const { return refusal_; }

  // Whether the client waits for "100 Continue" before it sends the body. True once.
  bool is_waited_for() { return state_ == State::body && std::exchange(head_.expects_continue, false); }
  // The call whose body is still to come. nullptr: none is.
  const Call* begun() const { return state_ == State::body ? &head_.call : nullptr; }
  // The body's size: what the head says, or what has come.
  size_t body_bytes() const;

 private:
  void skip_empty_lines();
  void read_head();
  void read_body();
  void refuse(Answer&& answer);

  const size_t head_bytes_max_, body_bytes_max_;
  State state_ = State::idle;
  Bytes input_;  // what has not been understood yet
  Head head_;
  std::optional<BodyReader> body_;
  Answer refusal_;
};

}  // namespace atolldb::http
