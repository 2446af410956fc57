#pragma once
// One Redis server from which keys are read. It reconnects when needed, and notices if another process
// answers at its address afterwards.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "tools/atoll/import/source/connection.h"
#include "tools/atoll/import/source/info.h"

namespace atolldb::tools::migration {

// The number of keys in each database that has keys.
using Keyspace = std::map<uint64_t, uint64_t>;

class Server {
 public:
  explicit Server(Address address) : address_(std::move(address)) {}

  const Address& address() const { return address_; }
  // Returns the server's INFO at the time of the latest connect().
  const Info& info() const { return info_; }
  // Whether expiry times can be copied as they are: the server has PEXPIRETIME, and its clock agrees with
  // this machine's clock. Otherwise the remaining TTLs are copied.
  bool has_exact_times() const { return has_exact_times_; }

  // Opens a new connection. Fails if the server has restarted and has lost most of its keys, because
  // following it would then delete the only other copy.
  Status connect();
  // From now on, ask() retries for this long after Errc::unavailable.
  void retry_for(Duration limit) { retry_limit_ = limit; }

  // Runs the commands that `queue` adds. Fails if the server has restarted since the latest connect(),
  // because its cursors are void then.
  Result<std::vector<Reply>> ask(const std::function<void(Connection&)>& queue);
  Result<Info> ask_info(BytesView section);
  Result<Keyspace> ask_keyspace();

 private:
  Result<std::vector<Reply>> ask_once(const std::function<void(Connection&)>& queue);

  Address address_;
  std::optional<Connection> connection_;
  Info info_{""};
  bool has_exact_times_ = false;
  uint64_t keys_ = 0;  // at the latest look
  Duration retry_limit_;
};

}  // namespace atolldb::tools::migration
