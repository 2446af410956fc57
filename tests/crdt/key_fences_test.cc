// The fences that remove whole keys (rule 107 of docs/internals/replication/caches.md), on real replicas.
#include <catch2/catch.hpp>
#include <cstdlib>

#include "crdt/base/own_keys.h"
#include "crdt/replica/fencing.h"
#include "crdt/replica/key_fencing.h"
#include "tests/crdt/key_fence_history.h"
#include "tests/crdt/site.h"

namespace atolldb::crdt {
namespace {

// Completes and merges an update as the coordinator of a cache does.
Mutation commit_in_cache(Site& site, Delta update) {
  carry_key_fences(site.replica, true, update);
  carry_fences(site.replica, {}, update);
  return site.run(Mutation{decode_update(encode(update)).value()});
}

Delta fenced_deletion(Site& site, BytesView key) {
  const Dot dot = site.dot();
  Mutation deletion = *site.replica.del(key, dot, site.hlc());
  ask_for_fence(site.replica, key, dot, deletion);
  return deletion.update();
}

}  // namespace

TEST_CASE("key fences: random histories, each replica holds exactly the writes that have all fences") {
  const char* wanted = std::getenv("ATOLL_MODEL_RUNS");
  const uint64_t runs = wanted != nullptr ? std::strtoull(wanted, nullptr, 10) : 200;
  for (uint64_t seed = 1; seed <= runs; ++seed) {
    CAPTURE(seed);
    REQUIRE(run_key_fence_history(seed) == "");
  }
}

TEST_CASE("key fences: a deleted counter leaves one row, which has no baseline and no digest") {
  Site site(1);
  site.add("k", 5);
  site.hadd("h", "f", 1);
  for (const BytesView key : {"k", "h"}) commit_in_cache(site, fenced_deletion(site, key));
  CHECK(site.rows.rows.size() == 2);
  CHECK(site.replica.digest() == Digest());
}

TEST_CASE("key fences: a range is erased, its fences go, and the cluster's own keys stay") {
  Site site(1);
  const Bytes own = Bytes(kOwnKeys) + "1", claim = "atoll:import:incomplete";
  for (const Bytes& key : {own, claim}) site.set(key, "v");
  for (int i = 0; i < 40; ++i) {
    site.hadd("kept" + std::to_string(i), "f", 1);
    commit_in_cache(site, fenced_deletion(site, "gone" + std::to_string(i)));
  }
  for (int i = 0; i < 40; ++i)
    commit_in_cache(site, fence_range(site.replica, "gone" + std::to_string(i), 63, site.dot()));
  CHECK(site.replica.fences().ranges().size() == 2);
  CHECK(site.rows.rows.size() == 2);
  CHECK(site.get(own) + site.get(claim) == "vv");
}

TEST_CASE("key fences: a range is erased, other databases keep their short paths") {
  Site site(1);
  commit_in_cache(site, fence_range(site.replica, Key("k", 1), 60, site.dot()));
  for (const uint8_t database : {uint8_t{0}, uint8_t{1}}) {
    CHECK(site.replica.is_quiet(Key("other", database)) == (database == 0));
    CHECK(site.replica.is_fenced(Key("other", database)) == (database == 1));
  }
  site.replica.note_passed_fences(site.replica.clock());
  CHECK(site.replica.is_quiet(Key("other", 1)));
}

TEST_CASE("key fences: a string fence of version 0.7 meets a new fence, and both orders agree") {
  Site eu(1), us(2), ap(3);
  Delta old = fenced_deletion(eu, "k");
  carry_fences(eu.replica, {}, old);
  const Mutation logout = eu.run(Mutation{old});
  us.take(logout);
  const Mutation again = commit_in_cache(us, fenced_deletion(us, "k"));
  const Dot dot = us.dot();
  const Mutation refill = commit_in_cache(us, strings::set(us.replica, "k", "new", dot, us.hlc())->update());
  for (const Mutation* one : {&refill, &again, &logout}) ap.take(*one);
  CHECK(ap.get("k") == "new");
  CHECK(ap.rows.rows == us.rows.rows);
}

TEST_CASE("key fences: damaged rows and states are refused") {
  Site site(1);
  commit_in_cache(site, fence_range(site.replica, "k", 60, site.dot()));
  commit_in_cache(site, fenced_deletion(site, "k"));
  Row row = KeyRows(site.replica, "k").stored(fence_row());
  const Bytes bytes = encode(row, fence_row()), state = site.replica.encode_state();
  CHECK_FALSE(decode_row(total_row(site.actor), bytes));
  for (size_t size = 0; size < bytes.size(); ++size)
    CHECK_FALSE(decode_row(fence_row(), bytes.substr(0, size)));
  for (size_t cut = 1; cut < 60; ++cut)
    CHECK_FALSE(site.replica.restore(state.substr(0, state.size() - cut)));
  row.key_fences.push_back(row.key_fences.front());
  CHECK_FALSE(decode_row(fence_row(), encode(row, fence_row())));
}

}  // namespace atolldb::crdt
