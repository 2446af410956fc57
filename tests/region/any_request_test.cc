// Requests as a broken client might send them: any operation with any arguments.

#include <catch2/catch.hpp>

#include "region/request/request_codec.h"
#include "tests/region/serving.h"

using namespace atolldb;
using atolldb::testing::one_region;
using atolldb::testing::start;
using atolldb::testing::World;
using region::Op;

namespace {

// As long as what operations look for: a place among keys, one in a collection, and a conflict's id.
const std::vector<Bytes> kArgs{"",        "x", "1", Bytes(8, '\x7f'), Bytes(16, '\x7f'), Bytes(40, '\x7f'),
                               "0000000a"};

region::Request some_request(Op op, Prng& random) {
  region::Request out;
  out.op = op;
  const Bytes keys[] = {"", "string", "set", "map"};
  out.key = keys[random.below(4)];
  for (uint64_t i = random.below(4); i > 0; --i) out.args.push_back(kArgs[random.below(kArgs.size())]);
  out.amount = static_cast<int64_t>(random.below(4)) - 1;
  out.condition = static_cast<region::Condition>(random.below(3));
  out.want_old = random.below(2) == 1;
  return out;
}

}  // namespace

TEST_CASE("requests: any operation with any arguments, is answered or refused with a reason", "[region]") {
  World world(one_region(2));
  start(world);
  const NodeNumber node = world.node(0, 0);
  Prng random{1};
  for (int number = 0; number <= UINT8_MAX; ++number) {
    const auto op = static_cast<Op>(number);
    for (int i = region::is_known(op) ? 40 : 1; i > 0; --i) {
      call(world, node, Op::set, "string", {}, "7");
      call(world, node, Op::sadd, "set", {"a", "b"});
      call(world, node, Op::hset, "map", {"field", "7"});
      const region::Response response = world.call(node, some_request(op, random));
      INFO("operation " << number);
      REQUIRE((response.outcome == region::Outcome::done || !response.message.empty()));
    }
  }
}

TEST_CASE("requests: a count of arguments that the table forbids, is refused and writes nothing",
          "[region]") {
  World world(one_region(1));
  start(world);
  const NodeNumber node = world.node(0, 0);
  const auto refusal = [&](Op op, size_t count, region::Condition condition = {}) {
    region::Request request;
    request.op = op;
    request.key = Key("k");
    request.args.assign(count, "1");
    request.condition = condition;
    const region::Response response = world.call(node, std::move(request));
    CHECK(response.outcome == region::Outcome::rejected);
    CHECK(response.code == Errc::invalid);
    return response.message;
  };
  CHECK(refusal(Op::hset, 0) == "fields and values come in pairs; found 0 arguments");
  CHECK(refusal(Op::hset, 3) == "fields and values come in pairs; found 3 arguments");
  CHECK(refusal(Op::hset, 1, region::Condition::absent).starts_with("a condition speaks of one field"));
  CHECK(refusal(Op::hadd, 0) == "an increment names one field; found 0 arguments");
  CHECK(refusal(Op::hadd, 2) == "an increment names one field; found 2 arguments");
  CHECK(refusal(Op::set_context, 3).ends_with("found 3 arguments"));
  CHECK(refusal(Op::drop_lost, 0) == "lost values are dropped by their ids");
  CHECK(refusal(Op::restore, 0).starts_with("a conflict is restored by its id"));
  CHECK(refusal(Op::sadd, 1, region::Condition::absent) == "operation 6 takes no condition");
  for (const Op op :
       {Op::append, Op::setrange, Op::getdel, Op::spop, Op::restore, Op::drop_lost, Op::put_back, Op::script})
    CHECK(refusal(op, 1, region::Condition::present).ends_with(" takes no condition"));
  CHECK_FALSE(call(world, node, Op::type, "k").found);
}
