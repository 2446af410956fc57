#include "region/resp/dispatch/info.h"

#include <algorithm>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {
namespace {

using nlohmann::json;

std::string human(uint64_t bytes) {
  constexpr const char* kUnits[] = {"B", "K", "M", "G", "T"};
  auto size = static_cast<double>(bytes);
  size_t unit = 0;
  for (; size >= 1024 && unit + 1 < std::size(kUnits); ++unit) size /= 1024;
  char text[32];
  std::snprintf(text, sizeof text, unit == 0 ? "%.0f%s" : "%.2f%s", size, kUnits[unit]);
  return text;
}

std::string decimal(double value, int digits) {
  char text[32];
  std::snprintf(text, sizeof text, "%.*f", digits, value);
  return text;
}

class Text {
 public:
  explicit Text(const std::vector<Bytes>& wanted)
      : wanted_(wanted),
        all_(names("all") || names("everything")),
        default_(wanted.empty() || names("default") || all_) {}

  bool section(const char* name, const char* title) { return begin(name, title, default_); }
  // One that has a line for each command, and is left out of "default".
  bool long_section(const char* name, const char* title) { return begin(name, title, all_); }
  void line(const std::string& key, const std::string& value) { text_ += key + ":" + value + "\r\n"; }
  void line(const std::string& key, uint64_t value) { line(key, std::to_string(value)); }
  void bytes(const std::string& key, uint64_t value) {
    line(key, value);
    line(key + "_human", human(value));
  }
  std::string take() { return std::move(text_); }

 private:
  bool names(const char* name) const {
    return std::find(wanted_.begin(), wanted_.end(), name) != wanted_.end();
  }
  bool begin(const char* name, const char* title, bool shown) {
    if (!shown && !names(name)) return false;
    if (!text_.empty()) text_ += "\r\n";
    text_ += std::string("# ") + title + "\r\n";
    return true;
  }

  const std::vector<Bytes>& wanted_;
  const bool all_, default_;
  std::string text_;
};

uint64_t number(const json& status, const char* name) {
  const auto at = status.find(name);
  return at != status.end() && at->is_number() ? at->get<uint64_t>() : 0;
}

std::string word(const json& status, const char* name) {
  const auto at = status.find(name);
  return at != status.end() && at->is_string() ? at->get<std::string>() : "";
}

json database_in(const json& status, uint8_t database) {
  for (const json& one : status.value("databases", json::array()))
    if (number(one, "number") == database) return one;
  return json::object();
}

Lookups all_lookups(const Statistics& statistics) {
  Lookups sum;
  for (const Lookups& one : *statistics.lookups) sum = {sum.hits + one.hits, sum.misses + one.misses};
  return sum;
}

void write_commands(Text& out, const Statistics& statistics) {
  for (const Command& command : all_commands()) {
    const Statistics::OfCommand& of = statistics.commands()[command.number];
    if (of.calls + of.rejected == 0) continue;
    const int64_t micros = of.time.ns / 1000;
    const double each =
        of.calls == 0 ? 0 : static_cast<double>(of.time.ns) / 1e3 / static_cast<double>(of.calls);
    out.line(std::string("cmdstat_") + command.name,
             "calls=" + std::to_string(of.calls) + ",usec=" + std::to_string(micros) +
                 ",usec_per_call=" + decimal(each, 2) + ",rejected_calls=" + std::to_string(of.rejected) +
                 ",failed_calls=" + std::to_string(of.failed));
  }
}

void write_atoll(Text& out, const Node& node, const json& status) {
  out.line("atoll_version", node.version);
  out.line("cluster", node.cluster);
  out.line("region", node.region);
  out.line("node", node.name);
  out.line("standing", word(status, "standing"));
  out.line("ready", status.value("ready", false) ? 1 : 0);
  out.line("n", node.n);
  out.line("r", node.r);
  out.line("w", node.w);
  out.line("partitions", number(status, "partitions"));
  out.line("placement", std::string(node.placement.by_slots ? "slots" : "hash"));
  std::string whole;
  for (uint8_t database = 0; database < kDatabases; ++database)
    if (node.placement.is_whole(database)) whole += (whole.empty() ? "" : ",") + std::to_string(database);
  out.line("whole_databases", whole);
  out.line("epochs_held", number(status, "epochs_held"));
  out.line("unsettled", number(status, "unsettled"));
  out.line("outbox_entries", number(status, "outbox_entries"));
  out.line("outbox_bytes", number(status, "outbox_bytes"));
  out.line("has_room", status.value("has_room", true) ? 1 : 0);
  const auto peers = status.find("peers");
  if (peers != status.end())
    for (const auto& [name, peer] : peers->items())
      out.line("peer_" + name, std::string("up=") + (peer.value("up", false) ? "1" : "0") +
                                   ",vote=" + (peer.value("vote", false) ? "1" : "0"));
  const auto regions = status.find("regions");
  if (regions != status.end())
    for (const auto& [name, region] : regions->items())
      out.line("region_" + name,
               std::string("connected=") + (region.value("connected", false) ? "1" : "0") +
                   ",lag_entries=" + std::to_string(number(region, "lag_entries")) +
                   ",behind_ms=" + std::to_string(number(region, "behind_ms")) +
                   ",unacknowledged_ms=" + std::to_string(number(region, "unacknowledged_ms")) +
                   ",round_trip_ms=" + std::to_string(number(region, "round_trip_ms")) +
                   ",limit=" + region.value("limit", "none"));
}

// The field `loading` stays 0 in every state, because ioredis sends no commands while that field is 1.
void write_health(Text& out, const json& status) {
  out.line("ready", status.value("ready", false) ? 1 : 0);
  out.line("health", status.value("health", "unknown"));
  out.line("health_reason", status.value("health_reason", "unknown"));
}

// The replica port accepts writes, like every port with data.
void write_role(Text& out, const ShownPort& port, bool shows_primary) {
  out.line("role", port.primary ? "slave" : "master");
  if (!port.primary || !shows_primary) return;
  out.line("master_host", port.primary->host);
  out.line("master_port", port.primary->port);
  out.line("master_link_status", port.is_linked ? "up" : "down");
  for (const char* zero : {"master_sync_in_progress", "slave_repl_offset", "slave_read_only"})
    out.line(zero, uint64_t{0});
}

}  // namespace

