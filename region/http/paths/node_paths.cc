// The HTTP paths that report on the node itself.

#include <nlohmann/json.hpp>

#include "region/http/paths/console.h"
#include "region/http/paths/embedded.h"
#include "region/http/protocol/exchange.h"

namespace atolldb::http {
namespace {

using nlohmann::json;
using region::Outcome;

// Reports that the process is alive and accepts calls. /readyz reports whether the node can serve them.
Answer healthz(const Exchange&) { return content("text/plain", "ok\n"); }

// Load balancers use the status code. It stays 200 in an upgrade, when all nodes refuse only the same keys.
Answer ready(const json& status) {
  std::string names;
  for (const json& node : status.value("awaits_upgrade_of", json::array()))
    names += (names.empty() ? "" : ", ") + node.get<std::string>();
  json out{{"ready", true}};
  if (!names.empty())
    out["refused"] =
        "TTLs and databases other than 0, until these nodes report that they support both: " + names;
  return json_answer(out);
}

Answer readyz(const Exchange& exchange) {
  const Response response = exchange.door.state ? exchange.door.state() : exchange.ask(Op::status);
  if (response.outcome != Outcome::done) return failure(response);
  json status = json::parse(response.value, nullptr, false);
  if (!status.is_object()) status = json::object();
  const bool leaving = status.value("leaving", false);
  if (status.value("ready", false) && !leaving) return ready(status);
  if (leaving) return failure(503, "unavailable", "this node is stopping");
  if (!exchange.door.may(region::Need::status, {}))
    return failure(503, "unavailable", "this node is not ready");
  if (const std::string refusing = status.value("why_refusing", ""); !refusing.empty())
    return failure(503, "unavailable", refusing);
  const json why = status.value("why_unserved", json::object());
  if (why.empty() && status.value("catching_up", false))
    return failure(503, "unavailable", "this node is catching up with the writes that it has missed");
  if (why.empty())
    return failure(503, "unavailable",
                   "this node is not ready: standing " + status.value("standing", "unknown"));
  return failure(503, "unavailable",
                 std::to_string(status.value("unserved", size_t{1})) +
                     " partitions are not served; partition " + why.items().begin().key() + ": " +
                     why.begin()->get<std::string>());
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

constexpr Path::Method kConsole[] = {{"GET", get_console, {}, false, false, region::Need::nothing}};
constexpr Path::Method kMe[] = {{"GET", get_me, {}, false, false, region::Need::nothing}};
constexpr Path::Method kCluster[] = {{"GET", get_cluster, {}, false, false, region::Need::status}};
constexpr Path::Method kHealthz[] = {{"GET", healthz, {}, false, false, region::Need::nothing}};
constexpr Path::Method kReadyz[] = {{"GET", readyz, {}, false, false, region::Need::nothing}};
constexpr Path::Method kStatus[] = {{"GET", status, {}, false, false, region::Need::status}};
constexpr Path::Method kHotKeys[] = {{"GET", hot_keys, {}}};
constexpr Path::Method kOpenApiMethods[] = {{"GET", openapi, {}, false, false, region::Need::nothing}};
constexpr Path::Method kMetrics[] = {{"GET", metrics, {}, false, false, region::Need::status}};
constexpr Path::Method kEventsMethods[] = {{"GET", get_events, {}, false, false, region::Need::status}};
constexpr Path::Method kSlowLogMethods[] = {{"GET", get_slow_log, {}, false, false, region::Need::status}};
constexpr Path kNodePaths[] = {{"/healthz", kHealthz},
                               {"/console", kConsole},
                               {"/v1/me", kMe},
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
