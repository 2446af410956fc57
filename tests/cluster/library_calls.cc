// Uses the library's transactions, waits, subscriptions, feed and typed calls, and prints what is not as
// expected. library_calls_test.py starts the cluster.
//
//   library_calls PART TOPOLOGY_FILE [KEY_FILE]

#include <algorithm>
#include <functional>
#include <future>
#include <iostream>
#include <map>
#include <set>
#include <source_location>

#include "client/feed.h"
#include "client/session.h"
#include "client/subscription.h"
#include "client/transaction.h"

namespace atolldb::client {
namespace {

using namespace std::chrono_literals;
using Where = std::source_location;
using Words = std::vector<Bytes>;

int failures = 0;

void check(bool holds, const std::string& detail = {}, Where where = Where::current()) {
  if (holds) return;
  ++failures;
  std::cerr << "line " << where.line() << " fails " << detail << "\n";
}

template <typename T>
T done(const Reply<T>& reply, Where where = Where::current()) {
  check(reply.done(), reply.message, where);
  return reply.value;
}

template <typename T>
void rejects(const Reply<T>& reply, Errc code, const char* words, Where where = Where::current()) {
  check(reply.rejected() && reply.code == code && reply.message.contains(words), reply.message, where);
}

template <typename T>
T opened(Result<T> result) {
  if (result) return *std::move(result);
  std::cerr << result.error().message << "\n";
  std::_Exit(1);
}

void use_conditions_and_scripts(Client& client) {
  check(!done(client.run(calls::set_if_present("lock", "a"))));
  check(done(client.run(calls::set_if_absent("lock", "a", 1h))));
  check(!done(client.run(calls::set_if_absent("lock", "b"))));
  check(done(client.life("lock")).left > 59min);
  check(!done(client.run(calls::set_if_equal("lock", "b", "c"))));
  check(done(client.run(calls::set_if_equal("lock", "a", "c"))));
  check(!done(client.run(calls::del_if_equal("lock", "a"))));
  check(done(client.run(calls::del_if_equal("lock", "c"))));
  check(done(client.run(calls::hset_if_absent("lock", "f", "1"))));
  check(!done(client.run(calls::hset_if_absent("lock", "f", "2"))));
  rejects(client.run(calls::del_if_equal("lock", "c")), Errc::invalid, "WRONGTYPE");

  check(
      done(client.run(calls::eval("return redis.call('INCRBY', KEYS[1], ARGV[1])", {"n"}, {"2"}))).integer ==
      2);
  rejects(client.run(calls::eval("redis.call('INCR', KEYS[1]) error('boom')", {"n"})), Errc::invalid, "boom");
  const auto crossed = client.run(calls::eval("redis.call('INCR', 'n') redis.call('GET', 'm')", {"n"}));
  check(crossed.rejected() && crossed.message.contains("CROSSSLOT"), crossed.message);
  check(done(client.run(calls::eval("return 1", {}))).integer == 1);
  check(done(client.get("n")).value == "2");
  check(done(client.run(calls::eval("redis.call('INCR', KEYS[1]) return {err='late'}", {"n"}))).type ==
        RedisValue::Type::error);
}

template <typename T>
std::vector<T> scan_all(Client& client, const std::function<Call<ScanPage<T>>(BytesView)>& page_from) {
  std::vector<T> all;
  Bytes next;
  do {
    ScanPage<T> page = done(client.run(page_from(next)));
    all.append_range(page.items);
    next = page.next;
  } while (!next.empty());
  return all;
}

void use_scans_and_streams(Client& client) {
  constexpr size_t kMany = 1100;
  Words members;
  for (size_t i = 0; i < kMany; ++i) members.push_back(std::to_string(i));
  done(client.sadd("set", members));
  done(client.zadd("scores", {{"m", 1.5}}));
  check(scan_all<Bytes>(client, std::bind_front(calls::sscan, "set")).size() == kMany);
  check(scan_all<ScoredMember>(client, std::bind_front(calls::zscan, "scores")) ==
        std::vector<ScoredMember>{{"m", 1.5}});
  check(done(client.run(calls::hscan("lock"))).items == calls::Fields{{"f", "1"}});
  std::map<Bytes, std::string> types;
  for (const TypedKey& one : scan_all<TypedKey>(client, calls::scan)) types[one.key] += one.type;
  check(types ==
        std::map<Bytes, std::string>{{"lock", "map"}, {"n", "string"}, {"scores", "zset"}, {"set", "set"}});

  done(client.run(calls::xgroup_create("log", "g")));
  StreamEntries all;
  for (const char* value : {"1", "2", "3"})
    all.push_back({done(client.run(calls::xadd("log", {{"f", value}}, 2))), {{"f", value}}});
  all.erase(all.begin());
  check(done(client.run(calls::xlen("log"))) == 2);
  check(done(client.run(calls::xrange("log"))) == all);
  check(done(client.run(calls::xrevrange("log", "+", "-", 1))) == StreamEntries{all[1]});
  check(done(client.run(calls::xread("log", all[0].id, 0))) == StreamEntries{all[1]});
  check(done(client.run(calls::xreadgroup("log", "g", "ada", 0))) == all);
  check(done(client.run(calls::xack("log", "g", {all[0].id}))) == 1);
  const auto claimed = done(client.run(calls::xautoclaim("log", "g", "grace", 0ms)));
  check(claimed.items == StreamEntries{all[1]} && claimed.next.empty());
  check(done(client.run(calls::xdel("log", {all[0].id}))) == 1);
}

void use_transactions(Client& client) {
  Session session(client);
  Transaction both(session);
  const auto sum = both.add(calls::add("{t}a", 2));
  const auto length = both.add(calls::redis({"APPEND", "{t}b", "xyz"}));
  const auto wrong = both.add(calls::llen("{t}a"));
  check(!sum->done());
  check(done(both.commit()).failed_calls == 1);
  check(done(*sum) == 2 && done(*length).integer == 3);
  rejects(*wrong, Errc::wrong_type, "");

  check(done(both.read(calls::get("{t}b"))).value == "xyz");
  const auto lost = both.add(calls::add("{t}a", 1));
  done(client.set("{t}b", "changed"));
  rejects(both.commit(), Errc::busy, "watched key");
  rejects(*lost, Errc::busy, "watched key");

  both.add(calls::add("{t}a", 1));
  both.add(calls::set("other", "1"));
  rejects(both.commit(), Errc::invalid, "hash tag");
  both.add(calls::add("{t}a", 1));
  both.add(calls::smembers("{t}c"));
  rejects(both.commit(), Errc::invalid, "pages");
  both.add(calls::add("{t}a", 1));
  both.add(calls::eval("return redis.call('GET', 'other')", {"{t}a"}));
  check(both.commit().rejected());
  both.add(calls::add("{t}a", 1));
  both.add(calls::set("{t}b", Bytes((16U << 20) + 1, 'x')));
  rejects(both.commit(), Errc::too_large, "");
  check(done(client.get("{t}a")).value == "2");

  int runs = 0;
  done(both.run([&] {
    const Bytes old = both.read(calls::get("{t}a")).value.value.value_or("");
    if (++runs == 1) done(client.set("{t}a", "7"));
    both.add(calls::set("{t}a", old + "0"));
    return ok();
  }));
  check(runs == 2 && done(client.get("{t}a")).value == "70");

  // These replies come in portions, and the repeated reply of the Redis command is left out.
  const Bytes large(9U << 20, 'x');
  done(client.set("{t}large", large));
  const std::vector typed{both.add(calls::get("{t}large")), both.add(calls::get("{t}large"))};
  const std::vector untyped{both.add(calls::redis({"GET", "{t}large"})),
                            both.add(calls::redis({"GET", "{t}large"}))};
  done(both.commit());
  for (const size_t i : {0, 1}) check(done(*typed[i]).value == large && done(*untyped[i]).text == large);
  done(client.del("{t}large"));
}

uint64_t attempts_of(const Client& client) {
  uint64_t attempts = 0;
  for (const NodeStatistics& node : client.statistics()) attempts += node.attempts;
  return attempts;
}

// Calls `feed` once `wait` has sent its first tries and its wait.
template <typename Wait, typename Feed>
auto fed_while_waiting(Client& client, uint64_t requests, const Wait& wait, const Feed& feed) {
  const uint64_t before = attempts_of(client);
  auto waiting = std::async(std::launch::async, wait);
  while (attempts_of(client) < before + requests && waiting.wait_for(1ms) != std::future_status::ready)
    continue;
  done(feed());
  return done(waiting.get());
}

void use_waits(Client& client) {
  check(!done(client.blpop({"jobs"}, 20ms)));
  done(client.rpush("jobs", {"a", "b"}));
  check(done(client.brpop({"urgent", "jobs"}, 0ms)) == PoppedItem{"jobs", "b"});
  rejects(client.bzpopmin({"jobs"}, 1h), Errc::wrong_type, "");
  const auto forever = std::chrono::milliseconds::max();
  check(fed_while_waiting(
            client, 3,
            [&] {
              return client.blpop({"x", "y"}, forever);
            },
            [&] { return client.rpush("y", {"late"}); }) == PoppedItem{"y", "late"});
  check(fed_while_waiting(
            client, 2, [&] { return client.bzpopmax({"z"}, 1h); },
            [&] {
              return client.zadd("z", {{"low", 1}, {"high", 2}});
            }) == PoppedMember{"z", {"high", 2}});
  const auto append = [&] { return client.run(calls::xadd("log", {{"f", "4"}})); };
  check(fed_while_waiting(
            client, 2, [&] { return client.await_group_entries("log", "g", "ada", 0, 1h); }, append)
            .size() == 1);
  auto reading = std::async(std::launch::async, [&] { return client.await_entries("log", "$", 1, 1h); });
  while (reading.wait_for(20ms) != std::future_status::ready) done(append());
  check(done(reading.get()).size() == 1);
}

Delivery next_message(Subscription& news, Where where = Where::current()) {
  Delivery next;
  do next = done(news.next(60s), where);
  while (next.kind == Delivery::Kind::gap);  // The nodes of a new cluster may still be connecting.
  check(next.kind == Delivery::Kind::message, {}, where);
  return next;
}

void use_subscriptions(Client& client) {
  Subscription news = opened(Subscription::open(client, {.channels = {"news"}, .patterns = {"sport:*"}}));
  check(done(client.run(calls::publish("news", "first"))) == 1);
  check(next_message(news).payload == "first");
  check(done(client.run(calls::publish("sport:golf", Bytes(1U << 20, '\n')))) == 1);
  const Delivery golf = next_message(news);
  check(golf.channel == "sport:golf" && golf.pattern == "sport:*" && golf.payload == Bytes(1U << 20, '\n'));
  // The node ends a subscription that is not read.
  for (int i = 0; i < 64 && done(client.run(calls::publish("news", Bytes(1U << 20, 'x')))) > 0; ++i) continue;
  Delivery next;
  do next = done(news.next(60s));
  while (next.kind != Delivery::Kind::none && !next.reason.contains("too slowly"));
  check(next.kind == Delivery::Kind::gap);
  done(client.run(calls::publish("news", "again")));
  check(next_message(news).payload == "again");
  const auto refused = Subscription::open(client, {.channels = {Bytes(2000, 'x')}});
  check(!refused && refused.error().code == Errc::too_large);
  news = opened(Subscription::open(client, {.channels = {"other"}}));
  for (int i = 0; done(client.run(calls::publish("news", "nobody"))) > 0; ++i)
    if (i == 1000) return check(false);
}

std::map<Bytes, FeedChange> read_changes(Feed& feed, size_t keys) {
  std::map<Bytes, FeedChange> changes;
  while (changes.size() < keys) {
    const std::optional<FeedPage> page = done(feed.next(60s));
    if (!page) return check(false), changes;
    for (const FeedChange& change : page->changes) changes[change.key] = change;
  }
  return changes;
}

void use_feed(Client& client) {
  FeedOptions options{.prefix = "f:", .interval = 20ms};
  done(client.hset("f:hash", {{"a", "1"}, {"b", "2"}}));
  const Bytes id = done(client.run(calls::xadd("f:stream", {{"k", "v"}})));
  Feed feed = opened(Feed::open(client, options));
  auto first = read_changes(feed, 2);
  const FeedChange &hash = first["f:hash"], &stream = first["f:stream"];
  check(hash.kind == FeedChange::Kind::put && hash.type == FeedChange::Type::hash && hash.database == 2);
  check(stream.items.size() == 1 && stream.items[0].name == id &&
        stream.items[0].fields == calls::Fields{{"k", "v"}});
  const auto field = std::ranges::find(hash.items, "a", &FeedItem::name);
  if (field == hash.items.end() || field->value != "1") return check(false);

  options.from_now = true;
  const Bytes position = opened(Feed::open(client, options)).position();
  done(client.hdel("f:hash", {"a"}));
  done(client.set_for(1h, "f:text", "hello"));
  feed = opened(Feed::open(client, options, position));
  auto later = read_changes(feed, 2);
  check(later["f:hash"].kind == FeedChange::Kind::update && later["f:hash"].removed == Words{field->id});
  check(later["f:text"].value == "hello" && later["f:text"].expires_ms > 0 && later.size() == 2);
  check(!Feed::open(client, {.prefix = "other"}, position) && !Feed::open(client, options, position + "x"));
}

// The nodes decline the large value, and the key of another type. A long key is never shared.
void use_shared_reads(Client& client, bool are_nodes_older = false) {
  calls::Fields values{{Bytes(1000, 'k'), "of a long key"}, {"large", Bytes(5000, 'x')}};
  for (int i = 0; i < 2100; ++i) values.emplace_back("shared:" + std::to_string(i), std::to_string(i));
  for (const auto& reply : client.mset(values)) done(reply);
  Words keys{"set", "absent"};
  for (const auto& [key, value] : values) keys.push_back(key);
  const uint64_t before = attempts_of(client);
  const auto replies = client.mget(keys);
  check((attempts_of(client) - before < keys.size()) != are_nodes_older, "of the number of requests");
  rejects(replies[0], Errc::wrong_type, "");
  check(!done(replies[1]).value);
  for (size_t i = 0; i < values.size(); ++i) check(done(replies[i + 2]).value == values[i].second);
}

// Two regions have written the key `both` concurrently.
void count_siblings(Client& client) {
  const auto replies = client.mget({"one", "both", "absent", "one"});
  check(done(replies[0]).hidden == 0 && done(replies[1]).hidden == 1 && done(replies[3]).value == "1");
}

void use_all(Client& client) {
  use_conditions_and_scripts(client);
  use_scans_and_streams(client);
  use_transactions(client);
  use_waits(client);
  use_subscriptions(client);
  use_feed(client);
  use_shared_reads(client);
  for (const NodeStatistics& node : client.statistics())
    check(node.attempts > 0 && node.latency_p50 > 0ns && node.latency_p50 <= node.latency_max, node.name);
}

// The user may write `own:*`, and read `seen:*`.
void use_rights(Client& client) {
  check(!done(client.blpop({"own:jobs"}, 20ms)));
  check(done(client.await_entries("seen:log", "$", 1, 20ms)).empty());
  region::Request wait{
      .op = region::Op::await_items, .key = Key("own:jobs"), .value = Bytes(17, '\0'), .args = {"seen:jobs"}};
  const region::Response waited = client.call(std::move(wait));
  check(waited.outcome == region::Outcome::rejected && waited.code == Errc::forbidden, waited.message);
  Subscription news = opened(Subscription::open(client, {.channels = {"own:news"}}));
  done(client.run(calls::publish("own:news", "hello")));
  check(next_message(news).payload == "hello");
  const auto secret = Subscription::open(client, {.channels = {"own:news"}, .patterns = {"*"}});
  check(!secret && secret.error().code == Errc::forbidden);
  Transaction sneaky(client);
  sneaky.add(calls::set("own:{t}", "1"));
  sneaky.add(calls::redis({"GET", "secret:{t}"}));
  rejects(sneaky.commit(), Errc::forbidden, "");
  const uint64_t before = attempts_of(client);
  for (const auto& reply : client.mget(Words(100, "seen:absent"))) check(!done(reply).value);
  check(attempts_of(client) - before < 100, "no read was shared");
  const auto values = client.mget({"own:{t}", "secret", "own:a", "seen:a"});
  check(!done(values[0]).value);
  rejects(values[1], Errc::forbidden, "");
}

void use_older_nodes(Client& client) {
  use_conditions_and_scripts(client);
  use_scans_and_streams(client);
  use_shared_reads(client, true);
  Transaction one(client);
  done(one.watch("n"));
  const auto sum = one.add(calls::add("n", 1));
  done(one.commit());
  check(done(*sum) == 4);
  rejects(client.blpop({"jobs"}, 1h), Errc::version, "older than version 0.8");
  const auto news = Subscription::open(client, {.channels = {"news"}});
  check(!news && news.error().code == Errc::version);
}

// Prints the next gap, which the test causes.
void await_gap(Client& client) {
  Subscription news = opened(Subscription::open(client, {.channels = {"news"}}));
  while (done(news.next(200ms)).kind == Delivery::Kind::gap) continue;
  std::cout << "subscribed\n" << std::flush;
  std::cout << done(news.next(60s)).reason << "\n";
}

}  // namespace
}  // namespace atolldb::client

int main(int argc, char** argv) {
  using namespace atolldb::client;
  const std::map<std::string, void (*)(Client&)> parts{{"all", use_all},
                                                       {"rights", use_rights},
                                                       {"older", use_older_nodes},
                                                       {"gap", await_gap},
                                                       {"siblings", count_siblings}};
  if (argc < 3 || !parts.contains(argv[1])) return 2;
  // A whole database would be one group, so the test's topology has none.
  const Options options{
      .region = "eu", .database = 2, .deadline_ms = 60'000, .key_file = argc > 3 ? argv[3] : ""};
  parts.at(argv[1])(*opened(Client::open(std::string(argv[2]), options)));
  return failures == 0 ? 0 : 1;
}
