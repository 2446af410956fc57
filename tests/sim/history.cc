#include "tests/sim/history.h"

#include <algorithm>
#include <cstdio>

namespace atolldb::sim {

namespace {
std::string seconds(Instant at) {
  char text[32];
  std::snprintf(text, sizeof text, "%11.6f", static_cast<double>(at.ns) / 1e9);
  return text;
}
std::string shortened(const Bytes& value) {
  return value.size() <= 24 ? value : value.substr(0, 20) + "...(" + std::to_string(value.size()) + ")";
}
// A list of takers has its news at the end.
std::string reply_in_a_line(Bytes reply) {
  constexpr size_t kShownMax = 100;
  std::erase(reply, '\r');
  std::ranges::replace(reply, '\n', ' ');
  return reply.size() <= kShownMax ? reply : "..." + reply.substr(reply.size() - kShownMax);
}
std::string answer(const Operation& o) {
  if (!o.answered) return "no answer";
  const std::string why = o.why.empty() ? "" : " (" + o.why + ")";
  if (o.outcome == region::Outcome::rejected) return "rejected" + why;
  if (o.outcome == region::Outcome::unknown) return "unknown" + why;
  switch (o.op) {
    case region::Op::get:
      return o.found ? "'" + shortened(o.shown) + "'" + (o.hidden > 0 ? " +" + std::to_string(o.hidden) : "")
                     : "nothing";
    case region::Op::add:
    case region::Op::add_decimal:
    case region::Op::zincrby:
      return o.shown.empty() ? "done" : "done, " + o.shown;
    case region::Op::script:
    case region::Op::script_read:
      return reply_in_a_line(o.shown);
    case region::Op::transaction:
    case region::Op::transaction_read:
      return o.values.empty() ? "null" : reply_in_a_line(o.values.front() + "... " + o.values.back());
    case region::Op::sismember:
    case region::Op::type:
    case region::Op::hget:
      return o.found ? "yes" : "no";
    case region::Op::zpop:
    case region::Op::zrange:
    case region::Op::lpop:
    case region::Op::lrange:
    case region::Op::smembers: {
      std::string out = "{";
      for (size_t i = 0; i < o.values.size() && i < 12; ++i)
        out += (i > 0 ? " " : "") + shortened(o.values[i]);
      return out + (o.values.size() > 12 ? " ...}" : "}");
    }
    default:
      return "done, " + std::to_string(o.number);
  }
}
}  // namespace

std::string describe(const Operation& o) {
  std::string out = seconds(o.invoked) + " to " + (o.answered ? seconds(o.returned) : "          -") + "  #" +
                    std::to_string(o.id) + " client " + std::to_string(o.client) + " in r" +
                    std::to_string(o.region) + ": " + region::info_of(o.op).name + " " + o.key;
  if (o.op == region::Op::set || o.op == region::Op::restore) out += " '" + shortened(o.value) + "'";
  if (o.op == region::Op::zincrby || o.op == region::Op::add_decimal) out += " " + o.value;
  if (o.condition != region::Condition::none) out += o.condition == region::Condition::absent ? " NX" : " XX";
  if (o.op == region::Op::add) out += " " + std::to_string(o.amount);
  const bool gives_deadline =
      o.op == region::Op::set || o.op == region::Op::add || o.op == region::Op::expire;
  if (o.lives_ms > 0 && gives_deadline) out += " for " + std::to_string(o.lives_ms) + " ms";
  for (const Bytes& element : o.elements) out += " " + shortened(element);
  if (o.r != 0) out += " R=" + std::to_string(o.r);
  if (o.w != 0)
    out += " W=" + std::to_string(o.w % region::kSloppy) + (o.w >= region::kSloppy ? " sloppy" : "");
  out += (o.local ? " (one replica) -> " : " -> ") + answer(o);
  if (o.answered) out += " by node " + std::to_string(raw(o.by));
  return out;
}

}  // namespace atolldb::sim
