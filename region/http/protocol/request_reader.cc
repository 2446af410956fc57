#include "region/http/protocol/request_reader.h"

#include <algorithm>
#include <string>

#include "region/http/protocol/exchange.h"

namespace atolldb::http {
namespace {

// Up to the end of the first empty line; 0: it has not come. One that ends in a bare line feed counts, so
// that such a head is refused at once.
size_t head_size(BytesView text) {
  for (size_t line = 0, end = 0; (end = text.find('\n', line)) != BytesView::npos; line = end + 1) {
    const BytesView content = text.substr(line, end - line);
    if (content.empty() || content == "\r") return end + 1;
  }
  return 0;
}

}  // namespace

RequestReader::State RequestReader::take(BytesView bytes) {
  input_.append(bytes);
  if (state_ == State::idle || state_ == State::head) skip_empty_lines();
  if (state_ == State::idle && !input_.empty()) state_ = State::head;
  if (state_ == State::head) read_head();
  if (state_ == State::body) read_body();
  return state_;
}

// Some clients end a body with a line of its own (RFC 9112, 2.2).
void RequestReader::skip_empty_lines() {
  size_t size = 0;
  while (BytesView(input_).substr(size).starts_with("\r\n")) size += 2;
  input_.erase(0, size);
  if (input_.empty()) state_ = State::idle;
}

void RequestReader::read_head() {
  const size_t size = head_size(input_);
  const size_t first_line = std::min({input_.find('\n'), input_.size(), kTargetBytesMax});
  if ((size > 0 ? size : input_.size()) > first_line + head_bytes_max_)
    return refuse(failure(431, "too_large",
                          "the head of the request has more than " + std::to_string(head_bytes_max_) +
                              " bytes, beside a target of at most " + std::to_string(kTargetBytesMax)));
  if (size == 0) return;
  if (auto refused = parse_head(BytesView(input_).substr(0, size), head_)) return refuse(std::move(*refused));
  input_.erase(0, size);
  state_ = State::body;
  body_.emplace(head_.chunked ? std::nullopt : std::optional(head_.length.value_or(0)), body_bytes_max_);
}

void RequestReader::read_body() {
  const auto taken = body_->take(input_);
  if (!taken) {
    const bool large = taken.error().code == Errc::too_large;
    return refuse(failure(large ? 413 : 400, large ? "too_large" : "invalid", taken.error().message));
  }
  input_.erase(0, *taken);
  if (!body_->done()) return;
  head_.call.body = body_->body();
  state_ = State::whole;
}

void RequestReader::refuse(Answer&& answer) {
  refusal_ = std::move(answer);
  state_ = State::refused;
  input_ = {};
  body_.reset();
}

Call RequestReader::take_call() {
  Call call = std::move(head_.call);
  head_ = {};
  body_.reset();
  if (input_.empty()) input_.shrink_to_fit();
  state_ = State::idle;
  return call;
}

size_t RequestReader::body_bytes() const {
  return body_ ? std::max<size_t>(head_.length.value_or(0), body_->size()) : 0;
}

}  // namespace atolldb::http
