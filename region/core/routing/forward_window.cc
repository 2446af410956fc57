#include "region/core/routing/forward_window.h"

#include "crdt/base/ensure.h"

namespace atolldb::region {

bool ForwardWindow::try_turn(Instant now) {
  if (in_flight_.empty()) return true;
  if (!awaited_since_) awaited_since_ = now;
  return false;
}

void ForwardWindow::note_sent(NodeNumber to, uint64_t token) {
  ensure(in_flight_.empty() || (to_ == to && in_flight_.back() < token),
         "requests in flight are at one node, in the order of their tokens");
  to_ = to;
  in_flight_.push_back(token);
}

bool ForwardWindow::note_returned(uint64_t token) {
  ensure(!in_flight_.empty(), "only a request in flight can be returned");
  refused_ = std::max(refused_, token);
  const bool first = !returned_;
  if (!first && first_returned_ <= token) return first;
  returned_ = true;
  first_returned_ = token;
  const uint64_t* behind = std::upper_bound(in_flight_.begin() + answered_, in_flight_.end(), token);
  to_come_back_ = static_cast<size_t>(in_flight_.end() - behind);
  return first;
}

void ForwardWindow::give_up() {
  returned_ = true;
  first_returned_ = 0;
  to_come_back_ = in_flight_.size() - answered_;
}

// Answers come nearly in order, so few tokens have to move.
void ForwardWindow::remove(uint64_t token) {
  uint64_t* const at = std::lower_bound(in_flight_.begin() + answered_, in_flight_.end(), token);
  ensure(at != in_flight_.end() && *at == token, "only a request in flight is answered");
  std::copy_backward(in_flight_.begin() + answered_, at, at + 1);
  if (2 * ++answered_ < in_flight_.size()) return;
  in_flight_.erase_if(
      [first = in_flight_.begin() + answered_](const uint64_t& place) { return &place < first; });
  answered_ = 0;
  constexpr size_t kTokensKept = 64;
  if (in_flight_.empty() && in_flight_.capacity() > kTokensKept) in_flight_.shrink_to_fit();
}

bool ForwardWindow::note_answered(uint64_t token) {
  remove(token);
  if (returned_) {
    if (token > first_returned_) --to_come_back_;
    if (to_come_back_ > 0) return false;
    returned_ = false;
  } else if (!in_flight_.empty()) {
    return false;
  }
  return std::exchange(awaited_since_, std::nullopt).has_value();
}

}  // namespace atolldb::region
