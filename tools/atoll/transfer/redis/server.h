#pragma once
// One Redis process from which keys are read. It reconnects when needed, and fails with Errc::behind once
// another process answers at its address, because cursors and earlier answers are void then.

#include <cstdint>
#include <functional>
#include <initializer_list>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "tools/atoll/transfer/redis/connection.h"
#include "tools/atoll/transfer/redis/info.h"
#include "tools/atoll/transfer/redis/reply_limits.h"

namespace atolldb::tools::migration {

using Names = std::span<const Bytes>;

// The replies to PTTL and PEXPIRETIME that are no time.
inline constexpr int64_t kNoTtl = -1, kNoKey = -2;

struct KeyCount {
  uint64_t keys = 0, with_ttl = 0;
};
// The counts of each database that has keys.
using Keyspace = std::map<uint64_t, KeyCount>;

class Server {
 public:
  enum class OnBreak : uint8_t { retry, fail };
  // Judges each new connection before its first use, because an address may come to lead elsewhere.
  using Check = std::function<Status(const Address&, Connection&, const Info&)>;

  explicit Server(Address address, Check check = {})
      : address_(std::move(address)), check_(std::move(check)) {}

  const Address& address() const { return address_; }
  // Returns the server's INFO at the time of the latest connect().
  const Info& info() const { return info_; }
  std::string run_id() const { return info_.text("run_id"); }
  // Whether expiry times can be copied as they are: the server has PEXPIRETIME, and its clock agrees with
  // this machine's clock. Otherwise the remaining TTLs are copied.
  bool has_exact_times() const { return has_exact_times_; }
  // Whether the user may run MEMORY USAGE.
  bool tells_sizes() const { return tells_sizes_; }
  ReplyLimits& limits() { return limits_; }

  // Opens a new connection.
  Status connect();
  // Sets limits() and tells_sizes(). The user must be allowed to read the key `probe`, which need not exist.
  Status learn_limits(BytesView probe);
  // From now on, ask() retries for this long after Errc::unavailable.
  void retry_for(Duration limit) { retry_limit_ = limit; }

  // Runs the commands that `queue` adds.
  Result<std::vector<Reply>> ask(const std::function<void(Connection&)>& queue,
                                 OnBreak on_break = OnBreak::retry);
  // Whether the latest ask() has failed because the connection broke while the commands were in flight.
  bool has_broken() const { return has_broken_; }

  Result<Info> ask_sections(std::initializer_list<BytesView> sections);
  Result<Info> ask_info(BytesView section) { return ask_sections({section}); }
  Result<Keyspace> ask_keyspace();
  // Takes INFO commandstats. Fails with Errc::behind if the server has run SWAPDB since the first connect().
  Status check_swaps(const Info& statistics);
  // Updates limits().
  Status ask_free_memory();
  // Returns the replies to PTTL for the keys at these positions among the names.
  Result<std::vector<int64_t>> ask_ttls(uint64_t database, Names names, std::span<const size_t> indexes);

 private:
  Result<std::vector<Reply>> ask_once(const std::function<void(Connection&)>& queue);

  Address address_;
  Check check_;
  std::optional<Connection> connection_;
  Info info_{""};
  ReplyLimits limits_;
  bool has_exact_times_ = false, tells_sizes_ = false, has_broken_ = false;
  std::optional<uint64_t> swaps_;
  Duration retry_limit_;
};

}  // namespace atolldb::tools::migration
