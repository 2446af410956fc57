#include "crdt/types/streams/stream.h"

#include <catch2/catch.hpp>

#include "crdt/base/prng.h"
#include "tests/crdt/stream_history.h"

namespace atolldb::crdt {

TEST_CASE("stream: ids of any size, their rows keep their order", "[crdt]") {
  Prng dice(1);
  const auto number = [&dice] {
    const uint64_t near_power = (uint64_t{1} << dice.below(64)) - dice.below(2);
    return dice.below(4) == 0 ? ~near_power : near_power;
  };
  const auto row = [](const streams::Id& id) { return streams::row_named(streams::positioned(1, id)); };
  for (int i = 0; i < 5'000; ++i) {
    const streams::Id any{number(), number()}, other{dice.below(2) == 0 ? any.ms : number(), number()};
    REQUIRE((streams::id_in(row(any).id) == any) == check_id(any).has_value());
    if (check_id(other)) REQUIRE((row(other) < row(any)) == (other < any));
  }
}

TEST_CASE("stream: updates in any order and lost regions or writes, a group misses no entry", "[crdt]") {
  for (uint64_t seed = 1; seed <= 200; ++seed) {
    const std::string fault = run_stream_history(seed);
    INFO("seed " << seed << ": " << fault);
    REQUIRE(fault.empty());
  }
}

TEST_CASE("stream: entries that only put-backs have brought, none is doubled or stays pending", "[crdt]") {
  for (const uint64_t seed : {973U, 1147U}) CHECK(run_stream_history(seed).empty());
}

}  // namespace atolldb::crdt
