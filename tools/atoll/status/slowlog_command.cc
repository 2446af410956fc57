// `atoll slowlog` lists the latest slow requests of the cluster. One node collects the logs of all nodes.

#include <CLI/CLI.hpp>
#include <iostream>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>

#include "region/request/arguments.h"
#include "region/request/refusals.h"
#include "tools/atoll/base/table.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/connect/topology_in_use.h"

namespace atolldb::tools {
namespace {

using SlowReport = nlohmann::ordered_json;

constexpr size_t kSlowEntriesMax = 1'024;

// Asks the nodes in turn until one replies. The error says why each node did not.
Result<SlowReport> ask_for_slow_log(const Cluster& cluster, size_t count) {
  region::Request request;
  request.op = region::Op::slow_log;
  region::arg::LatestEntries::set(request, static_cast<int64_t>(count));
  std::string reasons;
  for (const topology::Node& node : cluster.topology().nodes) {
    const region::Response response = ask_nodes(cluster.client(), {node.number}, request).front();
    if (SlowReport log = SlowReport::parse(response.value, nullptr, false); log.is_object()) return log;
    if (response.code == Errc::forbidden) return Error{response.code, response.message};
    reasons +=
        "\n  " + node.name + ": " +
        (region::is_unknown_operation(response) ? "runs an older version, which has no slow log; upgrade it"
                                                : response.message);
  }
  return Error{Errc::unavailable, "no node reports slow requests:" + reasons};
}

// Returns a text such as "log_sync 91%, queue 8%". Causes below 5% are left out.
std::string shares_of_waits(const std::map<std::string, int64_t>& waits) {
  std::multimap<int64_t, std::string, std::greater<>> longest_first;
  int64_t total = 0;
  for (const auto& [cause, us] : waits) {
    longest_first.emplace(us, cause);
    total += us;
  }
  std::string text;
  for (const auto& [us, cause] : longest_first)
    if (us > 0 && 20 * us >= total)
      text += (text.empty() ? "" : ", ") + cause + " " + std::to_string((100 * us + total / 2) / total) + "%";
  return text;
}

void print_slow_entries(const SlowReport& entries) {
  Table table({{"time"},
               {"node"},
               {"ms", Table::Align::right},
               {"waited for"},
               {"coordinator"},
               {"port"},
               {"command"}});
  std::map<std::string, int64_t> all;
  for (const SlowReport& entry : entries) {
    const auto waits = entry.value("waits_us", std::map<std::string, int64_t>());
    for (const auto& [cause, us] : waits) all[cause] += us;
    std::string command = entry.value("command", "");
    if (const SlowReport key = entry.value("key", SlowReport()); key.is_string())
      command += " " + key.get<std::string>();
    if (entry.value("key_hidden", false)) command += " (redacted)";
    const int64_t tenths = entry.value("duration_us", int64_t{0}) / 100;
    table.add({precise_time_of(entry.value("time_ms", uint64_t{0})), entry.value("node", ""),
               std::to_string(tenths / 10) + "." + std::to_string(tenths % 10), shares_of_waits(waits),
               entry.value("coordinator", ""), entry.value("port", ""), command});
  }
  table.print(std::cout);
  std::cout << "\nTogether, these requests waited for: " << shares_of_waits(all) << "\n";
}

void warn_of_missing_logs(const SlowReport& log) {
  for (const SlowReport& node : log.value("nodes", SlowReport::array()))
    if (node.value("threshold_us", int64_t{0}) < 0)
      std::cerr << "atoll slowlog: the slow log of " << node.value("node", "")
                << " is off; CONFIG SET slowlog-log-slower-than 10000 turns it on\n";
  for (const SlowReport& node : log.value("missing", SlowReport::array())) {
    const std::string why = node.value("why", "");
    std::cerr << "atoll slowlog: " << node.value("node", "")
              << (why == "down"    ? " is down"
                  : why == "older" ? " runs an older version"
                                   : " did not reply in time")
              << ", so the list lacks the requests of its clients\n";
  }
}

int run_slowlog(const Globals& globals, size_t count) {
  const auto cluster = open_cluster_in_use(globals);
  if (!cluster) return report("slowlog", cluster.error());
  auto log = ask_for_slow_log(*cluster, count);
  if (!log) return report("slowlog", log.error());
  SlowReport& entries = (*log)["entries"];
  while (entries.size() > count) entries.erase(entries.size() - 1);
  if (globals.json)
    std::cout << log->dump() << "\n";
  else if (entries.empty())
    std::cout << "No slow requests have been logged.\n";
  else
    print_slow_entries(entries);
  warn_of_missing_logs(*log);
  return (*log)["missing"].empty() ? 0 : kFailedStatus;
}

}  // namespace

void register_slowlog(CLI::App& app, Globals& globals) {
  CLI::App& slowlog = add_command(app, globals, "slowlog",
                                  "List the latest slow requests of all nodes, and where they waited");
  const auto count = std::make_shared<size_t>(20);
  slowlog.add_option("--count", *count, "List at most this many requests")
      ->check(CLI::Range(size_t{1}, kSlowEntriesMax))
      ->capture_default_str();
  slowlog.callback([&globals, count] { globals.exit_status = run_slowlog(globals, *count); });
}

}  // namespace atolldb::tools
