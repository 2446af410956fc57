// Reads of a session in a region that lacks what the session has seen (core.h).

#include "region/request/refusals.h"
#include "tests/client/core_world.h"

namespace atolldb::client {
namespace {

Request read_of_session(uint32_t deadline_ms) {
  Request request;
  request.op = Op::get;
  request.key = "k";
  request.session = true;
  request.token = "a token";
  request.deadline_ms = deadline_ms;
  return request;
}

// Nobody gives signs of life here, and nobody is to be missed.
CoreConfig patient() {
  CoreConfig config;
  config.silence = Duration::millis(60'000);
  return config;
}

Response too_far_behind() {
  Response response = refused(Outcome::rejected, Errc::behind);
  response.behind = region::Behind{RegionId{1}, 250};
  return response;
}

}  // namespace

TEST_CASE("client core: the region is behind, its nodes are asked again until the deadline", "[client]") {
  World w(1, patient());
  w.submit(read_of_session(2'500));
  const auto first = w.next_sent();
  CHECK(first.request.deadline_ms == 900);  // it says so before the attempt ends
  w.pass(Duration::millis(900));
  w.answer(first, too_far_behind());
  w.pass(Duration::millis(10));
  const auto second = w.next_sent();
  CHECK(second.node == first.node);
  SECTION("it has caught up") {
    w.answer(second, done());
    CHECK(w.last().outcome == Outcome::done);
  }
  SECTION("it has not") {
    w.pass(Duration::millis(900));
    w.answer(second, too_far_behind());
    w.pass(Duration::millis(10));
    const auto third = w.next_sent();
    CHECK(third.request.deadline_ms < 700);
    w.answer(third, too_far_behind());
    CHECK(w.last().code == Errc::behind);
    CHECK(w.sent.empty());
  }
}

TEST_CASE("client core: a region said that it is behind, no answer at the deadline hides that", "[client]") {
  World w(1, patient());
  w.submit(read_of_session(2'500));
  const auto first = w.next_sent();
  w.pass(Duration::millis(1'010));
  SECTION("in time") { w.answer(w.next_sent(), too_far_behind()); }
  SECTION("after the next node was asked") { w.answer(first, too_far_behind()); }
  CHECK_FALSE(w.answers.back().has_value());
  w.pass(Duration::millis(1'500));
  CHECK(w.last().outcome == Outcome::rejected);
  CHECK(w.last().code == Errc::behind);
  CHECK(w.last().behind == region::Behind{RegionId{1}, 250});
}

TEST_CASE("client core: the cluster numbers its regions otherwise, the caller gets its own id", "[client]") {
  const bool is_listed = GENERATE(true, false), is_stale = GENERATE(true, false);
  World w(3, patient());
  Request request = read_of_session(2'500);
  request.on_behind = is_stale ? region::OnBehind::stale : region::OnBehind::refuse;
  w.submit(request);
  Response response = is_stale ? done() : too_far_behind();
  const std::string message = response.message;
  response.behind = region::Behind{RegionId{1}, 250};  // Region us has left, and another one has moved up.
  region::put_behind_name(response, is_listed ? "ap" : "sa");
  w.answer(w.next_sent(), response);
  REQUIRE(w.last().behind);
  const uint16_t id = raw(w.last().behind->region);
  CHECK((is_listed ? id == 2 : id >= w.topology.regions.size()));
  CHECK(w.last().behind->ms == 250);
  CHECK(w.last().message == message);
}

TEST_CASE("client core: a session's write waits at the node until the deadline", "[client]") {
  World w(1, patient());
  Request request = read_of_session(2'500);
  request.op = Op::set;
  w.submit(request);
  const auto sent = w.next_sent();
  CHECK(sent.request.deadline_ms == 2'400);
  w.answer(sent, too_far_behind());
  CHECK(w.last().code == Errc::behind);
}

}  // namespace atolldb::client
