#pragma once
// A client port holds a ticket for each command in flight, in case the command turns out slow (slow_log.h).

#include <cstdint>
#include <memory>

namespace atolldb::slow {

// These numbers are sent over the network.
enum class Port : uint8_t { client, resp, http };

class SlowLog;
struct Running;

// Returns the ticket's memory to its SlowLog, which has to outlive the ticket.
struct Recycle {
  void operator()(Running* running) const;
};
using Ticket = std::unique_ptr<Running, Recycle>;

}  // namespace atolldb::slow
