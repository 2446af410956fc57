// The client's guarded writes and inquiries (rule 46).

#include "tests/client/core_world.h"

namespace atolldb::client {
namespace {
// The client has sent a pop to a region with the given abilities, and has lost the connection.
struct LostPop : World {
  explicit LostPop(region::Guarding offered) : World(2, {.regions = {RegionId{0}}, .any_region = true}) {
    guarding.reset();
    submit({.op = Op::lpop, .key = "k", .amount = 1});
    REQUIRE(sent.empty());
    answer(signs.at(0), {.number = static_cast<int64_t>(offered), .stamp_ms = 5'000});
    pop = next_sent();
    lose(pop.link);
  }
  Sent pop;
};
}  // namespace

TEST_CASE("client core: the reply to a pop is lost, an inquiry brings it", "[client]") {
  LostPop w(region::Guarding::all);
  w.answer(w.next_sent(), rejected(Errc::busy));
  w.pass(Duration::millis(10));
  const auto inquiry = w.next_sent();
  CHECK(region::is_inquiry(inquiry.request));
  CHECK(inquiry.request.id == w.pop.request.id);
  w.answer(inquiry, {.found = true, .value = region::encode_responses({Response{.values = {"job"}}})});
  CHECK(w.last().values == std::vector<Bytes>{"job"});
}

TEST_CASE("client core: an inquiry cancels a pop, only the reply to the new id counts", "[client]") {
  LostPop w(region::Guarding::all);
  const auto inquiry = w.next_sent();
  w.answer(inquiry, done());
  const auto again = w.next_sent();
  CHECK(region::is_guarded(again.request));
  CHECK(again.request.id != w.pop.request.id);
  w.answer(w.pop, done());
  w.answer(inquiry, done());
  w.answer(again, {.values = {"job"}});
  CHECK(w.last().values == std::vector<Bytes>{"job"});
}

TEST_CASE("client core: the region of a lost pop is gone, no other region is asked", "[client]") {
  LostPop w(region::Guarding::all);
  w.dead = {NodeNumber{1}, NodeNumber{2}, NodeNumber{3}};
  for (const uint32_t link : {0U, 1U, 2U}) w.lose_if_open(LinkId{link});
  w.pass(Duration::seconds(6));
  for (const auto& sent : w.sent) CHECK(raw(sent.node) <= 3);
  CHECK(w.last().outcome == Outcome::unknown);
}

TEST_CASE("client core: a region has no receipt for a pop, its outcome is unknown", "[client]") {
  LostPop older(region::Guarding::nothing), forgetful(region::Guarding::all);
  CHECK_FALSE(older.pop.request.id);
  CHECK(older.last().outcome == Outcome::unknown);
  forgetful.answer(forgetful.next_sent(), refused(Outcome::unknown, Errc::behind));
  CHECK(forgetful.last().outcome == Outcome::unknown);
}

}  // namespace atolldb::client
