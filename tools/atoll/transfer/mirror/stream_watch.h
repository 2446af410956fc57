#pragma once
// Redis sends no notice when a consumer group changes, as with XREADGROUP or XACK. The watch therefore
// remembers a hash of each stream's payload as the cluster has it, and reads the streams again now and then.

#include <algorithm>
#include <map>
#include <vector>

#include "crdt/encoding/digest.h"
#include "region/rdb/codes.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/transfer/redis/backlog.h"
#include "tools/atoll/transfer/redis/redis_source.h"

namespace atolldb::tools::migration {

class StreamWatch {
 public:
  // The cluster has, or is getting, this payload. An empty payload stands for an absent key.
  void note(const rdb::Entry& entry, BytesView payload) {
    if (!payload.empty() && is_stream(static_cast<rdb::TypeCode>(payload.front())))
      hashes_[entry.database][entry.name] = crdt::hash_of({}, payload);
    else
      hashes_[entry.database].erase(entry.name);
  }

  bool is_due() const { return monotonic_now() >= due_at_; }

  // Adds the streams that have changed to the backlog.
  Status poll(RedisSource& source, Backlog& backlog) {
    const Instant began = monotonic_now();
    for (const auto& [database, hashes] : hashes_) {
      std::vector<Bytes> names;
      for (const auto& stream : hashes) names.push_back(stream.first);
      const auto compare = [&](size_t, const rdb::Entry& entry, BytesView payload) {
        if (hashes_[entry.database][entry.name] != crdt::hash_of({}, payload)) backlog.add(Bytes(entry.name));
        return ok();
      };
      if (Status read = names.empty() ? ok() : source.fetch(database, names, compare); !read) return read;
    }
    due_at_ = began + std::max(kPauseMin, (monotonic_now() - began) * kPauseByCost);
    return ok();
  }

 private:
  // The source serves nobody else during a DUMP, so the polls take a small share of its time.
  static constexpr int64_t kPauseByCost = 100;
  static constexpr Duration kPauseMin = Duration::seconds(2);

  std::map<uint64_t, std::map<Bytes, crdt::Digest>> hashes_;  // by database and name
  Instant due_at_ = monotonic_now() + kPauseMin;
};

}  // namespace atolldb::tools::migration
