// GET /v1/hot: the keys and partitions of this node's region that get the most requests.

#include <nlohmann/json.hpp>

#include "region/http/protocol/encoding.h"
#include "region/http/protocol/exchange.h"
#include "region/request/hot_report.h"

namespace atolldb::http {
namespace {

using nlohmann::json;

json json_of_rates(const region::RequestRates& rates) {
  return {{"reads_per_second", region::RequestRates::per_second(rates.reads)},
          {"writes_per_second", region::RequestRates::per_second(rates.writes)}};
}

// `item` is a key or a partition.
template <typename Item>
json json_of_hot(const Item& item) {
  json out = json_of_rates(item.rates);
  out["partition"] = raw(item.partition);
  out["coordinator"] = item.coordinator.empty() ? json() : json(item.coordinator);
  return out;
}

json json_of_report(const region::HotReport& report) {
  json keys = json::array(), partitions = json::array(), missing = json::array();
  for (const region::HotKey& key : report.keys) {
    keys.push_back(json_of_hot(key));
    keys.back()["key"] = json_of(BytesView(key.key.bytes()));
    keys.back()["database"] = key.key.database();
  }
  for (const region::HotPartition& partition : report.partitions)
    partitions.push_back(json_of_hot(partition));
  for (const region::UncountedNode& node : report.missing)
    missing.push_back({{"node", node.node}, {"why", node.why}});
  return {{"region", report.region},
          {"window_seconds", (report.window_ms + 500) / 1000},
          {"all_keys", report.has_all_keys},
          {"keys", keys},
          {"partitions", report.has_totals ? partitions : json()},
          {"total", report.has_totals ? json_of_rates(report.total) : json()},
          {"missing", missing}};
}

}  // namespace

Answer hot_keys(const Exchange& exchange) {
  for (const auto& [name, value] : exchange.target.query)
    if ((name != "count" && name != "database") || exchange.target.query.count(name) > 1)
      return invalid("found the parameter \"" + name.substr(0, 80) +
                     "\", expected count and database, each at most once");
  const auto count = number(exchange.target, "count", 1, region::kHotListedMax, region::kHotListedDefault);
  const auto database = number(exchange.target, "database", 0, kDatabases - 1, -1);
  if (!count || !database) return invalid((count ? database : count).error().message);
  const region::Response response = exchange.ask(region::Op::hot);
  if (failed(response)) return failure(response);
  auto report = region::decode_hot_report(response.value);
  if (!report) return failure(500, "io", report.error().message);
  report->keep_hottest(static_cast<size_t>(*count),
                       *database < 0 ? std::nullopt : std::optional(static_cast<uint8_t>(*database)));
  return json_answer(json_of_report(*report));
}

}  // namespace atolldb::http
