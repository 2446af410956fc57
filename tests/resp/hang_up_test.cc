// Which commands end with a closed connection when the region cannot answer them.

#include "region/request/refusals.h"
#include "tests/resp/abilities.h"
#include "tests/resp/fixture.h"

namespace atolldb::resp::hang_up_tests {
namespace {

// Requests on keys that begin with "down" fail, and all others succeed.
struct Outage : Fixture {
  Bytes pipeline(BytesView inline_commands) {
    get().receive(inline_commands, asked);
    while (!asked.empty()) {
      const Connection::Asked one = next();
      answer(one, one.request.key.bytes().starts_with("down")
                      ? region::Response(failure)
                      : region::Response{.found = true, .value = "1", .values = {"v"}});
    }
    return output();
  }

  region::Response failure = region::rejected(Errc::unavailable, "why");
};

}  // namespace

TEST_CASE("lost quorum: a worker's command is safe to repeat, the connection closes without an error",
          "[resp]") {
  Outage at;
  if (GENERATE(false, true)) at.failure = region::uncertain(Errc::timeout, "why");
  at.pipeline("BRPOP up 1\n");
  const auto [commands, replies] = GENERATE(table<Bytes, Bytes>({
      {"BRPOP down 1\nINCR behind\n", ""},
      {"SET down:unacked_mutex token NX PX 300000\n", ""},
      {"SMEMBERS down:_kombu.binding.celery\n", ""},
      {"LLEN up\nBZPOPMIN down 0\n", ":0\r\n"},
      {"MULTI\nLLEN down\nEXEC\nINCR behind\n", "+OK\r\n+QUEUED\r\n"},
      {"MULTI\nZADD up 1 m\nHSET down f v\nEXEC\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:0\r\n"},
  }));
  CHECK(at.pipeline(commands) == replies);
  CHECK(at.get().finished());
}

TEST_CASE("lost quorum: any other command fails, it gets its error", "[resp]") {
  Outage at;
  at.node.n = 3;
  const auto [earlier, commands] = GENERATE(table<Bytes, Bytes>({
      {"", "GET down\n"},
      {"", "SET down token NX PX 300000\n"},
      {"", "SADD down:_kombu.binding.celery m\nINCR up\n"},
      {"", "INCR down\n"},
      {"", "BRPOPLPUSH down down 1\n"},
      {"", "BRPOP up 1\nBRPOP down 1\n"},
      {"", "GET down\nBRPOP up 1\n"},
      {"LPUSH up v\n", "BRPOP down 1\n"},
      {"ATOLL.QUORUM 3 3\n", "BRPOP down 1\n"},
      {"WATCH up\n", "MULTI\nHSET down f v\nEXEC\n"},
      {"", "INCR up\nMULTI\nLLEN down\nEXEC\n"},
      {"", "MULTI\nINCR up\nHSET down f v\nEXEC\n"},
      {"", "MULTI\nZADD down INCR 1 m\nEXEC\n"},
      {"", "MULTI\nHLEN up\nHDEL down f\nEXEC\n"},
  }));
  CAPTURE(earlier, commands);
  set_ability(at.node, Ability::transactions, true);
  at.pipeline(earlier);
  CHECK_THAT(at.pipeline(commands), Catch::Contains("UNAVAILABLE why"));
  CHECK(!at.get().closing());
}

TEST_CASE("blocking pop: the cluster awaits an upgrade, the client is told so", "[resp]") {
  Outage at;
  at.failure = region::rejected(cause::kNeedsOperator, "lists cannot be used yet");
  CHECK(at.pipeline("BRPOP down 1\n").starts_with("-UNAVAILABLE lists"));
}

}  // namespace atolldb::resp::hang_up_tests
