// The number of keys that a replica keeps for each database.

#include "tests/crdt/key_counts.h"

#include <catch2/catch.hpp>

#include "crdt/base/own_keys.h"
#include "crdt/base/prng.h"
#include "crdt/encoding/fields.h"
#include "crdt/types/counters/plain_add.h"
#include "crdt/types/plain_items.h"
#include "crdt/types/strings/plain_set.h"
#include "tests/crdt/site.h"

namespace atolldb::crdt {
namespace {

// Three replicas write a few keys of several types. Updates arrive in any order, and by all paths.
class KeyCountHistory {
 public:
  explicit KeyCountHistory(uint64_t seed) : dice_(seed) {
    for (uint16_t node = 1; node <= 3; ++node)
      sites_.push_back(std::make_unique<Site>(node, seed % 2 == 0 ? 3 : kClearedAtOnceMax));
    for (int i = 0; i < 100; ++i) names_.push_back(std::to_string(i));
  }

  void step() {
    Site& site = any_site();
    site.replica.set_time(++now_ms_);
    const uint64_t choice = dice_.below(40);
    if (choice < 16) write(site);
    if (choice >= 16 && choice < 28) deliver(site);
    if (choice >= 28 && choice < 32) site.replica.sweep(1 + dice_.below(30));
    if (choice >= 32 && choice < 36) site.replica.check(1 + dice_.below(20), SIZE_MAX);
    if (choice == 36 && site.replica.counting()) site.replica.count_on(1000, [] { return false; });
    if (choice == 37) restart(site);
    if (choice == 38 && dice_.chance(1, 4)) site.replica.digests().forget_key_counts();
    if (Site& from = any_site(); choice == 39 && &from != &site) exchange(from, site, 200);
    REQUIRE(counts_its_keys(site.replica, site.rows));
  }

  // Nothing has expired at the time 0, so the counts must equal what reads show.
  void finish() {
    for (const auto& site : sites_) {
      for (const Delta& delta : log_) site->replica.apply(delta);
      while (site->replica.sweeping()) site->replica.sweep(5);
      while (!site->replica.digests().keys(0)) REQUIRE(site->replica.check(7, SIZE_MAX).differing.empty());
      site->replica.set_time(0);
      for (const uint8_t database : {0, 1}) {
        const auto is_shown = [&](const Key& key) {
          return key.database() == database && !is_own(key) && site->replica.type(key) != Type::none;
        };
        REQUIRE(site->replica.digests().keys(database) == uint64_t(std::ranges::count_if(keys_, is_shown)));
      }
    }
  }

 private:
  Site& any_site() { return *sites_[dice_.below(sites_.size())]; }

  Result<Mutation> mutate(Site& site, const Key& key, const Dot& dot) {
    Replica& data = site.replica;
    const size_t count = dice_.chance(1, 4) ? names_.size() - dice_.below(2) : 1 + dice_.below(3);
    const std::vector<BytesView> items(names_.begin(), names_.begin() + static_cast<ptrdiff_t>(count));
    std::vector<maps::FieldValue> fields;
    fields.reserve(items.size());
    for (const BytesView item : items) fields.push_back({item, "v"});
    const Hlc hlc = Hlc::from_wall(now_ms_);
    switch (dice_.below(11)) {
      case 0:
        return strings::set(data, key, "1", dot, hlc);
      case 1:
        return counters::add(data, key, 1, dot, hlc);
      case 2:
        return sets::add(data, key, items, dot, hlc);
      case 3:
        return sets::remove(data, key, items, dot, hlc);
      case 4:
        return maps::set(data, key, fields, dot, hlc);
      case 5:
        return maps::remove(data, key, items, dot, hlc);
      case 6:
        return maps::add(data, key, names_[dice_.below(20)], 1, dot, hlc);
      case 7:
        return set_deadline(data, key, now_ms_ + 1 + dice_.below(100), dot, hlc);
      default:
        return data.del(key, dot, hlc);
    }
  }

