// Transactions that change very many rows, or have very large replies (rule 24).

#include "region/core/formats/message.h"
#include "region/core/state/kept_replies.h"
#include "tests/region/transaction_world.h"

namespace atolldb::testing {
namespace {

Words add_members(const Bytes& key, size_t count) {
  Words words{"SADD", key};
  for (size_t member = 0; member < count; ++member) words.push_back(std::to_string(member));
  return words;
}

int64_t members_at(World& world, NodeNumber node) {
  region::Request count;
  count.op = region::Op::scard;
  count.key = "k";
  count.local = true;
  return world.call(node, count).number;
}

Bytes bulk_of(const Bytes& value) { return "$" + std::to_string(value.size()) + "\r\n" + value + "\r\n"; }

}  // namespace

TEST_CASE("transactions: 140,000 members are added, no replica of any region shows a part",
          "[region][large]") {
  constexpr int64_t kMembers = 140'000;
  TransactionWorld world(WorldOptions{.regions = 2, .nodes = 1, .n = 1, .r = 1, .w = 1, .partitions = 1});
  RedisClient& client = world.connect(world.coordinator);
  client.send_transaction({add_members("k", kMembers)});
  for (int64_t far = 0; far != kMembers; client.pump()) {
    far = members_at(world, world.node(1, 0));
    REQUIRE(far % kMembers == 0);
    REQUIRE(members_at(world, world.coordinator) % kMembers == 0);
    REQUIRE(world.now() < Instant{0} + Duration::seconds(60));
    world.run_for(Duration::millis(1));
  }
  CHECK(world.reply(client) == "*1\r\n:140000\r\n");
}

TEST_CASE("transactions: a replica gets the update in an anti-entropy sync, it shows no part", "[region]") {
  constexpr int64_t kMembers = 1'500;
  TransactionWorld world(WorldOptions{.regions = 1, .partitions = 1, .log_bytes_max = 256U << 10});
  const NodeNumber away = world.other;
  world.kill(away);
  Words add{"SADD", "k"};
  for (int64_t member = 0; member < kMembers; ++member)
    add.push_back(std::to_string(member) + Bytes(2'000, 'm'));
  world.exec(world.connect(world.coordinator), {add, {"SCARD", "k"}});
  for (int i = 0; i < 40; ++i) world.set(world.coordinator, "filler", Bytes(100'000, 'v'));
  world.run_for(Duration::seconds(2));
  world.start(away);
  const Instant began = world.now();
  for (int64_t members = 0; members != kMembers; world.run_for(Duration::millis(2))) {
    members = members_at(world, away);
    REQUIRE(members % kMembers == 0);
    REQUIRE(world.now() - began < Duration::seconds(30));
  }
}

TEST_CASE("transactions: a coordinator is silent while a large update is on its way, it stays", "[region]") {
  TransactionWorld world(WorldOptions{.regions = 1, .nodes = 2, .n = 2, .r = 1, .w = 2, .partitions = 1});
  RedisClient& client = world.connect(world.other);
  client.send_transaction({add_members("k", 35'000)});
  REQUIRE(world.reply(client) == "*1\r\n:35000\r\n");
  client.send_transaction({{"INCR", "n"}, {"INCR", "n"}});
  world.pause(world.coordinator);
  client.pump();
  world.run_for(Duration::millis(1'250));  // Without the update, 800 ms would be too long.
  world.resume(world.coordinator);
  CHECK(world.reply(client) == "*2\r\n:1\r\n:2\r\n");
}

TEST_CASE("transactions: a large update waits for a region that is down, it delays no later failover",
          "[region]") {
  TransactionWorld world(WorldOptions{.regions = 2, .nodes = 2, .n = 2, .r = 1, .w = 2, .partitions = 1});
  for (const uint32_t index : {0U, 1U}) world.kill(world.node(1, index));
  uint64_t announced_rows = 0;
  world.loses = [&](NodeNumber, NodeNumber, BytesView frame) {
    if (const auto header = region::decode_header(frame)) announced_rows += header->large_update_rows;
    return false;
  };
  REQUIRE(world.exec(world.connect(world.other), {add_members("k", 35'000)}) == "*1\r\n:35000\r\n");
  world.run_for(Duration::seconds(20));
  REQUIRE(announced_rows > 0);
  announced_rows = 0;
  world.run_for(Duration::seconds(2));
  CHECK(announced_rows == 0);
}

TEST_CASE("transactions: several large drafts meet at one node, all of them end", "[region]") {
  WorldOptions options{.regions = 1, .partitions = 1};
  options.clears.at_once_max = 1;  // A draft of more than 130 rows is large.
  TransactionWorld world(options);
  for (const char* key : {"a", "b", "c"})
    world.connect(world.other).send_transaction({add_members(key, 200), {"SREM", key, "0"}, {"SCARD", key}});
  for (RedisClient& client : world.clients) CHECK(world.reply(client) == "*3\r\n:200\r\n:1\r\n:199\r\n");
}

TEST_CASE("transactions: the replies for one key have 100 MiB, they all arrive", "[region][large]") {
  TransactionWorld world;
  RedisClient& client = world.connect(world.other);
  const Bytes value(10U << 20, 'v');
  world.set(world.other, "k", value);
  Commands commands;
  Bytes expected;
  for (size_t from = 0; from < 10; ++from) {
    commands.push_back({"GETRANGE", "k", std::to_string(from), "-1"});
    expected += bulk_of(value.substr(from));
  }
  SECTION("with a write") {
    commands.push_back({"DEL", "k"});
    expected += ":1\r\n";
  }
  SECTION("behind a reply that comes last") {
    commands.insert(commands.begin(), {"INCR", "n"});
    commands.push_back({"GET", "first"});
    commands.push_back({"INCR", "n"});
    expected = ":1\r\n" + expected + bulk_of("v") + ":2\r\n";
  }
  CHECK((world.exec(client, commands) == "*" + std::to_string(commands.size()) + "\r\n" + expected));
}

TEST_CASE("kept replies: they leave in portions, which can be repeated, and do not stay for ever (G9)",
          "[region][G9]") {
  using region::KeptReplies;
  KeptReplies kept;
  Prng random(1);
  const Instant now{0};
  region::Request transaction;
  transaction.op = region::Op::transaction;
  transaction.key = "k";
  set_flag(transaction, region::TransactionFlag::replies_later);
  region::Response first;
  first.values.assign(KeptReplies::kPortionRepliesMax + 2, "x");
  first.values[0] = Bytes(KeptReplies::kSmallPortionBytes, 'a') + "b";
  kept.keep_rest(transaction, first, random, now);
  CHECK(first.values == Words{Bytes(KeptReplies::kSmallPortionBytes, 'a')});
  CHECK_FALSE(kept.has_room_for(transaction, region::kTransactionReplyBytesMax));

  region::Request more;
  more.key = "other";
  more.args = {first.value};
  CHECK_FALSE(kept.take_portion(more, now));
  more.key = "k";
  const region::Response second = kept.take_portion(more, now).value_or(region::Response());
  REQUIRE(second.values.size() == KeptReplies::kPortionRepliesMax);
  CHECK(second.values.front() == "b");
  CHECK(kept.take_portion(more, now).value_or(region::Response()).value == second.value);
  more.args = {second.value};
  SECTION("the last one is fetched") {
    CHECK(kept.take_portion(more, now).value_or(region::Response()).values == Words{"", "x", "x"});
  }
  SECTION("nobody asks") { kept.expire(now + KeptReplies::kKeptFor); }
  CHECK_FALSE(kept.take_portion(more, now));
  CHECK(kept.has_room_for(transaction, region::kTransactionReplyBytesMax));
}

}  // namespace atolldb::testing
