#pragma once
// Tells the service manager, if any, that the node serves or what the node waits for (sd_notify(3)).
// `systemctl start` returns as soon as either is known, and `systemctl status` shows the latest state.

#include <optional>
#include <string>

#include "crdt/base/time.h"
#include "region/io/os/descriptor.h"
#include "region/node/engine.h"

namespace atolldb::region {

class ServiceNews {
 public:
  // `engine` must outlive this object, which does nothing unless NOTIFY_SOCKET names the manager's socket.
  // `notice` is the time for which the node goes on serving after it was told to stop.
  ServiceNews(const node::Engine& engine, Duration notice);

  // Call this often. It checks the node's state once a second, and less often once the node serves.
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
  int waits_ = 0;  // the number of consecutive checks that found the node waiting
  std::string told_;
};

}  // namespace atolldb::region
