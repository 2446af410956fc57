#include "tools/atoll/transfer/redis/server.h"

#include <algorithm>
#include <thread>
#include <utility>

#include "tools/atoll/base/clock.h"

namespace atolldb::tools::migration {
namespace {

constexpr uint64_t kClockSkewMsMax = 2'000;
constexpr std::chrono::milliseconds kReconnectPause(200);

}  // namespace

Status Server::connect() {
  connection_.reset();
  auto connection = Connection::open(address_);
  if (!connection) return connection.error();
  const uint64_t asked_ms = wall_now_ms();
  const auto reply = connection->call({"INFO"});
  if (!reply) return reply.error();
  Info fresh(reply->text);
  if (Status checked = check_ ? check_(address_, *connection, fresh) : ok(); !checked) return checked;
  if (fresh.number("loading") != 0)
    return {Errc::unavailable, address_.text() + " is still loading its data"};
  if (!run_id().empty() && fresh.text("run_id") != run_id())
    return {Errc::behind, address_.text() + " has restarted"};
  const uint64_t clock_ms = fresh.number("server_time_usec") / 1000;
  has_exact_times_ = fresh.number("redis_version") >= 7 && clock_ms + kClockSkewMsMax >= asked_ms &&
                     clock_ms <= wall_now_ms() + kClockSkewMsMax;
  const auto statistics = connection->call({"INFO", "commandstats"});
  if (!statistics) return statistics.error();
  if (Status same = check_swaps(Info(statistics->text)); !same) return same;
  info_ = std::move(fresh);
  connection_.emplace(std::move(*connection));
  return ok();
}

// Hosted services and restricted users lack CONFIG, and some lack MEMORY. A redirection of the probe shows
// that the command is allowed.
Status Server::learn_limits(BytesView probe) {
  if (!connection_) return {Errc::unavailable, "there is no connection to " + address_.text()};
  Connection& connection = *connection_;
  std::vector<Reply> settings;
  for (const BytesView name :
       {"client-output-buffer-limit", "maxmemory-clients", "replica-ignore-maxmemory"}) {
    const auto setting = connection.call({"CONFIG", "GET", name});
    if (!setting && setting.error().code != Errc::refused) return setting.error();
    if (!setting) break;
    settings.insert(settings.end(), setting->items.begin(), setting->items.end());
  }
  limits_.configure(info_, settings);
  const auto size = connection.call({"MEMORY", "USAGE", probe});
  if (!size && size.error().code == Errc::unavailable) return size.error();
  tells_sizes_ = size || size.error().code == Errc::behind;
  return ok();
}

Result<std::vector<Reply>> Server::ask_once(const std::function<void(Connection&)>& queue) {
  has_broken_ = false;
  if (!connection_)
    if (Status connected = connect(); !connected) return connected.error();
  queue(*connection_);
  auto replies = connection_->run();
  has_broken_ = connection_->has_broken();
  if (!replies) connection_.reset();
  return replies;
}

Result<std::vector<Reply>> Server::ask(const std::function<void(Connection&)>& queue, OnBreak on_break) {
  for (Instant gives_up = Instant::never();; std::this_thread::sleep_for(kReconnectPause)) {
    auto replies = ask_once(queue);
    if (replies || replies.error().code != Errc::unavailable || (has_broken_ && on_break == OnBreak::fail))
      return replies;
    gives_up = std::min(gives_up, monotonic_now() + retry_limit_);
    if (monotonic_now() >= gives_up) return replies;
  }
}

// Redis 6 takes only one section in a command.
Result<Info> Server::ask_sections(std::initializer_list<BytesView> sections) {
  const auto replies = ask([sections](Connection& connection) {
    for (const BytesView section : sections) connection.queue({"INFO", section});
  });
  if (!replies) return replies.error();
  Bytes text;
  for (const Reply& reply : *replies) text += reply.text + "\n";
  return Info(text);
}

// A server that is loading its data answers INFO with the keys that it has so far, but it refuses SCAN.
Result<Keyspace> Server::ask_keyspace() {
  const auto replies = ask([](Connection& connection) {
    connection.queue({"SCAN", "0", "COUNT", "1"});
    connection.queue({"INFO", "keyspace"});
  });
  if (!replies) return replies.error();
  const Info info(replies->back().text);
  Keyspace keyspace;
  for (const auto& [name, keys] : info.numbers("db"))
    if (const auto database = parse_integer(name))
      keyspace[static_cast<uint64_t>(*database)] = {
          keys, static_cast<uint64_t>(parse_integer(info.part("db" + name, "expires")).value_or(0))};
  return keyspace;
}

Status Server::check_swaps(const Info& statistics) {
  const uint64_t swaps = statistics.number("cmdstat_swapdb");
  if (!swaps_) swaps_ = swaps;
  return swaps_ == swaps ? ok() : Error{Errc::behind, address_.text() + " has run SWAPDB"};
}

Status Server::ask_free_memory() {
  const auto info = ask_sections({"memory", "stats"});
  if (!info) return info.error();
  limits_.note_memory(*info);
  return ok();
}

// Unlike EXISTS, PTTL needs no right beyond those for reading keys.
Result<std::vector<int64_t>> Server::ask_ttls(uint64_t database, Names names,
                                              std::span<const size_t> indexes) {
  const auto replies = ask([&](Connection& connection) {
    connection.queue({"SELECT", std::to_string(database)});
    for (const size_t index : indexes) connection.queue({"PTTL", names[index]});
  });
  if (!replies) return replies.error();
  std::vector<int64_t> ttls;
  for (size_t i = 1; i < replies->size(); ++i)
    ttls.push_back(parse_integer((*replies)[i].text).value_or(kNoTtl));
  return ttls;
}

}  // namespace atolldb::tools::migration
