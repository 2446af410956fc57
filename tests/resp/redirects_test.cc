// Which commands of the cluster port get MOVED, and which errors invite a retry.

#include "region/request/refusals.h"
#include "tests/resp/abilities.h"
#include "tests/resp/fixture.h"

namespace atolldb::resp {
namespace {

// The key "b" lies in the first partition, and the key "a" in the second.
struct AtClusterPort : Fixture {
  AtClusterPort() {
    node.placement = {{}, 2, true, kUsualWholeDatabases};
    node.slot_map = map;
    map->members.push_back({NodeNumber{2}, {"there", 2}});
    map->is_down = false;
    connection.emplace(1, Endpoint{.is_cluster_port = true}, node, random, limits);
  }
  void move_a(bool away) const { map->routes[1] = {static_cast<uint16_t>(away), away}; }
  Bytes say(BytesView commands) {
    get().receive(commands, asked);
    return output();
  }
  Bytes end_next(region::Response&& response) {
    answer(next(), std::move(response));
    return output();
  }
  Bytes fail_next() { return end_next(region::rejected(Errc::timeout, "late")); }

  std::shared_ptr<topology::SlotMap> map =
      std::make_shared<topology::SlotMap>(topology::SlotMap::Member{NodeNumber{1}, {"here", 1}}, 2);
  const Bytes moved = "-MOVED 15495 there:2\r\n";
};

}  // namespace

TEST_CASE_METHOD(AtClusterPort, "cluster port: a slot returns within a pipeline, no command overtakes") {
  move_a(true);
  CHECK(say("SET a 1\r\nGET b\r\nREADWRITE\r\nSET a 2\r\n") == moved);
  move_a(false);
  CHECK(end_next({}).starts_with("$-1\r\n+OK\r\n-TRYAGAIN "));
  CHECK(asked.empty());
  CHECK(say("SET a 1\r\n").empty());
}

TEST_CASE_METHOD(AtClusterPort,
                 "cluster port: a transaction, is redirected only behind a redirected command") {
  move_a(true);
  CHECK(say("MULTI\r\nSET a 2\r\nDISCARD\r\n") == "+OK\r\n+QUEUED\r\n+OK\r\n");
  CHECK(say("SET a 1\r\nMULTI\r\nSET a 2\r\nEXEC\r\n").starts_with(moved + "+OK\r\n" + moved + "-EXECABORT"));
  CHECK(say("WATCH a\r\nMULTI\r\nSET b 2\r\nEXEC\r\n") == moved + "+OK\r\n+QUEUED\r\n*-1\r\n");
  CHECK(asked.empty());
}

TEST_CASE_METHOD(AtClusterPort, "cluster port: replies are off, commands are forwarded") {
  move_a(true);
  say("CLIENT REPLY SKIP\r\nSET a 1\r\n");
  CHECK(asked.size() == 1);
}

TEST_CASE_METHOD(AtClusterPort, "cluster port: a write fails, only a safe retry is invited") {
  say("SET a 1\r\n");
  SECTION("it had no effect") { CHECK(fail_next() == "-TRYAGAIN TIMEOUT late\r\n"); }
  SECTION("it may have had an effect") {
    CHECK(end_next(region::uncertain(Errc::timeout, "late")) == "-UNKNOWN late\r\n");
  }
  SECTION("the refusal lasts until an operator acts") {
    CHECK(end_next(region::rejected(cause::kNeedsOperator, "any wording")).starts_with("-UNAVAILABLE "));
  }
  SECTION("a later write has begun") {
    say("SET a 2\r\n");
    CHECK(fail_next() == "-TIMEOUT late\r\n");
  }
  SECTION("the node is cut off") {
    map->is_down = true;
    CHECK(fail_next() == "-CLUSTERDOWN TIMEOUT late\r\n");
  }
  SECTION("a queue entry follows") {
    say("LPUSH b a\r\n");
    CHECK(fail_next().starts_with("-TRYAGAIN TIMEOUT late\r\n-TIMEOUT not carried out"));
  }
}

TEST_CASE_METHOD(AtClusterPort,
                 "cluster port: an error follows a large reply in a pipelined EXEC, no reply is lost") {
  set_ability(node, Ability::transactions, true);
  Bytes large;
  append_bulk(large, Bytes(2U << 20, 'v'));
  say("MULTI\r\nGET a\r\nINCR a\r\nGET a\r\nEXEC\r\nPING\r\n");
  Bytes replies = end_next({.found = true, .value = "cursor", .values = {large, "-ERR n"}});
  while (!asked.empty()) replies += end_next({.values = {"o\r\n", large}});
  CHECK((replies + output() == "*3\r\n" + large + "-ERR no\r\n" + large + "+PONG\r\n"));
}

TEST_CASE_METHOD(AtClusterPort, "cluster port: the client is ioredis, pipelines are forwarded") {
  say("CLIENT SETINFO LIB-NAME ioredis\r\n");
  move_a(true);
  CHECK(say("GET a\r\nGET b\r\n").empty());
  end_next({});
  end_next({});
  CHECK(say("GET a\r\n") == moved);
}

TEST_CASE_METHOD(AtClusterPort, "cluster port: a node has gone, node-redis is made to reload its map once") {
  say("CLIENT SETINFO LIB-NAME node-redis\r\n");
  ++map->departures;
  CHECK(say("SET a 1\r\n") == "-MOVED 15495 here:1\r\n");
  CHECK(say("SET a 2\r\n") == "-MOVED 15495 here:1\r\n");
  CHECK(say("SET a 1\r\nSET a 2\r\n").empty());
  CHECK(asked.size() == 2);
}

TEST_CASE_METHOD(AtClusterPort,
                 "cluster port: a client's map has lacked a node for long, a new connection is told") {
  const Bytes command = GENERATE("DBSIZE\r\n", "KEYS *\r\n");
  const auto say_from = [&](const char* peer, BytesView commands) {
    connection.emplace(1, Endpoint{.peer = peer, .is_cluster_port = true}, node, random, limits);
    return say(commands);
  };
  say_from("127.0.0.2:1", "CLUSTER SLOTS\r\n");
  move_a(true);
  map->lost_at = Instant{1};
  node.statistics->set_now(map->lost_at + Duration::seconds(3600));
  CHECK(say_from("127.0.0.3:1", command).empty());
  SECTION("the client has reloaded its map") { say_from("127.0.0.2:2", "CLUSTER SLOTS\r\n"); }
  SECTION("the client has not") { CHECK(say_from("127.0.0.2:2", command).starts_with("-CLUSTERDOWN ")); }
  CHECK(say_from("127.0.0.2:3", command).empty());
}

TEST_CASE_METHOD(AtClusterPort,
                 "cluster port: a client's map has lacked a node for long, SCAN covers that node") {
  say("CLUSTER SLOTS\r\n");
  map->routes[0] = {1, true};
  map->lost_at = Instant{1};
  node.statistics->set_now(map->lost_at + Duration::seconds(3600));
  const bool has_reloaded = GENERATE(false, true);
  if (has_reloaded) say("CLUSTER SLOTS\r\n");
  connection.emplace(2, Endpoint{.is_cluster_port = true}, node, random, limits);
  say("SCAN 0\r\n");
  const bool skips_first_partition = !asked.at(0).request.args.empty();
  CHECK(skips_first_partition == has_reloaded);
}

}  // namespace atolldb::resp
