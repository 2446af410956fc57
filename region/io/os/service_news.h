#pragma once
// Tells the service manager how the node does, where it was started by one (sd_notify(3)): that it serves, or
// for whom it waits. `systemctl start` returns with the first of both, and `systemctl status` shows the last.

#include <optional>
#include <string>

#include "crdt/base/time.h"
#include "region/io/os/descriptor.h"
#include "region/node/engine.h"

namespace atolldb::region {

class ServiceNews {
 public:
  // `engine` outlives it. The manager's socket is named by the environment; without one this does nothing.
  // `notice` is the time for which the node goes on serving after it was told to stop.
  ServiceNews(const node::Engine& engine, Duration notice);

  // To be called often; it looks once a second, and less often once the node serves.
  void tick(Instant now);
  void tell_stopping();
  // To be called often while the stopping node waits for transactions. It renews the manager's timeout.
  void tell_finishing(Instant now);

 private:
  void tell(const std::string& news) const;

  const node::Engine& engine_;
  const Duration notice_;
  Descriptor socket_;
  Instant next_look_{INT64_MIN};
  std::optional<Instant> next_extension_;
  bool started_ = false, stopping_ = false;
  int waits_ = 0;  // looks in a row that found it waiting for others
  std::string told_;
};

}  // namespace atolldb::region
