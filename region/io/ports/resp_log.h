#pragma once
// The log lines of the port for Redis clients. Clients can cause any number of these lines, so each cause has
// its own rate limit. A line reports how many lines with the same cause were suppressed before it.

#include <string>

#include "crdt/base/log.h"
#include "region/io/log/log_line.h"
#include "wan/io/log_limit.h"

namespace atolldb::region {

struct RespLog {
  // `fields` returns the line's own fields. It is called only if `cause` allows the line.
  template <typename Fields>
  void write(wan::LogLimit& cause, Instant now, const char* event, const Fields& fields,
             LogLevel level = LogLevel::warn) {
    if (const auto held_back = cause.allow(now))
      events.write(level, event + (" node=" + node) + " door=resp" + fields() +
                              " held_back=" + std::to_string(*held_back));
  }

  EventLog& events;
  const std::string node;
  wan::LogLimit refused{}, ended{}, wrong_password{}, forbidden{}, subscriber{};
  wan::LogLimit anonymous{Duration::seconds(60)};
};

}  // namespace atolldb::region
