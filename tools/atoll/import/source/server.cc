#include "tools/atoll/import/source/server.h"

#include <thread>
#include <utility>

#include "tools/atoll/base/clock.h"

namespace atolldb::tools::migration {
namespace {

constexpr uint64_t kClockSkewMsMax = 2'000;
constexpr std::chrono::milliseconds kReconnectPause(200);

Keyspace keyspace_of(const Info& info) {
  Keyspace keyspace;
  for (const auto& [name, keys] : info.numbers("db"))
    if (const auto database = parse_integer(name)) keyspace[static_cast<uint64_t>(*database)] = keys;
  return keyspace;
}

uint64_t keys_in(const Keyspace& keyspace) {
  uint64_t keys = 0;
  for (const auto& database : keyspace) keys += database.second;
  return keys;
}

}  // namespace

Status Server::connect() {
  connection_.reset();
  auto connection = Connection::open(address_);
  if (!connection) return connection.error();
  const uint64_t asked_ms = wall_now_ms();
  const auto reply = connection->call({"INFO"});
  if (!reply) return reply.error();
  Info fresh(reply->text);
  if (fresh.number("loading") != 0)
    return {Errc::unavailable, address_.text() + " is still loading its data"};
  const uint64_t keys = keys_in(keyspace_of(fresh));
  if (fresh.text("run_id") != info_.text("run_id") && 2 * keys < keys_)
    return {Errc::refused, address_.text() + " has restarted with " + std::to_string(keys) + " of its " +
                               std::to_string(keys_) +
                               " keys. The import stops, so that Atoll keeps the keys that Redis has lost"};
  const uint64_t clock_ms = fresh.number("server_time_usec") / 1000;
  has_exact_times_ = fresh.number("redis_version") >= 7 && clock_ms + kClockSkewMsMax >= asked_ms &&
                     clock_ms <= wall_now_ms() + kClockSkewMsMax;
  keys_ = keys;
  info_ = std::move(fresh);
  connection_.emplace(std::move(*connection));
  return ok();
}

Result<std::vector<Reply>> Server::ask_once(const std::function<void(Connection&)>& queue) {
  if (!connection_) {
    const std::string run_id = info_.text("run_id");
    if (Status connected = connect(); !connected) return connected.error();
    if (info_.text("run_id") != run_id) return {Errc::refused, address_.text() + " has restarted"};
  }
  queue(*connection_);
  auto replies = connection_->run();
  if (!replies) connection_.reset();
  return replies;
}

Result<std::vector<Reply>> Server::ask(const std::function<void(Connection&)>& queue) {
  for (Instant gives_up = Instant::never();; std::this_thread::sleep_for(kReconnectPause)) {
    auto replies = ask_once(queue);
    if (replies || replies.error().code != Errc::unavailable) return replies;
    gives_up = std::min(gives_up, monotonic_now() + retry_limit_);
    if (monotonic_now() >= gives_up) return replies;
  }
}

Result<Info> Server::ask_info(BytesView section) {
  const auto replies = ask([section](Connection& connection) { connection.queue({"INFO", section}); });
  if (!replies) return replies.error();
  return Info(replies->back().text);
}

// A server that is loading its data answers INFO with the keys that it has so far, but it refuses SCAN.
Result<Keyspace> Server::ask_keyspace() {
  const auto replies = ask([](Connection& connection) {
    connection.queue({"SCAN", "0", "COUNT", "1"});
    connection.queue({"INFO", "keyspace"});
  });
  if (!replies) return replies.error();
  Keyspace keyspace = keyspace_of(Info(replies->back().text));
  keys_ = keys_in(keyspace);
  return keyspace;
}

}  // namespace atolldb::tools::migration
