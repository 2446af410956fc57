// A read after a push sees the moves of the clients that the push has woken (rule 43).

#include "region/core/state/awaited_keys.h"
#include "tests/region/transaction_world.h"

namespace atolldb::testing {

TEST_CASE("woken moves: a read follows a push, it finds the item at the end of the chain", "[region]") {
  const Bytes chain = GENERATE("ab", "abcd", "aba", "abcb");
  const bool is_pipelined = GENERATE(false, true);
  TransactionWorld world(WorldOptions{.regions = 1, .partitions = 1, .by_slots = true});
  const auto key = [](char name) { return Bytes("{q}") + name; };
  for (const NodeNumber node : {world.coordinator, world.other})
    for (const char read : chain) {
      CAPTURE(chain, is_pipelined, read);
      for (size_t i = 1; i < chain.size(); ++i) {
        RedisClient& worker = world.connect(world.other);
        worker.send({"BRPOPLPUSH", key(chain[i - 1]), key(chain[i]), "0"});
        REQUIRE_FALSE(world.run_until([&] { return worker.pump(); }, Duration::millis(50)));
      }
      RedisClient& last = world.clients.back();
      RedisClient& client = world.connect(node);
      client.send({"LLEN", key('z')});  // The next commands pile up behind this one, and form a bundle.
      client.send({"RPUSH", key('a'), "item"});
      if (!is_pipelined) world.reply(client);
      const Instant begun = world.now();
      CHECK_THAT(world.ask(client, {"LLEN", key(read)}),
                 Catch::EndsWith(read == chain.back() ? ":1\r\n" : ":0\r\n"));
      CHECK(world.now() - begun < region::AwaitedKeys::kReservedFor);
      world.reply(last);
      REQUIRE(world.ask(client, {"DEL", key(chain.back())}) == ":1\r\n");
    }
}

}  // namespace atolldb::testing
