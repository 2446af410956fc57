#include "tools/atoll/transfer/redis/replica_check.h"

#include <thread>

#include "tools/atoll/base/clock.h"
#include "tools/atoll/transfer/redis/connection.h"

namespace atolldb::tools::migration {
namespace {

constexpr Duration kCatchUpLimit = Duration::seconds(5);
constexpr std::chrono::milliseconds kCatchUpPause(50);
constexpr int kChainLengthMax = 4;

Address primary_of(const Address& replica, const Info& info) {
  return replica.at(info.text("master_host"), info.text("master_port"));
}

}  // namespace

Result<std::optional<std::string>> check_replica(const Address& server) {
  using Warning = std::optional<std::string>;
  auto replica = ask_info_once(server, "replication");
  if (!replica) return replica.error();
  if (!replica->is_replica()) return Warning();

  // The replica's primary may itself be a replica. Offsets are the same along such a chain.
  Address address = server;
  Result<Info> primary = *replica;
  for (int i = 0; i < kChainLengthMax && primary && primary->is_replica(); ++i) {
    address = primary_of(address, *primary);
    primary = ask_info_once(address.impatient(), "replication");
  }
  const auto shares_history = [&] {
    return replica->text("master_replid") == primary->text("master_replid");
  };
  // Behind a tunnel or NAT, the address that the replica uses can lead to an unrelated server from here.
  if (!primary || primary->is_replica() || (!shares_history() && replica->text("master_link_status") == "up"))
    return Warning("cannot check that the replica " + server.text() + " has all writes of its primary: " +
                   (primary ? "another server answers at " + address.text() : primary.error().message));

  const Instant gives_up = monotonic_now() + kCatchUpLimit;
  while (!shares_history() || replica->number("slave_repl_offset") < primary->number("master_repl_offset")) {
    if (monotonic_now() >= gives_up)
      return {Errc::behind, "the replica " + server.text() + " lacks writes of its primary " +
                                address.text() + ": wait until it has caught up, or import from the primary"};
    std::this_thread::sleep_for(kCatchUpPause);
    replica = ask_info_once(server, "replication");
    if (!replica) return replica.error();
  }
  return Warning();
}

}  // namespace atolldb::tools::migration
