// SMOVE moves a member once and never loses it, as a single command and inside MULTI (G7, rule 24).

#include "region/request/request_move.h"
#include "tests/region/transaction_world.h"

namespace atolldb::testing {
namespace {

using region::MoveStep;
using region::Op;
using region::Request;

// Moves the member "job", as a single command or as a transaction.
struct Mover {
  Mover(TransactionWorld& world, bool in_transaction)
      : client(world.connect(world.other)), is_in_transaction(in_transaction) {}

  void send(const Bytes& from, const Bytes& to) const {
    const Words move{"SMOVE", from, to, "job"};
    is_in_transaction ? client.send_transaction({move}) : client.send(move);
  }
  Bytes reply_of(BytesView reply) const { return (is_in_transaction ? "*1\r\n" : "") + Bytes(reply); }

  RedisClient& client;
  const bool is_in_transaction;
};

bool takes_hold_on(const Request& request, BytesView key) {
  return request.key == KeyView(key) && region::stays_open(request);
}

bool updates(const Request& request, BytesView key) {
  return request.key == KeyView(key) && !region::is_read(request.op) && !region::stays_open(request);
}

// Unlike TransactionWorld::reply(), this function drives no other client.
Bytes reply_of_only(TransactionWorld& world, RedisClient& client) {
  const Instant limit = world.now() + Duration::seconds(60);
  while (!client.pump()) {
    REQUIRE(world.now() < limit);
    world.run_for(Duration::millis(1));
  }
  return client.take_reply();
}

}  // namespace

TEST_CASE("set moves: several workers move the same member, one of them gets it", "[region]") {
  TransactionWorld world;
  RedisClient& client = world.connect(world.coordinator);
  world.ask(client, {"SADD", "m", "job"});
  const bool are_mixed = GENERATE(false, true);
  const Instant begun = world.now();
  std::vector<Mover> movers;
  for (const char* set : {"a", "b", "y", "z"})
    movers.emplace_back(world, are_mixed && movers.size() % 2 == 1).send("m", set);
  size_t moved = 0;
  for (const Mover& mover : movers) {
    const Bytes reply = world.reply(mover.client);
    moved += reply == mover.reply_of(":1\r\n") ? 1 : 0;
    CHECK((reply == mover.reply_of(":1\r\n") || reply == mover.reply_of(":0\r\n")));
  }
  CHECK(moved == 1);
  CHECK(world.ask(client, {"EXISTS", "m", "a", "b", "y", "z"}) == ":1\r\n");
  CHECK(world.now() - begun < Duration::seconds(1));
}

TEST_CASE("set moves: a move loses its source while it waits for its destination, it begins again",
          "[region]") {
  TransactionWorld world;
  const Mover slow(world, GENERATE(false, true)), rival(world, GENERATE(false, true));
  world.ask(slow.client, {"SADD", "a", "job"});
  bool has_waited = false, rival_adds = false;
  rival.client.on_request = [&](const Request& request) { rival_adds = rival_adds || updates(request, "y"); };
  slow.client.on_request = [&](const Request& request) {
    if (!takes_hold_on(request, "z") || std::exchange(has_waited, true)) return;
    world.run_for(Duration::seconds(3));
    rival.send("a", "y");
    REQUIRE(world.run_until([&] { return rival.client.pump() || rival_adds; }));
  };
  slow.send("a", "z");
  REQUIRE(world.run_until([&] { return slow.client.pump() || has_waited; }));
  world.run_until([&] { return slow.client.pump(); }, Duration::millis(500));
  CHECK(world.reply(rival.client) == rival.reply_of(":1\r\n"));
  CHECK(world.reply(slow.client) == slow.reply_of(":0\r\n"));
  CHECK(world.ask(slow.client, {"EXISTS", "a", "y", "z"}) == ":1\r\n");
}

TEST_CASE("set moves: the coordinator is killed before any request, the move is completed", "[region]") {
  TransactionWorld world;
  const Mover mover(world, GENERATE(false, true));
  world.ask(mover.client, {"SADD", "a", "job"});
  int requests_left = GENERATE(1, 2, 3, 4);
  mover.client.on_request = [&](const Request&) {
    if (--requests_left != 0) return;
    world.kill(world.coordinator);
    world.run_for(Duration::seconds(1));
  };
  mover.send("a", "z");
  CHECK(reply_of_only(world, mover.client) == mover.reply_of(":1\r\n"));
  CHECK(world.ask(mover.client, {"SCARD", "a"}) == ":0\r\n");
  CHECK(world.ask(mover.client, {"SCARD", "z"}) == ":1\r\n");
}

TEST_CASE("set moves: another region changes a locked member, its update counts as concurrent", "[region]") {
  TransactionWorld world(2);
  RedisClient &mover = world.connect(world.other), &far = world.connect(world.node(1, 0));
  world.ask(mover, {"SADD", "a", "job"});
  REQUIRE(world.run_until([&] { return world.converged(); }));
  const Bytes command = GENERATE("SADD", "SREM");
  mover.on_request = [&](const Request& request) {
    if (!updates(request, "a")) return;
    far.send({command, "a", "job"});
    reply_of_only(world, far);
    world.run_for(Duration::millis(500));
  };
  mover.send({"SMOVE", "a", "z", "job"});
  CHECK(reply_of_only(world, mover) == ":1\r\n");
  REQUIRE(world.run_until([&] { return world.converged(); }));
  CHECK(world.ask(mover, {"SCARD", "a"}) == (command == "SADD" ? ":1\r\n" : ":0\r\n"));
}

TEST_CASE("set moves: nothing is moved, the reply is that of Redis and no hold stays", "[region]") {
  const Bytes wrong_type = "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n";
  const Bytes text = GENERATE("a", "z"), set = text + "set";
  TransactionWorld world;
  RedisClient& client = world.connect(world.other);
  world.exec(client, {{"SADD", "m", "job"}, {"SET", text, "v"}, {"SADD", set, "job"}});
  const Instant begun = world.now();
  CHECK(world.ask(client, {"SMOVE", "m", text, "job"}) == wrong_type);
  CHECK(world.ask(client, {"SMOVE", "m", text, "other"}) == wrong_type);
  CHECK(world.ask(client, {"SMOVE", text, "m", "job"}) == wrong_type);
  CHECK(world.ask(client, {"SMOVE", "none", text, "job"}) == ":0\r\n");
  CHECK(world.ask(client, {"SMOVE", "m", set, "other"}) == ":0\r\n");
  CHECK(world.ask(client, {"SMOVE", "m", "m", "job"}) == ":1\r\n");
  CHECK(world.ask(client, {"DEL", "m", text, set}) == ":3\r\n");
  CHECK(world.now() - begun < Duration::seconds(1));
}

TEST_CASE("set moves: a request does not come from the Redis port, it takes no hold", "[region]") {
  TransactionWorld world;
  Request hold;
  hold.op = Op::sismember;
  hold.key = "a";
  hold.args = {"job"};
  region::MoveStepArg::set(hold, MoveStep::hold);
  CHECK(world.call(world.other, hold).number == 0);
}

}  // namespace atolldb::testing
