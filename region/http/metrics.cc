#include "region/http/metrics.h"

#include <prometheus/metric_family.h>
#include <prometheus/text_serializer.h>

#include <limits>
#include <map>
#include <nlohmann/json.hpp>
#include <utility>
#include <vector>

#include "region/http/protocol/names.h"

namespace atolldb::http {
namespace {

using nlohmann::json;
using prometheus::ClientMetric;
using prometheus::MetricFamily;
using prometheus::MetricType;

using Labels = std::vector<ClientMetric::Label>;

constexpr std::array<const char*, kDoors> kDoorNames{"client", "resp", "http"};

class Families {
 public:
  MetricFamily& add(MetricType type, const char* name, const char* help) {
    MetricFamily family;
    family.name = name;
    family.help = help;
    family.type = type;
    families_.push_back(std::move(family));
    return families_.back();
  }
  void gauge(const char* name, const char* help, double value) {
    set(add(MetricType::Gauge, name, help), {}, value);
  }
  void counter(const char* name, const char* help, double value) {
    set(add(MetricType::Counter, name, help), {}, value);
  }
  static void set(MetricFamily& family, Labels&& labels, double value) {
    ClientMetric metric;
    metric.label = std::move(labels);
    if (family.type == MetricType::Counter)
      metric.counter.value = value;
    else
      metric.gauge.value = value;
    family.metric.push_back(std::move(metric));
  }
  std::string text() const { return prometheus::TextSerializer().Serialize(families_); }

