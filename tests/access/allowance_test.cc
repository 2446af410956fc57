// The limits of users under simulated time: Redis connections against a node that answers at once.

#include <catch2/catch.hpp>
#include <deque>

#include "region/io/security/access_rules.h"
#include "region/io/security/user_allowances.h"
#include "region/resp/connection/connection.h"
#include "tests/resp/encode.h"

namespace atolldb::region {
namespace {

struct LimitedNode {
  struct Client {
    resp::Connection connection;
    uint64_t served = 0;  // requests that reached the engine
    Bytes last_reply = {};
  };

  explicit LimitedNode(const std::string& limits) {
    node.sign_in = [this](const resp::Session&, BytesView name, BytesView password) {
      return node.access->sign_in(name, password_secret(password));
    };
    node.statistics->set_now(now);
    load(limits);
  }

  // All users but `free` have these limits. Each password is its user's name.
  void load(const std::string& limits) {
    std::string file = "plain = 'any'\n";
    for (const std::string name : {"shop", "free", "ops", "default"})
      file += "[[user]]\nname = '" + name + "'\nwrite = ['*']\nsecrets = ['" +
              (name == "default" ? "none" : password_secret(name)) + "']\n" +
              (name == "ops" ? "may = ['operate']\n" : "") + (name == "free" ? "" : limits + "\n");
    auto rules = parse_access(file, "access.toml");
    REQUIRE(rules);
    allowances.assign(rules->users);
    node.access = std::make_shared<Access>(std::move(rules->users), true, "", numbers);
  }

  Client& connect(const std::string& name) {
    clients.push_back({resp::Connection(clients.size(), {}, node, random, {})});
    if (!name.empty()) send(clients.back(), {"AUTH", name, name});
    return clients.back();
  }

  void send(Client& client, const std::vector<Bytes>& words, int times = 1) {
    Bytes pipeline;
    for (const Bytes one = resp::encode(words); times > 0; --times) pipeline += one;
    client.connection.receive(pipeline, asked);
    serve(client);
  }

  void serve(Client& client) {
    do {
      for (const resp::Connection::Asked& one : std::exchange(asked, {})) {
        Response response;
        response.found = true;
        response.value = value;
        ++client.served;
        client.connection.answer(one.slot, one.number, std::move(response), asked);
      }
      for (Bytes& bytes : client.connection.take_output()) client.last_reply = std::move(bytes);
      client.connection.set_unwritten(0, false, asked);
    } while (!asked.empty());
  }

  void run_for(Duration duration) {
    for (const Instant end = now + duration; now < end;) {
      now = now + Duration::millis(1);
      node.statistics->set_now(now);
      for (Client& client : clients) {
        if (client.connection.slowed_until().value_or(Instant::never()) > now) continue;
        client.connection.resume(asked);
        serve(client);
      }
    }
  }

  Allowance& shop() const { return *node.access->allowance_of(*node.sign_in({}, "shop", "shop")); }

