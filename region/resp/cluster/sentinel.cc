#include "region/resp/cluster/sentinel.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {
namespace {

constexpr BytesView kSwitchChannel = "+switch-master";
constexpr BytesView kSitePrefix = "site-";
// This entry among the shared names says that some client uses a standalone port as its Sentinel.
constexpr BytesView kStandaloneMark = "(standalone)";

// A name such as "db1" or "jobs-db1" stands for that database, and any other name for database 0.
uint8_t database_in_service_name(BytesView name) {
  const size_t at = name.rfind("db");
  const int64_t number = at == BytesView::npos ? 0 : parse_number(name.substr(at + 2)).value_or(0);
  return static_cast<uint8_t>(number > 0 && number < kDatabases ? number : 0);
}

// The services of one target always have the same primary.
std::string target_of(const Sentinel::Service& service) {
  return service.site.empty() ? "db" + std::to_string(service.database) : Bytes(kSitePrefix) + service.site;
}

std::string announced_form(const topology::Address& address) {
  return address.host + " " + std::to_string(address.port);
}

pubsub::Limits limits_of_sentinel_port() {
  pubsub::Limits limits;
  limits.subscription_bytes_max = 32U << 20;
  return limits;
}

}  // namespace

Sentinel::Sentinel(std::shared_ptr<topology::SentinelMap> map, const std::map<std::string, uint8_t>& names)
    : map_(std::move(map)),
      configured_(names.begin(), names.end()),
      subscriptions_(std::make_shared<pubsub::Subscriptions>(limits_of_sentinel_port())) {
  configured_.try_emplace("mymaster", 0);
  for (uint8_t database = 0; database < kDatabases; ++database)
    configured_.try_emplace("db" + std::to_string(database), database);
}

std::vector<Sentinel::Service> Sentinel::listed_services() const {
  std::vector<Service> services;
  for (const auto& [name, database] : configured_) services.push_back({name, database});
  for (const std::string& site : map_->sites)
    if (const Bytes name = Bytes(kSitePrefix) + site;
        !configured_.contains(name) && topology::is_service_name(name))
      services.push_back({name, 0, site});
  return services;
}

std::vector<Sentinel::Service> Sentinel::all_services() const {
  const std::vector<Service> listed = listed_services();
  std::vector<Service> services = listed;
  for (const std::string& name : map_->names)
    if (name != kStandaloneMark && std::ranges::count(listed, name, &Service::name) == 0)
      services.push_back({name, database_in_service_name(name)});
  return services;
}

Result<Sentinel::Service> Sentinel::register_service(BytesView name, size_t names_max) {
  for (Service& service : listed_services())
    if (service.name == name) return std::move(service);
  if (!topology::is_service_name(name) || name == kStandaloneMark)
    return {Errc::invalid, "expected 1 to " + std::to_string(topology::SentinelMap::kNameBytesMax) +
                               " ASCII characters without blanks"};
  if (!map_->names.contains(name) && map_->names.size() >= names_max)
    return {
        Errc::too_large,
        "this node knows too many names; use db0 to db15, or add the name under [sentinel] in the settings"};
  map_->has_news |= map_->names.emplace(name).second;
  return Service{Bytes(name), database_in_service_name(name)};
}

const Sentinel::Member* Sentinel::find_member(NodeNumber number) const {
  const auto found = std::ranges::find(map_->members, number, &Member::number);
  return found != map_->members.end() ? &*found : nullptr;
}

// A site without a serving node borrows the primary of database 0.
Sentinel::Choice Sentinel::usual_primary_of(const Service& service) const {
  const Member* leader = &map_->members[*map_->primaries[service.database]];
  if (service.site.empty()) return {leader, map_->epochs[service.database]};
  if (leader->site == service.site) return {leader};
  const Member* local = nullptr;
  for (const Member& member : map_->members)
    if (member.takes_clients && member.site == service.site &&
        (local == nullptr || member.number < local->number))
      local = &member;
  return {local != nullptr ? local : leader};
}

