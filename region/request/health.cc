#include "region/request/health.h"

#include <array>

#include "crdt/encoding/fields.h"
#include "region/request/request.h"

namespace atolldb::region {

namespace {
struct ReasonWords {
  std::string_view name, phrase;
};
// The index is the number of the HealthReason.
constexpr std::array<ReasonWords, 14> kReasonWords{{
    {"none", "it serves"},
    {"stopping", "it is stopping, or is leaving the cluster"},
    {"joining", "it is still joining its cluster, or is resyncing from its peers"},
    {"unprotected", "it refuses clients, because it is less protected than its cluster"},
    {"replica_behind", "it is catching up with the writes that it has missed"},
    {"partitions_unserved", "some of its partitions are not served"},
    {"disk_hung", "its disk has not synced the log for 5 s or more"},
    {"certificate_expired", "its TLS certificate has expired"},
    {"listening", "it has just returned, and is checking whether its region has missed writes"},
    {"region_behind", "its region is fetching the writes that it missed during an outage"},
    {"unstable", "its region has just had an outage, and waits to see whether it stays up"},
    {"no_quorum", "it cannot reach a quorum of its region"},
    {"partial_quorum", "its region has no quorum for some or all writes, and another region is serving"},
    {"slow_links", "its links to the other nodes of its region have a lasting delay"},
}};
static_assert(kReasonWords.size() == static_cast<size_t>(HealthReason::slow_links) + 1);

ReasonWords words_of(HealthReason reason) {
  const auto index = static_cast<size_t>(reason);
  return index < kReasonWords.size() ? kReasonWords[index]
                                     : ReasonWords{"unknown", "it gives a reason of a later version"};
}

struct EncodedHealth {
  HealthState state{};
  HealthReason reason{};
  bool has_lag = false;
  uint64_t lag_ms = 0, return_wait_ms = 0;
  void fields(auto& io) { io(state, reason, has_lag, lag_ms, return_wait_ms); }
};
}  // namespace

std::string_view name_of(HealthState state) {
  constexpr std::array<std::string_view, 4> kNames{"serving", "avoid", "returning", "down"};
  const auto index = static_cast<size_t>(state);
  return index < kNames.size() ? kNames[index] : "unknown";
}

std::string_view name_of(HealthReason reason) { return words_of(reason).name; }
std::string_view describe(HealthReason reason) { return words_of(reason).phrase; }

void put_health(const HealthReport& health, Response& pong) {
  const EncodedHealth encoded{health.state, health.reason, health.lag_ms.has_value(),
                              health.lag_ms.value_or(0), health.return_wait_ms};
  crdt::encode_typed(0, encoded, pong.values.emplace_back());
}

std::optional<HealthReport> find_health(const Response& pong) {
  if (pong.values.empty()) return std::nullopt;
  crdt::Reader reader(pong.values.front());
  EncodedHealth encoded;
  const size_t elements = reader.array();
  if (reader.uint(0) != 0 || !reader.ok() || !crdt::decode_typed(reader, elements, encoded))
    return std::nullopt;
  return HealthReport{encoded.state, encoded.reason,
                      encoded.has_lag ? std::optional(encoded.lag_ms) : std::nullopt, encoded.return_wait_ms};
}

}  // namespace atolldb::region