std::string short_info(const region::Response& response, bool signed_in, const ShownPort& port) {
  const json status = json::parse(response.value, nullptr, false);
  const std::vector<Bytes> all;
  Text out(all);
  if (signed_in) {
    out.section("server", "Server");
    out.line("redis_version", kRedisVersion);
    out.line("redis_mode", Bytes(port.mode));
    out.section("persistence", "Persistence");
    out.line("loading", uint64_t{0});
  }
  out.section("replication", "Replication");
  write_role(out, port, signed_in);
  write_health(out, status.is_object() ? status : json::object());
  if (signed_in && port.mode == "cluster" && out.section("cluster", "Cluster"))
    out.line("cluster_enabled", "1");
  return out.take();
}

std::string info_text(const Node& node, const region::Response& response, const std::vector<Bytes>& sections,
                      uint8_t database, const ShownPort& port) {
  json status = json::parse(response.value, nullptr, false);
  if (!status.is_object()) status = json::object();
  const NodeFigures figures = node.figures();
  const uint64_t limit = node.cache_bytes_max(database);
  const json selected = database_in(status, database);
  Text out(sections);
  if (out.section("server", "Server")) {
    out.line("redis_version", kRedisVersion);
    out.line("redis_mode", Bytes(port.mode));
    out.line("arch_bits", uint64_t{8 * sizeof(void*)});
    out.line("multiplexing_api", node.sockets_by);
    out.line("process_id", node.pid);
    out.line("run_id", node.run_id);
    out.line("tcp_port", port.number);
    out.line("uptime_in_seconds", figures.uptime_seconds);
    out.line("uptime_in_days", figures.uptime_seconds / 86'400);
    out.line("config_file", node.topology_file);
  }
  if (out.section("clients", "Clients")) {
    out.line("connected_clients", figures.clients);
    out.line("maxclients", figures.clients_max);
    out.line("blocked_clients", node.statistics->blocked_clients());
  }
  if (out.section("memory", "Memory")) {
    out.bytes("used_memory", figures.resident_bytes);
    out.bytes("used_memory_rss", figures.resident_bytes);
    out.bytes("used_memory_peak", figures.resident_peak_bytes);
    out.bytes("total_system_memory", figures.system_bytes);
    out.bytes("used_memory_lua", node.lua_bytes);
    out.bytes("used_memory_scripts", node.scripts->bytes());
    out.line("number_of_cached_scripts", uint64_t{node.scripts->count()});
    if (const uint64_t held = number(selected, "partitions"); held > 0 && limit > 0)
      out.line("used_memory_dataset",
               number(selected, "bytes") *
                   (node.placement.is_whole(database) ? 1 : node.placement.partitions) / held);
    out.bytes("maxmemory", limit);
    out.line("maxmemory_policy", node.eviction_policy(database));
    out.line("lazyfree_pending_objects", uint64_t{0});
  }
  if (out.section("persistence", "Persistence")) {
    out.line("loading", uint64_t{0});
    out.line("aof_enabled", uint64_t{1});
    out.line("log_bytes", number(status, "log_bytes"));
    out.line("log_syncs", number(status, "syncs"));
    out.line("checkpoints", number(status, "checkpoints"));
    out.line("table_bytes", number(status, "map_bytes"));
  }
  if (out.section("stats", "Stats")) {
    out.line("total_connections_received", figures.connections);
    out.line("total_commands_processed",
             figures.commands - std::min(figures.commands, node.statistics->commands_before_reset));
    out.line("instantaneous_ops_per_sec", figures.commands_a_second);
    out.line("total_net_input_bytes", figures.input_bytes);
    out.line("total_net_output_bytes", figures.output_bytes);
    out.line("rejected_connections", figures.refused_connections);
    out.line("expired_keys", number(status, "expired"));
    out.line("evicted_keys", number(limit > 0 ? selected : status, "evicted"));
    const Lookups lookups =
        limit > 0 ? node.statistics->lookups->at(database) : all_lookups(*node.statistics);
    out.line("keyspace_hits", lookups.hits);
    out.line("keyspace_misses", lookups.misses);
    out.line("tracking_total_keys", uint64_t{node.tracker->key_count()});
    out.line("pubsub_channels", uint64_t{node.subscriptions->topics()[pubsub::Kind::channel].size()});
    out.line("pubsub_patterns", uint64_t{node.subscriptions->topics()[pubsub::Kind::pattern].size()});
    out.line("pubsubshard_channels", uint64_t{node.subscriptions->topics()[pubsub::Kind::shard].size()});
    out.line("total_error_replies", node.statistics->errors_total());
  }
  if (out.section("replication", "Replication")) {
    write_role(out, port, true);
    write_health(out, status);
    out.line("connected_slaves", uint64_t{0});
    out.line("master_repl_offset", uint64_t{0});
  }
  if (out.section("cpu", "CPU")) {
    out.line("used_cpu_sys", decimal(figures.cpu_system_seconds, 6));
    out.line("used_cpu_user", decimal(figures.cpu_user_seconds, 6));
    out.line("used_cpu_sys_children", decimal(0, 6));
    out.line("used_cpu_user_children", decimal(0, 6));
  }
  if (out.long_section("commandstats", "Commandstats")) write_commands(out, *node.statistics);
  if (out.section("errorstats", "Errorstats"))
    for (const auto& [word, count] : node.statistics->errors())
      out.line("errorstat_" + word, "count=" + std::to_string(count));
  if (out.section("cluster", "Cluster")) out.line("cluster_enabled", port.mode == "cluster" ? "1" : "0");
  if (out.section("keyspace", "Keyspace"))
    for (size_t i = 0; i < response.values.size(); ++i)
      if (!response.values[i].empty() && response.values[i] != "0")
        out.line("db" + std::to_string(i), "keys=" + response.values[i] + ",expires=0,avg_ttl=0");
  if (out.section("atoll", "Atoll")) write_atoll(out, node, status);
  return out.take();
}

}  // namespace atolldb::resp
