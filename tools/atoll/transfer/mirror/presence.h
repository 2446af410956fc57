#pragma once
// Asks a cluster or a Redis which keys it has, without reading their values.

#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "tools/atoll/connect/cluster.h"
#include "tools/atoll/transfer/redis/redis_source.h"

namespace atolldb::tools::migration {

using Keys = std::span<const Key>;
using KeysVisitor = std::function<Status(Keys)>;

// The clocks of both sides may differ this much. An expiry time that comes from a remaining TTL is no more
// exact than that either.
inline constexpr uint64_t kTimeSlackMs = 5'000;

// Whether one side may already have dropped a key with this expiry time, which is 0 for no TTL.
bool is_about_to_expire(uint64_t until_ms);

// The *end* of a key is its expiry time, or one of these two.
inline constexpr uint64_t kAbsent = 0, kPermanent = UINT64_MAX;
// Returns the end of a key that exists.
constexpr uint64_t end_of(uint64_t until_ms) { return until_ms == 0 ? kPermanent : until_ms; }

// Returns the end of each key. A name that Atoll cannot hold is absent. An error says that the command
// cannot `verb` the key.
Result<std::vector<uint64_t>> look_up(const Cluster& cluster, Keys keys, const char* verb);
Result<std::vector<uint64_t>> look_up(RedisSource& redis, Keys keys);

// Visits the names of each database that has some of the keys, with their positions among the keys.
Status split_by_database(Keys keys,
                         const std::function<Status(uint8_t, Names, std::span<const size_t>)>& visit);

}  // namespace atolldb::tools::migration
