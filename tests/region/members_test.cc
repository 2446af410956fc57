// Members of a set at random (Op::sample, Op::spop).

#include "crdt/base/big_endian.h"
#include "crdt/base/prng.h"
#include "region/request/arguments.h"
#include "tests/crdt/evenness.h"
#include "tests/region/serving.h"

using namespace atolldb;
using atolldb::testing::call;
using atolldb::testing::World;
using region::Op;
using region::Response;

namespace {

Response at_random(World& world, Op op, const Bytes& key, int64_t amount, Prng& prng) {
  region::Request request;
  request.op = op;
  request.key = key;
  region::arg::Count::set(request, amount);
  request.args.emplace_back();
  append_big_endian(request.args.front(), prng.next());
  append_big_endian(request.args.front(), prng.next());
  return world.call(world.node(0, 0), std::move(request));
}

}  // namespace

TEST_CASE("sets: a few members at random, each as likely as any other whatever the hashes are", "[region]") {
  World world(atolldb::testing::one_region(1));
  atolldb::testing::start(world);
  const NodeNumber here = world.node(0, 0);
  Prng prng(1);
  std::map<Bytes, int> shown, popped, pairs;
  REQUIRE(call(world, here, Op::sadd, "coin", {"heads", "tails"}).number == 2);
  REQUIRE(call(world, here, Op::sadd, "few", {"a", "b", "c", "d"}).number == 4);
  for (int i = 0; i < 1000; ++i) {
    ++shown[at_random(world, Op::sample, "coin", 1, prng).values.at(0)];
    const Bytes left = at_random(world, Op::spop, "coin", 1, prng).values.at(0);
    ++popped[left];
    REQUIRE(call(world, here, Op::sadd, "coin", {left}).number == 1);
    const auto two = at_random(world, Op::sample, "few", 2, prng).values;
    REQUIRE(two.size() == 2);
    ++pairs[std::min(two[0], two[1]) + std::max(two[0], two[1])];
  }
  CHECK(is_even(shown, 2));
  CHECK(is_even(popped, 2));
  CHECK(is_even(pairs, 6));
}

TEST_CASE("sets: members at random among many, none comes twice", "[region]") {
  World world(atolldb::testing::one_region(1));
  atolldb::testing::start(world);
  std::vector<Bytes> names(3000);
  for (size_t i = 0; i < names.size(); ++i) names[i] = std::to_string(i);
  REQUIRE(call(world, world.node(0, 0), Op::sadd, "many", names).number == 3000);
  Prng prng(1);
  std::map<Bytes, int> digits;
  for (int i = 0; i < 500; ++i)
    for (const Bytes& name : at_random(world, Op::sample, "many", 3, prng).values)
      ++digits[name.substr(name.size() - 1)];
  CHECK(is_even(digits, 10));
  for (const int64_t amount : {0, 1, 700, 2999, 3000, 10'000}) {
    auto some = at_random(world, Op::sample, "many", amount, prng).values;
    std::sort(some.begin(), some.end());
    CHECK(std::unique(some.begin(), some.end()) == some.end());
    CHECK(some.size() == static_cast<size_t>(std::min<int64_t>(amount, 3000)));
  }
}
