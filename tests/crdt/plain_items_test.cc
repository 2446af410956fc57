// Compares the short path of collections (crdt/types/plain_items.h) with the general merge.

#include "crdt/types/plain_items.h"

#include <array>
#include <catch2/catch.hpp>

#include "crdt/base/prng.h"
#include "crdt/types/lists/lists.h"
#include "crdt/types/zsets/zsets.h"
#include "tests/crdt/site.h"

using namespace atolldb;
using namespace atolldb::crdt;

namespace {

constexpr uint64_t kItemsNowMs = 1'800'000'000'000;
constexpr std::array<BytesView, 4> kItemKeys{"hash", "list", "set", "zset"};

// The leader and the follower take the short path wherever they may, and `general` never does.
struct ItemReplicas {
  Site leader{1}, follower{1}, general{1}, remote{2};
  int undecoded = 0;

  std::array<Site*, 3> region() { return {&leader, &follower, &general}; }

  // The update `meanwhile` arrives from another region while the write is pending.
  void commit(const Delta& delta, const std::optional<Delta>& meanwhile = {}) {
    const Bytes bytes = encode(delta), found = PlainItems::describe(leader.replica, delta);
    if (meanwhile) merge(*meanwhile, encode(*meanwhile), {});
    merge(delta, bytes, found);
    remote.replica.apply(delta);
  }
  void merge(const Delta& delta, BytesView bytes, BytesView found) {
    general.replica.apply(delta);
    for (Site* site : {&leader, &follower}) {
      if (PlainItems::try_apply(site->replica, bytes, {found, site == &leader}))
        ++undecoded;
      else
        PlainItems::apply(site->replica, delta, bytes, {found, site == &leader});
    }
  }
  void require_equal() {
    for (Site* site : region())
      while (site->replica.counting()) site->replica.count_on(1'000, [] { return false; });
    for (Site* site : {&leader, &follower}) {
      REQUIRE((site->rows.rows == general.rows.rows));
      REQUIRE((site->rows.deadlines == general.rows.deadlines));
      REQUIRE(site->replica.encode_state() == general.replica.encode_state());
      REQUIRE(site->replica.dated() == general.replica.dated());
    }
    REQUIRE(follower.replica.counts().encode() == general.replica.counts().encode());
  }
};

Result<Mutation> write_items(Site& site, BytesView key, const std::vector<Bytes>& names, bool adds,
                             const Dot& dot) {
  const std::vector<BytesView> views(names.begin(), names.end());
  const Hlc hlc = Hlc::from_wall(kItemsNowMs + dot.counter);
  if (key == "list")
    return adds ? lists::push(site.replica, {key, dot, hlc}, lists::End::right, views)
                : lists::pop(site.replica, {key, dot, hlc}, lists::End::left, names.size());
  if (key == "set")
    return adds ? sets::add(site.replica, key, views, dot, hlc)
                : sets::remove(site.replica, key, views, dot, hlc);
  const RowTag tag = key == "hash" ? RowTag::field : RowTag::scored;
  if (!adds) return maps::remove(site.replica, key, views, dot, hlc, tag);
  constexpr std::array<BytesView, 5> kScores{"1", "-0", "7", "-inf", "0.1"};
  std::vector<maps::FieldValue> values;
  values.reserve(views.size());
  for (const BytesView name : views) values.emplace_back(name, kScores[dot.counter % kScores.size()]);
  return maps::set(site.replica, key, values, dot, hlc, tag);
}

std::optional<Delta> random_item_update(Site& site, Prng& prng, uint64_t items, bool has_ttls) {
  const Dot dot{site.actor, site.counter + 1};
  const Hlc hlc = Hlc::from_wall(site.replica.time());
  std::vector<Delta> sections;
  for (const BytesView key : kItemKeys) {
    if (prng.below(3) != 0) continue;
    std::vector<Bytes> names(1 + prng.below(8));
    for (Bytes& name : names) name = std::to_string(prng.below(items));
    const uint64_t kind = prng.below(60), until_ms = site.replica.time() + 1 + prng.below(100);
    const bool sets_ttl = kind == 1 && has_ttls;
    Result<Mutation> made = kind == 0  ? site.replica.del(key, dot, hlc)
                            : sets_ttl ? set_deadline(site.replica, key, until_ms, dot, hlc)
                            : kind < 8 && key == "hash"
                                ? maps::add(site.replica, key, names[0], int64_t{1}, dot, hlc)
                                : write_items(site, key, names, kind > 15, dot);
    if (!made || !made->delta) continue;
    if (has_ttls && !sets_ttl)
      date(site.replica, made->update(), kind > 50 ? std::optional(until_ms) : std::nullopt, false);
    sections.push_back(std::move(made->update()));
  }
  if (sections.empty()) return std::nullopt;
  ++site.counter;
  return join_sections(std::move(sections));
}

}  // namespace

TEST_CASE("plain items: random updates of two regions, the rows, digests and counts of the general merge") {
  int undecoded = 0;
  for (uint64_t seed = 1; seed <= 18; ++seed) {
    INFO("seed " << seed);
    Prng prng(seed);
    ItemReplicas all;
    const uint64_t items = seed % 2 == 0 ? 6 : 200;
    for (uint64_t step = 0; step < 150; ++step) {
      for (Site* site : {&all.leader, &all.remote}) site->replica.set_time(kItemsNowMs + step);
      const std::optional<Delta> own = random_item_update(all.leader, prng, items, seed % 3 == 0);
      if (!own) continue;
      const auto other =
          prng.below(5) == 0 ? random_item_update(all.remote, prng, items, seed % 3 == 0) : std::nullopt;
      if (other) all.remote.replica.apply(*other);
      all.commit(*own, other);
      all.require_equal();
    }
    undecoded += all.undecoded;
  }
  CHECK(undecoded > 700);
}

TEST_CASE("plain items: the coordinator has described the rows, a follower reads no item") {
  for (const BytesView key : kItemKeys) {
    ItemReplicas all;
    for (const bool adds : {true, true, false})
      all.commit(write_items(all.leader, key, {"a", "b", "c"}, adds, all.leader.dot())->update());
    CHECK(all.undecoded == 6);
    CHECK(all.follower.rows.found == (key == "zset" ? 2 : 0));  // A sorted set reads the root of its index.
    if (key == "hash") CHECK(all.leader.rows.found == 3 + 2 * 3);  // HDEL reads its fields a second time.
    all.require_equal();
  }
}

TEST_CASE("plain items: only the follower still has a baseline, it keeps the baseline") {
  ItemReplicas all;
  all.commit(maps::add(all.leader.replica, "hash", "a", int64_t{1}, all.leader.dot(), {})->update());
  all.commit(write_items(all.leader, "hash", {"a"}, true, all.leader.dot())->update());
  const auto [key, row] = *all.leader.rows.rows.begin();
  all.leader.replica.drop_baselines(key, old_baselines(decode_stored(name_in(key), row)));
  all.commit(write_items(all.leader, "hash", {"a"}, true, all.leader.dot())->update());
  CHECK(all.undecoded == 1);
  CHECK(all.follower.everything() == all.general.everything());
}

TEST_CASE("plain items: a follower has counted without a lost row, replacing the row corrects the count") {
  for (const auto& [key, tag] : {std::pair("hash", RowTag::field), std::pair("zset", RowTag::scored)}) {
    ItemReplicas all;
    std::vector<Bytes> names;
    while (names.size() < 100) names.push_back(std::to_string(names.size()));
    all.commit(write_items(all.leader, key, names, true, all.leader.dot())->update());
    all.follower.rows.rows.erase(all.follower.rows.rows.begin());
    REQUIRE(*maps::count(all.follower.replica, key, tag) == 99);
    all.commit(write_items(all.leader, key, names, true, all.leader.dot())->update());
    CHECK(*maps::count(all.follower.replica, key, tag) == 100);
  }
}

TEST_CASE("plain items: an update has a wrong byte, check() accepts no more than the decoder") {
  for (const BytesView key : kItemKeys) {
    Site site(1);
    site.set("other", "value");
    Delta delta = write_items(site, key, {"a", "b"}, true, site.dot())->update();
    if (key == "hash") date(site.replica, delta, kItemsNowMs, false);
    const Bytes bytes = encode(delta);
    REQUIRE(PlainItems::check(bytes));
    for (size_t i = 0; i < bytes.size() * 256; ++i) {
      Bytes changed = bytes;
      changed[i / 256] = static_cast<char>(i);
      if (PlainItems::check(changed) && !decode_update(changed)) FAIL(key << ": byte " << i / 256);
    }
  }
}
