#pragma once
// Makes keys of the cluster equal to the source's keys, by reading each key whole and replacing it. No
// command is replayed, so copying a key again is always harmless.
//
// Two copies of one key are never in flight together. Each copy is a conditional write, so a copy that
// a failover has lost cannot come back with the failed node.
//
// Deletions, and copies that cut a key's life short, wait for the next flush(). The LossGuard then judges
// them together with the new keys.

#include <cstdint>
#include <functional>
#include <optional>
#include <unordered_set>
#include <vector>

#include "tools/atoll/transfer/cluster/loader.h"
#include "tools/atoll/transfer/cluster/witnesses.h"
#include "tools/atoll/transfer/mirror/loss_guard.h"

namespace atolldb::tools::migration {

class Copier {
 public:
  struct Observer {
    // If this succeeds, the key counts as absent from the source.
    std::function<Status(const rdb::Entry&, const rdb::Unfit&)> unfit;
    // Reports a key that needs several requests or is larger than a megabyte, and how long its copy takes.
    std::function<void(const Bytes& name, Duration cost)> large;
    std::function<void(KeyView)> unanswered;
    std::function<void(const std::string&)> warn;
    std::function<void(const rdb::Entry&, BytesView payload)> copied = {};  // It may be empty.
  };

  Copier(const Cluster& cluster, RedisSource& source, LossGuard& guard, backup::Witnesses& witnesses,
         uint64_t rate, Observer observer);

  // Starts to copy the keys, and to delete those that the source lacks.
  Status copy(uint64_t database, Names names);
  // Does the same for keys that the cluster is known to lack.
  Status copy_missing(uint64_t database, Names names);
  // Waits until the cluster has all copies.
  Status flush();
  // Waits until no copy is in flight, whatever the outcomes are. Must follow every error.
  void abandon();

  // Returns how many copies had changed a value at the latest flush(). Deletions do not count, because keys
  // also expire while no client writes.
  uint64_t written() const { return written_; }

 private:
  Status copy_key(const rdb::Entry& entry, BytesView payload, uint64_t end_before);
  Status admit(const Key& key);
  backup::Loader& loader();

  const Cluster& cluster_;
  RedisSource& source_;
  LossGuard& guard_;
  backup::Witnesses& witnesses_;
  const Observer observer_;
  backup::Meter meter_;
  std::optional<backup::Loader> loader_;  // One loader serves from one flush() to the next.
  std::unordered_set<size_t> sent_;       // The hashes of the loader's keys.
  std::vector<Key> absent_;               // These keys are to be deleted.
  std::vector<crdt::Piece> doomed_;       // These copies count as deletions, so they wait for the guard too.
  size_t doomed_bytes_ = 0;
  uint64_t written_ = 0;
};

// Returns the limits of the cluster, now.
rdb::Limits limits_of(const Cluster& cluster);

}  // namespace atolldb::tools::migration
