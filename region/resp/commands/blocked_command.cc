#include "region/resp/commands/blocked_command.h"

namespace atolldb::resp {

BlockedCommand::BlockedCommand(Conversation& c, const Node& node, region::Wait::For kind,
                               std::vector<Bytes> awaited, int64_t timeout_ms)
    : c_(c),
      statistics_(*node.statistics),
      wait_{.op = Op::await_items,
            .value = region::Wait{c.blocking.connection, node.wall_us(), kind}.encode(),
            .args = std::move(awaited)},
      timeout_ms_(timeout_ms),
      began_(statistics_.now()) {
  statistics_.note_blocked();
}

Request BlockedCommand::begin_wait() {
  c_.blocking.is_waiting = true;
  region::arg::TimeoutMs::set(wait_, timeout_ms_ == 0 ? 0 : ms_left());
  return wait_;
}

bool BlockedCommand::end_wait(const Response& ended) {
  c_.blocking.is_waiting = false;
  if (gives_up(c_) || c_.failed(ended)) return false;
  const auto how = static_cast<region::WaitEnd>(ended.number);
  if (how == region::WaitEnd::unblocked)
    c_.reply.error("UNBLOCKED client unblocked via CLIENT UNBLOCK");
  else if (how != region::WaitEnd::woken)
    c_.reply.null_array();
  return how == region::WaitEnd::woken;
}

Request BlockedCommand::decline(BytesView key) const {
  Request declined = request_of(Op::end_wait, key);
  declined.value = wait_.value;
  region::WaitEndArg::set(declined, region::WaitEnd::woken);
  return declined;
}

bool gives_up(Conversation& c) {
  c.blocking.gave_up = c.blocking.is_abandoned && c.blocking.connection != 0;
  if (c.blocking.gave_up)
    c.reply.error(
        Failure(ErrorCode::unavailable,
                "nothing was popped, because the connection is closing: the client has closed its side, "
                "or this node is stopping; connect again"));
  return c.blocking.gave_up;
}

bool is_null_reply(BytesView reply) {
  return reply.starts_with('_') || reply.starts_with("$-1") || reply.starts_with("*-1");
}

bool has_found_nothing(const Response& tried) {
  return !tried.values.empty() && is_null_reply(tried.values.back());
}

}  // namespace atolldb::resp