 private:
  std::vector<MetricFamily> families_;
};

double number(const json& object, const char* name) {
  const auto at = object.find(name);
  if (at == object.end()) return 0;
  if (at->is_boolean()) return at->get<bool>() ? 1 : 0;
  return at->is_number() ? at->get<double>() : 0;
}

double size(const json& object, const char* name) {
  const auto at = object.find(name);
  return at == object.end() ? 0 : static_cast<double>(at->size());
}

ClientMetric histogram_of(const Latencies& latencies, Labels&& labels) {
  ClientMetric metric;
  metric.label = std::move(labels);
  uint64_t sum = 0;
  for (size_t i = 0; i < latencies.counts.size(); ++i) {
    sum += latencies.counts[i];
    const double bound =
        i < kLatencyBounds.size() ? kLatencyBounds[i] : std::numeric_limits<double>::infinity();
    metric.histogram.bucket.push_back({sum, bound});
  }
  metric.histogram.sample_count = sum;
  metric.histogram.sample_sum = latencies.seconds;
  return metric;
}

void add_latencies(Families& families, const Counts& counts) {
  MetricFamily& family =
      families.add(MetricType::Histogram, "atoll_request_duration_seconds",
                   "Time from a request's arrival to its reply, by client port (door) and operation.");
  for (size_t door = 0; door < kDoors; ++door)
    for (size_t op = 0; op < kOps; ++op) {
      ClientMetric metric = histogram_of(counts.latencies[door][op],
                                         {{"door", kDoorNames[door]}, {"op", region::kOperations[op].name}});
      if (metric.histogram.sample_count > 0) family.metric.push_back(std::move(metric));
    }
}

void add_slow_waits(Families& families, const Counts& counts) {
  MetricFamily& family = families.add(MetricType::Histogram, "atoll_slow_request_wait_seconds",
                                      "Time that the requests in the slow log have waited, by cause.");
  for (size_t cause = 0; cause < slow::kCauses; ++cause)
    family.metric.push_back(histogram_of(counts.slow_waits[cause], {{"cause", slow::kCauseNames[cause]}}));
}

// Prometheus sees no increase in the first sample of a series, so the first error would go unnoticed unless
// its series exists from the start.
bool starts_at_zero(region::Outcome outcome, size_t code) {
  const auto error = static_cast<Errc>(code);
  if (outcome == region::Outcome::done) return code == 0;
  if (outcome == region::Outcome::rejected) return code != 0 && error != Errc::unreplicated;
  return error == Errc::timeout || error == Errc::unavailable;
}

void add_outcomes(Families& families, const Counts& counts) {
  MetricFamily& family = families.add(MetricType::Counter, "atoll_requests_total",
                                      "Completed requests, by client port (door), outcome and error code.");
  for (size_t door = 0; door < kDoors; ++door)
    for (size_t outcome = 0; outcome < kOutcomes; ++outcome)
      for (size_t code = 0; code < kCodes; ++code) {
        const uint64_t count = counts.outcomes[door][outcome][code];
        if (count == 0 && !starts_at_zero(static_cast<region::Outcome>(outcome), code)) continue;
        Families::set(family,
                      {{"door", kDoorNames[door]},
                       {"outcome", name_of(static_cast<region::Outcome>(outcome))},
                       {"code", code == 0 ? "ok" : name_of(static_cast<Errc>(code))}},
                      static_cast<double>(count));
      }
}

void add_doors(Families& families, const Figures& figures) {
  const auto fill = [&](MetricType type, const char* name, const char* help, auto&& value) {
    MetricFamily& family = families.add(type, name, help);
    for (size_t door = 0; door < kDoors; ++door)
      if (const std::optional<uint64_t> known = value(figures.doors[door]))
        Families::set(family, {{"door", kDoorNames[door]}}, static_cast<double>(*known));
  };
  families.counter("atoll_pipeline_entries_delayed_total",
                   "Queue entries in Redis pipelines that waited for an earlier write of another group.",
                   static_cast<double>(figures.delayed_entries));
  MetricFamily& routed = families.add(MetricType::Counter, "atoll_cluster_port_commands_total",
                                      "Commands with keys at the cluster port, by where they went.");
  Families::set(routed, {{"route", "local"}}, static_cast<double>(figures.routed_local));
  Families::set(routed, {{"route", "forwarded"}}, static_cast<double>(figures.routed_forwarded));
  Families::set(routed, {{"route", "redirected"}}, static_cast<double>(figures.routed_redirected));
  fill(MetricType::Gauge, "atoll_connections", "Open client connections, by client port (door).",
       [](const DoorFigures& door) { return door.connections; });
  fill(MetricType::Counter, "atoll_connections_opened_total",
       "Client connections accepted, by client port (door).",
       [](const DoorFigures& door) { return door.connections_total; });
  fill(MetricType::Counter, "atoll_door_refused_total",
       "Connections and requests that a client port (door) refused because of a limit.",
       [](const DoorFigures& door) { return door.refused_total; });
}

void add_users(Families& families, const Figures& figures) {
  using region::UserFigures;
  const auto fill = [&](MetricType type, const char* name, const char* help, uint64_t UserFigures::*value) {
    MetricFamily& family = families.add(type, name, help);
    for (const UserFigures& user : figures.users)
      Families::set(family, {{"user", user.user}}, static_cast<double>(user.*value));
  };
  fill(MetricType::Counter, "atoll_user_requests_total", "Accepted requests of each user who has limits.",
       &UserFigures::requests);
  fill(MetricType::Counter, "atoll_user_bytes_total",
       "Bytes of the requests and replies of each user who has limits.", &UserFigures::bytes);
  fill(MetricType::Gauge, "atoll_user_connections", "Open connections of each user who has limits.",
       &UserFigures::connections);
  MetricFamily& family =
      families.add(MetricType::Counter, "atoll_user_limited_total",
                   "Times that a user's limit delayed or refused a request or connection.");
  for (const UserFigures& user : figures.users)
    for (const region::LimitInfo& info : region::kUserLimits)
      Families::set(family, {{"user", user.user}, {"limit", info.name}},
                    static_cast<double>(user.limited[info.limit]));
}

void add_repair(Families& families, const json& repair) {
  families.gauge("atoll_repair_partitions", "Partitions that this node is fetching, or has yet to fetch.",
                 number(repair, "partitions"));
  families.gauge("atoll_repair_done_bytes", "Bytes that the running repair has fetched.",
                 number(repair, "bytes_done"));
  families.gauge("atoll_repair_left_bytes", "Estimated bytes that the running repair has yet to fetch.",
                 number(repair, "bytes_left"));
  families.gauge("atoll_repair_bytes_per_second",
                 "Rate at which the running repair has fetched in the last minute.",
                 number(repair, "bytes_per_second"));
  families.gauge("atoll_repair_stalled_seconds",
                 "Time for which the running repair has neither fetched nor merged.",
                 number(repair, "stalled_ms") / 1000);
  families.counter("atoll_repair_fetched_bytes_total", "Bytes that all repairs of this process have fetched.",
                   number(repair, "bytes_fetched"));
  families.counter("atoll_repair_resumes_total",
                   "Interrupted syncs that have continued with their stored chunks.",
                   number(repair, "resumes"));
  families.counter("atoll_repair_restarts_total",
                   "Syncs that have discarded their stored chunks, and begin again.",
                   number(repair, "restarts"));
}

void add_regions(Families& families, const json& status, const json& regions) {
  constexpr std::array<std::array<const char*, 3>, 10> kFields{{
      {"lag_entries", "atoll_region_lag_entries",
       "Updates committed here that the other region has not acknowledged."},
      {"behind_ms", "atoll_region_behind_seconds",
       "Replication lag of this node's region behind the other region."},
      {"unacknowledged_ms", "atoll_region_unacknowledged_seconds",
       "Age of the oldest update committed here that the other region has not acknowledged."},
      {"round_trip_ms", "atoll_region_round_trip_seconds",
       "Longest round trip to the nodes of the other region, or 0 if it is unknown."},
      {"connected", "atoll_region_connected",
       "1 if this node receives heartbeats from at least one node of the other region."},
      {"streams_open", "atoll_region_streams_open",
       "Replication streams that the other region has acknowledged as open."},
      {"streams_lost", "atoll_region_streams_lost_total",
       "Replication streams to the other region whose receiving node went down."},
      {"streams_stalled", "atoll_region_streams_stalled_total",
       "Replication streams to the other region that were restarted because no acknowledgement arrived."},
      {"exchanges", "atoll_region_exchanges_total",
       "Anti-entropy syncs offered to the other region because updates had left the replication backlog."},
      {"backlog_syncs", "atoll_region_backlog_syncs_total",
       "Backlogs of overwrites that have reached the other region as their result, by an anti-entropy sync."},
  }};
  for (const auto& [field, name, help] : kFields) {
    const bool is_counter = std::string_view(name).ends_with("_total");
    MetricFamily& family = families.add(is_counter ? MetricType::Counter : MetricType::Gauge, name, help);
    const double unit = std::string_view(field).ends_with("_ms") ? 1e-3 : 1;
    for (const auto& [other, region] : regions.items())
      Families::set(family, {{"from", status.value("region", "")}, {"to", other}},
                    unit * number(region, field));
  }
  MetricFamily& limited = families.add(
      MetricType::Gauge, "atoll_region_limited",
      "1 while the link or the receiver keeps this node's updates for the other region waiting.");
  for (const auto& [other, region] : regions.items())
    for (const char* limit : {"link", "receiver"})
      Families::set(limited, {{"from", status.value("region", "")}, {"to", other}, {"limit", limit}},
                    region.value("limit", "") == limit ? 1 : 0);
}

// The status lists the upper bounds of the buckets, and one count more than that.
ClientMetric convergence_of(const json& times, Labels&& labels) {
  ClientMetric metric;
  metric.label = std::move(labels);
  const json bounds = times.value("bounds_ms", json::array());
  size_t at = 0;
  for (const json& count : times.value("counts", json::array())) {
    metric.histogram.sample_count += count.get<uint64_t>();
    const double bound =
        at < bounds.size() ? bounds[at++].get<double>() / 1000 : std::numeric_limits<double>::infinity();
    metric.histogram.bucket.push_back({metric.histogram.sample_count, bound});
  }
  metric.histogram.sample_sum = number(times, "sum_seconds");
  return metric;
}

void add_convergence(Families& families, const json& status, const json& regions) {
  MetricFamily& family = families.add(
      MetricType::Histogram, "atoll_convergence_seconds",
      "Time from the commit of an update in this region until the other region's acknowledgement arrives.");
  for (const auto& [other, region] : regions.items())
    if (const auto times = region.find("convergence"); times != region.end())
      family.metric.push_back(convergence_of(*times, {{"from", status.value("region", "")}, {"to", other}}));
}

void add_detours(Families& families, const json& status, const json& regions) {
  MetricFamily& family =
      families.add(MetricType::Gauge, "atoll_region_detour",
                   "1 if this node reaches nodes of the other region through a third region.");
  for (const auto& [other, region] : regions.items())
    Families::set(family, {{"from", status.value("region", "")}, {"to", other}},
                  size(region, "via") > 0 ? 1 : 0);
  families.counter("atoll_relayed_bytes_total", "Bytes that this node has relayed between two other regions.",
                   number(status, "relayed_bytes"));
  families.counter("atoll_relay_drops_total",
                   "Frames that this node did not relay because one of its two links did not work.",
                   number(status, "relay_drops"));
}

// Peers of other regions have a series only while they are suspected, since large clusters have very many.
void add_failure_detector(Families& families, const json& status) {
  MetricFamily& phi = families.add(MetricType::Gauge, "atoll_peer_phi",
                                   "How strongly this node suspects a node of its region; 8 means down.");
  const json peers = status.value("peers", json::object());
  for (const auto& [name, peer] : peers.items())
    if (number(peer, "same_region") > 0) Families::set(phi, {{"peer", name}}, number(peer, "phi"));
  MetricFamily& round_trips = families.add(MetricType::Gauge, "atoll_peer_round_trip_seconds",
                                           "Latest round trip to a node of this region that is up.");
  for (const auto& [name, peer] : peers.items())
    if (peer.contains("round_trip_ms"))
      Families::set(round_trips, {{"peer", name}}, number(peer, "round_trip_ms") / 1000);
  families.gauge(
      "atoll_slow_node",
      "1 while this node leaves its partitions to other nodes, because its links have a lasting delay.",
      number(status, "slow"));
  MetricFamily& suspected = families.add(MetricType::Gauge, "atoll_peer_suspected_seconds",
                                         "Time for which this node has taken the other node for down.");
  for (const json& one : status.value("suspicions", json::array()))
    Families::set(suspected, {{"peer", one.value("peer", "")}}, number(one, "for_ms") / 1000);
  families.counter("atoll_suspicions_total", "Times that this node took another node for down.",
                   number(status, "suspicions_total"));
  families.counter("atoll_paused_seconds_total",
                   "Time for which this node's event loop was stopped or held, and heard no other node.",
                   number(status, "paused_ms") / 1000);
}

void add_healing(Families& families, const json& status) {
  const json healing = status.value("healing", json::object());
  families.gauge("atoll_nodes_out", "Nodes of the cluster that are out of the ring.",
                 size(status, "nodes_out"));
  Families::set(families.add(MetricType::Gauge, "atoll_healing_state",
                             "Always 1; the label says what this node does for automatic re-replication."),
                {{"state", healing.value("state", "off")}}, 1);
  Families::set(families.add(MetricType::Gauge, "atoll_healing_waits",
                             "1 while automatic re-replication waits; the label says why."),
                {{"reason", healing.value("reason", "none")}}, healing.contains("reason") ? 1 : 0);
}

void add_folding(Families& families, const json& folding) {
  families.gauge("atoll_version_vector_entries",
                 "Entries in the version vectors of all of this node's partitions.",
                 number(folding, "entries"));
  families.gauge("atoll_version_vector_entries_max", "Entries in this node's largest version vector.",
                 number(folding, "entries_max"));
  families.counter("atoll_folds_total",
                   "Folds of finished starts that this node has written as a coordinator.",
                   number(folding, "folds"));
  families.gauge("atoll_folds_waiting", "Partitions that this node coordinates and that have starts to fold.",
                 number(folding, "waiting"));
}

void add_feed(Families& families, const json& feed) {
  families.gauge("atoll_feed_bytes", "Size of the change feed's index.", number(feed, "bytes"));
  families.gauge("atoll_feed_bytes_max", "Size limit of that index (feed_bytes_max in the topology).",
                 number(feed, "bytes_max"));
  families.counter("atoll_feed_pages_total", "Pages of the change feed that this node has read.",
                   number(feed, "pages"));
  families.counter("atoll_feed_resets_total", "Pages that told a reader to copy a partition again.",
                   number(feed, "resets"));
}

void add_weak(Families& families, const json& weak) {
  families.gauge("atoll_weak_writes",
                 "Writes that this node has acknowledged and that are not committed yet.",
                 number(weak, "writes"));
  families.gauge("atoll_weak_writes_oldest_seconds", "Age of the oldest of those writes.",
                 number(weak, "writes_ms") / 1000);
  families.counter("atoll_weak_writes_dropped_total",
                   "Weak writes that this node could not hand off when it left the ring.",
                   number(weak, "writes_dropped"));
  families.gauge("atoll_hints", "Writes that this node keeps for replicas that are away.",
                 number(weak, "hints"));
  families.gauge("atoll_hints_bytes", "Size of those hints.", number(weak, "hint_bytes"));
  families.gauge("atoll_hints_oldest_seconds", "Age of the oldest hint.", number(weak, "hints_ms") / 1000);
  families.counter("atoll_read_repairs_total",
                   "Reads with R = 1 that found this replica behind, and went to its coordinator.",
                   number(weak, "reads_passed_on"));
}

void add_pubsub(Families& families, const json& pubsub) {
  families.gauge("atoll_pubsub_subscriptions",
                 "Subscriptions of this node's clients to channels and patterns.",
                 number(pubsub, "subscriptions"));
  constexpr std::array<std::array<const char*, 3>, 7> kCounters{{
      {"notified", "atoll_pubsub_notifications_total",
       "Keyspace notifications that this node has sent to subscribers."},
      {"notification_gaps", "atoll_pubsub_notification_gaps_total",
       "Elections and syncs of partitions at which keyspace notifications may have been lost."},
      {"published", "atoll_pubsub_published_total", "Messages that this node's clients have published."},
      {"delivered", "atoll_pubsub_delivered_total",
       "Messages for this node's clients, once for each subscriber."},
      {"dropped", "atoll_pubsub_dropped_total",
       "Messages that were not sent because a link or the queue of notifications was full."},
      {"missed", "atoll_pubsub_missed_total", "Messages that were lost on their way to this node."},
      {"disconnected", "atoll_pubsub_disconnected_total",
       "Subscribers that were disconnected for reading too slowly."},
  }};
  for (const auto& [field, name, help] : kCounters) families.counter(name, help, number(pubsub, field));
}

void add_node(Families& families, const json& status) {
  const auto gauge = [&](const char* field, const char* name, const char* help) {
    families.gauge(name, help, number(status, field));
  };
  gauge("ready", "atoll_ready", "1 if the node's health is `serving`.");
  Families::set(
      families.add(MetricType::Gauge, "atoll_health",
                   "Always 1. The labels give the node's health and its reason."),
      {{"state", status.value("health", "unknown")}, {"reason", status.value("health_reason", "unknown")}},
      1);
  gauge("disk_hung", "atoll_disk_hung", "1 if the node's disk has not synced the log for 5 seconds or more.");
  gauge("has_room", "atoll_has_room",
        "1 if the node accepts writes; 0 while it waits for a checkpoint or for disk space.");
  gauge("disk_full", "atoll_disk_full", "1 if the node refuses writes because its disk is full.");
  gauge("lost_writes", "atoll_lost_writes",
        "1 if the region may have lost acknowledged writes, and no operator has accepted the loss.");
  gauge("overloaded", "atoll_overloaded", "1 if the node has been overloaded in the last 30 seconds.");
  gauge("deferred", "atoll_deferred_requests", "Writes and large reads that wait for admission.");
  gauge("has_reserve", "atoll_has_reserve", "1 if the node accepts at least deletes.");
  gauge("epochs_held", "atoll_partitions_coordinated",
        "Partitions for which this node is the coordinator (partition leader).");
  gauge("unserved", "atoll_partitions_unserved",
        "Partitions of this node that, as far as it knows, no coordinator serves.");
  add_feed(families, status.value("feed", json::object()));
  add_weak(families, status.value("weak", json::object()));
  add_folding(families, status.value("folding", json::object()));
  gauge("partitions", "atoll_partitions", "Partitions of which this node holds a replica.");
  families.gauge("atoll_peers_other_topology",
                 "Other nodes whose topology file differs from this node's file.",
                 size(status, "other_topology"));
  families.gauge("atoll_partitions_moving",
                 "Partitions that this node coordinates and that a topology change is still moving.",
                 size(status, "moving"));
  families.gauge("atoll_awaits_restart",
                 "1 if the node must restart because the topology gives it a new address or key.",
                 status.value("awaits_restart", false) ? 1 : 0);
  families.gauge("atoll_peers_other_version", "Other nodes that run a different Atoll version.",
                 size(status, "other_version"));
  families.gauge(
      "atoll_awaits_upgrade_of",
      "Other nodes that must be started or upgraded before all features of this version can be used.",
      size(status, "older_nodes"));
  gauge("unsettled", "atoll_unsettled_entries",
        "Updates that this node has logged and that are not yet committed.");
  gauge("expired_waiting", "atoll_expired_waiting",
        "Expired keys that are not yet removed, counted up to 10,000.");
  gauge("peers_unreached", "atoll_peers_unreached",
        "Other nodes to which this node has no working connection.");
  gauge("in_work", "atoll_requests_in_work", "Requests in flight on this node.");
  gauge("peers_silent", "atoll_peers_silent", "Other nodes from which this node receives no heartbeats.");
  gauge("disk_bytes", "atoll_disk_bytes", "Size of the data directory's file system, or 0 if unknown.");
  gauge("disk_free_bytes", "atoll_disk_free_bytes", "Free bytes on the data directory's file system.");
  families.gauge("atoll_last_backup_age_seconds",
                 "Age of the cluster's latest backup of all keys, or +Inf if none is recorded.",
                 status.contains("backup_age_ms") && status["backup_age_ms"].is_number()
                     ? number(status, "backup_age_ms") / 1000
                     : std::numeric_limits<double>::infinity());
  const auto folders =
      status.value("backups", nlohmann::json::object()).value("folders", nlohmann::json::array());
  families.gauge("atoll_backups_behind", "Backups that are behind, or whose process has stopped reporting.",
                 static_cast<double>(std::ranges::count_if(
                     folders, [](const auto& folder) { return folder.value("state", "ok") != "ok"; })));
  families.gauge("atoll_clock_ahead_seconds",
                 "How far this node's wall clock is ahead of the time on which the cluster has agreed.",
                 number(status, "clock_ahead_ms") / 1000);
  gauge("outbox_entries", "atoll_outbox_entries",
        "Updates in the replication backlog: some replica or region has not acknowledged them.");
  gauge("outbox_bytes", "atoll_outbox_bytes", "Size of the updates in the replication backlog.");
  gauge("outbox_bytes_max", "atoll_outbox_bytes_max",
        "Size to which the replication backlog may grow now, by outbox_bytes_max and the disk.");
  add_repair(families, status.value("repair", json::object()));
  gauge("copy_waits_open", "atoll_waits",
        "Requests that are waiting for other regions or for further replicas.");
  families.counter("atoll_waits_total", "Finished waits for other regions or for further replicas.",
                   number(status, "copy_waits"));
  families.counter("atoll_waits_failed_total",
                   "Waits that ended with fewer copies than their clients required.",
                   number(status, "copy_waits_failed"));
  gauge("only_here", "atoll_only_here",
        "Committed updates that no other region is known to have. One update can hold many writes.");
  families.gauge("atoll_only_here_seconds",
                 "Age of the oldest acknowledged write that no other region is known to have.",
                 number(status, "only_here_ms") / 1000);
  gauge("log_bytes", "atoll_log_bytes", "Size of the write-ahead log on disk.");
  gauge("memtable_bytes", "atoll_memtable_bytes", "Memory used by the memtables.");
  gauge("map_bytes", "atoll_map_bytes", "Bytes used in the LMDB data file.");
  gauge("reclaimable_bytes", "atoll_reclaimable_bytes", "Estimated bytes that a compaction would free.");
  gauge("side_trees", "atoll_side_trees", "Side trees that hold recent small rows, at most 48.");
  const double records = number(status, "records"), syncs = number(status, "syncs");
  families.counter("atoll_log_records_total", "Records written to the write-ahead log.", records);
  families.counter("atoll_log_syncs_total", "Syncs of the write-ahead log to disk.", syncs);
  families.gauge("atoll_log_records_per_sync",
                 "Average number of log records per sync since the process started.",
                 syncs > 0 ? records / syncs : 0);
  families.counter("atoll_checkpoints_total",
                   "Completed checkpoints, each of which writes a memtable to LMDB.",
                   number(status, "checkpoints"));
  families.counter("atoll_prefetched_keys_total",
                   "Keys whose rows a thread fetched from the disk before their request ran.",
                   number(status, "prefetches"));
  families.counter("atoll_slowed_writes_total", "Writes that waited because checkpoints did not keep up.",
                   number(status, "slowed"));
  gauge("conflicts_open", "atoll_conflicts_open",
        "Keys and fields with unresolved siblings, in partitions that this node coordinates.");
  gauge("conflicts_lost", "atoll_conflicts_lost",
        "Keys and parts of strings with lost values that are neither restored nor dropped, in partitions "
        "that this node coordinates.");
  families.counter("atoll_conflicts_dropped_total",
                   "Records dropped from the conflict journal because a key's journal was full.",
                   number(status, "conflicts_dropped"));
  families.counter("atoll_stream_entries_late_total",
                   "Stream entries that reached this replica after a higher id, so that XREAD may miss them.",
                   number(status, "stream_entries_late"));
  families.counter("atoll_rows_checked_total",
                   "Rows that the background scrub has verified against their digests.",
                   number(status, "rows_checked"));
  gauge("leaves_missing", "atoll_leaves_missing",
        "Key ranges (hash tree leaves) with damaged or missing rows that await repair.");
  families.counter("atoll_leaves_mended_total",
                   "Key ranges (hash tree leaves) that were repaired from other replicas.",
                   number(status, "leaves_mended"));
  gauge("partitions_differing", "atoll_partitions_differing",
        "Partitions whose data differs from another node's although both have applied the same updates.");
  gauge("partitions_lacking", "atoll_partitions_lacking",
        "Partitions that lack updates which another node has and no node is sending.");
  families.counter("atoll_differences_found_total",
                   "Lasting differences from other replicas that were found.",
                   number(status, "differences_found"));
  families.counter("atoll_partitions_lost_total",
                   "Partitions that this node fetched again because it read a damaged row.",
                   number(status, "partitions_lost"));
  families.counter("atoll_expired_total", "Expired keys that this node has removed.",
                   number(status, "expired"));
  families.counter("atoll_superseded_writes_total",
                   "Unacknowledged conditional writes that reappeared after a failover and were discarded.",
                   number(status, "superseded"));
}

// The series of the usual conflicts between this region and each region start at zero.
void add_conflicts(Families& families, const Figures& figures, const json& status) {
  std::map<std::array<std::string, 3>, double> counts;  // by state, type and regions
  const std::string home = status.value("region", "");
  bool is_before_home = true;
  for (const std::string& other : figures.regions) {
    is_before_home = is_before_home && other != home;
    const std::string pair = other == home ? home : is_before_home ? other + " " + home : home + " " + other;
    for (const char* state : {"open", "lost"})
      for (const char* type : {"string", "field"}) counts[{state, type, pair}] = 0;
  }
  for (const json& one : status.value("conflicts", json::array()))
    counts[{one.value("state", ""), one.value("type", ""), one.value("regions", "")}] += number(one, "count");
  MetricFamily& family = families.add(MetricType::Counter, "atoll_conflicts_total",
                                      "Conflicts that arose in partitions that this node coordinated.");
  for (const auto& [labels, count] : counts)
    Families::set(family, {{"state", labels[0]}, {"type", labels[1]}, {"regions", labels[2]}}, count);
}

// The series with an empty key counts the races of all keys that the status does not name.
void add_races(Families& families, const json& status) {
  std::map<std::array<std::string, 3>, double> counts;  // by kind, database and key
  MetricFamily& total = families.add(MetricType::Counter, "atoll_races_total",
                                     "Pops, locks and stream deliveries that another region duplicated.");
  for (const char* kind : {"pop", "lock", "delivery"}) {
    Families::set(total, {{"kind", kind}}, number(status.value("races", json::object()), kind));
    counts[{kind, "", ""}] = 0;
  }
  for (const json& one : status.value("recent_races", json::array())) {
    const std::string database = one.contains("database") ? one["database"].dump() : "";
    counts[{one.value("kind", ""), database, one.value("key", "")}] += number(one, "count");
  }
  MetricFamily& recent = families.add(MetricType::Gauge, "atoll_recent_races",
                                      "Races of each key that has had a race within 15 minutes.");
  for (const auto& [labels, count] : counts)
    Families::set(recent, {{"kind", labels[0]}, {"database", labels[1]}, {"key", labels[2]}}, count);
}

void add_databases(Families& families, const json& databases) {
  constexpr std::array<std::array<const char*, 3>, 11> kFields{{
      {"bytes", "atoll_database_bytes", "Size of the database's rows in this node's replicas."},
      {"cache_bytes_max", "atoll_cache_bytes_max",
       "Size limit of one copy of the database, or 0 if the database is no cache."},
      {"over_limit_ms", "atoll_cache_over_limit_seconds",
       "Time for which this node's part of the cache has been above 110 % of its size."},
      {"evicted", "atoll_evicted_keys_total", "Keys that this node has evicted from the database."},
      {"evicted_oversized", "atoll_evicted_oversized_keys_total",
       "Evicted keys that exceeded the cache's limit for one key."},
      {"refused", "atoll_cache_refused_writes_total", "Writes that the cache has refused with OOM."},
      {"hits", "atoll_database_hits_total", "Reads by Redis commands that have found data in the database."},
      {"misses", "atoll_database_misses_total",
       "Reads by Redis commands that have found no data in the database."},
      {"fenced_keys", "atoll_fenced_keys",
       "Keys in this node's replicas whose delete still hides concurrent writes."},
      {"fenced_ranges", "atoll_fenced_ranges",
       "Ranges of keys in this node's replicas that a cache has dropped to make room for fences, and whose "
       "concurrent writes are still discarded."},
      {"fences_dropped", "atoll_fences_dropped_total",
       "Deletes for whose fences this node had no room, so that a concurrent write can undo them."},
  }};
  for (const auto& [field, name, help] : kFields) {
    const bool is_counter = std::string_view(name).ends_with("_total");
    MetricFamily& family = families.add(is_counter ? MetricType::Counter : MetricType::Gauge, name, help);
    const double unit = std::string_view(field).ends_with("_ms") ? 1e-3 : 1;
    for (const json& one : databases)
      Families::set(family, {{"database", std::to_string(one.value("number", 0))}},
                    unit * number(one, field));
  }
}

void add_info(Families& families, const Figures& figures, const json& status) {
  Families::set(families.add(MetricType::Gauge, "atoll_node_info", "Always 1. The labels describe the node."),
                {{"node", status.value("node", "")},
                 {"region", status.value("region", "")},
                 {"zone", figures.zone},
                 {"version", status.value("version", "")}},
                1);
}

void add_link_bytes(Families& families, const Figures& figures) {
  const auto add = [&](const char* name, const char* help, uint64_t LinkBytes::*bytes) {
    MetricFamily& family = families.add(MetricType::Counter, name, help);
    Families::set(family, {{"direction", "sent"}}, static_cast<double>(figures.sent_to_regions.*bytes));
    Families::set(family, {{"direction", "received"}},
                  static_cast<double>(figures.received_from_regions.*bytes));
  };
  add("atoll_wan_bytes_total",
      "Bytes of the messages between this node and other regions, after compression.",
      &LinkBytes::compressed);
  add("atoll_wan_uncompressed_bytes_total", "Bytes of the same messages before compression.",
      &LinkBytes::uncompressed);
}

void add_process(Families& families, const Figures& figures) {
  families.gauge("process_resident_memory_bytes", "Resident memory of the process.",
                 static_cast<double>(figures.resident_bytes));
  families.counter("process_cpu_seconds_total", "User and system CPU time.", figures.cpu_seconds);
  families.gauge("atoll_certificate_ends_seconds",
                 "Unix time at which the node's TLS certificate expires, or 0 without a certificate.",
                 static_cast<double>(figures.certificate_ends_s));
  families.gauge("atoll_uptime_seconds", "Time since the process opened its client ports.",
                 figures.uptime_seconds);
}

void add_busy(Families& families, const Figures& figures) {
  uint64_t busy = 0;
  for (const auto& door : figures.counts.outcomes)
    busy += door[static_cast<size_t>(region::Outcome::rejected)][static_cast<size_t>(Errc::busy)];
  for (const DoorFigures& door : figures.doors) busy += door.refused_total;
  families.counter("atoll_busy_total",
                   "Requests and connections that were refused because the node was overloaded.",
                   static_cast<double>(busy));
}

}  // namespace

std::string metrics_text(const Figures& figures, BytesView status_text) {
  json status = json::parse(status_text, nullptr, false);
  if (!status.is_object()) status = json::object();
  Families families;
  add_info(families, figures, status);
  add_conflicts(families, figures, status);
  add_races(families, status);
  add_databases(families, status.value("databases", json::array()));
  add_latencies(families, figures.counts);
  add_slow_waits(families, figures.counts);
  add_outcomes(families, figures.counts);
  add_doors(families, figures);
  add_busy(families, figures);
  add_users(families, figures);
  add_pubsub(families, status.value("pubsub", json::object()));
  if (const auto regions = status.find("regions"); regions != status.end())
    for (const auto add : {add_regions, add_convergence, add_detours}) add(families, status, *regions);
  add_link_bytes(families, figures);
  add_failure_detector(families, status);
  add_healing(families, status);
  add_node(families, status);
  add_process(families, figures);
  return families.text();
}

// Requests about the node and listings of keys are left out, because the console makes those itself.
std::string traffic_json(const Counts& counts) {
  std::array<uint64_t, kLatencyBounds.size() + 1> buckets{};
  uint64_t requests = 0, errors = 0;
  for (size_t door = 0; door < kDoors; ++door) {
    for (size_t op = 0; op < kOps; ++op) {
      const region::OpInfo& info = region::kOperations[op];
      const bool is_on_key = info.effect == region::OpEffect::read || info.effect == region::OpEffect::write;
      if (!is_on_key || is_bulk_transfer(info) || (info.traits & region::op_table::kListsKeys) != 0) continue;
      for (size_t i = 0; i < buckets.size(); ++i) buckets[i] += counts.latencies[door][op].counts[i];
    }
    for (const auto outcome : {region::Outcome::rejected, region::Outcome::unknown})
      for (const uint64_t count : counts.outcomes[door][static_cast<size_t>(outcome)]) errors += count;
  }
  for (const uint64_t count : buckets) requests += count;
  json bounds_ms = json::array();
  for (const double seconds : kLatencyBounds) bounds_ms.push_back(seconds * 1000);
  const json latency{{"bounds_ms", bounds_ms}, {"counts", buckets}};
  return json{{"requests", requests}, {"errors", errors}, {"latency", latency}}.dump();
}

}  // namespace atolldb::http
