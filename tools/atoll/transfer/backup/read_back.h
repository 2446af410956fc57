#pragma once
// Reads the keys of a restore back from the cluster, and compares them with the backup item by item. The
// comparison does not rely on what the put-backs have answered, and holds only the keys in flight in memory.
//
// Clients may delete what was restored. An update changes one group, so a partition has certainly lost
// something only if more of its groups lack data than it has had updates from others.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "region/request/request_backup.h"
#include "tools/atoll/connect/calls.h"
#include "tools/atoll/connect/cluster.h"
#include "tools/atoll/transfer/cluster/eviction_check.h"
#include "tools/atoll/transfer/files/file.h"
#include "tools/atoll/transfer/files/line.h"

namespace atolldb::tools::backup {

class ReadBack {
 public:
  // What a key has to hold after the restore.
  enum class Duty : uint8_t {
    content,  // It has exactly the content of the backup.
    items,    // It exists. A collection of the same type has all items of the backup.
    nothing,  // The cluster's own key may have expired, together with the restored items.
  };
  enum class Finding : uint8_t {
    different,  // The key fulfils its duty, and has other content than the backup.
    changed,    // The key fails its duty, and clients may have changed it.
    missing,    // The key fails its duty, although no client has changed it.
  };
  struct Counts {
    uint64_t equal = 0, expired = 0, different = 0, changed = 0, missing = 0;
    uint64_t evicted = 0;  // These keys are absent from a cache.
  };
  using Namer = std::function<void(Finding, KeyView)>;

  ReadBack(const Cluster& cluster, Selection selection);

  // The counters of these databases must include their saved numbers. `time_ms` is that of the put-backs.
  void check_counters(DatabaseSet databases, uint64_t time_ms) {
    summed_ = databases;
    sums_time_ms_ = time_ms;
  }
  // Must be called before the restore looks at the cluster's keys.
  Status begin();
  // The restore has made an update.
  void note_update(KeyView key);

  // The restorable lines of one key must be consecutive, and end_key() follows them.
  void expect(const crdt::Piece& piece, Duty duty);
  Status end_key();
  Status expect_deleted(KeyView key);
  // Names every key that is not as the backup has it.
  Result<Counts> finish(const Namer& name);

 private:
  struct Check;
  using CheckPointer = std::shared_ptr<Check>;
  struct Partition {
    std::optional<uint64_t> updates_before, updates_after;
    uint64_t own_updates = 0, failed_groups = 0;
    std::set<uint64_t> group_hashes;  // With slots, these are the groups that `failed_groups` counts.

    bool has_lost_keys() const;
  };

  size_t index_of(KeyView key) const { return raw(cluster_.topology().placement.place(key).partition); }
  Status note_time_of_node(uint64_t stamp_ms);
  // Data that expires by this time may be gone already.
  uint64_t expiry_horizon_ms() const;
  Status count_updates(std::optional<uint64_t> Partition::*into);
  void read_page(size_t partition, const region::DumpQuery& query,
                 std::function<Status(region::DumpPage&&)> then);
  void read(const CheckPointer& check, Bytes cursor);
  void note_failed(KeyView key);
  Status judge(const Check& check);

  const Cluster& cluster_;
  EvictionCheck evictions_{cluster_};
  const Selection selection_;
  const std::vector<Key> routing_keys_;
  Calls calls_;
  std::vector<Partition> partitions_;
  CheckPointer next_;                        // the key whose lines are being added
  size_t keys_ = 0, items_ = 0, bytes_ = 0;  // in flight
  uint64_t nodes_ahead_ms_ = 0;              // of this machine's clock
  uint64_t lead_ms_ = 0;                     // see Cluster::Time
  DatabaseSet summed_;
  uint64_t sums_time_ms_ = 0;
  Counts counts_;
  Spool different_, failed_;
};

}  // namespace atolldb::tools::backup
