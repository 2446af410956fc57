#include "tools/atoll/transfer/redis/listener.h"

#include <utility>

#include "tools/atoll/base/clock.h"

namespace atolldb::tools::migration {
namespace {

constexpr Duration kCheckEvery = Duration::millis(100);

}  // namespace

Result<std::unique_ptr<Listener>> Listener::start(const Server& server, Names prefixes, Backlog& backlog,
                                                  size_t number) {
  auto connection = Connection::open(server.address());
  if (!connection) return connection.error();
  auto listener =
      std::make_unique<Listener>(std::move(*connection), server.address().text(), backlog, number);
  Status status = listener->subscribe(server, prefixes);
  if (status) status = listener->check_server();
  if (!status) return status.error();
  listener->thread_ = std::thread(&Listener::run, listener.get());
  return listener;
}

Listener::~Listener() {
  connection_.shut_down();
  if (thread_.joinable()) thread_.join();
}

Status Listener::subscribe(const Server& server, Names prefixes) {
  connection_.on_push([this](Reply&& notice) { take_notice(std::move(notice)); });
  connection_.queue({"HELLO", "3"});
  std::vector<BytesView> tracking{"CLIENT", "TRACKING", "ON", "BCAST"};
  for (const Bytes& prefix : prefixes) {
    tracking.emplace_back("PREFIX");
    tracking.emplace_back(prefix);
  }
  connection_.queue_words(tracking);
  connection_.queue({"INFO", "server"});
  const auto replies = connection_.run();
  if (!replies && replies.error().code == Errc::refused)
    return {Errc::refused,
            replies.error().message +
                "\n--follow needs HELLO and CLIENT TRACKING, which Redis has from version 6 on. "
                "Without them, stop the writers, and import without --follow."};
  if (!replies) return replies.error();
  if (Info(replies->back().text).text("run_id") == server.run_id()) return ok();
  return {Errc::unavailable, "two connections to " + peer_ + " have reached different servers"};
}

// A notice without names means that a database was emptied.
void Listener::take_notice(Reply&& notice) {
  if (notice.items.size() != 2 || notice.items[0].text != "invalidate") return;
  if (notice.items[1].is_null())
    backlog_.fail({Errc::unavailable, peer_ + " has flushed or reloaded a database"});
  for (Reply& name : notice.items[1].items) backlog_.add(std::move(name.text));
}

// A server sends notices at the end of an iteration of its event loop, possibly after the reply to a command
// of that iteration. After two round trips, all notices of earlier iterations have arrived.
Status Listener::check_server() {
  const Instant began = monotonic_now();
  const auto replication = connection_.call({"INFO", "replication"});
  if (!replication) return replication.error();
  if (Info(replication->text).text("master_link_status") == "down")
    return {Errc::unavailable, peer_ + " is a replica that has lost its primary, so it may lack writes"};
  const auto statistics = connection_.call({"INFO", "commandstats"});
  if (!statistics) return statistics.error();
  // SWAPDB changes keys without a notice.
  const uint64_t swaps = Info(statistics->text).number("cmdstat_swapdb");
  if (std::exchange(swaps_, swaps).value_or(swaps) != swaps)
    return {Errc::unavailable, peer_ + " has run SWAPDB"};
  backlog_.note_heard(number_, began);
  return ok();
}

void Listener::run() {
  Status status = ok();
  while (status) {
    status = connection_.listen(kCheckEvery);
    if (status) status = check_server();
  }
  backlog_.fail(status.error());
}

}  // namespace atolldb::tools::migration
