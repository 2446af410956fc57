// The HTTP paths that report on the node itself.

#include <nlohmann/json.hpp>

#include "region/http/paths/console.h"
#include "region/http/paths/embedded.h"
#include "region/http/protocol/exchange.h"

namespace atolldb::http {
namespace {

using nlohmann::json;
using region::Outcome;

Answer with_health(Answer&& answer, std::string state) {
  answer.headers.emplace_back("Atoll-Health", std::move(state));
  return std::move(answer);
}

// Reports that the process is alive. The answer is 200 in every state, because a restart would cure none.
Answer healthz(const Exchange& exchange) {
  return with_health(content("text/plain", "ok\n"), std::string(name_of(exchange.door.health)));
}

// Load balancers use the status code. It stays 200 in an upgrade, when all nodes refuse only the same keys.
Answer ready(const json& status, bool shows_details) {
  std::string names;
  for (const json& node : status.value("awaits_upgrade_of", json::array()))
    names += (names.empty() ? "" : ", ") + node.get<std::string>();
  json out{{"ready", true}};
  if (!names.empty() && shows_details)
    out["refused"] =
        "TTLs and databases other than 0, until these nodes report that they support both: " + names;
  return json_answer(out);
}

Answer judge_readiness(const json& status, bool accepts_any_lag, int64_t lag_ms_max, bool shows_details) {
  if (!status.value(accepts_any_lag ? "ready_with_any_lag" : "ready", false)) {
    if (status.value("leaving", false)) return failure(503, "unavailable", "this node is stopping");
    const std::string why = shows_details ? status.value("why_not_ready", "") : "";
    return failure(503, "unavailable", "this node is not ready" + (why.empty() ? "" : ": " + why));
  }
  const json lag_ms = status.value("health_lag_ms", json());
  if (lag_ms_max >= 0 && (!lag_ms.is_number() || lag_ms.get<int64_t>() > lag_ms_max))
    return failure(503, "unavailable",
                   "this node's region is not known to lag by at most " + std::to_string(lag_ms_max) + " ms");
  return ready(status, shows_details);
}

Answer readyz(const Exchange& exchange) {
  const auto lag = exchange.target.query.find("lag");
  const bool has_lag = lag != exchange.target.query.end(), accepts_any_lag = has_lag && lag->second == "any";
  const int64_t lag_ms_max = has_lag ? integer(lag->second).value_or(-1) : -1;
  if (has_lag && !accepts_any_lag && lag_ms_max < 0)
    return invalid(
        "found another value of lag, expected lag=any or a number of milliseconds, as in lag=5000");
  const Response response = exchange.door.state ? exchange.door.state() : exchange.ask(Op::status);
  if (response.outcome != Outcome::done) return failure(response);
  json status = json::parse(response.value, nullptr, false);
  if (!status.is_object()) status = json::object();
  const bool shows_details = exchange.door.may(region::Need::status, {});
  return with_health(judge_readiness(status, accepts_any_lag, lag_ms_max, shows_details),
                     status.value("health", "unknown"));
}

Answer status(const Exchange& exchange) {
  Response response = exchange.ask(Op::status);
  if (response.outcome != Outcome::done) return failure(response);
  return content("application/json", std::move(response.value));
}

// Serves the copy of docs/openapi.json that was built into this program.
Answer openapi(const Exchange&) { return content("application/json", Bytes(kOpenApi)); }

Answer metrics(const Exchange& exchange) {
  Answer out = content("text/plain; version=0.0.4; charset=utf-8", exchange.door.metrics());
  if (out.body.empty()) return failure(503, "timeout", "the node did not report its metrics in time");
  return out;
}

constexpr const char* kOfReadyz[] = {"lag"};
constexpr const char* kOfDuration[] = {"text"};
constexpr Path::Method kConsole[] = {{"GET", get_console, {}, false, false, region::Need::nothing}};
constexpr Path::Method kMe[] = {{"GET", get_me, {}, false, false, region::Need::nothing}};
constexpr Path::Method kDurationMethods[] = {{"GET", get_duration, kOfDuration}};
constexpr Path::Method kCluster[] = {{"GET", get_cluster, {}, false, false, region::Need::status}};
constexpr Path::Method kHealthz[] = {{"GET", healthz, {}, false, false, region::Need::nothing}};
constexpr Path::Method kReadyz[] = {{"GET", readyz, kOfReadyz, false, false, region::Need::nothing}};
constexpr Path::Method kStatus[] = {{"GET", status, {}, false, false, region::Need::status}};
constexpr Path::Method kHotKeys[] = {{"GET", hot_keys, {}}};
constexpr Path::Method kOpenApiMethods[] = {{"GET", openapi, {}, false, false, region::Need::nothing}};
constexpr Path::Method kMetrics[] = {{"GET", metrics, {}, false, false, region::Need::status}};
constexpr Path::Method kEventsMethods[] = {{"GET", get_events, {}, false, false, region::Need::status}};
constexpr Path::Method kSlowLogMethods[] = {{"GET", get_slow_log, {}, false, false, region::Need::status}};
constexpr Path kNodePaths[] = {{"/healthz", kHealthz},
                               {"/console", kConsole},
                               {"/v1/me", kMe},
                               {"/v1/duration", kDurationMethods},
                               {"/v1/cluster", kCluster},
                               {"/readyz", kReadyz},
                               {"/v1/status", kStatus},
                               {"/v1/hot", kHotKeys},
                               {"/v1/openapi.json", kOpenApiMethods},
                               {"/v1/events", kEventsMethods},
                               {"/v1/slowlog", kSlowLogMethods},
                               {"/metrics", kMetrics}};

}  // namespace

std::span<const Path> node_paths() { return kNodePaths; }

}  // namespace atolldb::http
