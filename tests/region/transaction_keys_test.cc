// Commands on several keys, and Atoll's own commands, as a part of each key's one update (rule 24).

#include <set>
#include <sstream>

#include "region/request/request_codec.h"
#include "region/resp/protocol/script_digest.h"
#include "tests/region/transaction_world.h"
#include "tests/resp/abilities.h"

namespace atolldb::testing {
namespace {

// The strings of a reply that have no blanks, in their order.
Words strings_of(const Bytes& reply) {
  Words strings;
  std::istringstream lines(reply);
  for (Bytes line; lines >> line;)
    if (BytesView("$*:+").find(line.front()) == BytesView::npos) strings.push_back(line);
  return strings;
}

Bytes context_of(TransactionWorld& world, const Bytes& key, const Words& field = {}) {
  region::Request read;
  read.op = region::Op::siblings;
  read.key = key;
  read.args = field;
  return world.call(world.other, read).value;
}

// In such a world, an update of three fields has packed items, so reads of their siblings are postponed.
WorldOptions with_small_packs() {
  WorldOptions options{.regions = 1, .partitions = 1, .by_slots = true};
  options.clears.merged_at_once_max = 2;
  return options;
}
Words write_of_three_fields(const Bytes& key) { return {"HSET", key, "f", "v", "g", "w", "h", "x"}; }

// Counts the requests that can change a key.
void count_updates(RedisClient& client, std::map<Bytes, int>& updates) {
  client.on_request = [&updates](const region::Request& request) {
    if (!region::is_read(request.op) && !region::stays_open(request)) ++updates[request.key.bytes()];
  };
}

}  // namespace

TEST_CASE("transactions: a command on several keys stands among others, each key gets one update",
          "[region]") {
  const auto [commands, reply] = GENERATE(table<Commands, Bytes>({
      {{{"DEL", "b"}, {"SMOVE", "a", "b", "x"}, {"SADD", "b", "z"}, {"SREM", "a", "y"}, {"SCARD", "b"}},
       "*5\r\n:1\r\n:1\r\n:1\r\n:1\r\n:2\r\n"},
      {{{"DEL", "a", "b"}, {"MSETNX", "a", "1", "b", "2"}, {"INCR", "a"}, {"EXPIRE", "b", "60"}},
       "*4\r\n:2\r\n:1\r\n:2\r\n:1\r\n"},
      {{{"SADD", "a", "z"},
        {"SDIFFSTORE", "b", "a", "b"},
        {"SREM", "b", "x"},
        {"DEL", "a"},
        {"SMEMBERS", "b"}},
       "*5\r\n:1\r\n:2\r\n:1\r\n:1\r\n*1\r\n$1\r\nz\r\n"},
      {{{"SPOP", "a", "0"},
        {"SET", "b", "v"},
        {"SMOVE", "a", "b", "x"},
        {"SADD", "a", "z"},
        {"SINTERCARD", "2", "a", "c"}},
       "*5\r\n*0\r\n+OK\r\n-WRONGTYPE Operation against a key holding the wrong kind of "
       "value\r\n:1\r\n:0\r\n"},
  }));
  TransactionWorld world;
  RedisClient& client = world.connect(world.other);
  world.exec(client, {{"SADD", "a", "x", "y"}, {"SADD", "b", "y"}, {"EXPIRE", "a", "1000"}});
  std::map<Bytes, int> updates;
  count_updates(client, updates);
  CHECK(world.exec(client, commands) == reply);
  CHECK(updates == std::map<Bytes, int>{{"a", 1}, {"b", 1}});
}

TEST_CASE("transactions: a set is copied and deleted while both regions add to it, no member is lost",
          "[region]") {
  TransactionWorld world(2);
  RedisClient &collector = world.connect(world.other), &near = world.connect(world.coordinator),
              &far = world.connect(world.node(1, 0));
  std::multiset<Bytes> taken;
  size_t added = 0;
  const auto collect = [&](bool adds) {
    collector.send_transaction({{"SUNIONSTORE", "copy", "inbox"}, {"DEL", "inbox"}, {"SMEMBERS", "copy"}});
    REQUIRE(world.run_until([&] {
      for (RedisClient* writer : {&near, &far})
        if (writer->pump() && adds) writer->send({"SADD", "inbox", std::to_string(added++)});
      return collector.pump();
    }));
    for (Bytes& member : strings_of(collector.take_reply())) taken.insert(std::move(member));
  };
  for (int round = 0; round < 12; ++round) collect(true);
  world.reply(near);
  world.reply(far);
  world.run_for(Duration::millis(500));
  collect(false);
  std::multiset<Bytes> all;
  for (size_t member = 0; member < added; ++member) all.insert(std::to_string(member));
  CHECK(added > 20);
  CHECK(taken == all);
}

TEST_CASE("transactions: many move members in both directions, none waits for ever and one wins",
          "[region]") {
  TransactionWorld world;
  world.exec(world.connect(world.other), {{"SADD", "a", "x"}, {"SADD", "b", "y"}});
  std::vector<RedisClient*> movers;
  for (uint32_t i = 0; i < 8; ++i) {
    movers.push_back(&world.connect(world.node(0, i % 3)));
    if (i % 4 == 3)
      movers.back()->send_transaction({{"SADD", "a", "z"}, {"SMOVE", "c", "d", "x"}});
    else
      movers.back()->send_transaction(
          {{"SADD", "c", "z"}, i % 2 == 0 ? Words{"SMOVE", "a", "b", "x"} : Words{"SMOVE", "b", "a", "y"}});
  }
  const Instant began = world.now();
  size_t moved = 0;
  for (RedisClient* mover : movers) {
    const Bytes reply = world.reply(*mover);
    CHECK(reply.find('-') == Bytes::npos);
    moved += reply.ends_with(":1\r\n") ? 1 : 0;
  }
  CHECK(moved == 2);
  CHECK(world.now() - began < Duration::seconds(1));
}

TEST_CASE("transactions: a lock ends before each commit, the commands fail and do nothing", "[region]") {
  TransactionWorld world;
  RedisClient &client = world.connect(world.other), &rival = world.connect(world.other);
  world.ask(rival, {"SADD", "a", "x"});
  const Bytes late = GENERATE("copy", "a");
  client.on_request = [&](const region::Request& request) {
    if (request.op != region::Op::transaction || region::stays_open(request)) return;
    if (request.key != KeyView(late)) return;
    rival.send({"SADD", "a", "y"});
    const Instant began = world.now();
    REQUIRE(world.run_until([&] { return rival.pump(); }));
    CHECK(world.now() - began > Duration::seconds(1));
  };
  const Bytes reply = world.exec(client, {{"SUNIONSTORE", "copy", "a"}, {"DEL", "a"}});
  CHECK_THAT(reply, Catch::StartsWith("-EXECABORT nothing was done: BUSY"));
  CHECK(world.ask(world.connect(world.other), {"SCARD", "a"}) == ":2\r\n");
  CHECK(world.ask(world.connect(world.other), {"SCARD", "copy"}) == ":0\r\n");
}

TEST_CASE("transactions: the holds end once before the first commit, the transaction begins again",
          "[region]") {
  TransactionWorld world;
  RedisClient &client = world.connect(world.other), &rival = world.connect(world.other);
  world.ask(rival, {"SADD", "a", "x"});
  bool was_late = false;
  client.on_request = [&](const region::Request& request) {
    if (request.op != region::Op::transaction || region::stays_open(request) || std::exchange(was_late, true))
      return;
    rival.send({"SADD", "a", "y"});
    REQUIRE(world.run_until([&] { return rival.pump(); }));
  };
  CHECK(world.exec(client, {{"SUNIONSTORE", "copy", "a"}, {"DEL", "a"}}) == "*2\r\n:2\r\n:1\r\n");
}

TEST_CASE("transactions: a watch fails after the keys are held, the held keys are released at once",
          "[region]") {
  TransactionWorld world;
  RedisClient &client = world.connect(world.other), &rival = world.connect(world.other);
  world.ask(client, {"SADD", "a", "x"});
  world.ask(client, {"WATCH", "b"});
  bool has_written = false;
  client.on_request = [&](const region::Request& request) {
    if (region::stays_open(request) && !std::exchange(has_written, true)) world.set(world.other, "b", "v");
  };
  CHECK(world.exec(client, {{"SMOVE", "a", "b", "x"}}) == kNullReply);
  const Instant began = world.now();
  CHECK(world.ask(rival, {"SREM", "a", "x"}) == ":1\r\n");
  CHECK(world.now() - began < Duration::seconds(1));
}

TEST_CASE("transactions: members are popped before a set is copied, the copy lacks exactly those",
          "[region]") {
  TransactionWorld world;
  RedisClient& client = world.connect(world.other);
  world.ask(client, {"SADD", "a", "1", "2", "3", "4", "5", "6", "7", "8", "9"});
  const Words told =
      strings_of(world.exec(client, {{"SPOP", "a", "4"}, {"SUNIONSTORE", "b", "a"}, {"SMEMBERS", "b"}}));
  CHECK(told.size() == 9);
  CHECK(std::set(told.begin(), told.end()).size() == 9);
}

TEST_CASE("transactions: hundreds of moves, each key still gets one update", "[region]") {
  constexpr int kMoves = 300;
  const BytesView shape = GENERATE("one pair", "with other commands", "twice", "chain", "many keys");
  TransactionWorld world;
  RedisClient& client = world.connect(world.other);
  Words fill{"SADD", "a"};
  Commands commands;
  Bytes replies;
  const auto add = [&](Words&& words, int reply) {
    commands.push_back(std::move(words));
    replies += ":" + std::to_string(reply) + "\r\n";
  };
  for (int i = 0; i < kMoves; ++i) {
    const Bytes member = fill.emplace_back(std::to_string(i));
    add({"SMOVE", "a", shape == "many keys" ? "b" + member : "b", member}, 1);
    if (shape == "with other commands") add({"SCARD", "a"}, kMoves - 1 - i);
    if (shape == "twice") add({"SMOVE", "a", "b", member}, 0);
    if (shape == "chain") add({"SMOVE", "b", "c", member}, 1);
  }
  add({"EXISTS", "a"}, 0);
  world.ask(client, fill);
  std::map<Bytes, int> updates;
  count_updates(client, updates);
  INFO(shape);
  CHECK(world.exec(client, commands) == "*" + std::to_string(commands.size()) + "\r\n" + replies);
  CHECK(std::ranges::all_of(updates, [](const auto& key) { return key.second == 1; }));
}

TEST_CASE("transactions: each move depends on the one before, each sees the one before", "[region]") {
  TransactionWorld world;
  RedisClient& client = world.connect(world.other);
  world.ask(client, {"SADD", "0", "x"});
  Commands commands;
  Bytes replies;
  Prng dice(1);
  for (uint64_t at = 0; commands.size() < 60;) {
    const uint64_t from = dice.below(3), to = (from + 1 + dice.below(2)) % 3;
    commands.push_back({"SMOVE", std::to_string(from), std::to_string(to), "x"});
    replies += from == at ? ":1\r\n" : ":0\r\n";
    if (from == at) at = to;
  }
  CHECK(world.exec(client, commands) == "*60\r\n" + replies);
  CHECK(world.ask(client, {"EXISTS", "0", "1", "2"}) == ":1\r\n");
}

TEST_CASE("transactions: a move follows a script on its key, each key gets one update", "[region]") {
  TransactionWorld world;
  RedisClient& client = world.connect(world.other);
  const Bytes text = "return redis.call('sadd', KEYS[1], 'x')";
  const Bytes digest = strings_of(world.ask(client, {"SCRIPT", "LOAD", text})).at(0);
  const Words script = GENERATE_COPY(Words{"EVAL", text, "1", "a"}, Words{"EVALSHA", digest, "1", "a"});
  std::map<Bytes, int> updates;
  count_updates(client, updates);
  CHECK(world.exec(client, {script, {"SMOVE", "a", "b", "x"}, {"SCARD", "b"}}) == "*3\r\n:1\r\n:1\r\n:1\r\n");
  CHECK(updates == std::map<Bytes, int>{{"a", 1}, {"b", 1}});
}

TEST_CASE("transactions: a move cannot share an update, nothing is done", "[region]") {
  TransactionWorld world;
  RedisClient& client = world.connect(world.other);
  CHECK_THAT(world.exec(client, {{"SET", "a", "x"}, {"ATOLL.CONTEXT", "a"}, {"RENAME", "a", "b"}}),
             Catch::StartsWith("-EXECABORT nothing was done: NOTOFFERED a command on siblings"));
  CHECK(world.ask(client, {"EXISTS", "a", "b"}) == ":0\r\n");
}

TEST_CASE("transactions: a copy of the first request arrives late, the draft loses no command", "[region]") {
  TransactionWorld world;
  RedisClient& client = world.connect(world.other);
  world.ask(client, {"SADD", "a", "x"});
  std::optional<region::Request> first;
  client.on_request = [&](const region::Request& request) {
    if (request.key != KeyView("b") || !region::is_transaction(request.op)) return;
    if (!first) first = request;
    if (region::stays_open(request) || !has_flag(request, region::TransactionFlag::continues)) return;
    world.send(world.other, *first);
    world.run_for(Duration::millis(10));
  };
  CHECK(world.exec(client, {{"SMOVE", "a", "b", "x"}}) == "*1\r\n:1\r\n");
  CHECK(world.ask(client, {"SCARD", "a"}) == ":0\r\n");
  CHECK(world.ask(client, {"SCARD", "b"}) == ":1\r\n");
}

TEST_CASE("transactions: a node of version 0.4 previews its commands, their commit does the same (G14)",
          "[region]") {
  TransactionWorld world;
  RedisClient& client = world.connect(world.other);
  for (int i = 0; i < 40; ++i) world.ask(client, {"SADD", "a", std::to_string(i)});
  world.ask(client, {"EXPIRE", "a", "100"});
  const region::Request read{.op = GENERATE(region::Op::smembers, region::Op::type), .key = Key("a")};
  const Bytes pop = resp::encode({"SPOP", "a", "20"}), encoded = region::encode_requests(std::vector{read});
  region::Request commit{
      .op = region::Op::transaction, .key = Key("a"), .args = {"", "the name"}, .passes_holds = true};
  region::Request preview = commit;
  set_flag(preview, region::TransactionFlag::uncommitted);
  preview.value = pop + resp::encode({"", encoded});
  const Words seen = world.call(world.other, preview).values;
  REQUIRE(seen.size() == 1);
  CHECK(world.call(world.other, preview).values == seen);
  CHECK(world.ask(client, {"SCARD", "a"}) == ":40\r\n");
  client.send({"SADD", "a", "late"});
  client.pump();
  world.run_for(Duration::millis(100));
  CHECK_FALSE(client.pump());
  commit.value = pop + resp::encode({"", encoded, resp::script_digest(seen.front())});
  CHECK(world.call(world.other, commit).number == 1);
  CHECK(world.reply(client) == ":1\r\n");
  CHECK(world.ask(client, {"SCARD", "a"}) == ":21\r\n");
}

TEST_CASE("transactions: a later command combines keys beside a node of version 0.4, nothing runs (G14)",
          "[region]") {
  TransactionWorld world;
  RedisClient& client = world.connect(world.other);
  resp::set_ability(client.node(), resp::Ability::open_drafts, false);
  CHECK_THAT(world.exec(client, {{"SET", "c", "v"}, {"ATOLL.QUORUM", "0", "0"}, {"SMOVE", "a", "b", "x"}}),
             Catch::StartsWith("-EXECABORT nothing was done") && Catch::Contains("finish the upgrade"));
  CHECK(world.ask(client, {"EXISTS", "c"}) == ":0\r\n");
  CHECK(world.exec(client, {{"SET", "c", "v"}, {"ATOLL.QUORUM", "0", "0"}, {"SADD", "a", "x"}}) ==
        "*3\r\n+OK\r\n+OK\r\n:1\r\n");
}

TEST_CASE(
    "transactions: siblings are read behind their key's writes, the reply shows the committed key (G14)",
    "[region]") {
  TransactionWorld world(WorldOptions{.regions = 1, .partitions = 4, .by_slots = true});
  RedisClient& client = world.connect(world.other);
  const Words set{"SET", "{g}k", "5"}, incr{"INCR", "{g}k"}, del{"DEL", "{g}k"},
      expire{"EXPIRE", "{g}k", "60"}, hset{"HSET", "{g}k", "f", "5"}, hincr{"HINCRBY", "{g}k", "f", "2"},
      extend{"SETRANGE", "{g}k", "200000", "x"};
  const std::vector<Commands> of_strings{{set},
                                         {set, set},
                                         {incr},
                                         {incr, incr},
                                         {incr, set, incr},
                                         {incr, del, incr},
                                         {set, expire},
                                         {expire},
                                         {set, del},
                                         {{"APPEND", "{g}k", "1"}},
                                         {{"SETBIT", "{g}k", "9", "1"}},
                                         {extend, {"APPEND", "{g}k", "y"}},
                                         {{"EVAL", "return redis.call('incr', KEYS[1])", "1", "{g}k"}}};
  const std::vector<Commands> of_fields{
      {hset}, {hincr, hincr}, {hincr, hset, hincr}, {hset, expire}, {hincr, del, hincr}};
  const Commands around = GENERATE(
      Commands{}, Commands{{"EVAL", "return redis.call('exists', KEYS[1])", "1", "{g}k"}},
      Commands{{"EVAL", "return redis.call('incr', KEYS[1])", "1", "{g}a"}}, Commands{{"GET", "other"}},
      Commands{{"SET", "other", Bytes(300'000, 'v')}}, Commands{{"INCR", "a"}, {"INCR", "b"}, {"INCR", "c"}},
      Commands{{"HELLO", "2"}, {"GET", "{g}a"}});
  for (const bool has_field : {false, true})
    for (const Commands& writes : has_field ? of_fields : of_strings)
      for (const Words& stored : {del, has_field ? hset : set, has_field ? hincr : incr}) {
        const Words read = has_field ? Words{"ATOLL.SIBLINGS", "{g}k", "f"} : Words{"ATOLL.SIBLINGS", "{g}k"};
        Commands commands = around;
        commands.append_range(writes);
        commands.push_back(read);
        commands.append_range(around);
        CAPTURE(writes, stored, around.size());
        world.ask(client, del);
        world.ask(client, stored);
        const Bytes reply = world.exec(client, commands);
        REQUIRE_THAT(reply, Catch::StartsWith("*"));
        REQUIRE(reply.contains(world.ask(client, read)));
      }
}

TEST_CASE("transactions: each of several groups returns its context, a set with it leaves no sibling",
          "[region]") {
  TransactionWorld world(WorldOptions{.regions = 1, .partitions = 4, .by_slots = true});
  RedisClient& client = world.connect(world.other);
  const Words keys{"a", "b", "c", "d", "e", "{a}1", "{a}2"};
  Commands commands;
  for (const Bytes& key : keys) commands.append_range(Commands{{"SET", key, "v"}, {"ATOLL.CONTEXT", key}});
  if (GENERATE(false, true)) world.ask(client, {"WATCH", "a", "unused"});
  const Bytes reply = world.exec(client, commands);
  Bytes expected = "*14\r\n";
  for (const Bytes& key : keys) {
    expected += "+OK\r\n" + world.ask(client, {"ATOLL.CONTEXT", key});
    world.ask(client, {"ATOLL.SET", key, "w", context_of(world, key)});
    CHECK_THAT(world.ask(client, {"ATOLL.SIBLINGS", key}), Catch::Contains("*1\r\n$1\r\nw\r\n"));
  }
  CHECK(reply == expected);
}

TEST_CASE("transactions: rivals write a key and read its context, no two of them get the same context",
          "[region]") {
  TransactionWorld world(WorldOptions{.regions = 1, .partitions = 1, .by_slots = true});
  world.set_sync_time(Duration::millis(20));
  for (int i = 0; i < 6; ++i) world.connect(world.coordinator);
  for (RedisClient& client : world.clients)
    client.send_transaction({{"SET", "k", "v"}, {"ATOLL.CONTEXT", "k"}});
  std::set<Bytes> replies;
  for (RedisClient& client : world.clients) replies.insert(world.reply(client));
  CHECK(replies.size() == world.clients.size());
  CHECK(replies.contains("*2\r\n+OK\r\n" + world.ask(world.clients.front(), {"ATOLL.CONTEXT", "k"})));
}

TEST_CASE("transactions: siblings are read between writes of other fields, the transaction runs",
          "[region]") {
  TransactionWorld world;
  RedisClient& client = world.connect(world.other);
  world.ask(client, {"HSET", "k", "f", "old"});
  const Words read{"ATOLL.SIBLINGS", "k", "f"};
  const Bytes reply = world.exec(client, {{"HSET", "k", "g", "1"}, read, {"HSET", "k", "h", "2"}});
  CHECK(reply == "*3\r\n:1\r\n" + world.ask(client, read) + ":1\r\n");
}

TEST_CASE("transactions: a read of siblings is postponed, no other client gets in between (G14)",
          "[region]") {
  TransactionWorld world(with_small_packs());
  RedisClient &client = world.connect(world.other), &rival = world.connect(world.coordinator);
  const bool hold_ends = GENERATE(false, true);
  // The transaction only reads the key "{g}c".
  const Bytes contested = GENERATE("{g}a", "{g}c");
  world.ask(rival, {"SET", "{g}c", "old"});
  Bytes rest;
  client.on_request = [&](const region::Request& request) {
    if (!has_flag(request, region::TransactionFlag::continues)) return;
    rest += request.value;
    rival.send({"SET", contested, "rival"});
    CHECK(world.run_until([&] { return rival.pump(); }, Duration::millis(hold_ends ? 4'000 : 100)) ==
          hold_ends);
  };
  const Bytes reply = world.exec(client, {write_of_three_fields("{g}a"),
                                          {"ATOLL.SIBLINGS", "{g}a", "f"},
                                          {"ATOLL.SIBLINGS", "{g}c"},
                                          {"INCR", "{g}b"}});
  CHECK(rest == resp::encode({"ATOLL.SIBLINGS", "{g}a", "f"}) + resp::encode({"ATOLL.SIBLINGS", "{g}c"}));
  CHECK_THAT(reply,
             Catch::StartsWith("*4\r\n:3\r\n") && Catch::EndsWith("\r\n:1\r\n") && !Catch::Contains("rival"));
  if (hold_ends)
    CHECK_THAT(reply, Catch::Contains(":3\r\n-UNKNOWN the command was carried out"));
  else
    CHECK_THAT(reply, Catch::Contains("$1\r\nv\r\n") && Catch::Contains("$3\r\nold\r\n"));
  CHECK(world.reply(rival) == "+OK\r\n");
}

TEST_CASE("transactions: HELLO runs late but precedes a write and its context, both reply in RESP3 (G14)",
          "[region]") {
  TransactionWorld world;
  RedisClient& client = world.connect(world.other);
  const Bytes reply = world.exec(
      client, {{"SELECT", "1"}, {"HELLO", "3"}, {"GET", "a"}, {"SET", "a", "v"}, {"ATOLL.SIBLINGS", "a"}});
  CHECK_THAT(reply, Catch::StartsWith("*5\r\n+OK\r\n%") && Catch::Contains("\r\n_\r\n+OK\r\n%"));
}

TEST_CASE("transactions: a key expires before its postponed read, the read does not miss the key",
          "[region]") {
  TransactionWorld world(with_small_packs());
  RedisClient& client = world.connect(world.other);
  const bool expires = GENERATE(false, true);
  client.on_request = [&](const region::Request& request) {
    if (has_flag(request, region::TransactionFlag::continues)) world.run_for(Duration::millis(100));
  };
  const Bytes reply = world.exec(client, {write_of_three_fields("k"),
                                          {"PEXPIRE", "k", expires ? "50" : "5000"},
                                          {"ATOLL.SIBLINGS", "k", "f"},
                                          {"TYPE", "k"}});
  CHECK_THAT(reply,
             Catch::Contains(expires ? ":1\r\n-UNKNOWN " : "$1\r\nv\r\n") && Catch::EndsWith("+hash\r\n"));
}

TEST_CASE("transactions: a later command only reads the key of a context, the transaction runs", "[region]") {
  TransactionWorld world(WorldOptions{.regions = 1, .partitions = 1, .by_slots = true});
  RedisClient& client = world.connect(world.other);
  const Words last =
      GENERATE(Words{"COPY", "{g}a", "{g}b"}, Words{"BITOP", "NOT", "{g}b", "{g}a"}, Words{"SORT", "{g}l"});
  CHECK_THAT(world.exec(client, {{"SET", "{g}a", "v"}, {"ATOLL.CONTEXT", "{g}a"}, last}),
             Catch::StartsWith("*3\r\n+OK\r\n$"));
}

TEST_CASE("transactions: commands on siblings need two updates, nothing is done", "[region]") {
  TransactionWorld world(WorldOptions{.regions = 1, .partitions = 1, .by_slots = true});
  RedisClient& client = world.connect(world.other);
  world.ask(client, {"SET", "{g}a", "old"});
  const Words set{"SET", "{g}a", "v"}, context{"ATOLL.CONTEXT", "{g}a"},
      resolve{"ATOLL.SET", "{g}a", "w", context_of(world, "{g}a")};
  const Words script{"EVAL", "return redis.call('del', '{g}a')", "1", "{g}b"};
  for (const Commands& commands :
       {Commands{set, context, {"APPEND", "{g}a", "w"}}, Commands{set, context, {"DEL", "{g}b", "{g}a"}},
        Commands{set, context, script}, Commands{set, resolve}, Commands{set, resolve, context}}) {
    CHECK_THAT(world.exec(client, commands),
               Catch::StartsWith("-EXECABORT nothing was done: NOTOFFERED a command on siblings"));
    CHECK(world.ask(client, {"GET", "{g}a"}) == "$3\r\nold\r\n");
  }
}

TEST_CASE("transactions: an older node splits a key's commands, even reads that pass locks wait (G14)",
          "[region]") {
  TransactionWorld world;
  region::Request read;
  read.op = region::Op::get;
  read.key = Key("a");
  read.passes_holds = true;
  CHECK(world.call(world.other, part_of_split({"SET", "a", "v"}, true)).values == Words{"+OK\r\n"});
  const uint64_t sent = world.send(world.coordinator, std::move(read), "cli2000");
  world.run_for(Duration::millis(100));
  CHECK(world.call(world.other, part_of_split({"APPEND", "a", "w"}, false)).values == Words{":2\r\n"});
  world.run_for(Duration::millis(100));
  const auto response = world.response(sent);
  REQUIRE(response);
  CHECK(response->value == "vw");
}

TEST_CASE("transactions: commands cannot be one update and a key is watched, nothing is done", "[region]") {
  TransactionWorld world;
  RedisClient& client = world.connect(world.other);
  const Commands commands{{"SET", "a", "v"}, {"ATOLL.CONTEXT", "a"}, {"APPEND", "a", "w"}};
  const Bytes watched = GENERATE("a", "b");
  world.ask(client, {"WATCH", "a", watched});
  CHECK_THAT(world.exec(client, commands), Catch::StartsWith("-EXECABORT nothing was done: NOTOFFERED"));
  world.ask(client, {"WATCH", "a"});
  CHECK(world.exec(client, {{"DEL", "a"}}) == "*1\r\n:0\r\n");  // The locks have been released.
}

TEST_CASE("transactions: a command on all keys stands between a key's commands, the key gets one update",
          "[region]") {
  const Bytes ok = "+OK\r\n", a = "$1\r\na\r\n", old = "$3\r\nold\r\n", scanned = "*2\r\n$1\r\n0\r\n";
  const auto [commands, reply] = GENERATE_COPY(table<Commands, Bytes>({
      {{{"GET", "a"}, {"DBSIZE"}, {"DEL", "a"}}, old + ":2\r\n:1\r\n"},
      {{{"DEL", "a"}, {"DBSIZE"}, {"GET", "a"}}, ":1\r\n:1\r\n$-1\r\n"},
      {{{"DEL", "a"}, {"DBSIZE"}, {"EXISTS", "a"}, {"SET", "a", "v"}, {"DBSIZE"}, {"DEL", "a"}},
       ":1\r\n:1\r\n:0\r\n" + ok + ":2\r\n:1\r\n"},
      {{{"SET", "a", "v"}, {"KEYS", "a*"}, {"KEYS", "b*"}, {"DEL", "a"}}, ok + "*1\r\n" + a + "*0\r\n:1\r\n"},
      {{{"DEL", "a"},
        {"SADD", "a", "x"},
        {"SCAN", "0", "TYPE", "set"},
        {"SCAN", "0", "MATCH", "b"},
        {"SCAN", "x"},
        {"DEL", "a"}},
       ":1\r\n:1\r\n" + scanned + "*1\r\n" + a + scanned + "*0\r\n-ERR invalid cursor\r\n:1\r\n"},
      {{{"DEL", "first"}, {"SET", "a", "v"}, {"RANDOMKEY"}, {"DEL", "a"}}, ":1\r\n" + ok + a + ":1\r\n"},
      {{{"GET", "a"}, {"FLUSHDB"}, {"DBSIZE"}, {"INCR", "a"}}, old + ok + ":0\r\n:1\r\n"},
      {{{"SET", "a", "v"}, {"DBSIZE"}, {"FLUSHALL"}, {"GET", "a"}}, ok + ":2\r\n" + ok + "$-1\r\n"},
      {{{"SET", "a", "v"},
        {"FLUSHALL", "NOW"},
        {"SELECT", "1"},
        {"FLUSHDB"},
        {"DBSIZE"},
        {"SELECT", "0"},
        {"DEL", "a"}},
       ok + "-ERR syntax error\r\n" + ok + ok + ":0\r\n" + ok + ":1\r\n"},
      {{{"DEL", "a"}, {"SADD", "a", "x"}, {"DBSIZE"}, {"SMOVE", "a", "b", "x"}}, ":1\r\n:1\r\n:2\r\n:1\r\n"},
      {{{"SET", "a", "v"},
        {"SCRIPT", "LOAD", "return 1"},
        {"EVALSHA", "e0e1f9fabfc9d4800c877a703b823ac0578ff8db", "1", "a"}},
       ok + "$40\r\ne0e1f9fabfc9d4800c877a703b823ac0578ff8db\r\n:1\r\n"},
  }));
  TransactionWorld world;
  RedisClient& client = world.connect(world.other);
  world.ask(client, {"SET", "a", "old"});
  size_t requests = 0;
  client.on_request = [&requests](const region::Request& request) {
    requests +=
        request.key == KeyView("a") && !region::is_uncommitted(request) && request.op != region::Op::settle
            ? 1
            : 0;
  };
  CHECK(world.exec(client, commands) == "*" + std::to_string(commands.size()) + "\r\n" + reply);
  CHECK(requests == 1);
}

TEST_CASE("transactions: the disks are full, a member is not moved away without being added", "[region]") {
  TransactionWorld world;
  RedisClient& client = world.connect(world.coordinator);
  world.ask(client, {"SADD", "a", "x"});
  for (const NodeNumber node : world.all()) world.disk(node).capacity_bytes = 0;
  for (int i = 0; world.set(world.coordinator, std::to_string(i), Bytes(20'000, 'v')).code != Errc::full; ++i)
    REQUIRE(i < 10'000);
  CHECK(world.exec(client, {{"SMOVE", "a", "b", "x"}, {"EXPIRE", "b", "60"}})
            .starts_with("-EXECABORT nothing was done: FULL"));
  CHECK(world.ask(client, {"SCARD", "a"}) == ":1\r\n");
}

TEST_CASE("transactions: a set with context is followed by a TTL, both are refused if siblings stay",
          "[region]") {
  TransactionWorld world(2);
  RedisClient &client = world.connect(world.other), &far = world.connect(world.node(1, 0));
  const Words field = GENERATE(Words{}, Words{"f"});
  const auto with_field = [&](Words words) {
    words.insert(words.end(), field.begin(), field.end());
    return words;
  };
  const auto write = [&](const Bytes& value) {
    return field.empty() ? Words{"SET", "k", value} : Words{"HSET", "k", "f", value};
  };
  world.cut_regions(kEu, kUs);
  world.ask(client, write("near"));
  world.ask(far, write("far"));
  const Bytes of_one = context_of(world, "k", field);
  world.heal();
  REQUIRE(world.run_until([&] { return world.converged(); }));
  const bool names_both = GENERATE(false, true);
  const Bytes context = names_both ? context_of(world, "k", field) : of_one;
  CHECK_THAT(world.exec(client, {with_field({"ATOLL.SIBLINGS", "k"}),
                                 with_field({"ATOLL.SET", "k", "new", context}),
                                 {"EXPIRE", "k", "60"}}),
             Catch::Contains(names_both ? "+OK\r\n:1\r\n" : "-EXECABORT nothing was done: NOTOFFERED"));
  REQUIRE(world.run_until([&] { return world.converged(); }));
  const Bytes siblings = world.ask(far, with_field({"ATOLL.SIBLINGS", "k"}));
  CHECK((siblings.find("new") != Bytes::npos) == names_both);
  CHECK((siblings.find("near") == Bytes::npos) == names_both);
  CHECK((siblings.find("far") == Bytes::npos) == names_both);
  world.run_for(Duration::seconds(60));
  CHECK(world.ask(far, {"EXISTS", "k"}) == (names_both ? ":0\r\n" : ":1\r\n"));
}

}  // namespace atolldb::testing
