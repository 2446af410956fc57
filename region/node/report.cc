#include "region/node/report.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "crdt/base/base64.h"
#include "crdt/base/big_endian.h"
#include "crdt/base/utf8.h"
#include "crdt/bits/sketch.h"
#include "crdt/encoding/digest.h"
#include "crdt/replica/expiry.h"
#include "crdt/rows/field_ttls.h"
#include "crdt/types/maps/maps.h"
#include "crdt/types/strings/strings.h"
#include "region/core/operations/reads.h"
#include "region/node/service_port.h"
#include "region/node/status_sections.h"
#include "region/request/request_conflict.h"
#include "topology/known_nodes.h"

namespace atolldb::node {

using nlohmann::json;

namespace {
constexpr size_t kExpiredCountedMax = 10'000;
constexpr size_t kUnservedMax = 16;
constexpr Duration kSaysItsVersionWithin = Duration::seconds(5);  // Older versions never report a version.

// Limits how much of a key an inspection shows. `item_bytes` limits members, fields and their values.
struct InspectLimits {
  size_t items = 0, value_bytes = 0, item_bytes = 0;
  // The reported item count stops here. Replicas keep different numbers of rows for removed items, but still
  // report the same count, because this limit is well below the number of rows that `budget` allows.
  uint64_t counted = UINT64_MAX;
  crdt::InspectionBudget budget = {};
};
constexpr InspectLimits kWholeValues{1000, SIZE_MAX, SIZE_MAX};
constexpr InspectLimits kShortValues{100, 4096, 512, 1000, {2000, 16u << 20}};

// A value that is cut short comes with its full size and hash, so that replicas can still be compared.
void put_bytes(json& object, const std::string& name, BytesView bytes, size_t bytes_max) {
  if (bytes.size() > bytes_max) {
    object[name + "_bytes"] = bytes.size();
    object[name + "_hash"] = crdt::to_hex(crdt::hash_of(name, bytes));
    bytes = utf8_beginning(bytes, bytes_max);
  }
  if (is_utf8(bytes))
    object[name] = std::string(bytes);
  else
    object[name + "_base64"] = base64(bytes);
}

// A very long member or field name is always cut short, because writing it as JSON would stall the node.
size_t shown_of_name(BytesView name, size_t bytes_max) {
  constexpr size_t kWholeBytesMax = 80U << 10;
  return name.size() > kWholeBytesMax ? kShortValues.item_bytes : bytes_max;
}

json sibling_json(const crdt::Sibling& sibling, size_t bytes_max) {
  json out{{"dot", to_string(sibling.dot)}, {"hlc", sibling.hlc.value}, {"wall_ms", sibling.hlc.wall_ms()}};
  put_bytes(out, "value", sibling.value, bytes_max);
  if (sibling.length) out["in_pieces"] = true;
  if (sibling.length > sibling.value.size()) out["value_bytes"] = *sibling.length;
  if (sibling.until_ms != crdt::kNever) out["expires_ms"] = sibling.until_ms;
  return out;
}

// Translates the stored times in the report of a key (rule 67).
void show_real_times(json& report, crdt::Lead lead) {
  if (lead.ms == 0 || !report.is_structured()) return;
  for (const char* name : {"wall_ms", "expires_ms"})
    if (const auto at = report.find(name); at != report.end() && at->is_number())
      *at = lead.to_real(at->get<uint64_t>());
  for (json& part : report) show_real_times(part, lead);
}

json total_json(const crdt::RunningTotal& total) {
  return {{"dot", to_string(total.dot)},
          {"started", total.started},
          {"sum", total.sum},
          {"baseline_counter", total.baseline_counter},
          {"baseline", total.baseline}};
}

json field_json(const crdt::InspectedField& field, size_t bytes_max) {
  json out{{"siblings", json::array()}, {"totals", json::array()}};
  put_bytes(out, "field", field.name, shown_of_name(field.name, bytes_max));
  for (const auto& sibling : field.siblings) out["siblings"].push_back(sibling_json(sibling, bytes_max));
  for (const auto& total : field.totals) out["totals"].push_back(total_json(total));
  return out;
}

json clock_json(const crdt::DotSet& clock) {
  json out = json::object();
  for (const auto& entry : clock.entries()) {
    if (entry.is_floor()) {
      out[std::to_string(raw(entry.actor.node)) + ".1-" + std::to_string(entry.actor.start) + ".*"] = "all";
      continue;
    }
    std::string counters = entry.base > 0 ? "1-" + std::to_string(entry.base) : "";
    for (const auto& interval : entry.above)
      counters += (counters.empty() ? "" : ",") + std::to_string(interval.first) + "-" +
                  std::to_string(interval.last);
    out[to_string(entry.actor)] = counters;
  }
  return out;
}

json timer_json(const Dot& dot, uint64_t until_ms, const std::vector<Dot>& names, bool is_closed) {
  json out{{"dot", to_string(dot)},
           {"expires_ms", until_ms == crdt::kNever ? json() : json(until_ms)},
           {"names", json::array()},
           {"closed", is_closed}};
  for (const Dot& named : names) out["names"].push_back(to_string(named));
  return out;
}

json key_timers_json(const crdt::KeyRows& key) {
  json out = json::array();
  for (const crdt::Row row = key.stored(crdt::string_row()); const crdt::Timer& timer : row.timers) {
    out.push_back(timer_json(timer.dot, timer.until_ms, timer.names, timer.is_closed()));
    if (timer.scope) out.back()["seen"] = clock_json(timer.scope->seen);
  }
  return out;
}

// These timers are reported apart from their fields, which are compared with the reports of older nodes.
json field_timers_json(const crdt::KeyRows& key, const std::vector<crdt::InspectedField>& fields) {
  json out = json::array();
  for (size_t i = 0; i < fields.size(); ++i)
    for (const crdt::Row row = key.stored(crdt::field_row(fields[i].name)); const crdt::Live& l : row.live) {
      if (!l.is_field_timer) continue;
      out.push_back(timer_json(l.dot, l.field_until_ms, crdt::names_in(l), l.is_closed_timer()));
      out.back()["field_index"] = i;
    }
  return out;
}

const char* step_name(topology::RegionStep step) {
  if (step == topology::RegionStep::arriving) return "arriving";
  if (step == topology::RegionStep::giving_notice) return "giving_notice";
  return step == topology::RegionStep::serving ? "serving" : "closed";
}

// The nodes whose topology file or program version differs from this node's.
struct Differing {
  json topology = json::array(), version = json::array();
};

Differing differing_of(const region::NodeState& state) {
  Differing out;
  for (const auto& [number, peer] : state.peers.all()) {
    const std::string name = state.name_of(number);
    const auto* other = state.configurations.find(number);
    if (other != nullptr &&
        (!other->elsewhere.empty() || (peer.up && other->file != state.configurations.own().file)))
      out.topology.push_back(name);
    const bool silent = other == nullptr || (!peer.joining && other->process != peer.random);
    const bool older = silent && state.now.monotonic - peer.up_since > kSaysItsVersionWithin;
    if (peer.up && (silent ? older : other->version != state.configurations.own().version))
      out.version.push_back(name);
  }
  return out;
}

// Returns the nodes that keep the cluster from agreeing on this program's data format.
json older_nodes_of(const region::NodeState& state) {
  json out = json::array();
  if (state.compatibility.agreed >= region::kForms) return out;
  for (const auto& [number, peer] : state.peers.all()) {
    const auto* reported = state.configurations.find(number);
    if (reported == nullptr || reported->forms < region::kForms) out.push_back(state.name_of(number));
  }
  return out;
}

// Returns the nodes that keep the cluster from agreeing on its first data format.
json awaited_of(const region::NodeState& state) {
  json out = json::array();
  for (const NodeNumber node : state.compatibility.awaited) out.push_back(state.name_of(node));
  return out;
}

// Returns the nodes that are refused because their programs cannot read the cluster's data.
json too_old_of(const region::NodeState& state) {
  json out = json::array();
  for (const auto& [node, peer] : state.peers.all())
    if (peer.too_old) out.push_back(state.name_of(node));
  return out;
}

json partitions_by_node(const region::NodeState& state,
                        const std::set<std::pair<PartitionId, NodeNumber>>& differences) {
  json out = json::object();
  for (const auto& [partition, node] : differences) out[state.name_of(node)].push_back(raw(partition));
  return out;
}

// Returns the names of the third regions that relay this node's frames to nodes of `region`.
json via_of(const region::NodeState& state, const wan::Detours& detours, const topology::Region& region) {
  std::set<std::string> names;
  for (const NodeNumber node : region.nodes) {
    const auto forwarder = detours.forwarder_of(node);
    // A detour may briefly name a relaying node that has left the topology.
    const topology::Node* present = forwarder ? state.topology.find(*forwarder) : nullptr;
    if (present != nullptr) names.insert(state.topology.region(present->region).name);
  }
  return names;
}

json convergence_json(const wan::ConvergenceTimes& times) {
  return {{"bounds_ms", wan::ConvergenceTimes::kBoundsMs},
          {"counts", times.counts},
          {"sum_seconds", times.sum_seconds}};
}

// Lists the partitions with the largest leaves, because the limits of a repair apply to a leaf.
json largest_partitions_of(const region::NodeState& state) {
  std::vector<std::pair<PartitionId, region::HeldRows::Size>> sizes(state.held.sizes.begin(),
                                                                    state.held.sizes.end());
  std::ranges::stable_sort(sizes, std::greater(),
                           [](const auto& one) { return one.second.largest_leaf_bytes; });
  sizes.resize(std::min<size_t>(sizes.size(), kDatabases));
  json out = json::array();
  for (const auto& [id, size] : sizes)
    out.push_back(
        {{"partition", raw(id)}, {"bytes", size.bytes}, {"largest_leaf_bytes", size.largest_leaf_bytes}});
  return out;
}

// Lists the long syncs that this node's coordinators could not delegate (rule 51).
json long_syncs_of(region::Node& node) {
  json out = json::array();
  for (const auto& [id, partition] : node.partitions()) {
    if (node.peek_coordinator(id) == nullptr) continue;
    const int64_t left_ms = node.exchanges().postponed_for(*partition).as_millis();
    if (left_ms > 0 || partition->staging.staged() > node.state().clears.own_sync_chunks_max)
      out.push_back({{"partition", raw(id)}, {"postponed_ms", left_ms}});
  }
  return out;
}

json repair_json(region::Node& node) {
  const region::SyncProgress& meter = node.exchanges().meter();
  const region::SyncProgress::Report report = node.exchanges().report();
  json restarts = json::array();
  for (const region::SyncProgress::Restart& restart : meter.latest_restarts())
    restarts.push_back({{"ago_ms", (node.state().now.monotonic - restart.at).as_millis()},
                        {"partition", raw(restart.partition)},
                        {"from", node.state().name_of(restart.from)},
                        {"why", restart.why},
                        {"log_bytes_needed", restart.log_bytes_needed}});
  return {{"partitions", report.partitions},
          {"bytes_done", report.bytes_done},
          {"bytes_left", report.bytes_left},
          {"bytes_unmerged", report.bytes_unmerged},
          {"bytes_per_second", report.bytes_per_second},
          {"age_ms", report.age.as_millis()},
          {"stalled_ms", report.stalled_for.as_millis()},
          {"obstacle", report.obstacle},
          {"bytes_fetched", meter.fetched_bytes()},
          {"resumes", meter.resumes()},
          {"restarts", meter.restarts()},
          {"latest_restarts", restarts}};
}

json conflicts_of(const region::NodeState& state) {
  json out = json::array();
  for (const auto& [kind, count] : state.work.counted.conflicts.all()) {
    std::string regions;
    for (const RegionId region : kind.regions) {
      const bool known = raw(region) < state.topology.regions.size();
      regions += (regions.empty() ? "" : " ") + (known ? state.topology.region(region).name : "gone");
    }
    out.push_back({{"state", kind.lost ? "lost" : "open"},
                   {"type", region::kind_of(kind.what, kind.in_field)},
                   {"regions", regions},
                   {"count", count}});
  }
  return out;
}

// Returns how long no node of the region has been heard. A process that starts during an outage has never
// heard the region, and counts from its own start. A region that is being added has no writes yet.
uint64_t silence_ms(const region::NodeState& state, const topology::Region& region) {
  constexpr Instant kUnheard{INT64_MIN / 2};
  Instant since = kUnheard;
  for (const NodeNumber n : region.nodes) since = std::max(since, state.peers.find(n)->heard);
  if (since == kUnheard && state.revision.step_of(region.id) == topology::RegionStep::serving)
    since = state.joined_at;
  return since > kUnheard ? static_cast<uint64_t>((state.now.monotonic - since).as_millis()) : 0;
}

// Describes the transaction that has waited longest for its decision, unless that wait is still ordinary.
json undecided_transaction(region::Node& node) {
  Duration longest = Duration::seconds(3);
  json found;
  for (const auto& [id, partition] : node.partitions()) {
    const region::Coordinator* coordinator = node.peek_coordinator(id);
    const auto oldest =
        coordinator != nullptr ? coordinator->scheduler().records().oldest_undecided() : std::nullopt;
    if (!oldest || oldest->waited <= longest) continue;
    longest = oldest->waited;
    found = {{"id",
              std::to_string(read_big_endian(BytesView(oldest->transaction_id).substr(0, sizeof(uint32_t))))},
             {"partition", raw(id)},
             {"deciding_partition", raw(oldest->decider)},
             {"waited_ms", longest.as_millis()}};
  }
  return found;
}

const char* limit_name(wan::Streams::Limit limit) {
  if (limit == wan::Streams::Limit::none) return "none";
  return limit == wan::Streams::Limit::link ? "link" : "receiver";
}
}  // namespace

std::string status_json(region::Node& node, const wan::Streams& streams, const wan::Reach& reach,
                        const wan::Detours& detours, const Health& health, Readiness& readiness,
                        Departures& departures, const Cuts& cuts, const pubsub::Broker& broker,
                        const UsersPort& users, const RaceRecords& races, const DatabaseReport& databases,
                        const std::string& wait_fault, uint64_t last_backup_ms, const BackupPort& backups) {
  const region::NodeState& state = node.state();
  const uint64_t now_ms = state.agreed_time_ms();
  uint64_t held = 0, coordinated = 0, expired_waiting = 0, conflicts_open = 0, conflicts_lost = 0,
           uncommitted = 0, outbox_entries = 0, outbox_bytes = 0, unserved = 0;
  json why_unserved = json::object(), unserved_partitions = json::array();
  json arrived = json::array(), moving = json::array(), leaving = json::array();
  for (auto& [id, partition] : node.partitions()) {
    const region::Coordinator* coordinator = node.peek_coordinator(id);
    held += partition->is_member() ? 1 : 0;
    if (!partition->is_member() && !partition->data().clock().empty() &&
        !state.rings.target(id).has(state.self))
      leaving.push_back(raw(id));
    if (coordinator != nullptr && coordinator->active()) {
      ++coordinated;
      if (state.revision.moves())
        (coordinator->ring_change().has_arrived() ? arrived : moving).push_back(raw(id));
      conflicts_open += partition->conflicts.open();
      conflicts_lost += partition->conflicts.lost();
      if (expired_waiting < kExpiredCountedMax)
        expired_waiting +=
            state.held.deadlines.count_due(id, state.data_time_ms(), kExpiredCountedMax - expired_waiting);
    }
    uncommitted += partition->commits.uncommitted().size() + (partition->commits.bulk().empty() ? 0 : 1);
    outbox_entries += partition->backlog.end() - partition->backlog.begin();
    outbox_bytes += partition->backlog.bytes();
    const std::string waits_for = node.waits_for(id);
    if (waits_for.empty()) continue;
    unserved_partitions.push_back(raw(id));
    if (++unserved <= kUnservedMax) why_unserved[std::to_string(raw(id))] = waits_for;
  }
  if (moving.empty() && !arrived.empty() && departures.keep_waiting(arrived.size()))
    std::swap(arrived, moving);
  const storage::Usage usage = state.store.usage();
  json peers = json::object();
  uint64_t unreached = 0;
  for (const auto& [number, peer] : state.peers.all()) {
    unreached += reach.reaches(number) ? 0 : 1;
    peers[state.name_of(number)] = {{"up", peer.up},
                                    {"reached", reach.reaches(number)},
                                    {"unreached_ms", health.unreached_for(number).as_millis()},
                                    {"vote", peer.vote},
                                    {"start", peer.start},
                                    {"leaving", peer.leaving}};
    if (const auto forwarder = detours.forwarder_of(number))
      peers[state.name_of(number)]["via"] = state.name_of(*forwarder);
    if (peer.is_catching_up())
      for (const PartitionId id : node.catch_up().lagging_partitions(number))
        peers[state.name_of(number)]["lags_in"].push_back(raw(id));
  }
  const Differing differing = differing_of(state);
  const std::string certificate_fault = state.host.certificate_fault();
  const auto peers_silent =
      std::ranges::count_if(state.peers.all(), [](const auto& p) { return !p.second.up; });
  const region::Protection& protection = state.configurations.protection();
  const DiskSpace disk = health.disk_space();
  const topology::Node* const self = state.revision.file.find(state.self);
  // A process that has just started does not know yet which updates other regions have.
  const bool has_asked =
      state.joined_at.ns > INT64_MIN &&
      (state.now.monotonic - state.joined_at > Duration::seconds(10) || streams.are_all_open());
  const auto alone = has_asked ? streams.alone() : wan::Streams::Alone();
  const uint64_t alone_since_ms = alone.oldest ? alone.oldest->wall_ms() : now_ms;
  readiness.update(unserved == 0);
  const std::optional<uint64_t> lag_ms = readiness.lag_behind_all_ms();
  json regions = json::object();
  for (const topology::Region& region : state.topology.regions) {
    if (region.id == state.region || topology::is_gone(region)) continue;
    const auto lag = streams.lag(region.id);
    const bool connected = std::any_of(region.nodes.begin(), region.nodes.end(),
                                       [&](NodeNumber n) { return state.peers.up(n); });
    regions[region.name] = {{"connected", connected},
                            {"cut", cuts.blocks_link(region.id)},
                            {"via", via_of(state, detours, region)},
                            {"convergence", convergence_json(lag.convergence)},
                            {"lag_entries", lag.dots},
                            {"behind_ms", std::max(lag.behind_ms, connected ? 0 : silence_ms(state, region))},
                            {"unacknowledged_ms", has_asked ? lag.unacknowledged_ms : 0},
                            {"round_trip_ms", connected ? lag.round_trip_ms : 0},
                            {"limit", connected ? limit_name(lag.limit) : "none"},
                            {"streams_lost", lag.streams_lost},
                            {"streams_stalled", lag.streams_stalled},
                            {"exchanges", lag.exchanges},
                            {"backlog_syncs", lag.backlog_syncs},
                            {"streams_open", lag.partitions_open},
                            {"streams", lag.partitions}};
    if (!state.compatibility.allows(region::Feature::paced_links)) regions[region.name].erase("limit");
  }
  const region::Memory::Needs needs = node.recovery_needs();
  json awaited_nodes = json::array();
  for (const NodeNumber number : needs.nodes) awaited_nodes.push_back(state.name_of(number));
  json moved_data = json::array();
  for (const auto& [origin, repair] : state.held.rows.kept().repairs())
    moved_data.push_back({{"region", state.revision.file.region(origin).name},
                          {"id", raw(origin)},
                          {"has_copies", repair.stored.has_rows},
                          {"has_left", !state.is_present(origin)}});
  json status{
      {"node", state.name_of(state.self)},
      {"region", state.home().name},
      {"topology", state.topology.file_digest()},
      {"version", state.configurations.own().version},
      {"access", state.host.access.empty() ? json() : json(state.host.access)},
      {"admits_everybody", state.host.admits_everybody},
      {"access_fault", state.host.access_fault.empty() ? json() : json(state.host.access_fault)},
      {"certificate_fault", certificate_fault.empty() ? json() : json(certificate_fault)},
      {"certificate_invalid", state.host.has_invalid_certificate()},
      {"protections", region::names_of_protections(protection.declared().has)},
      {"protections_waived", region::names_of_protections(protection.declared().memory.waived)},
      {"why_refusing", users.why_refusing()},
      {"token_key", state.host.token_key.empty() ? json() : json(state.host.token_key)},
      {"other_topology", differing.topology},
      {"other_version", differing.version},
      {"awaits_upgrade_of", awaited_of(state)},
      {"older_nodes", older_nodes_of(state)},
      {"too_old", too_old_of(state)},
      {"data_format", state.compatibility.logged},
      {"data_format_max", region::kForms},
      {"region_step", step_name(state.step)},
      {"regions_apart", state.host.regions_apart()},
      {"why_joining", node.why_joining()},
      {"lost_writes", needs.consent || state.own.loss == region::WriteLoss::unaccepted},
      {"moved_data", moved_data},
      {"awaits_consent", needs.consent},
      {"awaits_regions", needs.regions},
      {"awaited_nodes", awaited_nodes},
      {"start", state.own.start},
      // These fields say whether the node serves requests. `atoll dev up` waits until the node does.
      {"standing", state.own.joining ? "joining" : region::to_string(state.own.standing)},
      {"ready", state.host.health.is_ready()},
      {"health", name_of(state.host.health.state)},
      {"health_reason", name_of(state.host.health.reason)},
      {"health_lag_ms", lag_ms ? json(*lag_ms) : json()},
      {"why_not_ready", readiness.why_not_ready()},
      {"ready_with_any_lag", readiness.is_ready_with_any_lag()},
      {"disk_hung", state.host.health.has_hung_disk},
      {"leaving", readiness.is_leaving()},
      {"catching_up", node.fitness().is_catching_up(state.self)},
      {"cluster_port", state.host.slot_map ? state.host.slot_map->members.front().address.text() : ""},
      {"cross_slot_clients", state.host.cross_slot_clients()},
      {"epochs_held", coordinated},
      {"partitions", held},
      // These fields describe the file from `atoll topology apply`, and the partitions that move to its ring.
      {"file_number", state.revision.number},
      {"file_moves", state.revision.moves()},
      {"awaits_restart", self != nullptr && topology::has_moved(state.started_as, *self)},
      {"nodes_out", nodes_out_json(state)},
      {"nodes_held", nodes_held_json(state)},
      {"healing", healing_json(state, node.steward())},
      {"wall_ms", now_ms},
      {"arrived", arrived},
      {"moving", moving},
      {"moving_writable", moving_writable_json(node)},
      {"start_file_lacks_peers",
       state.revision.file.nodes.size() > 1 && state.host.start_file_has_one_node()},
      {"leaving_partitions", leaving},
      {"bytes_moved", state.work.counted.bytes_taught},
      {"unserved", unserved},
      {"unserved_partitions", unserved_partitions},
      {"why_unserved", why_unserved},
      {"unsettled", uncommitted},
      {"weak", weak_json(node)},
      {"feed", feed_json(node)},
      {"pubsub", pubsub_json(broker, state.now.monotonic)},
      {"folding", folding_json(node)},
      {"expired", state.work.counted.expired},
      {"expired_waiting", expired_waiting},
      {"baselines_waiting", state.held.old_baselines.size()},
      {"superseded", state.work.counted.superseded},
      {"slowed", state.work.counted.slowed},
      {"elections", state.work.counted.elections},
      {"deferred", state.work.load.deferred},
      {"overload_refusals", state.work.counted.overload_refusals},
      {"overloaded", state.now.monotonic - state.work.counted.last_overload < Duration::seconds(30)},
      {"copy_waits_open", state.work.load.copy_waits},
      {"copy_waits", state.work.counted.copy_waits},
      {"copy_waits_failed", state.work.counted.copy_waits_failed},
      {"copy_waits_fault", wait_fault},
      {"undecided_transaction", undecided_transaction(node)},
      {"backup_age_ms", last_backup_ms == 0 ? json() : json(now_ms - std::min(now_ms, last_backup_ms))},
      {"backups", backups.status()},
      {"stream_entries_late", state.held.rows.late_items()},
      {"conflicts_dropped", state.work.counted.conflicts_dropped},
      {"conflicts_open", conflicts_open},
      {"conflicts_lost", conflicts_lost},
      {"conflicts", conflicts_of(state)},
      {"rows_checked", state.work.counted.rows_checked},
      {"partitions_lost", state.work.counted.partitions_lost},
      {"leaves_missing", state.held.missing.size()},
      {"largest_partitions", largest_partitions_of(state)},
      {"long_syncs", long_syncs_of(node)},
      {"repair", repair_json(node)},
      {"leaves_mended", state.work.counted.leaves_mended},
      {"partitions_differing", state.held.differing.size()},
      {"differing", partitions_by_node(state, state.held.differing)},
      {"partitions_lacking", state.held.lacking.size()},
      {"lacking", partitions_by_node(state, state.held.lacking)},
      {"differences_found", state.work.counted.differences},
      {"in_work", node.in_work()},
      {"outbox_entries", outbox_entries},
      {"outbox_bytes", outbox_bytes},
      {"outbox_bytes_max", usage.log_bytes_max},
      {"log_bytes", usage.log_bytes},
      {"memtable_bytes", usage.memtable_bytes},
      {"map_bytes", usage.map_bytes},
      {"reclaimable_bytes", usage.reclaimable_bytes},
      {"side_trees", usage.side_trees},
      {"compaction", compaction_json(state.store.compaction())},
      {"records", usage.records},
      {"syncs", usage.syncs},
      {"checkpoints", usage.checkpoints},
      {"prefetches", usage.prefetches},
      {"has_room", state.store.has_room()},
      {"has_reserve", state.store.has_reserve()},
      {"disk_full", state.store.disk_full()},
      {"exchanging", !node.exchanges().idle()},
      {"disk_bytes", disk.bytes},
      {"disk_free_bytes", disk.free_bytes},
      {"disk_low", disk_shortage(disk) > 0},
      {"clock_ahead_ms", health.clock_ahead_ms()},
      {"clock_majority", state.peers.time().has_majority},
      {"time_confirmed", state.peers.time().is_confirmed},
      {"time_disputed", state.peers.time().is_disputed && !state.own.joining},
      {"time_awaited", node.awaits_time()},
      {"time_lead_ms", state.peers.time().lead_ms(state.now)},
      {"time_apart_ms", state.peers.time().apart_ms},
      {"time_shrinks_ms", std::max(state.peers.time().lead.shrunk_at_ms, now_ms) - now_ms},
      {"expiry_stalled_ms", node.expiry_stalled_ms()},
      {"peers_silent", peers_silent},
      {"peers", peers},
      {"peers_unreached", unreached},
      {"relayed_frames", detours.relayed().frames},
      {"relayed_bytes", detours.relayed().bytes},
      {"relay_drops", detours.relayed().dropped},
      {"only_here", alone.dots},
      {"only_here_ms", now_ms - std::min(now_ms, alone_since_ms)},
      {"regions", regions}};
  if (state.topology.is_stretched()) {
    status["home_site"] = state.home().home_zone;
    status["cut_sites"] = cuts.sites();
  }
  add_suspicions(state, status);
  add_delays(node, status);
  users.add_to_status(status);
  databases.add_to_status(status);
  races.add_to_status(state.now.monotonic, status);
  return status.dump();
}

std::string digest_json(region::Node& node) {
  crdt::Digest total, clocks;
  json partitions = json::object(), partition_clocks = json::object();
  json clearing = json::array(), damaged = json::array();
  for (auto& [id, partition] : node.partitions()) {
    if (!partition->is_member()) continue;  // The partition is still arriving, or has moved away.
    const crdt::Digest digest = partition->data().digest();
    total += digest;
    Bytes clock;
    crdt::encode(partition->data().clock(), clock);
    for (const auto& [dot, pending] : partition->conditional.pending())
      clock += to_string(dot);  // Undecided conditional writes are in no row yet, so they are added here.
    const crdt::Digest clock_hash = crdt::hash_of(std::to_string(raw(id)), clock);
    clocks += clock_hash;
    partition_clocks[std::to_string(raw(id))] = crdt::to_hex(clock_hash);
    partitions[std::to_string(raw(id))] = crdt::to_hex(digest);
    if (partition->data().sweeping() || partition->data().is_half_merged())
      clearing.push_back(std::to_string(raw(id)));
    if (node.state().held.damaged.contains(id)) damaged.push_back(std::to_string(raw(id)));
  }
  return json{{"node", node.state().name_of(node.state().self)},
              {"digest", crdt::to_hex(total)},
              {"clock", crdt::to_hex(clocks)},
              {"partitions", partitions},
              {"clocks", partition_clocks},
              {"sizes", partition_sizes_json(node)},
              {"clearing", clearing},
              {"damaged", damaged}}
      .dump();
}

namespace {
std::string inspection_json(region::Node& node, KeyView key, const InspectLimits& limits) {
  const region::NodeState& state = node.state();
  const PartitionId id = state.topology.placement.place(key).partition;
  json out{{"node", state.name_of(state.self)}, {"partition", raw(id)}};
  region::Partition* partition = node.wake(id);
  out["replica"] = partition != nullptr && partition->is_member();
  if (!out["replica"].get<bool>()) return out.dump();
  if (partition->data().dated()) partition->tell_time();
  const crdt::Inspection found = crdt::inspect(partition->data(), key, limits.items, limits.budget);
  out["type"] = crdt::name_of(found.type);
  if (found.extent_hash != 0)
    out["pieces"] = {{"count", found.extent_count},
                     {"changes", found.patch_count},
                     {"hash", std::to_string(found.extent_hash)}};
  if (!found.siblings.empty() && found.siblings.front().length > crdt::kValueBytesMax) {
    put_bytes(out, "value", found.siblings.front().value, limits.value_bytes);
    out["value_bytes"] = found.siblings.front().length.value_or(0);
  } else if (found.type == crdt::Type::string) {
    if (auto shown = crdt::strings::read(partition->data(), key)) {
      put_bytes(out, "value", shown->value, limits.value_bytes);
      if (crdt::is_sketch(shown->value)) {
        crdt::Sketch sketch;
        sketch.merge(shown->value);
        out["hyperloglog_count"] = sketch.estimate();
      }
    } else {
      out["error"] = shown.error().message;
    }
  }
  out["siblings"] = json::array();
  for (const auto& sibling : found.siblings)
    out["siblings"].push_back(sibling_json(sibling, limits.value_bytes));
  out["totals"] = json::array();
  for (const auto& total : found.totals) out["totals"].push_back(total_json(total));
  out["elements"] = json::array();
  const crdt::Collection* collection = crdt::find_collection(&crdt::Collection::type, found.type);
  for (const auto& [element, dots] : found.elements) {
    json item;
    const bool is_value = collection != nullptr && collection->has_values;
    put_bytes(item, "element", element,
              is_value ? limits.item_bytes : shown_of_name(element, limits.item_bytes));
    for (const Dot& dot : dots) item["dots"].push_back(to_string(dot));
    out["elements"].push_back(item);
  }
  out["element_count"] = std::min(found.element_count, limits.counted);
  out["fields"] = json::array();
  const auto field_tag = found.type == crdt::Type::zset ? crdt::RowTag::scored : crdt::RowTag::field;
  for (const auto& field : found.fields) {
    json item = field_json(field, limits.item_bytes);
    if (const auto shown = crdt::maps::get(partition->data(), key, field.name, field_tag); shown && *shown)
      put_bytes(item, "value", **shown, limits.item_bytes);
    if (const auto lives = crdt::maps::lives(partition->data(), key, {field.name});
        lives && lives->front().until_ms != crdt::kNever)
      item["expires_ms"] = lives->front().until_ms;
    out["fields"].push_back(std::move(item));
  }
  out["field_count"] = std::min(found.field_count, limits.counted);
  if (found.is_partial || std::max(found.element_count, found.field_count) > limits.counted)
    out["more_items"] = true;
  out["journal"] = json::array();
  for (const auto& lost : found.journal) {
    json item = sibling_json(lost, limits.value_bytes);
    if (lost.field) put_bytes(item, "field", *lost.field, shown_of_name(*lost.field, limits.item_bytes));
    out["journal"].push_back(item);
  }
  for (const Dot& fence : found.fences) out["fences"].push_back(to_string(fence));
  for (const auto& hidden : found.fenced_values)
    out["fenced_values"].push_back(sibling_json(hidden, limits.value_bytes));
  out["timers"] = found.timers.empty() ? json::array() : key_timers_json({partition->data(), key});
  if (found.type == crdt::Type::map)
    out["field_timers"] = field_timers_json({partition->data(), key}, found.fields);
  const crdt::Life life = crdt::life_of(partition->data(), key);
  out["expires_ms"] = life.until_ms == crdt::kNever ? json() : json(life.until_ms);
  show_real_times(out, partition->data().lead());
  const region::ConflictIndex& index = partition->conflicts;
  out["conflicts"] = index.whole() ? json(index.places_of(key).size()) : json();
  out["context"] = clock_json(found.context);
  out["clock"] = clock_json(partition->data().clock());
  out["settled"] = partition->commits.uncommitted_of(key) == nullptr && partition->commits.bulk().empty();
  out["epoch"] = to_string(partition->highest());
  out["coordinator"] = partition->highest().number > 0 ? state.name_of(partition->highest().node) : "";
  return out.dump();
}
}  // namespace

std::string inspect_json(region::Node& node, KeyView key) { return inspection_json(node, key, kWholeValues); }

std::string console_inspect_json(region::Node& node, KeyView key) {
  const std::string report = inspection_json(node, key, kShortValues);
  // The inspection itself may have met a damaged row.
  return node.state().held.damaged.empty() ? report : json{{"refused", region::kBeingRepaired}}.dump();
}

}  // namespace atolldb::node
