#pragma once
// The selected keys of one Redis server, of the primary that a Sentinel names, or of all primaries of a Redis
// Cluster. The source is only read. Errc::behind means that keys are on other servers than connect() has
// found.

#include <cstdint>
#include <functional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "tools/atoll/transfer/files/line.h"
#include "tools/atoll/transfer/redis/discovery.h"
#include "tools/atoll/transfer/redis/key_reader.h"

namespace atolldb::tools::migration {

using NamesVisitor = std::function<Status(uint64_t database, Names names)>;

class RedisSource {
 public:
  struct Options {
    backup::Selection selection;
    std::string primary_name;  // See Discovery::start().
    bool may_evict = false;    // See KeyReader.
    bool reads_keys = true;    // Otherwise no command is sent that only the reading of keys needs.
    Server::Check check = {};
  };

  static Result<RedisSource> open(const Address& address, Options options);
  // Discovers the servers again, and opens new connections to them.
  Status connect();
  // Connects again, and applies the check to these and all later connections.
  Status connect_with(Server::Check check) {
    options_.check = std::move(check);
    return connect();
  }
  // Returns a second view of the source, with a discovery and connections of its own.
  Result<RedisSource> reopen() const;
  // From now on, a server that does not answer is asked again for this long.
  void retry_for(Duration limit);

  std::string name() const { return discovery_.name(); }
  const backup::Selection& selection() const { return options_.selection; }
  const Layout& layout() const { return layout_; }
  std::vector<Server>& servers() { return servers_; }
  bool has_exact_times() const;
  // Whether a server had evicted keys before the latest connect().
  bool has_evicted() const;
  // Whether the latest connect() has found another process than before at the address of a server.
  bool has_restarted() const { return has_restarted_; }

  // Fails if a guide knows another layout. A guide that does not answer is no failure.
  Status watch_layout();
  // Fails unless the servers have every write that the source has acknowledged: the layout is current, no
  // slot is moving, and no replica lags. Returns warnings about what cannot be checked.
  Result<std::vector<std::string>> confirm();

  // Returns the servers' own counts for the selected databases, whatever the prefix, and updates databases().
  Result<Keyspace> ask_keyspace();
  // Returns the sum of these counts.
  Result<uint64_t> count_keys();
  // Returns the selected databases in which a key has ever been seen.
  const std::set<uint64_t>& databases() const { return databases_; }

  // Visits every selected key that exists throughout the scan. A key may come more than once.
  Status scan(const NamesVisitor& visit);
  // Reads each key whole, at one moment. The visitors may use the source.
  Status fetch(uint64_t database, Names names, const KeyVisitor& visit);
  // Returns the reply to PTTL for each key.
  Result<std::vector<int64_t>> ask_ttls(uint64_t database, Names names);
  // Returns how many keys the servers have evicted since the latest connect().
  Result<uint64_t> count_evictions();
  // Returns a text that changes with each restart, failover, flush and SWAPDB, also of a replica's primary.
  Result<std::string> ask_history();

 private:
  using ShareVisitor = std::function<Status(Server&, std::span<const size_t> indexes)>;

  RedisSource(Discovery discovery, Options options)
      : discovery_(std::move(discovery)), options_(std::move(options)) {}

  Result<bool> is_in_use(uint64_t database);
  // Visits the positions of the names that each server holds, in portions for one pipeline.
  Status share_out(Names names, const ShareVisitor& visit);
  Status scan_database(Server& server, uint64_t database, const NamesVisitor& visit) const;

  Discovery discovery_;
  Options options_;
  Duration retry_limit_;
  Layout layout_;
  std::vector<Server> servers_;  // These are in the order of the layout's servers.
  std::set<uint64_t> databases_;
  bool has_restarted_ = false;
};

}  // namespace atolldb::tools::migration
