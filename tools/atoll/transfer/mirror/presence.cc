#include "tools/atoll/transfer/mirror/presence.h"

#include <utility>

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

Result<std::vector<uint64_t>> look_up(const Cluster& cluster, uint64_t database, Names names,
                                      const char* verb) {
  std::vector<uint64_t> found(names.size(), kAbsent);
  Calls calls(cluster.client());
  for (size_t i = 0; i < names.size(); ++i) {
    std::optional<Key> key = rdb::Entry{database, names[i]}.key();
    if (!key) continue;
    calls.start({.op = region::Op::type, .key = std::move(*key), .deadline_ms = cluster.retry_limit_ms()},
                cluster.region().id, [&, i](region::Response&& response) -> Status {
                  if (response.outcome == region::Outcome::done) {
                    found[i] = end_in(response);
                    return ok();
                  }
                  const Error error = cluster.failure(response);
                  return {error.code, "cannot " + std::string(verb) + " the key " +
                                          rdb::Entry{database, names[i]}.text() + " in region " +
                                          cluster.region().name + ": " + error.message};
                });
    if (Status ran = calls.run_until_at_most(kLookUpsInFlight); !ran) return ran.error();
  }
  if (Status ran = calls.run_until_at_most(0); !ran) return ran.error();
  return found;
}

}  // namespace atolldb::tools::migration
