#include "region/core/quorum/quorum.h"

#include <catch2/catch.hpp>

#include "region/core/quorum/handover_offer.h"
#include "tests/region/coordinator_rig.h"

using namespace atolldb;
using atolldb::testing::CoordinatorRig;

namespace {
struct Replicas : CoordinatorRig {
  void promise(NodeNumber from) { quorum.find(from)->promise_counts = true; }
  void confirm(NodeNumber from, uint64_t round) { quorum.find(from)->stands_round = round; }
};
}  // namespace

TEST_CASE("quorum: acknowledgements, those of W logs with a vote make an update held", "[region]") {
  Replicas at;
  CHECK_FALSE(at.quorum.holds(at.dot));
  at.quorum.note_durable(at.dot);
  CHECK_FALSE(at.quorum.holds(at.dot));
  at.acknowledge(at.second, at.dot);
  CHECK(at.quorum.holds(at.dot));
  at.hear(at.second, false);
  CHECK_FALSE(at.quorum.holds(at.dot));
  at.quorum.find(at.third)->judged.insert(at.dot);  // a conditional write that waits there
  CHECK(at.quorum.holds(at.dot));
}

TEST_CASE("quorum: all updates of an exchange, held when W logs have every one", "[region]") {
  Replicas at;
  crdt::DotSet both;
  both.insert(at.dot);
  both.insert({at.dot.actor, 2});
  at.quorum.note_own_promise(both);
  at.acknowledge(at.second, at.dot);
  CHECK_FALSE(at.quorum.holds(both));
  at.acknowledge(at.third, at.dot);
  at.acknowledge(at.third, {at.dot.actor, 2});
  CHECK(at.quorum.holds(both));
  at.hear(at.third, false);
  CHECK_FALSE(at.quorum.holds(both));
}

TEST_CASE("quorum: promises, this log's and those of enough others with a vote", "[region]") {
  Replicas at;
  at.promise(at.second);
  CHECK_FALSE(at.quorum.has_promises());  // not in this node's log yet
  at.quorum.note_own_promise(crdt::DotSet());
  CHECK(at.quorum.has_promises());
  at.hear(at.second, false);
  CHECK_FALSE(at.quorum.has_promises());
  at.promise(at.third);
  CHECK(at.quorum.has_promises());
  CHECK(at.quorum.has_all_promises());
}

TEST_CASE("quorum: confirmations, of this round or a later one and with a vote", "[region]") {
  Replicas at;
  at.confirm(at.second, 4);
  CHECK(at.quorum.needs_confirming(0));
  CHECK(at.quorum.is_confirmed(4, 0));
  CHECK_FALSE(at.quorum.is_confirmed(4, 3));  // a client that asks for all replicas
  CHECK_FALSE(at.quorum.is_confirmed(5, 0));
  at.hear(at.second, false);
  CHECK_FALSE(at.quorum.is_confirmed(4, 0));
}

TEST_CASE("quorum: whom to ask, first who has answered last, and nobody who is away or has no vote",
          "[region]") {
  Replicas at;
  at.confirm(at.third, 7);
  CHECK(at.quorum.confirmers(0, false) ==
        region::Confirmers{at.third});  // R = 2, and this node is one of them
  CHECK(at.quorum.confirmers(3, false) == region::Confirmers{at.third, at.second});
  CHECK(at.quorum.confirmers(0, true) == region::Confirmers{at.third, at.second});
  at.hear(at.third, false);
  CHECK(at.quorum.confirmers(3, false) == region::Confirmers{at.second});
  at.hear_nobody();
  CHECK(at.quorum.confirmers(3, false).empty());
}

TEST_CASE("quorum: replicas that are there, counted with a vote only", "[region]") {
  Replicas at;
  CHECK(at.quorum.reaches(3));
  CHECK(at.quorum.reaches(9));  // a key has no more
  at.hear(at.second, false);
  CHECK(at.quorum.reaches(2));
  CHECK_FALSE(at.quorum.reaches(3));
  CHECK_FALSE(at.quorum.may_be_passed_over());
  at.hear_nobody();
  CHECK(at.quorum.may_be_passed_over());
  CHECK_FALSE(at.quorum.reaches(2));
}

TEST_CASE("handover: an offer that is not taken, ends after a second and comes again later", "[region]") {
  region::HandoverOffer offer;
  Instant now{50'000'000'000};
  CHECK(offer.stand(now));
  CHECK(offer.take_turn(now));
  CHECK_FALSE(offer.take_turn(now + Duration::millis(100)));
  CHECK(offer.take_turn(now + Duration::millis(200)));
  CHECK(offer.stand(now + Duration::millis(900)));
  CHECK_FALSE(offer.stand(now + Duration::millis(1100)));
  CHECK_FALSE(offer.stands());
  CHECK_FALSE(offer.stand(now + Duration::seconds(5)));
  CHECK(offer.stand(now + Duration::seconds(12)));
}
