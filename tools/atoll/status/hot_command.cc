// `atoll hot` lists the keys and partitions that get the most requests in each region. One node of a region
// collects the report of the whole region (region/core/hot_survey.h).

#include <CLI/CLI.hpp>
#include <array>
#include <cstdio>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "region/request/hot_report.h"
#include "region/request/refusals.h"
#include "tools/atoll/base/command.h"
#include "tools/atoll/base/json_bytes.h"
#include "tools/atoll/base/table.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/connect/topology_in_use.h"
#include "topology/places.h"

namespace atolldb::tools {
namespace {

using region::HotReport;
using region::RequestRates;
using Json = nlohmann::ordered_json;

struct HotOptions {
  std::string region;
  std::optional<uint8_t> database;
  size_t count = region::kHotListedDefault;
};

// Asks the region's nodes in turn until one replies. The error says why each node did not.
Result<HotReport> ask_for_hot_keys(client::Client& client, const topology::Topology& topology, RegionId id) {
  region::Request request;
  request.op = region::Op::hot;
  std::string reasons;
  for (const topology::Node& node : topology.nodes) {
    if (node.region != id) continue;
    const region::Response response = ask_nodes(client, {node.number}, request).front();
    if (response.outcome == region::Outcome::done) return region::decode_hot_report(response.value);
    reasons += "\n  " + node.name + ": " +
               (region::is_unknown_operation(response)
                    ? "runs an older version, which does not count hot keys; upgrade it"
                    : response.message);
  }
  return {Errc::unavailable,
          "no node of region " + topology.region(id).name + " reports hot keys:" + reasons};
}

std::string text_of_rate(uint64_t rate) {
  std::array<char, 32> text{};
  std::snprintf(text.data(), text.size(), "%.1f", RequestRates::per_second(rate));
  return text.data();
}

// `item` is a key or a partition.
template <typename Item>
std::vector<std::string> cells_of_hot(const Item& item) {
  return {text_of_rate(item.rates.reads), text_of_rate(item.rates.writes),
          std::to_string(raw(item.partition)), item.coordinator.empty() ? "-" : item.coordinator};
}

void print_hot_report(const HotReport& hot) {
  constexpr auto kRight = Table::Align::right;
  std::vector<Table::Column> columns{
      {"reads/s", kRight}, {"writes/s", kRight}, {"partition", kRight}, {"coordinator"}};
  Table partitions(columns);
  columns.push_back({"database", kRight});
  columns.push_back({"key"});
  Table keys(columns);
  for (const region::HotKey& key : hot.keys) {
    std::vector<std::string> cells = cells_of_hot(key);
    cells.push_back(std::to_string(key.key.database()));
    cells.push_back(printable(key.key.bytes()));
    keys.add(std::move(cells));
  }
  for (const region::HotPartition& partition : hot.partitions) partitions.add(cells_of_hot(partition));

  std::cout << "Region " << hot.region << ", last " << (hot.window_ms + 500) / 1000 << " s";
  if (hot.has_totals)
    std::cout << ": " << text_of_rate(hot.total.reads) << " reads/s, " << text_of_rate(hot.total.writes)
              << " writes/s";
  std::cout << "\n\nHottest keys" << (hot.has_all_keys ? "" : " that this user may read")
            << (hot.keys.empty() ? ": none stands out.\n" : ":\n");
  if (!hot.keys.empty()) keys.print(std::cout);
  if (hot.partitions.empty()) return;
  std::cout << "\nHottest partitions:\n";
  partitions.print(std::cout);
}

Json json_of_hot_rates(const RequestRates& rates) {
  return {{"reads_per_second", RequestRates::per_second(rates.reads)},
          {"writes_per_second", RequestRates::per_second(rates.writes)}};
}

template <typename Item>
Json with_place_and_rates(Json out, const Item& item) {
  out["partition"] = raw(item.partition);
  out["coordinator"] = item.coordinator.empty() ? Json() : Json(item.coordinator);
  out.update(json_of_hot_rates(item.rates));
  return out;
}

Json json_of_hot_report(const HotReport& hot) {
  Json keys = Json::array(), partitions = Json::array(), missing = Json::array();
  for (const region::HotKey& key : hot.keys) {
    Json named;
    put_bytes(named, "key", key.key.bytes());
    named["database"] = key.key.database();
    keys.push_back(with_place_and_rates(std::move(named), key));
  }
  for (const region::HotPartition& partition : hot.partitions)
    partitions.push_back(with_place_and_rates(Json(), partition));
  for (const region::UncountedNode& node : hot.missing)
    missing.push_back({{"node", node.node}, {"why", node.why}});
  return {{"region", hot.region},
          {"window_seconds", (hot.window_ms + 500) / 1000},
          {"all_keys", hot.has_all_keys},
          {"keys", keys},
          {"partitions", hot.has_totals ? partitions : Json()},
          {"total", hot.has_totals ? json_of_hot_rates(hot.total) : Json()},
          {"missing", missing}};
}

void warn_of_uncounted(const region::UncountedNode& node) {
  const char* why = node.why == "down"    ? "is down"
                    : node.why == "older" ? "runs an older version"
                                          : "did not reply in time";
  std::cerr << "atoll hot: " << node.node << " " << why
            << ", so the rates lack the requests of its clients\n";
}

int run_hot(const Globals& globals, const HotOptions& given) {
  const auto known = load_cluster_in_use(globals);
  if (!known) return report("hot", known.error());
  const auto client = known->open_client({.region = given.region, .wait_for_nodes = false});
  if (!client) return report("hot", client.error());
  int status = 0;
  Json regions = Json::array();
  const char* gap = "";
  for (const RegionId id : topology::present_regions(known->topology())) {
    const std::string& name = known->topology().region(id).name;
    if (!given.region.empty() && id != (*client)->region()) continue;
    auto hot = ask_for_hot_keys(**client, known->topology(), id);
    if (!hot) {
      status = report("hot", hot.error());
      regions.push_back({{"region", name}, {"error", hot.error().message}});
      continue;
    }
    hot->keep_hottest(given.count, given.database);
    regions.push_back(json_of_hot_report(*hot));
    if (!globals.json) {
      std::cout << std::exchange(gap, "\n");
      print_hot_report(*hot);
    }
    for (const region::UncountedNode& node : hot->missing) warn_of_uncounted(node);
    if (!hot->missing.empty()) status = kFailedStatus;
  }
  if (globals.json) std::cout << Json{{"regions", regions}}.dump() << "\n";
  return status;
}

}  // namespace

void register_hot(CLI::App& app, Globals& globals) {
  CLI::App& hot =
      add_command(app, globals, "hot",
                  "List the keys and partitions with the most requests in the last ten seconds, by region");
  const auto options = std::make_shared<HotOptions>();
  hot.add_option("--region", options->region, "Only this region (default: all regions)");
  add_database_filter(hot, options->database);
  hot.add_option("--count", options->count, "List at most this many keys, and as many partitions")
      ->check(CLI::Range(size_t{1}, region::kHotListedMax))
      ->capture_default_str();
  hot.callback([&globals, options] { globals.exit_status = run_hot(globals, *options); });
}

}  // namespace atolldb::tools
