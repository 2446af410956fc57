#include "tools/atoll/import/source/redis_source.h"

#include <algorithm>
#include <utility>

#include "tools/atoll/base/clock.h"

namespace atolldb::tools::migration {
namespace {

// The replies to one batch are in memory together, here and at the server.
constexpr size_t kBatchKeysMax = 500, kBatchBytes = 4u << 20;
constexpr size_t kSlots = 16384;
constexpr uint16_t kNoServer = UINT16_MAX;

// Redis Cluster hashes a key, or its part in braces, with CRC-16/XMODEM.
size_t slot_of(BytesView name) {
  const size_t open = name.find('{'), close = name.find('}', open);
  if (close != BytesView::npos && close > open + 1) name = name.substr(open + 1, close - open - 1);
  uint32_t crc = 0;
  for (const char next : name) {
    crc ^= uint32_t{static_cast<uint8_t>(next)} << 8;
    for (int bit = 0; bit < 8; ++bit) crc = crc << 1 ^ (crc >> 15 & 1) * 0x1021;
  }
  return crc % kSlots;
}

Bytes pattern_of(BytesView prefix) {
  Bytes pattern;
  for (const char next : prefix) pattern.append("\\") += next;
  return pattern + "*";
}

Error strange_reply(const Server& server, const char* command) {
  return {Errc::invalid,
          server.address().text() + " has answered " + command + " differently than Redis does"};
}

}  // namespace

Result<RedisSource> RedisSource::open(const Address& address, backup::Selection selection) {
  RedisSource source;
  source.name_ = address.text();
  source.selection_ = std::move(selection);
  Server& first = source.servers_.emplace_back(address);
  if (Status connected = first.connect(); !connected) return connected.error();
  if (first.info().text("redis_mode") == "sentinel" || first.info().text("server_mode") == "sentinel")
    return {Errc::invalid,
            "found a Sentinel at " + source.name_ +
                ", expected a server with data: SENTINEL GET-MASTER-ADDR-BY-NAME returns its address"};
  if (first.info().number("cluster_enabled") != 0)
    if (Status found = source.find_primaries(); !found) return found.error();
  return source;
}

Status RedisSource::find_primaries() {
  Server first = std::move(servers_.front());
  servers_.clear();
  const auto replies = first.ask([](Connection& connection) { connection.queue({"CLUSTER", "SLOTS"}); });
  if (!replies) return replies.error();
  server_of_slot_.assign(kSlots, kNoServer);
  for (const Reply& range : replies->front().items) {
    if (range.items.size() < 3 || range.items[2].items.size() < 2)
      return strange_reply(first, "CLUSTER SLOTS");
    Address primary = first.address();
    // An empty host means the host of the node that was asked.
    if (const Bytes& host = range.items[2].items[0].text; !host.empty()) primary.host = host;
    primary.port = static_cast<uint16_t>(parse_integer(range.items[2].items[1].text).value_or(0));
    size_t index = 0;
    while (index < servers_.size() && servers_[index].address().text() != primary.text()) ++index;
    if (index == servers_.size())
      if (Status connected = servers_.emplace_back(primary).connect(); !connected) return connected;
    const auto low = static_cast<size_t>(parse_integer(range.items[0].text).value_or(-1));
    const auto high = static_cast<size_t>(parse_integer(range.items[1].text).value_or(-1));
    for (size_t slot = low; slot <= high && slot < kSlots; ++slot)
      server_of_slot_[slot] = static_cast<uint16_t>(index);
  }
  const auto uncovered = std::ranges::count(server_of_slot_, kNoServer);
  if (uncovered == 0) return ok();
  return {Errc::refused, "found " + std::to_string(uncovered) +
                             " slots without a primary in the Redis Cluster of " + name_ +
                             ", expected none: `redis-cli --cluster check` shows them"};
}

bool RedisSource::has_exact_times() const { return std::ranges::all_of(servers_, &Server::has_exact_times); }

Result<uint64_t> RedisSource::count_keys() {
  uint64_t all = 0;
  for (Server& server : servers_) {
    const auto keyspace = server.ask_keyspace();
    if (!keyspace) return keyspace.error();
    for (const auto& [database, keys] : *keyspace) {
      if (selection_.database && *selection_.database != database) continue;
      databases_.insert(database);
      all += keys;
    }
  }
  return all;
}

Status RedisSource::scan(const NamesVisitor& visit) {
  if (const auto counted = count_keys(); !counted) return counted.error();
  for (const uint64_t database : std::set(databases_))
    for (Server& server : servers_)
      if (Status scanned = scan_database(server, database, visit); !scanned) return scanned;
  return ok();
}

Status RedisSource::scan_database(Server& server, uint64_t database, const NamesVisitor& visit) const {
  const Bytes pattern = pattern_of(selection_.prefix), count = std::to_string(kBatchKeysMax);
  Bytes cursor = "0";
  do {
    auto replies = server.ask([&](Connection& connection) {
      connection.queue({"SELECT", std::to_string(database)});
      connection.queue({"SCAN", cursor, "MATCH", pattern, "COUNT", count});
    });
    if (!replies) return replies.error();
    std::vector<Reply>& page = replies->back().items;
    if (page.size() != 2) return strange_reply(server, "SCAN");
    cursor = page[0].text;
    std::vector<Bytes> names;
    names.reserve(page[1].items.size());
    for (Reply& key : page[1].items) names.push_back(std::move(key.text));
    if (Status visited = visit(database, names); !visited) return visited;
  } while (cursor != "0");
  return ok();
}

Status RedisSource::fetch(uint64_t database, Names names, const KeyVisitor& visit) {
  // A server may have fewer databases than Atoll, and refuses to select the others.
  if (!names.empty() && !databases_.contains(database))
    if (const auto counted = count_keys(); !counted) return counted.error();
  if (!databases_.contains(database)) {
    for (size_t i = 0; i < names.size(); ++i)
      if (Status visited = visit(i, {database, names[i]}, {}); !visited) return visited;
    return ok();
  }
  std::vector<std::vector<size_t>> indexes(servers_.size());
  for (size_t i = 0; i < names.size(); ++i)
    indexes[server_of_slot_.empty() ? 0 : server_of_slot_[slot_of(names[i])]].push_back(i);
  for (size_t server = 0; server < servers_.size(); ++server)
    for (std::span<const size_t> rest = indexes[server]; !rest.empty();) {
      const std::span<const size_t> batch = rest.first(std::min(rest.size(), batch_keys_));
      rest = rest.subspan(batch.size());
      if (Status fetched = fetch_batch(servers_[server], database, names, batch, visit); !fetched)
        return fetched;
    }
  return ok();
}

Status RedisSource::fetch_batch(Server& server, uint64_t database, Names names,
                                std::span<const size_t> indexes, const KeyVisitor& visit) {
  constexpr int64_t kNoTtl = -1, kNoKey = -2;
  bool is_exact = false;
  const auto replies = server.ask([&](Connection& connection) {
    is_exact = server.has_exact_times();
    connection.queue({"SELECT", std::to_string(database)});
    for (const size_t index : indexes) {
      connection.queue({"DUMP", names[index]});
      connection.queue({is_exact ? "PEXPIRETIME" : "PTTL", names[index]});
    }
  });
  if (!replies) return replies.error();
  const uint64_t base_ms = is_exact ? 0 : wall_now_ms();
  size_t bytes = 1;
  for (size_t i = 0; i < indexes.size(); ++i) {
    const Reply& dump = (*replies)[1 + 2 * i];
    const int64_t time = parse_integer((*replies)[2 + 2 * i].text).value_or(kNoKey - 1);
    if (time < kNoKey || (!dump.is_null() && dump.text.empty())) return strange_reply(server, "DUMP or PTTL");
    const bool exists = !dump.is_null() && time != kNoKey;
    const uint64_t until_ms = !exists || time == kNoTtl ? 0 : base_ms + static_cast<uint64_t>(time);
    bytes += dump.text.size();
    const Entry entry{database, names[indexes[i]], until_ms};
    if (Status visited = visit(indexes[i], entry, exists ? BytesView(dump.text) : BytesView()); !visited)
      return visited;
  }
  batch_keys_ =
      std::clamp<size_t>(kBatchBytes * indexes.size() / bytes, 1, std::min(2 * batch_keys_, kBatchKeysMax));
  return ok();
}

}  // namespace atolldb::tools::migration