// This node cannot serve, but any other node that works serves every key. A reachable node that takes no
// clients shares this node's outage, so an unreachable node is the better guess.
const Sentinel::Member* Sentinel::guess_primary(const Service& service) const {
  const auto others = std::span(map_->members).subspan(1);
  if (others.empty()) return nullptr;
  const auto last = announced_.find(target_of(service));
  return &*std::ranges::max_element(others, {}, [&](const Member& member) {
    return std::tuple(member.takes_clients, !member.is_reachable,
                      last != announced_.end() && last->second.node == member.number,
                      member.site == service.site);
  });
}

const Sentinel::Member* Sentinel::primary_of(const Service& service) const {
  if (!has_quorum()) return guess_primary(service);
  const Choice usual = usual_primary_of(service);
  const auto record = map_->failovers.find(target_of(service));
  if (record == map_->failovers.end() || record->second.from != usual.member->number ||
      record->second.epoch != usual.epoch)
    return usual.member;
  const Member* chosen = find_member(record->second.to);
  return chosen != nullptr && chosen->takes_clients ? chosen : usual.member;
}

// The primary's own replica port stands in for missing replicas, because some libraries need at least one.
std::vector<const Sentinel::Member*> Sentinel::replicas_of(const Service& service) const {
  const Member* primary = primary_of(service);
  std::vector<const Member*> replicas;
  if (primary == nullptr) return replicas;
  for (const Member& member : map_->members)
    if (&member != primary && member.replica.port != 0 &&
        (service.site.empty() || member.site == primary->site))
      replicas.push_back(&member);
  if (primary->replica.port != 0 && std::ranges::none_of(replicas, &Member::takes_clients))
    replicas.push_back(primary);
  return replicas;
}

uint64_t Sentinel::failovers_of(const Service& service) const {
  const auto record = map_->failovers.find(target_of(service));
  return record != map_->failovers.end() ? record->second.number : 0;
}

uint64_t Sentinel::epoch_of(const Service& service) const {
  return map_->epochs[service.database] + failovers_of(service);
}

// The partition keeps its coordinator, so a second failover brings the clients back to that node.
Status Sentinel::fail_over(const Service& service) {
  if (!has_quorum())
    return {Errc::unavailable, "NOQUORUM this node is starting, or reaches too few nodes of its region"};
  const auto is_older = [](const Member& member) { return member.takes_clients && !member.shares_failovers; };
  if (std::ranges::any_of(map_->members, is_older))
    return {Errc::version, "ERR SENTINEL FAILOVER works once every node of the region runs version 0.7"};
  const Choice usual = usual_primary_of(service);
  const Member* present = primary_of(service);
  const auto rank = [&](const Member& member) {
    return std::tuple(member.takes_clients && &member != present, &member == usual.member,
                      member.site == present->site, member.number);
  };
  const Member& next = *std::ranges::max_element(map_->members, {}, rank);
  if (!next.takes_clients || &next == present)
    return {Errc::unavailable, "NOGOODSLAVE No suitable replica to promote"};
  const std::string target = target_of(service);
  const uint64_t number = failovers_of(service) + 1;
  map_->failovers[target] = {target, number, usual.member->number, next.number, usual.epoch};
  map_->has_news = map_->has_changed = true;
  return ok();
}

void Sentinel::note_client(Session& session) {
  if (session.id == 0) return;
  session.has_asked_sentinel = true;
  has_guessed_ |= !has_quorum();
  if (session.endpoint.role != Role::sentinel) map_->has_news |= map_->names.emplace(kStandaloneMark).second;
  if (map_->askers.size() < topology::SentinelMap::kAskersMax)
    map_->askers[ShownMaps::host_of(session.endpoint.peer)] = Instant::never();
}

