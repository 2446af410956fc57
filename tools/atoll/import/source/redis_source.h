#pragma once
// The selected keys of one Redis server, or of all primaries of a Redis Cluster. The source is only read.

#include <cstdint>
#include <functional>
#include <set>
#include <span>
#include <vector>

#include "tools/atoll/backup/format/line.h"
#include "tools/atoll/import/rdb/entry.h"
#include "tools/atoll/import/source/server.h"

namespace atolldb::tools::migration {

using Names = std::span<const Bytes>;
using NamesVisitor = std::function<Status(uint64_t database, Names names)>;

class RedisSource {
 public:
  // `index` is the position of the key among the names. `payload` is its DUMP, and empty if it does not
  // exist.
  using KeyVisitor = std::function<Status(size_t index, const Entry& entry, BytesView payload)>;

  // If the address is a node of a Redis Cluster, that node names the primaries.
  static Result<RedisSource> open(const Address& address, backup::Selection selection);

  const std::string& name() const { return name_; }
  const backup::Selection& selection() const { return selection_; }
  std::vector<Server>& servers() { return servers_; }
  bool has_exact_times() const;

  // Returns the number of keys in the selected databases, whatever their prefix, and updates databases().
  Result<uint64_t> count_keys();
  // Returns the selected databases in which a key has ever been seen.
  const std::set<uint64_t>& databases() const { return databases_; }

  // Visits every selected key that exists throughout the scan. A key may come more than once.
  Status scan(const NamesVisitor& visit);
  // Reads each key whole, at one moment. The visitors of scan() may call this, and its own visitor may not.
  Status fetch(uint64_t database, Names names, const KeyVisitor& visit);

 private:
  RedisSource() = default;

  Status find_primaries();
  Status scan_database(Server& server, uint64_t database, const NamesVisitor& visit) const;
  Status fetch_batch(Server& server, uint64_t database, Names names, std::span<const size_t> indexes,
                     const KeyVisitor& visit);

  std::string name_;
  backup::Selection selection_;
  std::vector<Server> servers_;
  std::vector<uint16_t> server_of_slot_;  // Empty unless the source is a Redis Cluster.
  std::set<uint64_t> databases_;
  size_t batch_keys_ = 1;
};

}  // namespace atolldb::tools::migration