  void write(Site& site) {
    Result<Mutation> mutation =
        mutate(site, keys_[dice_.below(keys_.size())], {site.actor, site.counter + 1});
    if (!mutation || !mutation->delta) return;
    ++site.counter;
    log_.push_back(std::move(*mutation->delta));
    merge(site, log_.back());
  }

  void deliver(Site& site) {
    for (const Delta& delta : log_)
      if (!site.replica.clock().covers(delta.dots) && site.replica.ready(delta) && dice_.chance(7, 8))
        return merge(site, delta);
  }

  void merge(Site& site, const Delta& delta) {
    Replica& data = site.replica;
    const Bytes bytes = encode(delta);
    const auto put = [&site](PlainRow&& row) { site.rows.put(row.key, std::move(row.row), false); };
    if (dice_.chance(1, 4) && data.may_merge_in_steps(delta)) {
      const Replica::Merged ignore = [](const SectionView&, bool) {};
      data.begin_steps(delta, SharedBytes::copy_of(bytes), ignore);
      while (data.is_half_merged()) data.take_step(7, ignore);
      return;
    }
    if (const auto set = strings::read_plain(bytes))
      if (auto at = strings::place_of_arrival(data, *set, std::nullopt))
        return put(strings::enter_plain(data, std::move(at->place), set->live, set->dot, set->until_ms));
    if (auto add = counters::prepare_plain(data, bytes))
      return put(counters::enter_plain(data, std::move(*add)));
    if (PlainItems::try_apply_arrival(data, bytes, SIZE_MAX) == ItemsArrival::not_plain) data.apply(delta);
  }

  static void restart(Site& site) {
    const LeafDigests& digests = site.replica.digests();
    const Bytes idle_sums = digests.snapshot().encode_idle_sums(), position = digests.next_to_check();
    const std::optional<uint64_t> keys = digests.keys(0);
    Bytes stored;
    FieldsOut{stored}(digests.scrub_image());
    REQUIRE(site.replica.restore(site.replica.encode_state()));
    REQUIRE(site.replica.digests().restore_idle_sums(idle_sums));
    LeafDigests::ScrubImage image;
    Reader reader(stored);
    FieldsIn(reader, 0)(image);
    site.replica.digests().restore_scrub(std::move(image));
    REQUIRE(digests.next_to_check() == position);
    if (keys) REQUIRE(digests.keys(0) == keys);
  }

  const std::vector<Key> keys_{Key("a"),
                               Key("b"),
                               Key(KeyView("a", 1)),
                               Key(Bytes(600, 'l')),
                               Key(Bytes(kOwnKeys) + "x"),
                               reply_record_of(Bytes(470, 'r'), "0123456789abcdef")};
  Prng dice_;
  uint64_t now_ms_ = 1'800'000'000'000;
  std::vector<Bytes> names_;
  std::vector<std::unique_ptr<Site>> sites_;
  std::vector<Delta> log_;
};

}  // namespace

TEST_CASE("key counts: random updates, syncs, clears, scrubs and restarts, the counts equal a walk",
          "[crdt]") {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    INFO("seed " << seed);
    KeyCountHistory history(seed);
    for (int step = 0; step < 600; ++step) history.step();
    history.finish();
  }
}

TEST_CASE("key counts: a leaf is repaired during a scrub, only the next scrub's count is used", "[crdt]") {
  Site site(1), other(2);
  for (int i = 0; i < 20; ++i) other.take(site.set(std::to_string(i), "v"));
  const uint32_t leaf = site.replica.digests().leaf_at(site.rows.rows.begin()->first);
  site.rows.rows.erase(site.rows.rows.begin());
  REQUIRE_FALSE(site.replica.check(10, SIZE_MAX).all);
  const Replica::LeafRows sent = other.replica.leaf_rows(leaf, SIZE_MAX).value();
  REQUIRE(site.replica.repair_leaf(leaf, sent.clock, sent.whole, {sent.rows.begin(), sent.rows.end()}));
  site.replica.check(SIZE_MAX, SIZE_MAX);
  CHECK_FALSE(site.replica.digests().keys(0));
  site.replica.check(SIZE_MAX, SIZE_MAX);
  CHECK(site.replica.digests().keys(0) == 20U);
}

}  // namespace atolldb::crdt
