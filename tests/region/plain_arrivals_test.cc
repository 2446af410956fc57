// Compares the fast paths for updates of other regions with the general merge (rule 11).

#include <array>
#include <catch2/catch.hpp>
#include <deque>

#include "crdt/types/lists/lists.h"
#include "region/core/replica/acceptor.h"
#include "region/core/state/key_observer.h"
#include "tests/crdt/site.h"
#include "tests/region/coordinator_rig.h"

namespace atolldb::region {
namespace {

constexpr uint64_t kArrivalsBeginMs = 1'800'000'000'000;

struct ArrivalReplica : testing::CoordinatorRig {
  explicit ArrivalReplica(bool has_feed = false) : CoordinatorRig(3) {
    partition.promise(epoch);
    partition.enter_epoch(epoch);
    topology::Topology settings = topology;
    settings.feed_hours = has_feed ? 1 : 0;
    partition.changes.configure(settings);
  }
  Merged merge_decoded(const Entry& entry) {
    return partition.merge(epoch, entry, partition.decode(entry.delta).value());
  }
  // Merges the update as a coordinator does, and returns the message for the followers.
  Append lead(const Entry& entry) {
    Append append{partition.id, epoch, {entry}};
    const auto arrival = partition.prepare_arrival(epoch, entry);
    if (auto set = arrival ? partition.prepare_arriving_set(entry, {}) : std::nullopt) {
      if (set->may_name_row) append.over = set->place.before ? Append::Over::string : Append::Over::nothing;
      append.replaced = set->place.before.value_or(crdt::RowDigest());
      partition.merge(epoch, entry, *set);
      ++fast_sets;
    } else if (arrival && partition.merge(epoch, entry, *arrival) == Merged::merged) {
      ++fast_items;
    } else {
      merge_decoded(entry);
    }
    return append;
  }
  void follow(const Append& append) {
    Acceptor(partition, store, node.work.out, missed, node.own.standing, node.held.damaged)
        .append(self, append);
  }
  // Returns the state, the newest log record, the rows, and the indexes of conflicts and TTLs.
  std::vector<Bytes> everything() {
    std::vector<Bytes> out{partition.snapshot_state()(),
                           store.read_log(partition.backlog.at(partition.backlog.end() - 1).at).value()};
    const auto add = [&out](BytesView key, BytesView value) {
      out.push_back(Bytes(key).append(value));
      return true;
    };
    store.walk(crdt::partition_begin(partition.id), crdt::indexes_end(partition.id), add);
    store.walk_meta("\x01", "\xff", add);
    return out;
  }

