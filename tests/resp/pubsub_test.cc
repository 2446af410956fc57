// One connection's part in pub/sub, against a node that answers in the order that the test chooses.

#include "region/resp/dispatch/channels.h"
#include "tests/resp/abilities.h"
#include "tests/resp/fixture.h"

namespace atolldb::resp {
namespace {

struct Messaging : Fixture {
  Messaging() { set_ability(node, Ability::transactions, true); }
  void subscribe(const Bytes& channel) {
    send({"SUBSCRIBE", channel});
    answer(next(), {});
    output();
  }
  bool push(const Bytes& payload) {
    return get().push(render_message({pubsub::Kind::channel, "c", payload}, nullptr));
  }
  // Returns the payloads of the requests so far, which all have to publish, and answers them.
  std::vector<Bytes> published() {
    std::vector<Bytes> payloads;
    while (!asked.empty()) {
      const Connection::Asked one = next();
      REQUIRE(one.request.op == region::Op::publish);
      payloads.push_back(one.request.value);
      answer(one, {});
    }
    return payloads;
  }
  static Bytes script_reply(const Bytes& payload) {
    Bytes reply = ":7\r\n";
    pubsub::put_messages_before(reply, {{pubsub::Kind::channel, "c", payload}});
    return reply;
  }
  static region::Response failure(region::Outcome outcome) {
    region::Response response;
    response.outcome = outcome;
    response.code = Errc::unavailable;
    response.message = "no";
    return response;
  }
};

using Payloads = std::vector<Bytes>;
constexpr BytesView kPushedM = "3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nm\r\n";

TEST_CASE("RESP SUBSCRIBE: a message comes before the other nodes have answered, it follows the confirmation",
          "[resp]") {
  Messaging f;
  f.send({"SUBSCRIBE", "c"});
  CHECK(f.push("m"));
  CHECK(f.output().empty());
  f.answer(f.next(), {});
  CHECK(f.output() == "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n*" + Bytes(kPushedM));
  CHECK_FALSE(f.get().idle());
}

TEST_CASE("RESP SUBSCRIBE: it fails, the connection keeps only its earlier channels", "[resp]") {
  Messaging f;
  f.subscribe("c");
  f.send({"SUBSCRIBE", "c", "d"});
  f.answer(f.next(), Messaging::failure(region::Outcome::rejected));
  f.send({"SUBSCRIBE", "e", Bytes(pubsub::kNameBytesMax + 1, 'x')});
  CHECK_THAT(f.output(), Catch::StartsWith("-UNAVAILABLE no\r\n-TOOLARGE "));
  CHECK(f.node.subscriptions->count() == 1);
  f.connection.reset();
  CHECK(f.node.subscriptions->count() == 0);
}

TEST_CASE("RESP PUBLISH: it waits for earlier writes, but not for earlier messages", "[resp]") {
  Messaging f;
  f.send({"SET", "k", "v"});
  f.send({"PUBLISH", "c", "1"});
  f.send({"PUBLISH", "c", "2"});
  REQUIRE(f.asked.size() == 1);
  f.answer(f.next(), {});
  CHECK(f.asked.size() == 2);
  CHECK(f.published() == Payloads{"1", "2"});
}

TEST_CASE("RESP scripts: they end out of order, their messages leave in order", "[resp]") {
  Messaging f;
  f.send({"EVAL", "x", "1", "a"});
  f.send({"EVAL", "x", "1", "b"});
  f.send({"PUBLISH", "c", "3"});
  const Connection::Asked first = f.next(), second = f.next();
  f.answer_value(second, Messaging::script_reply("2"));
  CHECK(f.asked.empty());
  f.answer_value(first, Messaging::script_reply("1"));
  CHECK(f.published() == Payloads{"1", "2", "3"});
  CHECK(f.output() == ":7\r\n:7\r\n:0\r\n");
}

TEST_CASE("RESP EXEC: messages leave after the last write, and PUBLISH never after a failure", "[resp]") {
  Messaging f;
  set_ability(f.node, Ability::transactions, false);  // Each command is a step of its own.
  for (const Payloads& words : std::vector<Payloads>{{"MULTI"},
                                                     {"PUBLISH", "c", "1"},
                                                     {"EVAL", "x", "1", "a"},
                                                     {"PUBLISH", "c", "3"},
                                                     {"INCR", "b"},
                                                     {"EXEC"}})
    f.send(words);
  f.answer_value(f.next(), Messaging::script_reply("2"));
  const Connection::Asked write = f.next();
  REQUIRE((write.request.op == region::Op::add && f.asked.empty()));
  SECTION("the write is committed") {
    f.answer_value(write, "5");
    CHECK(f.published() == Payloads{"1", "2", "3"});
    CHECK_THAT(f.output(), Catch::EndsWith("*4\r\n:0\r\n:7\r\n:0\r\n:5\r\n"));
  }
  SECTION("its outcome is unknown") {
    f.answer(write, Messaging::failure(region::Outcome::unknown));
    CHECK(f.published() == Payloads{"2"});
    CHECK_THAT(f.output(), Catch::Contains("*4\r\n-EXECABORT") && Catch::EndsWith("-UNKNOWN no\r\n"));
  }
}

TEST_CASE("RESP3 EXEC: a message comes while the reply is half written, it follows the reply", "[resp]") {
  Messaging f;
  set_ability(f.node, Ability::transactions, false);  // Each command is a step of its own.
  f.send({"HELLO", "3"});
  f.subscribe("c");
  for (const Payloads& words : std::vector<Payloads>{{"MULTI"}, {"INCR", "a"}, {"INCR", "b"}, {"EXEC"}})
    f.send(words);
  f.answer_value(f.next(), "1");
  CHECK(f.push("m"));
  f.answer_value(f.next(), "2");
  CHECK_THAT(f.output(), Catch::EndsWith("*2\r\n:1\r\n:2\r\n>" + Bytes(kPushedM)));
}

TEST_CASE("RESP subscriber: it does not read, there is a limit beside its largest message (G9)", "[resp]") {
  Messaging f;
  f.limits.message_bytes_max = 1000;
  f.subscribe("c");
  for (int i = 0; i < 5; ++i) {
    CHECK(f.push(Bytes(5000, 'x')));
    CHECK(f.push(Bytes(600, 'x')));
    f.output();
  }
  CHECK((f.push(Bytes(600, 'x')) && f.push(Bytes(600, 'x'))));
  CHECK_FALSE(f.push(Bytes(600, 'x')));
}

TEST_CASE("RESP subscriber: its user is over the limit on bytes, messages wait", "[resp]") {
  Messaging f;
  region::User user;
  user.name = region::kDefaultUser;
  user.secrets = {region::kNoSecret};
  user.read = {{"c", false}};
  user.allowance = std::make_shared<region::Allowance>(user.name);
  user.limits[region::Limit::bytes] = 1000;
  user.allowance->set_limits(user.limits);
  region::SecretNumbers numbers;
  f.node.access = std::make_shared<region::Access>(std::vector{user}, true, "", numbers);
  f.subscribe("c");
  CHECK(f.push(Bytes(3000, 'x')));
  CHECK(f.output().size() > 3000);
  CHECK(f.push("m"));
  CHECK(f.output().empty());
  f.node.statistics->set_now(Instant() + Duration::seconds(4));
  f.get().tick(f.node.statistics->now(), f.asked);
  CHECK(f.output() == "*" + Bytes(kPushedM));
}

}  // namespace
}  // namespace atolldb::resp
