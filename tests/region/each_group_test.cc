// Commands that treat each of their keys alike are atomic on each of their groups (rule 24).

#include <algorithm>
#include <string>

#include "crdt/base/size_limits.h"
#include "tests/region/transaction_world.h"

namespace atolldb::testing {
namespace {

// One group has more keys than a command sends at once, and than one bundle holds.
constexpr size_t kTaggedKeys = 600;

WorldOptions with_slots() { return {.regions = 1, .partitions = 4, .by_slots = true}; }

Bytes tagged(size_t number) { return "{t}" + std::to_string(number); }

// Returns a command on the tagged keys, with an untagged key in their middle. Only MSET has values.
Words on_two_groups(const Bytes& name, const Bytes& value = {}) {
  Words words{name};
  for (size_t number = 0; number <= kTaggedKeys; ++number) {
    words.push_back(number == kTaggedKeys / 2 ? "plain" : tagged(number));
    if (!value.empty()) words.push_back(value);
  }
  return words;
}

Words without_plain_key(Words words) {
  const auto at = std::ranges::find(words, "plain");
  words.erase(at, at + (words.front() == "MSET" ? 2 : 1));
  return words;
}

Bytes bulk(const Bytes& value) { return "$" + std::to_string(value.size()) + "\r\n" + value + "\r\n"; }

size_t occurrences(BytesView text, BytesView part) {
  size_t count = 0;
  for (size_t at = text.find(part); at != BytesView::npos; at = text.find(part, at + 1)) ++count;
  return count;
}

// Runs a command of the other client whenever the first client's requests have had time to finish.
template <typename Between>
Bytes run_with_pauses(TransactionWorld& world, RedisClient& client, const Words& words,
                      const Between& between) {
  client.send(words);
  while (!client.pump()) {
    world.run_for(Duration::millis(200));
    between();
  }
  return client.take_reply();
}

// TransactionWorld::ask() would also advance the paused client.
Bytes ask_alone(TransactionWorld& world, RedisClient& client, const Words& words) {
  client.send(words);
  REQUIRE(world.run_until([&] { return client.pump(); }));
  return client.take_reply();
}

}  // namespace

TEST_CASE("each group: no reader sees a part of a group's writes", "[region]") {
  TransactionWorld world(with_slots());
  RedisClient &writer = world.connect(world.other), &reader = world.connect(world.coordinator);
  const auto check_group = [&] {
    CHECK(ask_alone(world, reader, {"EXISTS", tagged(0), tagged(kTaggedKeys)}) != ":1\r\n");
  };
  CHECK(run_with_pauses(world, writer, on_two_groups("MSET", "v"), check_group) == "+OK\r\n");
  const Words removal = on_two_groups(GENERATE(Bytes("DEL"), Bytes("UNLINK")));
  CHECK(run_with_pauses(world, writer, removal, check_group) == ":601\r\n");
  CHECK(world.ask(writer, on_two_groups("EXISTS")) == ":0\r\n");
}

TEST_CASE("each group: a read shows one state of a group", "[region]") {
  TransactionWorld world(with_slots());
  RedisClient &reader = world.connect(world.other), &writer = world.connect(world.coordinator);
  const Words write = without_plain_key(on_two_groups("MSET", "v"));
  const Words removal = without_plain_key(on_two_groups("DEL"));
  world.ask(writer, write);
  bool exists = true;
  const auto toggle = [&] {
    ask_alone(world, writer, exists ? removal : write);
    exists = !exists;
  };
  const Bytes count = run_with_pauses(world, reader, on_two_groups("EXISTS"), toggle);
  CHECK((count == ":0\r\n" || count == ":600\r\n"));
  const Bytes values = run_with_pauses(world, reader, on_two_groups("MGET"), toggle);
  CHECK(values.starts_with("*601\r\n"));
  CHECK(occurrences(values, bulk("v")) % kTaggedKeys == 0);
}

TEST_CASE("each group: the replies keep the order of the keys", "[region]") {
  TransactionWorld world(with_slots());
  RedisClient& client = world.connect(world.other);
  const Bytes odd = "$3\r\n\r\n";
  CHECK(world.ask(client, {"MSET", "{b}1", "old", "x", "2", "{a}1", odd, "{b}1", "new", "a", ""}) ==
        "+OK\r\n");
  world.ask(client, {"SADD", "{a}set", "member"});
  const bool has_resp3 = GENERATE(false, true);
  if (has_resp3) world.ask(client, {"HELLO", "3"});
  const Bytes null = has_resp3 ? "_\r\n" : "$-1\r\n";
  CHECK(world.ask(client, {"MGET", "{b}1", "{a}set", "x", "{a}1", "{b}none", "a", "x"}) ==
        "*7\r\n" + bulk("new") + null + bulk("2") + bulk(odd) + null + bulk("") + bulk("2"));
  CHECK(world.ask(client, {"EXISTS", "{b}none", "{b}1", "x", "x", "{a}set", "y"}) == ":4\r\n");
  CHECK(world.ask(client, {"DEL", "{b}none", "{b}1", "x", "x", "{a}set", "y"}) == ":3\r\n");
}

TEST_CASE("each group: a group has one request, and a single key keeps its plain request", "[region]") {
  TransactionWorld world(with_slots());
  RedisClient& client = world.connect(world.other);
  std::vector<region::Op> sent;
  client.on_request = [&](const region::Request& request) { sent.push_back(request.op); };
  world.ask(client, on_two_groups("MSET", "v"));
  CHECK(std::ranges::is_permutation(sent, std::vector{region::Op::set, region::Op::transaction}));
}

TEST_CASE("each group: the limit on a read counts only the values", "[region]") {
  TransactionWorld world(with_slots());
  RedisClient& client = world.connect(world.other);
  const Bytes value(100, 'v');
  world.ask(client, {"MSET", "{a}1", value, "{a}2", value, "{b}1", value, "{b}2", "v"});
  const LoweredLimit lowered(SizeLimit::read_bytes, 300);
  CHECK(world.ask(client, {"MGET", "{a}1", "{a}2", "{b}1", "{b}none"}).starts_with("*4\r\n"));
  CHECK(world.ask(client, {"MGET", "{a}1", "{a}2", "{b}1", "{b}2"}).starts_with("-TOOLARGE "));
}

TEST_CASE("each group: groups beyond one update go on key by key, before later commands", "[region]") {
  TransactionWorld world(with_slots());
  RedisClient& client = world.connect(world.other);
  const LoweredLimit lowered(SizeLimit::draft_keys, 3);
  Words write{"MSET", "plain", "first"};
  for (const Bytes tag : {"{a}", "{b}"})
    for (const char* name : {"1", "2", "3", "4", "5", "6"}) write.insert(write.end(), {tag + name, "first"});
  client.send(write);
  client.send({"SET", "{a}6", "second"});
  client.send({"GET", "{b}6"});
  CHECK(world.reply(client) == "+OK\r\n+OK\r\n" + bulk("first"));
  CHECK(world.ask(client, {"MGET", "{a}1", "{a}2", "{a}3", "{a}4", "{a}6", "plain"}) ==
        "*6\r\n" + bulk("first") + bulk("first") + bulk("first") + bulk("first") + bulk("second") +
            bulk("first"));
}

}  // namespace atolldb::testing
