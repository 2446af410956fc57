#pragma once
// Learns from one server which keys change, through CLIENT TRACKING in broadcasting mode, and adds their
// names to a backlog. The listener has a thread of its own, so that the server never has to buffer notices
// while Atoll is slow. It never reconnects: whatever may have hidden a change from it breaks the backlog.

#include <memory>
#include <thread>

#include "tools/atoll/transfer/redis/backlog.h"
#include "tools/atoll/transfer/redis/server.h"

namespace atolldb::tools::migration {

class Listener {
 public:
  // Every change that happens after this call has returned reaches the backlog, or breaks it. `number` is the
  // listener's number in the backlog.
  static Result<std::unique_ptr<Listener>> start(const Server& server, Names prefixes, Backlog& backlog,
                                                 size_t number);

  Listener(Connection connection, std::string peer, Backlog& backlog, size_t number)
      : connection_(std::move(connection)), peer_(std::move(peer)), backlog_(backlog), number_(number) {}
  ~Listener();
  Listener(const Listener&) = delete;
  Listener& operator=(const Listener&) = delete;

 private:
  Status subscribe(const Server& server, Names prefixes);
  void take_notice(Reply&& notice);
  Status check_server();
  void run();

  Connection connection_;
  const std::string peer_;
  Backlog& backlog_;
  const size_t number_;
  std::optional<uint64_t> swaps_;  // The number of SWAPDB commands that the server has run.
  std::thread thread_;
};

}  // namespace atolldb::tools::migration
