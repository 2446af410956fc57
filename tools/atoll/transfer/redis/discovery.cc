#include "tools/atoll/transfer/redis/discovery.h"

#include <algorithm>
#include <utility>

#include "crdt/base/printable.h"
#include "crdt/base/slots.h"
#include "tools/atoll/transfer/redis/info.h"
#include "topology/wording.h"

namespace atolldb::tools::migration {
namespace {

constexpr size_t kGuidesMax = 16, kKnownReplicasMax = 16;
constexpr uint16_t kNoServer = UINT16_MAX;

// A Sentinel describes a server in an array of names and values.
std::string field_of(const Reply& description, BytesView name) {
  for (size_t i = 0; i + 1 < description.items.size(); i += 2)
    if (description.items[i].text == name) return description.items[i + 1].text;
  return {};
}

bool is_sentinel(const Info& info) {
  return info.text("redis_mode") == "sentinel" || info.text("server_mode") == "sentinel";
}

Address without_password(Address address) {
  address.password.reset();
  return address;
}

std::string servers_text(const Layout& layout) { return joined(layout.servers, &Address::text); }

}  // namespace

size_t Layout::server_of(BytesView name) const {
  return server_of_slot.empty() ? 0 : server_of_slot[slot_of(name)];
}

Status Layout::check_same(const Layout& later) const {
  const std::string before = servers_text(*this), now = servers_text(later);
  if (before == now && server_of_slot == later.server_of_slot) return ok();
  if (server_of_slot.empty()) return {Errc::behind, "the primary has changed from " + before + " to " + now};
  return {Errc::behind, "slots of the Redis Cluster have moved, and its primaries are now " + now};
}

// Sentinels often have no password although their servers have one. They then refuse AUTH, so a refused
// password is followed by an attempt without a password.
Result<Discovery> Discovery::start(const Address& address, const std::string& primary_name) {
  Discovery discovery;
  discovery.address_ = address;
  discovery.primary_name_ = primary_name;
  const auto first = ask_info_once(address, "default");
  discovery.guides_take_password_ = first || first.error().code != Errc::forbidden || !address.password;
  discovery.add_guide(address);
  const auto info = discovery.guides_take_password_ ? first : ask_info_once(discovery.guides_[0], "default");
  if (info && is_sentinel(*info)) {
    discovery.kind_ = Kind::sentinel;
    auto sentinel = Connection::open(discovery.guides_[0]);
    if (!sentinel) return sentinel.error();
    if (Status chosen = discovery.choose_primary(*sentinel); !chosen) return chosen.error();
    return discovery;
  }
  if (!first) return first.error();
  if (!primary_name.empty())
    return {Errc::invalid, "found a server with data at " + address.text() +
                               ", expected a Sentinel because of --sentinel-primary"};
  if (first->number("cluster_enabled") != 0) discovery.kind_ = Kind::cluster;
  return discovery;
}

Status Discovery::choose_primary(Connection& sentinel) {
  const auto primaries = sentinel.call({"SENTINEL", "MASTERS"});
  if (!primaries) return primaries.error();
  if (primary_name_.empty() && primaries->items.size() == 1)
    primary_name_ = field_of(primaries->items[0], "name");
  std::string names;
  for (const Reply& primary : primaries->items) {
    if (field_of(primary, "name") == primary_name_) return ok();
    names += (names.empty() ? "" : ", ") + printable(field_of(primary, "name"));
  }
  const std::string found = "found a Sentinel at " + address_.text() + " that monitors ";
  if (names.empty()) return {Errc::invalid, found + "no primary, expected at least one"};
  return {Errc::invalid, found + names + ": pass one of these names with --sentinel-primary"};
}

std::string Discovery::name() const {
  return (kind_ == Kind::sentinel ? printable(primary_name_) + " at " : "") + address_.text();
}

Result<Layout> Discovery::find() {
  for (auto& replica : replicas_) replica.second.is_connected = false;
  std::optional<Error> first;
  for (size_t left = guides_.size(); left > 0; --left, change_guide()) {
    auto layout = ask_guide(Address(guides_.front()));
    if (layout) return layout;
    if (!first) first = layout.error();
  }
  if (const auto promotion = find_promotion()) return {Errc::refused, *promotion};
  return first.value_or(Error());
}

void Discovery::change_guide() { std::rotate(guides_.begin(), guides_.begin() + 1, guides_.end()); }

Status Discovery::confirm(const Layout& layout) {
  const auto found = find();
  if (!found) return found.error();
  if (Status same = layout.check_same(*found); !same) return same;
  if (const auto promotion = find_promotion()) return {Errc::behind, *promotion};
  if (kind_ != Kind::sentinel) return ok();
  for (const Address& guide : std::deque(guides_)) {
    const auto other = ask_guide(guide.impatient());
    if (!other && other.error().code == Errc::behind) return other.error();
    if (Status same = other ? layout.check_same(*other) : ok(); !same) return same;
  }
  return ok();
}

Result<Layout> Discovery::ask_guide(const Address& guide) {
  auto connection = Connection::open(guide);
  if (!connection) return connection.error();
  if (kind_ == Kind::single) return ask_single(*connection);
  return kind_ == Kind::sentinel ? ask_sentinel(*connection) : ask_cluster_node(*connection, guide);
}

// A promoted replica vanishes from its primary's INFO, so replicas_ remembers replicas for find_promotion().
Result<Layout> Discovery::ask_single(Connection& server) {
  const auto reply = server.call({"INFO", "replication"});
  if (!reply) return reply.error();
  const Info info(reply->text);
  if (info.is_replica()) replicas_.clear();
  for (size_t i = 0; i < kKnownReplicasMax && !info.is_replica(); ++i) {
    const std::string line = "slave" + std::to_string(i);
    if (info.text(line).empty()) break;
    const Address replica = address_.at(info.part(line, "ip"), info.part(line, "port"));
    if (replicas_.size() < kKnownReplicasMax || replicas_.contains(replica.text()))
      replicas_[replica.text()] = {replica, info.text("master_replid")};
  }
  return Layout{{address_}};
}

Result<Layout> Discovery::ask_sentinel(Connection& sentinel) {
  sentinel.queue({"SENTINEL", "MASTER", primary_name_});
  sentinel.queue({"SENTINEL", "SENTINELS", primary_name_});
  const auto replies = sentinel.run();
  if (!replies) return replies.error();
  for (const Reply& other : replies->back().items)
    add_guide(address_.at(field_of(other, "ip"), field_of(other, "port")));
  const Reply& primary = replies->front();
  if (field_of(primary, "flags").find("failover_in_progress") != std::string::npos)
    return {Errc::behind, "a failover of " + name() + " is in progress"};
  return Layout{{address_.at(field_of(primary, "ip"), field_of(primary, "port"))}};
}

// The servers are numbered in the order of their slots, so that the same layout always compares equal.
Result<Layout> Discovery::ask_cluster_node(Connection& node, const Address& guide) {
  auto ranges = node.call({"CLUSTER", "SLOTS"});
  if (!ranges) return ranges.error();
  const auto number = [](const Reply& reply) {
    return static_cast<size_t>(parse_integer(reply.text).value_or(-1));
  };
  // An empty host means the host of the node that was asked.
  const auto address = [&](const Reply& member) {
    return address_.at(member.items[0].text.empty() ? guide.host : member.items[0].text,
                       member.items[1].text);
  };
  for (const Reply& range : ranges->items)
    if (range.items.size() < 3 || range.items[2].items.size() < 2)
      return strange_reply(guide, "CLUSTER SLOTS");
  std::ranges::sort(ranges->items, {}, [&](const Reply& range) { return number(range.items[0]); });
  Layout layout{{}, std::vector(kSlots, kNoServer)};
  for (const Reply& range : ranges->items) {
    const Address primary = address(range.items[2]);
    const auto index = static_cast<uint16_t>(
        std::ranges::find(layout.servers, primary.text(), &Address::text) - layout.servers.begin());
    if (index == layout.servers.size()) layout.servers.push_back(primary);
    for (size_t slot = number(range.items[0]); slot <= number(range.items[1]) && slot < kSlots; ++slot)
      layout.server_of_slot[slot] = index;
  }
  if (const auto uncovered = std::ranges::count(layout.server_of_slot, kNoServer); uncovered > 0)
    return {Errc::behind, "found " + std::to_string(uncovered) +
                              " slots without a primary in the Redis Cluster of " + guide.text() +
                              ", expected none: `redis-cli --cluster check` shows them"};
  guides_ = {guide};
  add_guide(address_);
  for (const Address& primary : layout.servers) add_guide(primary);
  for (const Reply& range : ranges->items)
    for (size_t i = 3; i < range.items.size(); ++i)
      if (range.items[i].items.size() >= 2) add_guide(address(range.items[i]));
  return layout;
}

void Discovery::add_guide(Address guide) {
  if (guides_.size() < kGuidesMax && std::ranges::count(guides_, guide.text(), &Address::text) == 0)
    guides_.push_back(guides_take_password_ ? std::move(guide) : without_password(std::move(guide)));
}

// The import only reports a promoted replica and does not follow it, as it may have been detached for a test.
std::optional<std::string> Discovery::find_promotion() const {
  for (const auto& [text, replica] : replicas_) {
    if (replica.is_connected) continue;
    const auto info = ask_info_once(replica.address.impatient(), "replication");
    if (info && !info->is_replica() && info->text("master_replid2") == replica.history)
      return text + ", which was a replica of " + name() + ", has become a primary. Run the " +
             address_.command +
             " again with the address of the primary that the "
             "application uses now, or with the address of a Sentinel";
  }
  return std::nullopt;
}

}  // namespace atolldb::tools::migration