  MissedUpdates missed{store, node.work.out, node.now};
  int fast_sets = 0, fast_items = 0;
};

// Most writes fit the type that their key's number chooses.
Result<crdt::Mutation> random_remote_write(crdt::Replica& data, Prng& prng, const Dot& dot) {
  const uint64_t number = prng.below(30);
  const Bytes key = std::to_string(number), name = std::to_string(prng.below(3));
  const Bytes value = std::to_string(dot.counter);
  const crdt::Hlc hlc = crdt::Hlc::from_wall(data.time());
  const bool adds = prng.below(4) != 0;
  switch (const uint64_t type = prng.below(5) == 0 ? prng.below(10) : number % 6) {
    case 0:
    case 1:
      return crdt::strings::set(data, key, value, dot, hlc);
    case 2:
    case 3: {
      const crdt::RowTag tag = type == 2 ? crdt::RowTag::field : crdt::RowTag::scored;
      return adds ? crdt::maps::set(data, key, {{name, value}}, dot, hlc, tag)
                  : crdt::maps::remove(data, key, {name}, dot, hlc, tag);
    }
    case 4:
      return adds ? crdt::sets::add(data, key, {name}, dot, hlc)
                  : crdt::sets::remove(data, key, {name}, dot, hlc);
    case 5:
      return adds ? crdt::lists::push(data, {key, dot, hlc}, crdt::lists::End::right, {value})
                  : crdt::lists::pop(data, {key, dot, hlc}, crdt::lists::End::left, 1);
    case 6:
      return crdt::counters::add(data, key, int64_t{1}, dot, hlc);
    default:
      return data.del(key, dot, hlc);
  }
}

// Returns the updates of two regions that hear of each other now and then, in a causal order.
std::vector<Bytes> random_remote_updates(Prng& prng, bool has_ttls) {
  std::array<crdt::Site, 2> sites{crdt::Site(11), crdt::Site(21)};
  std::vector<Bytes> updates;
  for (size_t shared = 0; updates.size() < 150;) {
    crdt::Site& site = sites[prng.below(3) / 2];
    site.replica.set_time(kArrivalsBeginMs + updates.size());
    auto made = random_remote_write(site.replica, prng, {site.actor, site.counter + 1});
    if (!made || !made->delta) continue;
    ++site.counter;
    const uint64_t until_ms = site.replica.time() + 1 + prng.below(100);
    if (has_ttls)
      crdt::date(site.replica, made->update(), prng.below(3) == 0 ? std::optional(until_ms) : std::nullopt,
                 false);
    site.replica.apply(made->update());
    updates.push_back(crdt::encode(made->update()));
    if (prng.below(15) != 0) continue;
    for (; shared < updates.size(); ++shared)
      for (crdt::Site& other : sites) other.replica.apply(crdt::decode_update(updates[shared]).value());
  }
  return updates;
}

struct CountingObserver final : KeyObserver {
  void before_election(const Partition&) override {}
  void after_term_change(const Partition&) override {}
  void after_writes(const Partition&, const Dot&, std::span<const Request* const>) override {}
  void before_merge(Partition&, const crdt::Delta&, bool) override { ++decoded; }
  void after_merge(Partition&, bool) override {}
  void before_plain(Partition&, KeyView, const Dot&, BytesView) override { ++plain; }
  uint64_t expiries_seen_ms(const Partition&) const override { return 0; }
  int decoded = 0, plain = 0;
};

}  // namespace

TEST_CASE("plain arrivals: random updates of two regions, the results of the general merge", "[region]") {
  int sets = 0, items = 0;
  size_t conflicts = 0;
  for (uint64_t seed = 1; seed <= 24; ++seed) {
    Prng prng(seed);
    const bool has_feed = seed % 5 == 0;
    ArrivalReplica leader(has_feed), beside_leader(has_feed), follower(has_feed), beside_follower(has_feed);
    const std::vector<Bytes> updates = random_remote_updates(prng, seed % 2 == 0);
    std::deque<Append> appends;
    for (size_t i = 0; i < updates.size(); ++i) {
      INFO("seed " << seed << ", update " << i);
      const Entry entry{crdt::Hlc::from_wall(kArrivalsBeginMs + i), {}, updates[i]};
      appends.push_back(leader.lead(entry));
      REQUIRE(beside_leader.merge_decoded(entry) == Merged::merged);
      REQUIRE(leader.everything() == beside_leader.everything());
    }
    while (!appends.empty()) {  // Some messages overtake others, and come again in their turn.
      INFO("seed " << seed << ", " << appends.size() << " messages left");
      const size_t next = prng.below(8) == 0 ? prng.below(std::min<size_t>(appends.size(), 8)) : 0;
      follower.follow(appends[next]);
      if (beside_follower.merge_decoded(appends[next].entries.front()) != Merged::not_ready)
        REQUIRE(follower.everything() == beside_follower.everything());
      if (next == 0) appends.pop_front();
    }
    sets += leader.fast_sets;
    items += leader.fast_items;
    conflicts += leader.partition.conflicts.open();
  }
  CHECK(sets > 500);
  CHECK(items > 500);
  CHECK(conflicts > 50);
}

TEST_CASE("plain arrivals: a follower has a value that its coordinator lacks, both values stay", "[region]") {
  ArrivalReplica leader, follower;
  crdt::Site origin(11);
  const Bytes first = crdt::encode(origin.set("key", "first").update());
  follower.follow(leader.lead({{1}, {}, first}));
  follower.bring({{NodeNumber{21}, 1, 1}, 1}, "key");
  const Bytes second = crdt::encode(origin.set("key", "second").update());
  const Append append = leader.lead({{2}, {}, second});
  REQUIRE(append.over == Append::Over::string);
  follower.follow(append);
  CHECK(crdt::inspect(follower.partition.data(), "key", 0).siblings.size() == 2);
}

TEST_CASE("plain arrivals: clients want notifications, TTLs and items are decoded", "[region]") {
  ArrivalReplica at;
  CountingObserver observer;
  at.node.work.key_observer = &observer;
  crdt::Site origin(11);
  const auto take = [&at](crdt::Mutation made) { at.lead({{1}, {}, crdt::encode(made.update())}); };
  take(origin.set("key", "plain"));
  CHECK(observer.plain == 1);
  take(origin.dated(crdt::strings::set(origin.replica, "key", "gets a TTL", origin.dot(), {1}),
                    kArrivalsBeginMs));
  take(origin.set("key", "loses its TTL"));
  take(origin.sadd("set", {"member"}));
  CHECK(observer.decoded == 3);
}

}  // namespace atolldb::region
