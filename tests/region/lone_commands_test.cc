// Commands outside MULTI that are atomic because they run as transactions (G7, rule 24).

#include <algorithm>

#include "region/request/arguments.h"
#include "tests/region/transaction_world.h"

namespace atolldb::testing {
namespace {

// `words` and then so many items. `pattern` has the words of one item, in which "#" stands for its number.
Words with_items(Words words, size_t count, const Words& pattern = {"#"}) {
  for (size_t item = 0; item < count; ++item)
    for (const Bytes& word : pattern) words.push_back(word == "#" ? std::to_string(item) : word);
  return words;
}

region::Request request_on_k(region::Op op, Words args = {}) {
  region::Request request;
  request.op = op;
  request.key = "k";
  request.args = std::move(args);
  return request;
}

size_t count_in(BytesView text, BytesView part) {
  size_t count = 0;
  for (size_t at = text.find(part); at != BytesView::npos; at = text.find(part, at + 1)) ++count;
  return count;
}

bool reads_other_source(const region::Request& request) {
  return request.key != "k" && region::stays_open(request) && !request.value.empty();
}

Bytes integer_reply(size_t number) { return ":" + std::to_string(number) + "\r\n"; }

// Gives "k" a TTL that the first region extends. The second region is cut off, and sees the key expire.
void let_expire_in_second_region(TransactionWorld& world, RedisClient& first) {
  world.ask(first, {"EXPIRE", "k", "5"});
  REQUIRE(world.run_until([&] { return world.converged(); }));
  world.cut_regions(RegionId{0}, RegionId{1});
  REQUIRE(world.ask(first, {"EXPIRE", "k", "1000"}) == ":1\r\n");
  world.run_for(Duration::seconds(6));
}

}  // namespace

TEST_CASE("lone commands: a large hash is rewritten between all requests, a read shows one state",
          "[region]") {
  const Words read =
      GENERATE(Words{"HGETALL", "k"}, Words{"HVALS", "k"}, Words{"HRANDFIELD", "k", "1100", "WITHVALUES"});
  TransactionWorld world;
  RedisClient& client = world.connect(world.other);
  size_t version = 0;
  client.on_request = [&](const region::Request&) {
    const Words fields = with_items({}, 1100, {"#", "v" + std::to_string(++version)});
    world.call(world.coordinator, request_on_k(region::Op::hset, fields));
  };
  const Bytes reply = world.ask(client, read);
  CHECK(count_in(reply, "\nv" + std::to_string(version) + "\r") == 1100);
}

TEST_CASE("lone commands: a large set is replaced between all requests, a read shows one state", "[region]") {
  const Words read = GENERATE(Words{"SMEMBERS", "k"}, Words{"SINTER", "k", "k"}, Words{"ZUNION", "1", "k"});
  TransactionWorld world;
  RedisClient& client = world.connect(world.other);
  Bytes prefix;
  client.on_request = [&](const region::Request&) {
    prefix += 'm';
    Words members = with_items({}, 1100);
    for (Bytes& member : members) member.insert(0, prefix + ':');
    world.call(world.coordinator, request_on_k(region::Op::sreplace, members));
  };
  const Bytes reply = world.ask(client, read);
  CHECK(reply.starts_with("*1100\r\n"));
  CHECK(count_in(reply, "\n" + prefix + ":") == 1100);
}

TEST_CASE("lone commands: a list of several pages is rotated, LRANGE has each item once", "[region]") {
  TransactionWorld world(WorldOptions{.regions = 1, .partitions = 1, .memtable_bytes = 64U << 20});
  RedisClient& client = world.connect(world.coordinator);
  for (const char letter : {'a', 'b', 'c'}) world.ask(client, {"RPUSH", "k", Bytes(5U << 20, letter)});
  client.on_request = [&](const region::Request&) {
    region::Request rotation = request_on_k(region::Op::lmove);
    region::arg::ToRight::set(rotation, true);
    world.call(world.coordinator, rotation);
  };
  const Bytes reply = world.ask(client, {"LRANGE", "k", "0", "-1"});
  for (const char* item : {"\na", "\nb", "\nc"}) CHECK(count_in(reply, item) == 1);
}

TEST_CASE("lone commands: more members than one request takes, no client sees a part", "[region]") {
  constexpr size_t kItems = 4200;
  struct Case {
    Words add, remove;
    region::Op count;
  };
  const Case one = GENERATE_COPY(
      Case{with_items({"SADD", "k"}, kItems), with_items({"SREM", "k"}, kItems), region::Op::scard},
      Case{with_items({"HSET", "k"}, kItems, {"#", "v"}), with_items({"HDEL", "k"}, kItems),
           region::Op::hlen},
      Case{with_items({"ZADD", "k"}, kItems, {"#", "#"}),
           {"ZREMRANGEBYSCORE", "k", "0", "inf"},
           region::Op::zcard});
  TransactionWorld world(WorldOptions{.regions = 1, .nodes = 2, .n = 1, .r = 1, .w = 1, .partitions = 1});
  RedisClient& client = world.connect(world.other);
  for (const Words& words : {one.add, one.remove}) {
    client.send(words);
    while (!client.pump()) {
      REQUIRE(world.call(world.coordinator, request_on_k(one.count)).number % kItems == 0);
      REQUIRE(world.now() < Instant{0} + Duration::seconds(60));
      world.run_for(Duration::millis(1));
    }
    CHECK(client.take_reply() == integer_reply(kItems));
  }
}

TEST_CASE("lone commands: members are added during a STORE onto a source, none is lost", "[region]") {
  const Words store =
      GENERATE(Words{"SUNIONSTORE", "k", "k"}, Words{"SDIFFSTORE", "k", "k", "other"},
               Words{"ZUNIONSTORE", "k", "1", "k", "WEIGHTS", "0.5"},
               Words{"ZUNIONSTORE", "k", "2", "other", "k"}, Words{"ZRANGESTORE", "k", "k", "0", "-1"});
  const bool is_sorted = store[0][0] == 'Z';
  constexpr size_t kBefore = 1100;
  TransactionWorld world(WorldOptions{.regions = 1, .nodes = 2, .n = 1, .r = 1, .w = 1, .partitions = 1});
  RedisClient& client = world.connect(world.other);
  world.ask(client,
            is_sorted ? with_items({"ZADD", "k"}, kBefore, {"1", "#"}) : with_items({"SADD", "k"}, kBefore));
  world.ask(client, {"EXPIRE", "k", "1000"});
  size_t added = 0;
  client.on_request = [&](const region::Request&) {
    const Bytes member = "new" + std::to_string(++added);
    world.send(world.coordinator, is_sorted ? request_on_k(region::Op::zadd, {member, "1"})
                                            : request_on_k(region::Op::sadd, {member}));
    world.run_for(Duration::millis(10));
  };
  CHECK(world.ask(client, store).starts_with(":110"));
  client.on_request = [](const region::Request&) {};
  world.run_for(Duration::millis(100));
  CHECK(world.ask(client, {is_sorted ? "ZCARD" : "SCARD", "k"}) == integer_reply(kBefore + added));
  CHECK(world.ask(client, {"TTL", "k"}) == ":-1\r\n");
}

TEST_CASE("lone commands: a STORE onto a source finds an outdated expiry, the extended members stay",
          "[region][G4]") {
  struct Case {
    Commands commands;
    size_t stored;      // The second region has so many members in the end.
    size_t shared = 0;  // So many of those are also among the extended members.
  };
  const Words unite{"SUNIONSTORE", "k", "k", "other"}, sum{"ZUNIONSTORE", "k", "2", "k", "other"};
  const Case one = GENERATE_COPY(
      Case{{unite}, 2}, Case{{unite, {"EXPIRE", "k", "500"}, unite}, 2},
      Case{{{"SADD", "k", "a", "dropped"}, {"SINTERSTORE", "k", "k", "other"}}, 1},
      Case{{unite, {"SDIFFSTORE", "k", "k", "other"}}, 0}, Case{{sum}, 2},
      Case{{{"ZADD", "k", "NX", "9", "x"}, {"ZRANGESTORE", "k", "k", "1", "1"}, {"ZADD", "k", "9", "x"}},
           1,
           1},
      Case{{{"SADD", "k", "dropped"}, {"ZINTERSTORE", "k", "2", "k", "other"}}, 0},
      Case{{sum, {"EXPIRE", "k", "500"}, sum, {"ZRANGESTORE", "k", "k", "0", "0"}}, 1});
  const bool is_sorted = one.commands.back()[0][0] == 'Z', in_transaction = GENERATE(false, true);
  const Words count{is_sorted ? "ZCARD" : "SCARD", "k"};
  TransactionWorld world(WorldOptions{.regions = 2, .nodes = 1, .n = 1, .r = 1, .w = 1, .partitions = 1});
  RedisClient &first = world.connect(world.node(0, 0)), &second = world.connect(world.node(1, 0));
  world.ask(first, is_sorted ? Words{"ZADD", "k", "1", "x", "2", "y"} : Words{"SADD", "k", "x", "y"});
  world.ask(first, {"SADD", "other", "a", "b"});
  let_expire_in_second_region(world, first);
  if (in_transaction)
    world.exec(second, one.commands);
  else
    for (const Words& words : one.commands) world.ask(second, words);
  CHECK(world.ask(second, count) == integer_reply(one.stored));
  CHECK(world.ask(second, {"TTL", "k"}) == (one.stored == 0 ? ":-2\r\n" : ":-1\r\n"));
  world.heal();
  REQUIRE(world.run_until([&] { return world.converged(); }));
  for (RedisClient* client : {&first, &second})
    CHECK(world.ask(*client, count) == integer_reply(2 + one.stored - one.shared));
}

TEST_CASE("lone commands: a STORE onto a source finds an outdated expiry, the extended scores stay",
          "[region][G4]") {
  constexpr size_t kMembers = 1100;  // These are more than one portion of a draft.
  const int stores = GENERATE(1, 2);
  TransactionWorld world(WorldOptions{.regions = 2, .nodes = 1, .n = 1, .r = 1, .w = 1, .partitions = 1});
  RedisClient &first = world.connect(world.node(0, 0)), &second = world.connect(world.node(1, 0));
  world.ask(first, with_items({"ZADD", "other"}, kMembers, {"1", "#"}));
  for (const char* member : {"0", "999"}) world.ask(first, {"ZINCRBY", "k", "50", member});
  world.ask(first, {"ZADD", "k", "50", "1"});
  let_expire_in_second_region(world, first);
  for (int i = 0; i < stores; ++i)
    world.ask(second, {"ZUNIONSTORE", "k", "2", "k", "other", "AGGREGATE", "MAX"});
  CHECK(world.ask(second, {"ZCOUNT", "k", "1", "1"}) == integer_reply(kMembers));
  world.heal();
  REQUIRE(world.run_until([&] { return world.converged(); }));
  for (RedisClient* client : {&first, &second}) {
    CHECK(world.ask(*client, {"ZCARD", "k"}) == integer_reply(kMembers));
    CHECK(world.ask(*client, {"ZCOUNT", "k", "50", "51"}) == ":2\r\n");
  }
}

TEST_CASE("lone commands: the other sources take longer than a hold, the STORE needs one attempt",
          "[region]") {
  TransactionWorld world;
  RedisClient& client = world.connect(world.other);
  world.ask(client, {"SADD", "k", "first"});
  size_t updates = 0, added = 0;
  client.on_request = [&](const region::Request& request) {
    if (request.op == region::Op::transaction && !region::stays_open(request)) ++updates;
    if (!reads_other_source(request)) return;
    client.tick();
    client.pump();
    world.send(world.coordinator, request_on_k(region::Op::sadd, {std::to_string(++added)}));
    world.run_for(Duration::millis(400));
  };
  CHECK(world.ask(client, with_items({"SUNIONSTORE", "k", "k"}, 8)) == ":1\r\n");
  CHECK(updates == 1);
  world.run_for(Duration::millis(100));
  CHECK(world.call(world.other, request_on_k(region::Op::scard)).number == 9);
}

TEST_CASE("lone commands: the hold of a STORE ends and its key changes, the STORE runs again", "[region]") {
  TransactionWorld world;
  RedisClient& client = world.connect(world.other);
  world.ask(client, {"SADD", "k", "first"});
  bool has_changed = false;
  client.on_request = [&](const region::Request& request) {
    if (request.op == region::Op::transaction && !region::stays_open(request) &&
        !std::exchange(has_changed, true))
      world.call(world.coordinator, request_on_k(region::Op::sadd, {"second"}));
  };
  CHECK(world.ask(client, {"SUNIONSTORE", "k", "k", "other"}) == ":2\r\n");
  CHECK(client.node().statistics->errors_total() == 0);
}

TEST_CASE("lone commands: a large read takes many turns, writes of its key pass it and are not shown",
          "[region]") {
  constexpr size_t kItems = 12'000;
  struct Case {
    Words fill, read;
    Commands writes;
  };
  const Case one = GENERATE_COPY(
      Case{with_items({"HSET", "k"}, kItems, {"#", "old"}),
           {"HGETALL", "k"},
           {with_items({"HSET", "k"}, 50, {"#", "new"}), with_items({"HDEL", "k"}, 25)}},
      Case{with_items({"SADD", "k"}, kItems), {"SMEMBERS", "k"}, {{"SPOP", "k", "50"}, {"SET", "k", "v"}}},
      Case{with_items({"ZADD", "k"}, 300, {"#", "#"}),
           with_items({"ZUNION", "30"}, 30, {"k"}),  // It reads the index in each turn.
           {{"ZPOPMAX", "k", "50"}, {"ZINCRBY", "k", "1e6", "7"}}});
  INFO(one.read.front());
  WorldOptions options{
      .regions = 1, .nodes = 2, .n = 1, .r = 1, .w = 1, .partitions = 1, .local_delay_us = 10};
  options.clears.at_once_max = 1;
  TransactionWorld world(options);
  world.set_sync_time(Duration::micros(10));
  RedisClient &reader = world.connect(world.other), &writer = world.connect(world.coordinator);
  world.ask(writer, one.fill);
  const Bytes before = world.ask(reader, one.read);
  bool has_restarted = false;
  reader.on_request = [&](const region::Request& request) {
    has_restarted |= region::is_transaction(request.op);
  };
  reader.send(one.read);
  const auto step_until = [&](const std::function<bool()>& is_done) {
    for (int steps = 0; !is_done(); ++steps) {
      REQUIRE(steps < 100'000);
      world.run_for(Duration::micros(20));
    }
  };
  step_until([&] { return reader.pump() || has_restarted; });
  world.run_for(Duration::micros(2500));  // The read opens its snapshot in its second turn.
  for (const Words& write : one.writes) {
    writer.send(write);
    step_until([&] { return writer.pump(); });
  }
  CHECK_FALSE(reader.pump());
  CHECK((world.reply(reader) == before));
  CHECK((world.ask(reader, one.read) != before));
}

TEST_CASE("lone commands: large reads queue up during a split transaction, none shows a part of it",
          "[region]") {
  TransactionWorld world(
      WorldOptions{.regions = 1, .nodes = 2, .n = 1, .r = 1, .w = 1, .partitions = 1, .local_delay_us = 10});
  world.set_sync_time(Duration::micros(10));
  RedisClient& writer = world.connect(world.other);
  world.ask(writer, with_items({"SADD", "k"}, 12'000));
  std::vector<RedisClient*> readers;
  size_t restarts = 0;
  for (size_t i = 0; i < 4; ++i) {
    readers.push_back(&world.connect(world.other));
    readers.back()->on_request = [&](const region::Request& r) { restarts += region::is_transaction(r.op); };
    readers.back()->send({"SMEMBERS", "k"});
  }
  for (int steps = 0; restarts < readers.size(); ++steps) {
    REQUIRE(steps < 100'000);
    world.run_for(Duration::micros(20));
    for (RedisClient* reader : readers) reader->pump();
  }
  CHECK(world.call(world.other, part_of_split({"SADD", "k", "passing"}, true)).values == Words{":1\r\n"});
  world.run_for(Duration::millis(200));
  CHECK(world.call(world.other, part_of_split({"SREM", "k", "passing"}, false)).values == Words{":1\r\n"});
  for (RedisClient* reader : readers) CHECK(world.reply(*reader).substr(0, 8) == "*12000\r\n");
}

TEST_CASE("lone commands: a forwarded command loses its reply or its coordinator, it ends within seconds",
          "[region]") {
  const BytesView fault = GENERATE("lost reply", "killed", "paused", "cut off", "mute");
  const Words command = fault == "lost reply" ? Words{"GETSET", "k", "v"} : with_items({"SADD", "k"}, 4200);
  TransactionWorld world;
  RedisClient& client = world.connect(world.other);
  world.ask(client, {"SET", "k", "the old value"});
  if (fault == "lost reply")
    world.loses = [](NodeNumber, NodeNumber, BytesView frame) {
      return frame.find("the old value") != BytesView::npos;
    };
  if (fault == "killed") world.kill(world.coordinator);
  if (fault == "paused") world.pause(world.coordinator);
  if (fault == "cut off") world.cut(world.coordinator, world.other);
  if (fault == "mute") world.cut_one_way(world.coordinator, world.other);
  const Instant begun = world.now();
  CHECK(world.ask(client, command).starts_with('-'));
  CHECK(world.now() - begun < Duration::seconds(7));
}

TEST_CASE("deletions: the request names a type, it leaves a key of another type", "[region]") {
  TransactionWorld world;
  region::Request deletion = request_on_k(region::Op::del);
  region::arg::OnlyTypeOf::set(deletion, region::Op::scard);
  world.set(world.other, "k", "v");
  CHECK(world.call(world.other, deletion).code == Errc::wrong_type);
  world.call(world.other, request_on_k(region::Op::sreplace, {"m"}));
  CHECK(world.call(world.other, deletion).number == 1);
}

TEST_CASE("lone commands: a transaction outlasts the usual timeout, only Redis clients keep waiting",
          "[region]") {
  WorldOptions options{.regions = 1, .nodes = 2, .n = 1, .r = 1, .w = 1, .partitions = 1};
  options.clears.at_once_max = 1;
  TransactionWorld world(options);
  RedisClient& large = world.connect(world.coordinator);
  RedisClient& small = world.connect(GENERATE(false, true) ? world.other : world.coordinator);
  constexpr size_t kCommands = 16'000;
  large.send_transaction(Commands(kCommands, {"SADD", "k", "m"}));
  large.pump();
  world.run_for(Duration::millis(100));
  const Instant begun = world.now();
  const uint64_t with_timeout = world.send(world.other, request_on_k(region::Op::sadd, {"late"}));
  small.send({"SADD", "k", "x"});
  small.send({"SREM", "k", "x"});
  CHECK(world.reply(small) == ":1\r\n:1\r\n");
  CHECK(world.now() - begun > Duration::seconds(6));
  CHECK(world.response(with_timeout).value_or(region::Response()).outcome == region::Outcome::rejected);
  CHECK(world.ask(small, {"SMEMBERS", "k"}) == "*1\r\n$1\r\nm\r\n");
}

TEST_CASE("lone commands: a STORE holds its key for more than a minute, a write gives up", "[region]") {
  TransactionWorld world;
  RedisClient &store = world.connect(world.other), &small = world.connect(world.other);
  std::optional<Instant> sent, answered;
  store.on_request = [&](const region::Request& request) {
    if (!reads_other_source(request) || answered) return;
    store.tick();
    store.pump();
    if (!sent) small.send({"SADD", "k", "x"});
    sent = sent.value_or(world.now());
    if (world.run_until([&] { return small.pump(); }, Duration::seconds(1))) answered = world.now();
  };
  CHECK(world.ask(store, with_items({"SUNIONSTORE", "k", "k"}, 64)) == ":0\r\n");
  CHECK(small.take_reply().starts_with("-TIMEOUT "));
  const Duration waited = answered.value_or(Instant{0}) - sent.value_or(Instant{0});
  CHECK(waited > Duration::seconds(59));
  CHECK(waited < Duration::seconds(61));
}

TEST_CASE("lone commands: STOREs queue for longer than a timeout, all succeed and other writes pass them",
          "[region]") {
  constexpr size_t kWorkers = 120;
  TransactionWorld world(2);
  RedisClient& client = world.connect(world.other);
  world.ask(client, {"SADD", "source", "m"});
  world.set_sync_time(Duration::millis(60));
  const Instant begun = world.now();
  for (size_t i = 0; i < kWorkers; ++i) world.connect(world.other).send({"SUNIONSTORE", "k", "k", "source"});
  CHECK(world.reply(world.clients[2]) == ":1\r\n");
  CHECK(world.ask(client, {"SADD", "k", "near"}) == ":1\r\n");
  CHECK(world.ask(world.connect(world.node(1, 0)), {"SADD", "k", "far"}) == ":1\r\n");
  while (world.ask(client, {"SISMEMBER", "k", "far"}) != ":1\r\n")
    REQUIRE(world.now() - begun < Duration::seconds(60));
  CHECK(world.now() - begun < Duration::seconds(3));
  for (size_t i = 1; i <= kWorkers; ++i)
    if (i != 2) CHECK(world.reply(world.clients[i]).starts_with(':'));
  CHECK(world.now() - begun > Duration::seconds(6));
}

TEST_CASE("lone commands: in a pipeline, they keep their place, their database and the watches", "[region]") {
  TransactionWorld world;
  RedisClient& client = world.connect(world.other);
  world.ask(client, {"WATCH", "watched"});
  for (const Words& words : Commands{{"SELECT", "3"},
                                     with_items({"SADD", "k"}, 1100),
                                     {"SINTERCARD", "1", "k"},
                                     {"SMOVE", "k", "to", "7"},
                                     {"SUNIONSTORE", "to", "to", "to"},
                                     {"SCARD", "k"},
                                     {"SET", "s", "v"},
                                     {"SMOVE", "k", "s", "8"},
                                     {"SDIFFSTORE", "s", "s"},
                                     {"SELECT", "0"},
                                     {"EXISTS", "k", "to"}})
    client.send(words);
  const Bytes wrong_type = "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n";
  CHECK(world.reply(client) ==
        "+OK\r\n:1100\r\n:1100\r\n:1\r\n:1\r\n:1099\r\n+OK\r\n" + wrong_type + wrong_type + "+OK\r\n:0\r\n");
  const auto& counted = client.node().statistics->commands();
  CHECK(counted[resp::find_command("smove")->number].calls == 2);
  CHECK(counted[resp::find_command("sintercard")->number].calls == 1);
  CHECK(counted[resp::find_command("sdiffstore")->number].failed == 1);
  world.set(world.other, "watched", "changed");
  CHECK(world.exec(client, {{"SET", "watched", "mine"}}) == kNullReply);
}

TEST_CASE("lone commands: a weak connection has lost its quorum, its large commands are still served",
          "[region]") {
  TransactionWorld world;
  RedisClient& client = world.connect(world.coordinator);
  client.node().n = 3;
  client.node().r = client.node().w = 2;
  world.ask(client, {"ATOLL.QUORUM", "1", "1"});
  for (const NodeNumber node : world.all())
    if (node != world.coordinator) world.kill(node);
  world.run_for(Duration::seconds(5));
  CHECK(world.ask(client, with_items({"SADD", "k"}, 4200)) == ":4200\r\n");
  CHECK(world.ask(client, {"SMEMBERS", "k"}).starts_with("*4200\r\n"));
}

TEST_CASE("lone commands: W replicas are not up, the command fails within the usual timeout", "[region]") {
  TransactionWorld world;
  RedisClient& client = world.connect(world.coordinator);
  client.node().n = 3;
  world.ask(client, {"ATOLL.QUORUM", "2", "3"});
  world.kill(world.other);
  world.run_for(Duration::seconds(5));
  const Instant begun = world.now();
  CHECK(world.ask(client, {"SUNIONSTORE", "k", "k"}).starts_with('-'));
  CHECK(world.now() - begun < Duration::seconds(6));
}

TEST_CASE("transactions: a region has never started, they are isolated and refuse TTLs", "[region]") {
  World world(WorldOptions{.regions = 2, .partitions = 1});
  for (uint32_t index = 0; index < 3; ++index) world.start(world.node(0, index));
  REQUIRE(world.run_until(
      [&] { return world.set(world.node(0, 0), "first", "v").outcome == region::Outcome::done; }));
  RedisClient one(world, world.node(0, 0), 1), other(world, world.node(0, 1), 2);
  const auto exec = [&](const Commands& commands) {
    one.send_transaction(commands);
    other.send_transaction(commands);
    REQUIRE(world.run_until([&] {
      const bool first_is_done = one.pump();
      return other.pump() && first_is_done;
    }));
    Bytes reply = one.take_reply();
    CHECK(other.take_reply() == reply);
    return reply;
  };
  CHECK(exec({{"INCR", "n"}, {"DECR", "n"}}) == "*2\r\n:1\r\n:0\r\n");
  CHECK(exec({{"SET", "k", "5"}, {"INCR", "k"}}) == "*2\r\n+OK\r\n:6\r\n");
  for (const Words& with_ttl : Commands{{"EXPIRE", "k", "100"}, {"SET", "k", "1", "EX", "100"}})
    CHECK_THAT(exec({{"INCR", "k"}, with_ttl}),
               Catch::Contains("nothing was done: UNAVAILABLE keys can have TTLs"));
  for (uint32_t index = 0; index < 3; ++index) world.start(world.node(1, index));
  CHECK(world.run_until([&] { return world.get(world.node(1, 0), "k").value == "6"; }));
}

}  // namespace atolldb::testing
