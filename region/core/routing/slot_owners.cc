#include "region/core/routing/slot_owners.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/encoding/digest.h"
#include "topology/names.h"
#include "topology/sites.h"

namespace atolldb::region {

namespace {
using topology::SlotMap;

constexpr Duration kLeadsEvery = Duration::seconds(1);
// Busy clients stop using a node within this time after it has lost its last slot.
constexpr Duration kPartingFor = Duration::millis(700);
constexpr Duration kFoundingFor = Duration::seconds(30);
constexpr Duration kAskersReportedFor = Duration::seconds(5);
// After a stall, a node misses its peers for less than this time.
constexpr Duration kDismissalAfter = Duration::seconds(1);

// Chooses the likely next coordinator, or else any candidate. The candidates map to their index in the map.
uint16_t owner_without_claim(std::span<const NodeNumber> replicas,
                             const std::map<NodeNumber, uint16_t>& candidates, size_t partition) {
  for (const NodeNumber replica : replicas)
    if (const auto found = candidates.find(replica); found != candidates.end()) return found->second;
  return std::next(candidates.begin(), static_cast<ptrdiff_t>(partition % candidates.size()))->second;
}

// Two nodes can give their failovers the same number, so all fields take part in the order.
auto order_of_failover(const topology::SentinelFailover& failover) {
  return std::tuple(failover.number, failover.epoch, failover.from, failover.to);
}

bool is_closed_or_valid(const topology::Address& port) {
  return port.port == 0 || topology::is_host(port.host);
}
}  // namespace

void SlotOwners::on(NodeNumber from, uint32_t process, const Leads& leads) {
  Peer& peer = *peers_.find(from);
  if (peer.speaks != process || !topology::is_host(leads.host) || leads.port > UINT16_MAX) return;
  if (leads.resp_port != 0 && (!topology::is_host(leads.resp_host) || leads.resp_port > UINT16_MAX)) return;
  if (leads.askers.size() > topology::SentinelMap::kAskersMax) return;
  if (!is_closed_or_valid(leads.sentinel) || !is_closed_or_valid(leads.replica)) return;
  Heard& heard = heard_[from];
  if (heard.process == process && leads.number <= heard.leads.number) return;
  has_new_claims_ |= heard.process != process || heard.leads.epochs != leads.epochs ||
                     heard.leads.takes_clients != leads.takes_clients;
  heard = {process, leads};
  heard.leads.names = {};
  if (node_.host.sentinel_map && !canary("sentinel_services_unshared")) merge_services(leads);
  if (node_.host.sentinel_map && !canary("sentinel_clients_unreported")) note_askers(leads);
  if (std::exchange(peer.withdraws, leads.withdraws) != leads.withdraws) told_.erase(from);
  if (has_new_claims_ || leads.withdraws || own_.withdraws) tick();
}

// A broken link counts at once, so that clients need not wait for the failure detector after a crash.
const Leads* SlotOwners::leads_of(NodeNumber node) const {
  if (node == node_.self) return &own_;
  const Peer* peer = node_.peers.find(node);
  const auto heard = heard_.find(node);
  if (peer == nullptr || heard == heard_.end()) return nullptr;
  return peer->up && peer->linked && peer->speaks == heard->second.process ? &heard->second.leads : nullptr;
}

void SlotOwners::tick() {
  std::erase_if(heard_, [this](const auto& heard) { return node_.peers.find(heard.first) == nullptr; });
  SlotMap* map = node_.host.slot_map.get();
  topology::SentinelMap* sentinels = node_.host.sentinel_map.get();
  if (map == nullptr && sentinels == nullptr) return;
  View view;
  update_own_leads(view);
  look_at_peers(view);
  if (sentinels != nullptr) offer_to_sentinels(view);
  if (std::exchange(has_new_claims_, false) || view != view_) {
    view_ = std::move(view);
    if (sentinels != nullptr) assign(*sentinels);
    if (map != nullptr) {
      assign(*map);
      list_absent(*map);
      note_owners(*map);
    }
  }
  if (map != nullptr) expire_owners(*map);
  announce();
}

void SlotOwners::update_own_leads(View& view) {
  const HealthReason reason = node_.host.health.reason;
  const bool is_faulty = reason == HealthReason::disk_hung || reason == HealthReason::certificate_expired ||
                         reason == HealthReason::slow_links;
  const bool withdraws = node_.host.withdraws || node_.leaving || node_.unneeded || is_faulty ||
                         node_.configurations.protection().refuses_clients();
  bool has_changed = std::exchange(own_.withdraws, withdraws) != withdraws;
  if (!node_.host.slot_map && node_.peers.all().empty()) return;  // Nobody needs the claims.
  coordinators_.each([&](const Coordinator& coordinator) {
    if (!coordinator.active() || coordinator.deposed()) return;
    const PartitionId id = view.led.emplace_back(coordinator.term().partition.id);
    auto claim = std::ranges::lower_bound(own_.epochs, id, {}, &std::pair<PartitionId, uint64_t>::first);
    if (claim == own_.epochs.end() || claim->first != id) claim = own_.epochs.emplace(claim, id, 0);
    has_changed |= std::exchange(claim->second, coordinator.epoch().number) != coordinator.epoch().number;
  });
  has_new_claims_ |= has_changed;
  if (has_changed) told_.clear();
}

void SlotOwners::look_at_peers(View& view) const {
  bool has_heard_all = true, is_withdrawal_known = true;
  for (const auto& [number, peer] : node_.peers.all()) {
    if (!peer.local) continue;
    const Leads* leads = leads_of(number);
    has_heard_all = has_heard_all && leads != nullptr;
    is_withdrawal_known = is_withdrawal_known && (leads == nullptr || leads->knows_withdrawal);
    const bool wants_clients = leads != nullptr && !leads->withdraws && !peer.joining && !peer.leaving;
    if (wants_clients && leads->takes_clients) view.serving.push_back(number);
    const auto heard = heard_.find(number);
    if (heard != heard_.end() && heard->second.leads.port == 0) continue;
    if (wants_clients)
      view.others.push_back(number);
    else if (heard != heard_.end() || !peer.up || peer.joining)
      view.absent.push_back(number);
  }
  view.revision = node_.revision.number;
  // The other nodes may still believe the claims of this node's previous process.
  view.is_new =
      node_.joined_at.ns == INT64_MIN || node_.now.monotonic - node_.joined_at <= Peers::kSuspectAfter;
  view.is_down = node_.host.is_cut_off || node_.own.joining || (view.is_new && !has_heard_all);
  view.is_withdrawn =
      own_.withdraws && !view.others.empty() && (is_withdrawal_known || canary("withdraws_unheard"));
}

// A node cannot tell which of its clients have asked a Sentinel, so each stopping node sends them elsewhere.
void SlotOwners::offer_to_sentinels(View& view) {
  const bool takes_clients =
      !view.is_down && !own_.withdraws && (!node_.host.stopping || canary("sentinels_name_stopping_node"));
  topology::SentinelMap& map = *node_.host.sentinel_map;
  if (view.is_down && own_.takes_clients) dismiss_at_ = node_.now.monotonic + kDismissalAfter;
  // A new node counts as down as soon as it misses one peer, although it can serve its clients.
  const bool is_in_outage = view.is_down && (!view.is_new || canary("new_node_dismisses_clients"));
  if (is_in_outage && node_.now.monotonic >= dismiss_at_) map.must_dismiss = true;
  if (!view.is_down || map.must_dismiss) dismiss_at_ = Instant::never();
  if (std::exchange(own_.takes_clients, takes_clients) != takes_clients) told_.clear();
  if (takes_clients) view.serving.push_back(node_.self);
  if (!map.askers.empty()) report_askers(map);
  if (std::exchange(map.has_news, false) || own_.names_digest == 0) share_services(map);
}

// All nodes drop the same names at the limit, so their digests become equal.
void SlotOwners::merge_services(const Leads& leads) {
  topology::SentinelMap& map = *node_.host.sentinel_map;
  for (const Bytes& name : leads.names) {
    if (!topology::is_service_name(name)) continue;
    if (map.names.size() >= map.kNamesMax && name > *map.names.rbegin()) continue;
    map.has_news |= map.names.insert(name).second;
    if (map.names.size() > map.kNamesMax) map.names.erase(std::prev(map.names.end()));
  }
  for (const topology::SentinelFailover& failover : leads.failovers) {
    const auto known = map.failovers.find(failover.target);
    if (known == map.failovers.end()
            ? map.failovers.size() >= map.kFailoversMax || !topology::is_service_name(failover.target)
            : order_of_failover(failover) <= order_of_failover(known->second))
      continue;
    map.failovers[failover.target] = failover;
    map.has_news = map.has_changed = true;
  }
}

void SlotOwners::share_services(topology::SentinelMap& map) {
  uint64_t sum = 0;
  for (const std::string& name : map.names) sum += crdt::hash_of(name, {}).low;
  own_.names_digest = sum | 1U;
  own_.failovers.clear();
  for (const auto& [target, failover] : map.failovers) own_.failovers.push_back(failover);
  own_.sentinel = map.members.front().sentinel;
  own_.replica = map.members.front().replica;
  told_.clear();
}

// A machine is named in several messages, because a message can be lost.
void SlotOwners::report_askers(topology::SentinelMap& map) {
  for (auto& [host, asked_at] : map.askers) asked_at = std::min(asked_at, node_.now.monotonic);
  std::erase_if(map.askers,
                [this](const auto& one) { return node_.now.monotonic - one.second > kAskersReportedFor; });
  std::vector<Bytes> hosts;
  hosts.reserve(map.askers.size());
  for (const auto& [host, asked_at] : map.askers) hosts.push_back(host);
  if (hosts == own_.askers) return;
  own_.askers = std::move(hosts);
  note_askers(own_);
  told_.clear();
}

void SlotOwners::note_askers(const Leads& leads) {
  auto& hosts = node_.host.sentinel_map->client_hosts;
  for (const Bytes& host : leads.askers) hosts[host] = node_.now.monotonic;
  while (hosts.size() > topology::SentinelMap::kClientHostsMax)
    hosts.erase(std::ranges::min_element(hosts, {}, [](const auto& one) { return one.second; }));
}

std::vector<SlotOwners::Claim> SlotOwners::choose_owners(const Candidates& candidates) const {
  std::vector<Claim> claims(node_.topology.placement.partitions);
  for (const auto& [number, index] : candidates)
    for (const auto& [id, epoch] : (index == 0 ? own_ : heard_.at(number).leads).epochs)
      if (raw(id) < claims.size() && epoch >= claims[raw(id)].epoch) claims[raw(id)] = {index, epoch};
  for (size_t i = 0; i < claims.size(); ++i)
    if (claims[i].epoch == 0)
      claims[i].owner =
          owner_without_claim(node_.replicas(PartitionId{static_cast<uint16_t>(i)}), candidates, i);
  return claims;
}

// A database that is not whole has no single leader. It follows one partition too, so that all nodes agree.
void SlotOwners::assign(topology::SentinelMap& map) const {
  map.members.resize(1);
  for (const auto& [number, heard] : heard_) {
    const Leads& leads = heard.leads;
    if (leads.resp_port == 0) continue;
    map.members.push_back({{number, {leads.resp_host, static_cast<uint16_t>(leads.resp_port)}},
                           false,
                           leads.sentinel,
                           leads.replica,
                           {},
                           leads.names_digest != 0,
                           leads_of(number) != nullptr});
  }
  if (node_.home().stretched) {
    map.sites = topology::sites_of(node_.topology);
    for (const topology::Node& node : node_.topology.nodes)
      for (auto& member : map.members)
        if (member.number == node.number) member.site = node.zone;
  }
  Candidates candidates;
  for (size_t i = 0; i < map.members.size(); ++i) {
    auto& member = map.members[i];
    member.takes_clients = std::ranges::count(view_.serving, member.number) > 0;
    if (member.takes_clients) candidates[member.number] = static_cast<uint16_t>(i);
  }
  map.has_changed = true;
  map.primaries.fill(std::nullopt);
  if (view_.is_down || candidates.empty()) return;
  const std::vector<Claim> claims = choose_owners(candidates);
  for (uint8_t database = 0; database < kDatabases; ++database) {
    const Claim& claim = claims[raw(node_.topology.placement.partition_of_whole(database))];
    map.primaries[database] = claim.owner;
    map.epochs[database] = claim.epoch;
  }
}

void SlotOwners::assign(SlotMap& map) const {
  map.members.resize(1);
  Candidates candidates;
  if (!view_.is_withdrawn) candidates[node_.self] = 0;
  for (const NodeNumber number : view_.others) {
    const Leads& leads = heard_.at(number).leads;
    candidates[number] = static_cast<uint16_t>(map.members.size());
    map.members.push_back({number, {leads.host, static_cast<uint16_t>(leads.port)}});
  }
  const std::vector<Claim> claims = choose_owners(candidates);
  bool has_lost = false, has_gained = false;
  for (size_t i = 0; i < map.routes.size(); ++i) {
    const PartitionId id{static_cast<uint16_t>(i)};
    SlotMap::Route& route = map.routes[i];
    route.owner = claims[i].owner;
    route.redirects = route.owner != 0 && (view_.is_withdrawn || (claims[i].epoch != 0 && !view_.is_new));
    route.is_led_here = std::ranges::binary_search(view_.led, id);
    route.is_held_here = std::ranges::count(node_.replicas(id), node_.self) > 0;
    if (route.owner == 0 && !view_.is_down)
      has_gained |= std::exchange(route.last_owned, map.version + 1) != map.version;
    else
      has_lost |= route.last_owned == map.version;
  }
  ++map.version;
  // A restart loses the slots of the previous process. The first handovers of a new cluster do not count.
  const bool has_restarted = node_.own.start > 1;
  if (view_.is_new ? has_restarted
                   : has_lost && (has_restarted || node_.now.monotonic - node_.joined_at > kFoundingFor))
    map.lost_at = node_.now.monotonic;
  constexpr uint64_t kLossesPerStart = 13;
  map.losses = std::max(map.losses, kLossesPerStart * node_.own.start) + (has_lost ? 1 : 0);
  constexpr uint64_t kEpochsPerStart = 100'000;
  map.epoch = std::max(map.epoch, kEpochsPerStart * node_.own.start) + (has_gained ? 1 : 0);
  map.is_down = view_.is_down;
  map.is_withdrawn = view_.is_withdrawn;
}

// A node that was already down when this process started has announced no address, so its address is guessed.
// Clients identify nodes by address, and must not take a running node for a failed one.
void SlotOwners::list_absent(SlotMap& map) const {
  map.absent.clear();
  for (const topology::Node& node : node_.topology.nodes) {
    if (std::ranges::count(view_.absent, node.number) == 0) continue;
    std::optional<topology::Address> address;
    if (const auto heard = heard_.find(node.number); heard != heard_.end())
      address = topology::Address{heard->second.leads.host, static_cast<uint16_t>(heard->second.leads.port)};
    else if (map.guess_address)
      address = map.guess_address(node);
    const auto has_it = [&](const SlotMap::Member& other) { return other.address.text() == address->text(); };
    if (address && std::ranges::none_of(map.members, has_it)) map.absent.push_back({node.number, *address});
  }
}

void SlotOwners::note_owners(const SlotMap& map) {
  if (map.is_down) return;
  std::vector<bool> owns(map.members.size());
  const size_t last = raw(topology::partition_for_slot(node_.topology.placement, kSlots - 1));
  for (size_t i = 0; i <= last; ++i) owns[map.routes[i].owner] = true;
  for (auto& [number, owner] : owners_)
    owner.until = std::min(owner.until, node_.now.monotonic + kPartingFor);
  for (size_t i = 0; i < owns.size(); ++i)
    if (owns[i]) owners_[map.members[i].number] = {map.members[i]};
}

void SlotOwners::expire_owners(SlotMap& map) {
  map.departures += std::erase_if(owners_, [this](const auto& owner) {
    return owner.second.until <= node_.now.monotonic || leads_of(owner.first) == nullptr;
  });
  map.parting.clear();
  for (const auto& [number, owner] : owners_)
    if (owner.until != Instant::never()) map.parting.push_back(owner.member);
}

void SlotOwners::announce() {
  const Host& host = node_.host;
  const Feature needed = host.slot_map ? Feature::cluster_port : Feature::sentinels;
  for (const auto& [number, peer] : node_.peers.all()) {
    if (!peer.local || !peer.up || !has_feature(peer, needed)) continue;
    const auto told = told_.find(number);
    if (told != told_.end() && told->second.process == peer.speaks &&
        node_.now.monotonic - told->second.at < (view_.is_new ? Peers::kHeartbeatLocal : kLeadsEvery))
      continue;
    told_[number] = {peer.speaks, node_.now.monotonic};
    ++own_.number;
    if (host.sentinel_map) {
      own_.host = own_.resp_host = host.sentinel_map->members.front().address.host;
      own_.resp_port =
          has_feature(peer, Feature::sentinels) ? host.sentinel_map->members.front().address.port : 0;
    }
    if (host.slot_map) {
      own_.host = host.slot_map->members.front().address.host;
      own_.port = host.slot_map->members.front().address.port;
    }
    own_.knows_withdrawal = peer.withdraws;
    const Leads* theirs = leads_of(number);
    if (host.sentinel_map && theirs != nullptr && theirs->names_digest != 0 &&
        theirs->names_digest != own_.names_digest)
      own_.names.assign(host.sentinel_map->names.begin(), host.sentinel_map->names.end());
    work_.out.send(number, own_);
    own_.names.clear();
  }
}

}  // namespace atolldb::region
