#include "tools/atoll/transfer/redis/redis_source.h"

#include <algorithm>
#include <bitset>
#include <utility>

#include "crdt/base/slots.h"
#include "tools/atoll/transfer/redis/replica_check.h"

namespace atolldb::tools::migration {
namespace {

constexpr size_t kPipelineKeysMax = 500;

Bytes pattern_of(BytesView prefix) {
  Bytes pattern;
  for (const char next : prefix) pattern.append("\\") += next;
  return pattern + "*";
}

// Returns an unused name in each slot that can hold selected keys.
std::vector<Bytes> slot_probes(const backup::Selection& selection) {
  constexpr size_t kTagsMax = 500'000;
  std::vector<Bytes> names;
  std::bitset<kSlots> has_probe;
  for (const Bytes& prefix : selection.prefixes())
    for (size_t tag = 0; tag < kTagsMax && names.size() < kSlots; ++tag) {
      const Bytes head = prefix + "{" + std::to_string(tag) + "}?";
      const size_t slot = slot_of(head);
      if (!has_probe[slot]) names.push_back(head);
      has_probe[slot] = true;
    }
  return names;
}

}  // namespace

Result<RedisSource> RedisSource::open(const Address& address, Options options) {
  auto discovery = Discovery::start(address, options.primary_name);
  if (!discovery) return discovery.error();
  RedisSource source(std::move(*discovery), std::move(options));
  if (Status connected = source.connect(); !connected) return connected.error();
  return source;
}

Status RedisSource::connect() {
  discovery_.change_guide();
  auto layout = discovery_.find();
  if (!layout) return layout.error();
  std::vector<Server> servers;
  bool has_restarted = false;
  for (const Address& address : layout->servers) {
    Server& server = servers.emplace_back(address, options_.check);
    server.retry_for(retry_limit_);
    Status status = server.connect();
    if (status && options_.reads_keys) status = server.learn_limits(selection().prefixes().front());
    if (!status) return status;
    for (const Server& old : servers_)
      has_restarted |= old.address().text() == address.text() && old.run_id() != server.run_id();
  }
  layout_ = std::move(*layout);
  servers_ = std::move(servers);
  has_restarted_ = has_restarted;
  return ok();
}

Result<RedisSource> RedisSource::reopen() const {
  RedisSource source(discovery_, options_);
  source.retry_limit_ = retry_limit_;
  if (Status connected = source.connect(); !connected) return connected.error();
  return source;
}

void RedisSource::retry_for(Duration limit) {
  retry_limit_ = limit;
  for (Server& server : servers_) server.retry_for(limit);
}

bool RedisSource::has_exact_times() const { return std::ranges::all_of(servers_, &Server::has_exact_times); }

bool RedisSource::has_evicted() const {
  return std::ranges::any_of(servers_,
                             [](const Server& one) { return one.info().number("evicted_keys") > 0; });
}

Status RedisSource::watch_layout() {
  const auto layout = discovery_.find();
  return layout ? layout_.check_same(*layout) : ok();
}

// The new keys of a moving slot are on a node that CLUSTER SLOTS does not name for it. A primary redirects a
// request for an absent key unless it holds the whole slot, so one such request proves each slot.
Result<std::vector<std::string>> RedisSource::confirm() {
  if (Status confirmed = discovery_.confirm(layout_); !confirmed) return confirmed.error();
  if (!layout_.server_of_slot.empty()) {
    const std::vector<Bytes> probes = slot_probes(selection());
    const Status probed = share_out(probes, [&](Server& server, std::span<const size_t> indexes) -> Status {
      const auto ttls = server.ask_ttls(0, probes, indexes);
      return ttls ? ok() : ttls.error();
    });
    if (!probed) return probed.error();
  }
  std::vector<std::string> warnings;
  for (const Address& server : layout_.servers) {
    const auto checked = check_replica(server);
    if (!checked) return checked.error();
    if (const std::optional<std::string>& warning = *checked) warnings.push_back(*warning);
  }
  return warnings;
}

Result<Keyspace> RedisSource::ask_keyspace() {
  Keyspace all;
  for (Server& server : servers_) {
    const auto keyspace = server.ask_keyspace();
    if (!keyspace) return keyspace.error();
    for (const auto& [database, count] : *keyspace) {
      if (!selection().has_database(database)) continue;
      databases_.insert(database);
      all[database].keys += count.keys;
      all[database].with_ttl += count.with_ttl;
    }
  }
  return all;
}

Result<uint64_t> RedisSource::count_keys() {
  const auto keyspace = ask_keyspace();
  if (!keyspace) return keyspace.error();
  uint64_t all = 0;
  for (const auto& database : *keyspace) all += database.second.keys;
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
  const Bytes pattern = pattern_of(selection().prefix);
  Bytes cursor = "0";
  size_t name_bytes = kShortKeyBytesMax;  // This estimate follows the average of the previous page.
  do {
    const uint64_t count =
        std::clamp<uint64_t>(server.limits().batch_bytes() / name_bytes, 1, kPipelineKeysMax);
    auto replies = server.ask([&](Connection& connection) {
      connection.queue({"SELECT", std::to_string(database)});
      connection.queue({"SCAN", cursor, "MATCH", pattern, "COUNT", std::to_string(count)});
    });
    if (!replies) return replies.error();
    std::vector<Reply>& page = replies->back().items;
    if (page.size() != 2) return strange_reply(server.address(), "SCAN");
    cursor = page[0].text;
    std::vector<Bytes> names;
    names.reserve(page[1].items.size());
    size_t bytes = 0;
    for (Reply& key : page[1].items) bytes += names.emplace_back(std::move(key.text)).size();
    if (!names.empty()) name_bytes = std::max(kShortKeyBytesMax, bytes / names.size());
    std::erase_if(names, [this](const Bytes& one) { return !selection().has_name(one); });
    if (Status visited = visit(database, names); !visited) return visited;
  } while (cursor != "0");
  return ok();
}

// A server may have fewer databases than Atoll, and refuses to select the others.
Result<bool> RedisSource::is_in_use(uint64_t database) {
  if (!databases_.contains(database))
    if (const auto counted = count_keys(); !counted) return counted.error();
  return databases_.contains(database);
}

Status RedisSource::share_out(Names names, const ShareVisitor& visit) {
  std::vector<std::vector<size_t>> indexes(servers_.size());
  for (size_t i = 0; i < names.size(); ++i) indexes[layout_.server_of(names[i])].push_back(i);
  for (size_t server = 0; server < servers_.size(); ++server)
    for (std::span<const size_t> rest = indexes[server]; !rest.empty();) {
      const std::span<const size_t> share = rest.first(std::min(rest.size(), kPipelineKeysMax));
      rest = rest.subspan(share.size());
      if (Status visited = visit(servers_[server], share); !visited) return visited;
    }
  return ok();
}

Status RedisSource::fetch(uint64_t database, Names names, const KeyVisitor& visit) {
  if (names.empty()) return ok();
  const auto in_use = is_in_use(database);
  if (!in_use) return in_use.error();
  if (*in_use)
    return share_out(names, [&](Server& server, std::span<const size_t> indexes) {
      return KeyReader(server, database, names, options_.may_evict).read(indexes, visit);
    });
  for (size_t i = 0; i < names.size(); ++i)
    if (Status visited = visit(i, {database, names[i]}, {}); !visited) return visited;
  return ok();
}

Result<std::vector<int64_t>> RedisSource::ask_ttls(uint64_t database, Names names) {
  std::vector<int64_t> all(names.size(), kNoKey);
  const auto in_use = names.empty() ? false : is_in_use(database);
  if (!in_use) return in_use.error();
  if (!*in_use) return all;
  const Status asked = share_out(names, [&](Server& server, std::span<const size_t> indexes) -> Status {
    const auto ttls = server.ask_ttls(database, names, indexes);
    if (!ttls) return ttls.error();
    for (size_t i = 0; i < indexes.size(); ++i) all[indexes[i]] = (*ttls)[i];
    return ok();
  });
  if (!asked) return asked.error();
  return all;
}

Result<uint64_t> RedisSource::count_evictions() {
  uint64_t all = 0;
  for (Server& server : servers_) {
    const auto statistics = server.ask_info("stats");
    if (!statistics) return statistics.error();
    const uint64_t now = statistics->number("evicted_keys");
    all += now - std::min(now, server.info().number("evicted_keys"));
  }
  return all;
}

Result<std::string> RedisSource::ask_history() {
  std::string history;
  for (Server& server : servers_) {
    const auto info = server.ask_sections({"replication", "commandstats"});
    if (!info) return info.error();
    history += server.run_id() + " " + info->text("master_replid") + " ";
    for (const char* command : {"cmdstat_flushall", "cmdstat_flushdb", "cmdstat_swapdb"})
      history += std::to_string(info->number(command)) + " ";
  }
  return history;
}

}  // namespace atolldb::tools::migration