  UserAllowances allowances;
  SecretNumbers numbers;
  resp::Node node;
  Prng random{1};
  Instant now{0};
  Bytes value = "v";
  std::vector<resp::Connection::Asked> asked;
  std::deque<Client> clients;
};

TEST_CASE("limits: 50 pipelined connections, they share the rate evenly and nobody else waits", "[access]") {
  LimitedNode site("requests_per_second_max = 1000");
  for (int i = 0; i < 50; ++i) site.send(site.connect("shop"), {"GET", "k"}, 300);
  const auto served = [&](size_t i) { return site.clients[i].served; };
  site.run_for(Duration::seconds(5));
  uint64_t all = 0;
  for (size_t i = 0; i < 50; ++i) all += served(i);
  CHECK(all >= 5'000);
  CHECK(all <= 5'101);  // The first connection has used the burst.
  for (size_t i = 1; i < 50; ++i) CHECK(served(i) == Approx(100).margin(2));
  for (const char* name : {"free", "ops"}) {
    site.send(site.connect(name), {"GET", "k"}, 500);
    CHECK(site.clients.back().served == 500);
  }
  CHECK(site.shop().figures().limited[Limit::requests] > 0);
  CHECK(site.node.access->figures_of_limited().size() == 2);
}

TEST_CASE("limits: a rate above one request a millisecond, one connection reaches it", "[access]") {
  LimitedNode site("requests_per_second_max = 20000");
  site.send(site.connect("shop"), {"GET", "k"}, 7'000);
  site.run_for(Duration::millis(200));
  CHECK(site.clients[0].served == Approx(2'000 + 4'000).margin(25));
}

TEST_CASE("limits: a command on many keys, it runs whole and counts for each key", "[access]") {
  LimitedNode site("requests_per_second_max = 100");
  auto& client = site.connect("shop");
  std::vector<Bytes> words{"MGET"};
  for (int i = 0; i < 110; ++i) words.push_back(std::to_string(i));
  site.send(client, words, 2);
  site.run_for(Duration::millis(990));
  CHECK(client.served == 110);
  site.run_for(Duration::millis(20));
  CHECK(client.served == 220);
}

TEST_CASE("limits: values larger than the burst, requests and replies pass at the rate", "[access]") {
  const bool writes = GENERATE(false, true);
  LimitedNode site("bytes_per_second_max = 10000");
  const Bytes large(5'000, 'x');
  if (!writes) site.value = large;
  auto& client = site.connect("shop");
  site.send(client, writes ? std::vector<Bytes>{"SET", "k", large} : std::vector<Bytes>{"GET", "k"}, 2'000);
  site.run_for(Duration::seconds(60));
  CHECK(site.shop().figures().limited[Limit::bytes] > 0);
  CHECK(client.served >= 110);
  CHECK(client.served <= 135);
}

TEST_CASE("limits: a deep pipeline of small reads with large replies, it runs up no long debt", "[access]") {
  LimitedNode site("");
  site.value = Bytes(5'000, 'x');
  auto& client = site.connect("shop");
  site.send(client, {"GET", "k"}, 200);
  site.load("bytes_per_second_max = 100000");
  site.send(client, {"GET", "k"}, 200);
  CHECK(client.served <= 200 + 4);
}

TEST_CASE("limits: a transaction has begun, it is not held up", "[access]") {
  LimitedNode site("requests_per_second_max = 1");
  auto& client = site.connect("shop");
  for (const std::vector<Bytes>& words :
       std::vector<std::vector<Bytes>>{{"MULTI"}, {"SET", "a", "1"}, {"SET", "b", "1"}, {"EXEC"}})
    site.send(client, words);
  site.run_for(Duration::millis(2'800));
  CHECK(client.served == 0);
  site.run_for(Duration::millis(101));
  CHECK(client.served == 2);
}

TEST_CASE("limits: connections, one too many is told so and a closed one makes room", "[access]") {
  LimitedNode site("");
  site.connect("shop");
  site.load("connections_max = 2");  // The connection from before counts.
  CHECK(site.connect("shop").last_reply == "+OK\r\n");
  const auto& third = site.connect("shop");
  CHECK(third.last_reply.starts_with("-ERR max number of clients reached: user shop"));
  CHECK(third.connection.finished());
  site.clients.pop_front();
  CHECK(site.connect("shop").last_reply == "+OK\r\n");
  site.send(site.clients.back(), {"AUTH", "free", "free"});
  CHECK(site.shop().figures().connections == 1);
}

TEST_CASE("limits: the user default has used up all limits, an operator still authenticates", "[access]") {
  LimitedNode site("connections_max = 1\nrequests_per_second_max = 1");
  site.send(site.connect(""), {"GET", "k"}, 10);
  site.send(site.connect(""), {"GET", "k"});
  CHECK(site.clients.back().last_reply.starts_with("-ERR max number of clients reached: user default"));
  for (int i = 0; i < 3; ++i) {
    site.send(site.connect("ops"), {"GET", "k"}, 10);
    CHECK(site.clients.back().served == 10);
  }
}

TEST_CASE("limits: a reload, it keeps a debt unless it changes the limit", "[access]") {
  LimitedNode site("bytes_per_second_max = 1");
  CHECK_FALSE(site.shop().try_begin(site.now, 1'000));
  site.load("bytes_per_second_max = 1");
  const auto refusal = site.shop().try_begin(site.now, 1);
  REQUIRE(refusal);
  CHECK(refusal->limit == Limit::bytes);
  CHECK(refusal->retry_after == Duration::seconds(1'000) - Allowance::kBurst);
  CHECK(site.shop().figures().requests == 1);
  site.load("bytes_per_second_max = 2");
  CHECK_FALSE(site.shop().try_begin(site.now, UINT64_MAX / 2));
  CHECK(site.shop().try_begin(site.now, 1));
}

TEST_CASE("limits: a value that is no limit, the users file is refused with its place", "[access]") {
  for (const std::string value : {"0", "-1", "1.5", "'100'", "10000001"}) {
    const auto rules = parse_access("plain = 'any'\n[[user]]\nname = 'a'\nrequests_per_second_max = " + value,
                                    "access.toml");
    REQUIRE_FALSE(rules);
    CHECK(rules.error().message.starts_with("access.toml:4:"));
  }
}

}  // namespace
}  // namespace atolldb::region
