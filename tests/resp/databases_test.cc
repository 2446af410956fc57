// SELECT, and what a connection asks for then.

#include "tests/resp/fixture.h"

namespace atolldb::resp {
namespace {

TEST_CASE("databases: SELECT chooses one for all that follows, RESET goes back to the first", "[resp]") {
  Fixture at;
  const auto asked_for = [&](const std::vector<Bytes>& words) {
    at.send(words);
    const Connection::Asked asked = at.next();
    at.answer_value(asked, "");
    return asked.request.key;
  };
  CHECK(asked_for({"GET", "before"}).database() == 0);
  at.send({"SELECT", "15"});
  CHECK(asked_for({"SET", "k", "v"}) == KeyView("k", 15));
  at.send({"SELECT", "16"});
  at.send({"SELECT", "-1"});
  CHECK(asked_for({"DEL", "a"}) == KeyView("a", 15));
  at.send({"RESET"});
  CHECK(asked_for({"GET", "k"}) == KeyView("k"));
}

TEST_CASE("databases: FLUSHDB deletes in its own, FLUSHALL wherever there are keys", "[resp]") {
  for (const bool all : {false, true}) {
    Fixture at;
    at.node.placement.partitions = 1;
    at.send({"SELECT", "3"});
    at.send({all ? "FLUSHALL" : "FLUSHDB"});
    std::vector<uint8_t> walked, deleted;
    while (!at.asked.empty()) {
      const Connection::Asked asked = at.next();
      const uint8_t database = asked.request.key.database();
      region::Response response;
      if (asked.request.op == region::Op::keys) {
        walked.push_back(database);
        response.values = {"k", "string"};
        response.number = 1 << 0 | 1 << 3 | 1 << 9;
      } else {
        deleted.push_back(database);
      }
      at.answer(asked, std::move(response));
    }
    const std::vector<uint8_t> expected = all ? std::vector<uint8_t>{0, 3, 9} : std::vector<uint8_t>{3};
    CHECK(walked == expected);
    CHECK(deleted == expected);
    CHECK(at.output() == "+OK\r\n+OK\r\n");
  }
}

}  // namespace
}  // namespace atolldb::resp
