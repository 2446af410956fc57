#include "region/services/slow/slow_log.h"

namespace atolldb::slow {
namespace {

constexpr size_t kSpareTicketsMax = 4'096;
// The replies that a command gets within this fraction of the threshold are not worth an explanation.
constexpr int64_t kNegligibleFraction = 16;

// Scripts without keys wait for their turns. Other requests that bypass the router wait only for peers.
Trace trace_without_router(const SlowLog::Reply& reply) {
  return {.arrived = reply.asked,
          .cause = reply.op == region::Op::script_alone ? Cause::queue : Cause::replica};
}

}  // namespace

void Recycle::operator()(Running* running) const {
  std::unique_ptr<Running> owned(running);
  if (auto& spare = running->log->spare_; spare.size() < kSpareTicketsMax) spare.push_back(std::move(owned));
}

Ticket SlowLog::begin(const char* command, KeyView key, Instant now) {
  if (spare_.empty()) spare_.push_back(std::make_unique<Running>());
  Ticket ticket(spare_.back().release());
  spare_.pop_back();
  ticket->log = this;
  ticket->command = command;
  ticket->began = ticket->charged_until = now;
  ticket->waits = {};
  ticket->longest = {};
  ticket->database = key.database();
  ticket->key_bytes = static_cast<uint32_t>(key.size());
  key.bytes().copy(ticket->key.data(), ticket->key.size());
  return ticket;
}

void SlowLog::charge(Running& running) {
  if (reply_.mark == 0) return;  // A transaction can also end when its client reads.
  const Instant now = tracer_.now();
  if (has_trait(reply_.op, region::op_table::kWaitsOnPurpose)) {
    running.began = running.charged_until = now;
    running.waits = {};
    running.longest = {};
  }
  if (now <= running.charged_until || (now - running.began) * kNegligibleFraction < threshold_) return;
  const Waits waits = tracer_.explain_reply(reply_.mark, reply_.served_by, trace_without_router(reply_));
  running.waits.add(waits, running.waits.total() + (now - std::exchange(running.charged_until, now)));
  if (waits.total() <= running.longest) return;
  running.longest = waits.total();
  running.coordinator = reply_.served_by;
}

void SlowLog::add(Running& running, const Client& client) {
  charge(running);
  running.waits.fill(Cause::queue, tracer_.now() - running.began);
  listener_(running.waits);
  if (limits_.entries_max == 0) return;
  if (std::ssize(entries_) < limits_.entries_max) entries_.emplace_back();
  // The oldest entry's strings are reused, because an overloaded node logs every request.
  Entry& entry = entries_.emplace_front(std::move(entries_.back()));
  entries_.pop_back();
  entry.id = next_id_++;
  entry.time_ms = wall_ms_;
  entry.waits = running.waits;
  entry.port = client.port;
  entry.command = running.command;
  entry.key.assign(running.key.data(), std::min<size_t>(running.key_bytes, running.key.size()));
  entry.key_bytes = running.key_bytes;
  entry.database = running.database;
  entry.client = client.address;
  entry.client_name = client.name.substr(0, kShownBytesMax);
  entry.user = client.user != nullptr ? BytesView(client.user->name) : BytesView();
  entry.coordinator = running.longest.ns > 0 ? running.coordinator : reply_.served_by;
}

void SlowLog::set_limits(const Limits& limits) {
  limits_ = limits;
  const bool is_off = limits.threshold_us < 0 || limits.threshold_us > micros_of({INT64_MAX});
  threshold_ = is_off ? Duration{INT64_MAX} : Duration::micros(limits.threshold_us);
  entries_.resize(std::min(entries_.size(), static_cast<size_t>(limits.entries_max)));
}

Excerpt SlowLog::excerpt(size_t count) const {
  const auto end = entries_.begin() + static_cast<ptrdiff_t>(std::min(count, entries_.size()));
  return {limits_.threshold_us, {entries_.begin(), end}};
}

}  // namespace atolldb::slow
