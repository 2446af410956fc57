// Ends a connection, at the wish of its client or of the node.

#include <utility>

#include "region/resp/connection/connection.h"

namespace atolldb::resp {

void Connection::end(BytesView why) {
  if (closing()) return;
  read_ahead_.cancel();
  if (is_in_transaction())
    last_error_ = why;
  else
    reply_error(why);
  stop();
}

void Connection::end_input() {
  ended_ = true;
  if (barrier_ != nullptr && !execution_) barrier_->blocking.is_abandoned = true;
}

// Cancels an abandoned wait of a blocking pop. The response to this request is dropped, and the pop continues
// when the response to its own wait arrives.
void Connection::end_abandoned_wait(std::vector<Asked>& asked) {
  if (!barrier_->blocking.is_abandoned) return;
  barrier_->blocking.is_waiting = false;
  region::Request request = request_to_end_wait(session_.id, region::WaitEnd::abandoned);
  request.key.move_to(session_.database);
  prepare(request);
  asked.emplace_back(first_slot_ - 1, 0, std::move(request), region::kNodeItself);
}

void Connection::interrupt() {
  is_interrupted_ = is_interrupted_ || hang_up_.may_repeat_writes(session_, has_input());
  if (!is_interrupted_) return stop();
  if (barrier_ != nullptr && !execution_) barrier_->blocking.is_abandoned = true;
}

void Connection::stop() {
  if (barrier_ != nullptr && !execution_) barrier_->blocking.is_abandoned = true;
  if (region::Allowance* limits = session_.seat.limits(); limits != nullptr && paid_bytes_)
    limits->refund(node_.statistics->now(), *paid_bytes_);
  paid_bytes_.reset();
  slowed_until_.reset();
  session_.closing = true;
  if (read_ahead_.is_waiting()) return;  // Its commands count as begun, and are still in the input.
  Bytes().swap(input_);
  read_ = 0;
}

}  // namespace atolldb::resp