Sentinel::Dismissal Sentinel::take_dismissal() {
  const bool has_failed_over = std::exchange(has_failed_over_, false);
  if (std::exchange(map_->must_dismiss, false)) return Dismissal::in_outage;
  return has_failed_over ? Dismissal::after_failover : Dismissal::none;
}

// A client that has chosen its quorums, or that accepts stale reads, may still be served in an outage. A
// failover spares the connections that use this node as a Sentinel or as a replica.
bool Sentinel::is_dismissed(const Session& session, Dismissal dismissal) const {
  if (session.id == 0 || session.endpoint.is_cluster_port ||
      !map_->client_hosts.contains(ShownMaps::host_of(session.endpoint.peer)))
    return false;
  if (dismissal == Dismissal::in_outage)
    return session.r == 0 && session.w == 0 && session.on_behind != region::OnBehind::stale;
  return dismissal == Dismissal::after_failover && session.endpoint.role == Role::primary &&
         !session.has_asked_sentinel &&
         !(session.subscriber && session.subscriber->names(pubsub::Kind::channel).contains(kSwitchChannel));
}

// An application that subscribes to the pattern * gets no events unless its region has Sentinel clients at
// the standalone port.
bool Sentinel::is_for_applications(const pubsub::Message& event,
                                   const pubsub::Subscriptions& subscriptions) const {
  return event.channel == kSwitchChannel &&
         (map_->names.contains(kStandaloneMark) ||
          subscriptions.topics().find(pubsub::Kind::channel, kSwitchChannel) != nullptr ||
          subscriptions.topics().find(pubsub::Kind::pattern, kSwitchChannel) != nullptr);
}

std::vector<pubsub::Message> Sentinel::take_events() {
  map_->has_changed = false;
  std::vector<pubsub::Message> events;
  if (!has_quorum()) return events;
  const std::vector<Service> services = all_services();
  add_switches(services, events);
  add_member_events(services, events);
  return events;
}

void Sentinel::add_switches(const std::vector<Service>& services, std::vector<pubsub::Message>& events) {
  std::map<std::string, Announced> next;
  for (const Service& service : services) {
    const Member& primary = *primary_of(service);
    const std::string target = target_of(service);
    const Announced& before = announced_[target];
    const Announced& now =
        next[target] = {primary.number, announced_form(primary.address), failovers_of(service)};
    if (before.address == now.address && !has_guessed_) continue;
    has_failed_over_ |= before.node == self().number && before.failover != now.failover;
    const std::string& old = before.address.empty() ? now.address : before.address;
    events.push_back(
        {pubsub::Kind::channel, Bytes(kSwitchChannel), service.name + " " + old + " " + now.address});
  }
  announced_ = std::move(next);
  has_guessed_ = false;
}

// Libraries that read from replicas reload their list after these events.
void Sentinel::add_member_events(const std::vector<Service>& services, std::vector<pubsub::Message>& events) {
  std::map<NodeNumber, bool> next;
  for (const Member& member : map_->members) {
    const auto before = announced_up_.find(member.number);
    const bool is_new = before == announced_up_.end();
    if (is_new && !member.takes_clients) continue;
    next[member.number] = member.takes_clients;
    if (!is_new && before->second == member.takes_clients) continue;
    for (const Service& service : services) {
      const auto add = [&](const std::string& kind, const topology::Address& at) {
        const std::string channel = is_new ? "+" + kind : member.takes_clients ? "-sdown" : "+sdown";
        events.push_back({pubsub::Kind::channel, channel,
                          kind + " " + at.text() + " " + announced_form(at) + " @ " + service.name + " " +
                              announced_form(primary_of(service)->address)});
      };
      if (std::ranges::count(replicas_of(service), &member) > 0) add("slave", member.replica);
      if (member.sentinel.port != 0 && &member != &self()) add("sentinel", member.sentinel);
    }
  }
  announced_up_ = std::move(next);
}

}  // namespace atolldb::resp
