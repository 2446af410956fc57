#pragma once
// Finds the keys in which the cluster differs from the source, in memory that does not depend on the number
// of keys. It first reads all keys of the cluster and looks each up at the source. It then scans the source
// for keys that the cluster lacks. A key that changes meanwhile may or may not be reported.

#include <cstdint>
#include <functional>
#include <map>

#include "tools/atoll/connect/cluster.h"
#include "tools/atoll/transfer/redis/redis_source.h"

namespace atolldb::tools::migration {

struct ComparisonVisitor {
  NamesVisitor different;  // The cluster has these keys, and the source has other values or none.
  NamesVisitor missing;    // The cluster lacks these keys.
  // If this succeeds, the key counts as absent from the source.
  std::function<Status(const rdb::Entry&, const rdb::Unfit&)> unfit;
  // Comes after each batch, with the number of keys that have been handled so far. It may use the source.
  std::function<Status(uint64_t keys)> progress;
  // Learns of each key that both sides have alike. It may be empty.
  std::function<void(const rdb::Entry&, BytesView payload)> equal = {};
};

enum class Purpose : uint8_t {
  copy,    // If the cluster is empty, every key is reported without being read.
  verify,  // A key that is about to expire is not reported, because each side drops it by its own clock.
  audit,   // This is like `verify`, but only missing keys are reported.
};

struct Compared {
  uint64_t equal = 0;
  std::map<uint64_t, uint64_t> listed;  // The number of names that the source has listed in each database.
};

// A key may be reported more than once.
Result<Compared> compare(const Cluster& cluster, RedisSource& source, Purpose purpose,
                         const ComparisonVisitor& visitor);

}  // namespace atolldb::tools::migration
