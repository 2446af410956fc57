#pragma once
// Keeps the latest slow commands of a node's own clients, from all ports
// (docs/operations/troubleshooting.md#requests-are-slow).
// The daemon owns it, and only the event loop uses it.
//
// A port takes a ticket when a command begins. The loop announces each reply with note_reply() before the
// port gets the reply, and the port then charges the reply to the ticket. A fast command allocates nothing.

#include <functional>

#include "region/services/slow/entry.h"
#include "region/services/slow/log_limits.h"
#include "region/services/slow/tracer.h"

namespace atolldb::slow {

struct Running {
  SlowLog* log = nullptr;
  const char* command = nullptr;
  Instant began;
  Instant charged_until;  // `waits` covers the time up to here, so that parallel requests count once.
  Waits waits;
  Duration longest;  // of the command's requests, which `coordinator` has served
  NodeNumber coordinator{};
  uint8_t database = 0;
  uint32_t key_bytes = 0;
  std::array<char, kShownBytesMax> key{};
};

class SlowLog {
 public:
  struct Reply {
    uint64_t mark = 0;
    region::Op op = region::Op::ping;
    Instant asked;
    NodeNumber served_by{};
  };
  struct Client {
    Port port = Port::resp;
    BytesView address, name;
    const region::User* user = nullptr;
  };

  Tracer& tracer() { return tracer_; }
  void set_now(Now now) {
    tracer_.set_now(now.monotonic);
    wall_ms_ = now.wall_ms;
  }
  // `listener` gets the waits of every slow command, even if the log keeps no entries.
  void set_listener(std::function<void(const Waits&)> listener) { listener_ = std::move(listener); }

  // `command` has to outlive the ticket.
  Ticket begin(const char* command, KeyView key, Instant now);
  void note_reply(const Reply& reply) { reply_ = reply; }
  // The ports have got all replies of this iteration.
  void end_output() {
    reply_ = {};
    tracer_.end_output();
  }
  // Adds the waits of the announced reply to a command that may go on. A deliberate wait restarts its clock.
  void charge(Running& running);
  bool is_slow(Instant began) const { return tracer_.now() - began >= threshold_; }
  bool is_slow(const Running& running) const { return is_slow(running.began); }
  // Logs a command that the announced reply has ended. Requires: is_slow().
  void add(Running& running, const Client& client);

  const Limits& limits() const { return limits_; }
  void set_limits(const Limits& limits);
  const std::deque<Entry>& entries() const { return entries_; }  // the newest first
  Excerpt excerpt(size_t count) const;
  void clear() { entries_.clear(); }

 private:
  friend struct Recycle;

  Tracer tracer_;
  Limits limits_;
  Duration threshold_ = Duration::micros(limits_.threshold_us);
  uint64_t wall_ms_ = 0, next_id_ = 0;
  Reply reply_;
  std::deque<Entry> entries_;
  std::vector<std::unique_ptr<Running>> spare_;
  std::function<void(const Waits&)> listener_ = [](const Waits&) {};
};

}  // namespace atolldb::slow
