#include "tools/atoll/transfer/mirror/presence.h"

#include "region/rdb/entry.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/connect/calls.h"

namespace atolldb::tools::migration {
namespace {

constexpr size_t kLookUpsInFlight = 500;

uint64_t end_in(const region::Response& response) {
  if (!response.found) return kAbsent;
  const int64_t until_ms = response.values.empty() ? 0 : parse_integer(response.values[0]).value_or(0);
  return end_of(static_cast<uint64_t>(until_ms));
}

}  // namespace

bool is_about_to_expire(uint64_t until_ms) {
  return until_ms != 0 && until_ms <= wall_now_ms() + kTimeSlackMs;
}

Result<std::vector<uint64_t>> look_up(const Cluster& cluster, Keys keys, const char* verb) {
  std::vector<uint64_t> found(keys.size(), kAbsent);
  Calls calls(cluster.client());
  for (size_t i = 0; i < keys.size(); ++i) {
    if (rdb::unfit_of({keys[i].database(), keys[i].bytes()})) continue;
    calls.start({.op = region::Op::type, .key = keys[i], .deadline_ms = cluster.retry_limit_ms()},
                cluster.region().id, [&, i](region::Response&& response) -> Status {
                  if (response.outcome == region::Outcome::done) {
                    found[i] = end_in(response);
                    return ok();
                  }
                  const Error error = cluster.failure(response);
                  return {error.code, "cannot " + std::string(verb) + " the key " +
                                          backup::key_text(keys[i]) + " in region " + cluster.region().name +
                                          ": " + error.message};
                });
    if (Status ran = calls.run_until_at_most(kLookUpsInFlight); !ran) return ran.error();
  }
  if (Status ran = calls.run_until_at_most(0); !ran) return ran.error();
  return found;
}

Result<std::vector<uint64_t>> look_up(RedisSource& redis, Keys keys) {
  std::vector<uint64_t> found(keys.size(), kAbsent);
  const auto ask = [&](uint8_t database, Names names, std::span<const size_t> indexes) -> Status {
    const auto ttls = redis.ask_ttls(database, names);
    if (!ttls) return ttls.error();
    const uint64_t now_ms = wall_now_ms();
    for (size_t i = 0; i < names.size(); ++i)
      if (const int64_t ttl_ms = (*ttls)[i]; ttl_ms != kNoKey)
        found[indexes[i]] = ttl_ms < 0 ? kPermanent : now_ms + static_cast<uint64_t>(ttl_ms);
    return ok();
  };
  if (Status asked = split_by_database(keys, ask); !asked) return asked.error();
  return found;
}

Status split_by_database(Keys keys,
                         const std::function<Status(uint8_t, Names, std::span<const size_t>)>& visit) {
  for (uint8_t database = 0; database < kDatabases; ++database) {
    std::vector<Bytes> names;
    std::vector<size_t> indexes;
    for (size_t i = 0; i < keys.size(); ++i) {
      if (keys[i].database() != database) continue;
      names.push_back(keys[i].bytes());
      indexes.push_back(i);
    }
    if (Status visited = names.empty() ? ok() : visit(database, names, indexes); !visited) return visited;
  }
  return ok();
}

}  // namespace atolldb::tools::migration
