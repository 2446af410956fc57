#include "region/resp/cluster/sentinel.h"

#include <utility>

#include "region/resp/cluster/redirects.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/subcommands.h"

namespace atolldb::resp {
namespace {

constexpr BytesView kSwitchChannel = "+switch-master";

// A name such as "db1" or "jobs-db1" stands for that database, and any other name for database 0.
uint8_t database_in_service_name(BytesView name) {
  const size_t at = name.rfind("db");
  const int64_t number = at == BytesView::npos ? 0 : parse_number(name.substr(at + 2)).value_or(0);
  return static_cast<uint8_t>(number > 0 && number < kDatabases ? number : 0);
}

void begin_instance(Call& call, BytesView name, const topology::SlotMap::Member& member, BytesView flags,
                    size_t further_fields) {
  call.reply.map(5 + further_fields);
  call.reply.entry("name").bulk(name);
  call.reply.entry("ip").bulk(BytesView(member.address.host));
  call.reply.entry("port").bulk(std::to_string(member.address.port));
  call.reply.entry("runid").bulk(member_id(call.node, member));
  call.reply.entry("flags").bulk(flags);
}

void write_service(Call& call, BytesView name, uint8_t database) {
  const auto& members = call.node.sentinel->map().members;
  const auto* primary = call.node.sentinel->primary_of(database);
  if (primary != nullptr)
    begin_instance(call, name, *primary, "master", 4);
  else
    begin_instance(call, name, members.front(), "s_down,o_down,master,disconnected", 4);
  call.reply.entry("role-reported").bulk(BytesView("master"));
  call.reply.entry("num-slaves").bulk(BytesView("0"));
  call.reply.entry("num-other-sentinels").bulk(std::to_string(members.size() - 1));
  call.reply.entry("quorum").bulk(std::to_string(call.node.w));
}

void list_services(Call& call) {
  call.node.sentinel->note_client(call.session);
  const Sentinel::Services& services = call.node.sentinel->services();
  call.reply.array(static_cast<size_t>(
      std::ranges::count_if(services, [](const auto& one) { return one.second.is_listed; })));
  for (const auto& [name, service] : services)
    if (service.is_listed) write_service(call, name, service.database);
}

// After null, every library asks its next Sentinel. Some would pass an error on to the application.
void write_primary_address(Call& call, BytesView /*name*/, uint8_t database) {
  const auto* primary = call.node.sentinel->primary_of(database);
  if (primary == nullptr) return call.reply.null_array();
  call.reply.array(2);
  call.reply.bulk(BytesView(primary->address.host));
  call.reply.bulk(std::to_string(primary->address.port));
}

void list_other_sentinels(Call& call, BytesView /*name*/, uint8_t /*database*/) {
  const auto others = std::span(call.node.sentinel->map().members).subspan(1);
  call.reply.array(others.size());
  for (const auto& other : others)
    begin_instance(call, member_id(call.node, other), other,
                   other.takes_clients ? "sentinel" : "s_down,sentinel,disconnected", 0);
}

// Every node answers ROLE as a master, and libraries reject such a replica.
void list_no_replicas(Call& call, BytesView /*name*/, uint8_t /*database*/) { call.reply.array(0); }

void check_sentinel_quorum(Call& call, BytesView /*name*/, uint8_t database) {
  if (call.node.sentinel->primary_of(database) != nullptr) return call.reply.ok();
  call.reply.error("NOQUORUM this node is starting, or reaches too few nodes of its region");
}

void write_sentinel_id(Call& call) {
  call.reply.bulk(member_id(call.node, call.node.sentinel->map().members.front()));
}

template <void (*kWrite)(Call&, BytesView name, uint8_t database)>
void about_service(Call& call) {
  const Result<uint8_t> database = call.node.sentinel->register_service(call.words[2]);
  if (!database) return call.reply.error("ERR No such master with that name: " + database.error().message);
  call.node.sentinel->note_client(call.session);
  kWrite(call, call.words[2], *database);
}

void run_sentinel(Call& call) {
  if (call.node.sentinel == nullptr) return call.reply.error("ERR this node is no Sentinel");
  run_subcommand(call);
}

constexpr Subcommand kOfSentinel[] = {
    {"ckquorum", 3, "<name>", about_service<check_sentinel_quorum>},
    {"get-master-addr-by-name", 3, "<name>", about_service<write_primary_address>},
    {"get-primary-addr-by-name", 3, "<name>", about_service<write_primary_address>},
    {"master", 3, "<name>", about_service<write_service>},
    {"masters", 2, "", list_services},
    {"myid", 2, "", write_sentinel_id},
    {"primaries", 2, "", list_services},
    {"primary", 3, "<name>", about_service<write_service>},
    {"replicas", 3, "<name>", about_service<list_no_replicas>},
    {"sentinels", 3, "<name>", about_service<list_other_sentinels>},
    {"slaves", 3, "<name>", about_service<list_no_replicas>}};

constexpr Command kSentinelCommands[] = {
    {"sentinel", -2, kRepeatable, kKeyless, "connection", "Tells a Sentinel client which node to use.",
     run_sentinel, nullptr, kOfSentinel},
};

}  // namespace

std::span<const Command> sentinel_commands() { return kSentinelCommands; }

Sentinel::Sentinel(std::shared_ptr<topology::SentinelMap> map, const std::map<std::string, uint8_t>& names)
    : map_(std::move(map)) {
  services_["mymaster"] = {0, true};
  for (uint8_t database = 0; database < kDatabases; ++database)
    services_["db" + std::to_string(database)] = {database, true};
  for (const auto& [name, database] : names) services_[name] = {database, true};
}

Result<uint8_t> Sentinel::register_service(BytesView name) {
  was_asked_ = true;
  if (const auto known = services_.find(name); known != services_.end()) return known->second.database;
  if (!is_service_name(name))
    return {Errc::invalid,
            "expected 1 to " + std::to_string(kNameBytesMax) + " ASCII characters without blanks"};
  if (services_.size() >= kServicesMax)
    return {
        Errc::too_large,
        "this node knows too many names; use db0 to db15, or add the name under [sentinel] in the settings"};
  return services_.emplace(name, Service{database_in_service_name(name)}).first->second.database;
}

const topology::SlotMap::Member* Sentinel::primary_of(uint8_t database) const {
  const std::optional<uint16_t> index = map_->primaries[database];
  return index ? &map_->members[*index] : nullptr;
}

void Sentinel::note_client(const Session& session) {
  if (session.id != 0 && map_->askers.size() < topology::SentinelMap::kAskersMax)
    map_->askers[ShownMaps::host_of(session.endpoint.peer)] = Instant::never();
}

// A client that has chosen its quorums, or that accepts stale reads, may still be served.
bool Sentinel::is_dismissed(const Session& session) const {
  return session.id != 0 && !session.endpoint.is_cluster_port && session.r == 0 && session.w == 0 &&
         session.on_behind != region::OnBehind::stale &&
         map_->client_hosts.contains(ShownMaps::host_of(session.endpoint.peer));
}

// A program that subscribes to the pattern * gets no such messages unless its node has Sentinel clients.
std::vector<pubsub::Message> Sentinel::take_switches(const pubsub::Subscriptions& subscriptions) {
  map_->has_changed = false;
  const bool has_audience = was_asked_ ||
                            subscriptions.topics().find(pubsub::Kind::channel, kSwitchChannel) != nullptr ||
                            subscriptions.topics().find(pubsub::Kind::pattern, kSwitchChannel) != nullptr;
  std::vector<pubsub::Message> messages;
  for (uint8_t database = 0; database < kDatabases; ++database) {
    const auto* primary = primary_of(database);
    if (primary == nullptr) continue;
    const std::string now = primary->address.host + " " + std::to_string(primary->address.port);
    const std::string before = std::exchange(announced_[database], now);
    if (before == now || !has_audience) continue;
    const std::string change = " " + (before.empty() ? now : before) + " " + now;
    for (const auto& [name, service] : services_)
      if (service.database == database)
        messages.push_back({pubsub::Kind::channel, Bytes(kSwitchChannel), name + change});
  }
  return messages;
}

}  // namespace atolldb::resp
