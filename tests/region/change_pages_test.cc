// The change index and the pages of the change feed, on single replicas whose merges the tests control.

#include <catch2/catch.hpp>

#include "region/core/operations/mutate_expiry.h"
#include "region/core/operations/mutate_value.h"
#include "region/core/operations/reads.h"
#include "region/core/replica/held_partitions.h"
#include "region/core/replica/origin.h"
#include "region/core/upkeep.h"
#include "region/services/feed/changes.h"
#include "tests/region/coordinator_rig.h"
#include "tests/sim/feed_copy.h"

namespace atolldb::feed_tests {

using region::Change;
using region::ChangePage;
using region::ChangeQuery;
using region::Op;
using region::ResetCause;

namespace {

constexpr uint64_t kBeginMs = 1'000'000;

struct Site : testing::CoordinatorRig {
  explicit Site(uint32_t number = 1, uint64_t bytes_max = 1U << 20, uint32_t regions = 1,
                uint64_t stamp_ms = kBeginMs)
      : CoordinatorRig(regions) {
    node.own.joining = false;
    node.own.random = number;
    node.compatibility.required = node.compatibility.lowest_up = region::kForms;
    node.topology.feed_hours = 1;
    node.topology.feed_bytes_max = bytes_max;
    held.hold_own();
    set_time(stamp_ms);
  }
  region::Partition& own() { return *held.wake(PartitionId{0}); }
  void set_time(uint64_t now_ms) {
    node.now.wall_ms = now_ms;
    own().raise_stamp(crdt::Hlc::from_wall(now_ms));
    own().tell_time();
  }
  void set_hours(uint32_t hours) {
    node.topology.feed_hours = hours;
    own().changes.configure(node.topology);
  }
  void merge(BytesView update) {
    (void)own().merge(epoch, {own().stamp(), {}, update}, *own().decode(update));
    own().finish_merge();
    node.held.half_merged.clear();
  }
  // Returns the update, which is empty if the request has changed nothing.
  Bytes write(const region::Request& request) {
    const Dot next{node.actor(), own().last_of(node.actor()) + 1};
    const crdt::Hlc stamp = own().raise_stamp({own().stamp().value + 1});
    auto mutation = region::mutate_value(own().data(), request, next, stamp);
    if (!mutation || !mutation->delta) return {};
    if (own().data().dated() || request.expiry.gives_deadline())
      region::give_deadline(own().data(), request, stamp, *mutation);
    Bytes update = crdt::encode(*mutation->delta);
    merge(update);
    return update;
  }
  Bytes set(const Key& key) { return write({.op = Op::set, .key = key, .value = "v"}); }
  Bytes add(int first, int count = 1) {
    region::Request request{.op = Op::sadd, .key = Key("s")};
    for (int i = 0; i < count; ++i) request.args.emplace_back(std::to_string(first + i));
    return write(request);
  }
  Bytes expire(uint64_t at_ms) {
    return write({.op = Op::expire, .key = Key("s"), .expiry = {region::Expiry::Kind::at, at_ms}});
  }
  region::Response ask(const ChangeQuery& query) {
    return region::execute_read(node, own(), region::changes_request(Key("route"), query));
  }

  region::HeldPartitions held{node, node.work, node.journal, node.held, [] {}};
  region::Upkeep upkeep{
      node, node.work, node.journal, node.held, held.all(), [] { return false; }, [](region::Partition&) {}};
};

// Follows the feed, and keeps a copy of the key "s".
struct Follower : sim::CopiedKey {
  explicit Follower(Site& site, ChangeQuery first = {}) : query(std::move(first)) {
    REQUIRE(read(site).reset == ResetCause::start);
    REQUIRE(read(site).complete);
  }
  ChangePage read(Site& site) {
    const region::Response response = site.ask(query);
    REQUIRE(response.message.empty());
    ChangePage page = *region::change_page_of(response);
    query.cursor = page.cursor;
    expire(page.time_ms);
    for (const Change& change : page.changes)
      if (change.piece.key == Key("s")) apply(change);
    return page;
  }
  // Returns the number of items that the pages have carried.
  size_t catch_up(Site& site) {
    size_t carried = 0;
    for (ChangePage page; !page.complete;) {
      page = read(site);
      REQUIRE((page.reset == ResetCause::none && !page.behind));
      for (const Change& change : page.changes) carried += change.piece.items.size();
    }
    return carried;
  }

  ChangeQuery query;
};

// The types 0, 1 and 2 are string, set and hash.
region::Request draw_write(Prng& dice, uint64_t type, uint64_t now_ms) {
  constexpr std::array<std::array<Op, 4>, 3> kOps{{{Op::set, Op::set, Op::add, Op::add},
                                                   {Op::sadd, Op::sadd, Op::sadd, Op::srem},
                                                   {Op::hset, Op::hadd, Op::hexpire, Op::hexpire}}};
  const Op op = dice.chance(1, 20) ? Op::del : dice.chance(1, 3) ? Op::expire : kOps[type][dice.below(4)];
  const Bytes digit(std::to_string(dice.below(3)));
  region::Request request{.op = op, .key = Key("s")};
  if (op == Op::set) request.value = digit;
  if (op == Op::add || op == Op::hadd) request.amount = 10;
  if (type != 0 && op != Op::del && op != Op::expire) request.args.assign(op == Op::hset ? 2 : 1, digit);
  if ((op == Op::set || op == Op::expire || op == Op::hexpire) && dice.chance(5, 6))
    request.expiry = {region::Expiry::Kind::at, now_ms + 1 + dice.below(100)};
  return request;
}

void set_many(Site& site, int count) {
  for (int i = 0; i < count; ++i) site.set(Key("key:" + std::to_string(i)));
}

size_t stored_entries(Site& site) {
  size_t count = 0;
  site.store.walk_meta("u", "w", [&](BytesView, BytesView) { return ++count > 0; });
  return count;
}

}  // namespace

TEST_CASE("feed: a large set changes a little, only the changed items travel") {
  Site site;
  Follower reader(site, {.page_size = 20});
  site.add(0, 100);
  site.expire(kBeginMs + 100);
  reader.catch_up(site);
  site.add(100);
  site.expire(kBeginMs + 200);
  site.write({.op = Op::srem, .key = Key("s"), .args = {"7"}});
  CHECK(reader.catch_up(site) == 1);
  CHECK(reader.items.size() == 100);
  CHECK(reader.until_ms == kBeginMs + 200);
}

TEST_CASE("feed: many updates ask for a large key whole, it travels once") {
  Site site;
  Follower reader(site, {.page_size = 20});
  for (int i = 0; i < 10; ++i) {
    site.set(Key("s"));
    site.write({.op = Op::del, .key = Key("s")});
  }
  site.add(0, 100);
  CHECK(reader.catch_up(site) == 100);
}

TEST_CASE("feed: a late extension revives a set that the reader has dropped, the set is reported whole") {
  Site one(1), two(2);
  Follower reader(one);
  two.merge(one.add(0, 5));
  two.merge(one.expire(kBeginMs + 1'000));
  two.set_time(kBeginMs + 10);
  const Bytes extension = two.expire(kBeginMs + 2'000);
  two.merge(one.expire(kBeginMs + 100));
  reader.catch_up(one);
  for (Site* site : {&one, &two}) site->set_time(kBeginMs + 200);
  reader.catch_up(one);
  REQUIRE(reader.items.empty());
  one.merge(extension);
  reader.catch_up(GENERATE(true, false) ? one : two);
  CHECK(reader.items.size() == 5);
}

TEST_CASE("feed: strings in front of a set expire in turn, the set is reported once without any update") {
  Site one(1), two(2), three(3);
  Follower reader(one, {.page_size = 2}), stranger(one, {.prefix = "a", .page_size = 1});
  const auto set_until = [](Site& site, const char* key, uint64_t at_ms) {
    return site.write(
        {.op = Op::set, .key = Key(key), .value = key, .expiry = {region::Expiry::Kind::at, at_ms}});
  };
  for (const Bytes& update :
       {set_until(one, "s", kBeginMs + 100), set_until(two, "s", kBeginMs + 200), three.add(0, 5)})
    for (Site* site : {&one, &three}) site->merge(update);
  three.merge(set_until(one, "secret", kBeginMs + 120));
  one.set_time(kBeginMs + 150);
  reader.catch_up(one);
  REQUIRE(reader.kind == crdt::Piece::Kind::string);
  stranger.catch_up(one);
  CHECK(stranger.query.cursor.find("secret") == Bytes::npos);
  Site& next = GENERATE(true, false) ? one : three;
  next.set_time(kBeginMs + 200);
  CHECK(reader.catch_up(next) == 5);
  CHECK(reader.items.size() == 5);
  CHECK(reader.catch_up(next) == 0);
}

TEST_CASE("feed: a set's TTL is refreshed past its earlier times, only the new members travel") {
  Site site;
  site.add(0, 100);
  site.expire(kBeginMs + 100);
  Follower reader(site);
  for (uint64_t round = 1; round < 10; ++round) {
    site.set_time(kBeginMs + 30 * round);
    site.add(static_cast<int>(100 + round));
    site.expire(kBeginMs + 30 * round + 100);
    CHECK(reader.catch_up(site) == 1);
  }
}

TEST_CASE("feed: the reader knows a set's TTL and moves to another replica, only the new member travels") {
  Site one(1), two(2);
  two.merge(one.add(0, 10));
  two.merge(one.expire(kBeginMs + 100));
  Follower reader(one);
  two.add(10);
  CHECK(reader.catch_up(two) == 1);
}

TEST_CASE("feed: more than a page of writes comes between any two pages, the reader catches up") {
  Site site;
  Follower reader(site);
  set_many(site, 1'100);
  REQUIRE(!reader.read(site).complete);
  set_many(site, 1'100);
  CHECK(reader.read(site).complete);
}

TEST_CASE("feed: the reader moves within a large key to a replica of another order, the key begins again") {
  Site one(1), two(2);
  Follower reader(one, {.page_size = 2});
  two.merge(one.add(0, 10));
  reader.catch_up(one);
  const Bytes other = two.set(Key("other"));
  two.merge(one.add(10));
  one.merge(other);
  // The first replica reports the addition whole, as it does once a TTL has passed.
  region::FeedCursor cursor = *region::decode_feed_cursor(reader.query.cursor);
  cursor.within = {.dot = {one.node.actor(), 2}, .began = one.own().data().clock()};
  reader.query.cursor = encode(cursor);
  REQUIRE(reader.read(one).changes.back().continues);
  reader.catch_up(two);
  CHECK(reader.items.size() == 11);
}

TEST_CASE("feed: concurrent writes and TTLs in any order, each complete page leaves the copy equal") {
  for (uint64_t seed = 0; seed < 150; ++seed) {
    Prng dice(seed);
    std::array<Site, 2> sites{Site(1, 400), Site(2, 400)};
    Follower reader(sites[0], {.page_size = 2});
    const std::array types{dice.below(3), dice.below(3)};
    std::vector<Bytes> updates;
    uint64_t now_ms = kBeginMs;
    for (int step = 0; step < 120; ++step) {
      const uint64_t kind = dice.below(24), number = kind >= 13 && seed % 2 == 0 ? 0 : dice.below(2);
      Site& site = sites[number];
      site.set_time(now_ms += dice.below(10));
      if (kind < 9 && step % 40 < 25) updates.push_back(site.write(draw_write(dice, types[number], now_ms)));
      std::erase(updates, Bytes());
      for (const Bytes& update : updates)
        if (kind >= 9 && kind < 13 && dice.below(4) > 0) site.merge(update);
      if (kind < 13 || !reader.read(site).complete) continue;
      const sim::CopiedKey truth = sim::read_true_keys(site.own().data(), now_ms)[Key("s")].present;
      if (reader != truth)
        FAIL("seed " << seed << ", at " << now_ms << ": " << describe(reader) << ", expected "
                     << describe(truth));
    }
  }
}

TEST_CASE("feed: a page is filtered, neither it nor its cursor names another key") {
  Site site;
  Follower reader(site, {.prefix = "a", .database = 0, .names_only = GENERATE(false, true), .page_size = 1});
  for (int i = 0; i < 20; ++i)
    for (const Key& key : {Key("secret"), Key("a-secret", 1), Key("atoll:topology:secret")}) site.set(key);
  site.set(Key("apple"));
  Bytes sent;
  size_t pages = 0;
  for (bool complete = false; !complete; ++pages) {
    sent += site.ask(reader.query).values.at(0);
    complete = reader.read(site).complete;
  }
  CHECK(pages > 2);
  CHECK(sent.find("apple") != Bytes::npos);
  CHECK(sent.find("secret") == Bytes::npos);
}

TEST_CASE("feed: a request is wrong, it is refused by name") {
  Site site;
  const Bytes cursor = Follower(site).query.cursor;
  CHECK_THAT(site.ask({.cursor = cursor + "x"}).message, Catch::Contains("damaged"));
  CHECK_THAT(site.ask({.cursor = cursor, .prefix = "a"}).message, Catch::Contains("prefix"));
  CHECK_THAT(site.ask({.page_size = 0}).message, Catch::Contains("page size"));
  region::Request weak = region::changes_request(Key("route"), {});
  weak.r = 1;
  CHECK_THAT(region::execute_read(site.node, site.own(), weak).message, Catch::Contains("quorum"));
  site.node.topology.digest = "other";
  CHECK_THAT(site.ask({.cursor = cursor}).message, Catch::Contains("another cluster"));
  site.set_hours(0);
  CHECK(site.ask({}).message == region::kFeedIsOff);
}

TEST_CASE("feed: an append is overtaken before format 16, pages and reads wait until the upgrade ends") {
  Site writer(1, 1U << 20, 3), site(2, 1U << 20, 3);
  writer.node.compatibility.required = site.node.compatibility.required = 15;
  writer.own().data().set_origin(region::origin_of(writer.node));
  site.merge(writer.write({.op = Op::append, .key = Key("s"), .value = Bytes(5000, '.')}));
  const Follower follower(site);
  writer.write({.op = Op::append, .key = Key("s"), .value = "overtaken"});
  site.merge(writer.write({.op = Op::setrange, .key = Key("s"), .value = "!", .amount = 9000}));
  const auto read = [&site](Op op) {
    return region::execute_read(site.node, site.own(), {.op = op, .key = Key("s")});
  };
  for (const region::Response& refused : {read(Op::get), read(Op::pieces), site.ask(follower.query)}) {
    CHECK(refused.code == Errc::busy);
    CHECK_THAT(refused.message, Catch::Contains("SET or DEL the key, or finish the upgrade"));
  }
  site.node.compatibility.required = region::kForms;
  CHECK(read(Op::get).value.size() == 9001);
  CHECK(site.ask(follower.query).message.empty());
}

TEST_CASE("feed: entries are trimmed, the disk gets its space back and only a late reader resets") {
  Site site(1, 1'000);
  Follower late(site), current(site);
  set_many(site, 50);
  site.upkeep.tick();
  CHECK(current.catch_up(site) == 50);
  REQUIRE(stored_entries(site) > 0);
  size_t entries_max = 0;
  SECTION("by size") {
    set_many(site, 200);
    current.catch_up(site);
    entries_max = 8;
  }
  SECTION("by age") { site.set_time(kBeginMs + 3'600'001); }
  SECTION("on a full disk") {
    // The store first prepares the log segments that serve as its reserve.
    for (int step = 0; step < 1'000 && site.store.has_room(); ++step) {
      site.commit({.records = {Bytes(100'000, 'r')}});
      if (step == 10) site.disk.capacity_bytes = 0;
      site.store.run(Instant{} + Duration::seconds(step));
      site.store.poll();
    }
    REQUIRE(site.store.room() == storage::Room::reserve);
  }
  SECTION("when the feed is turned off") {
    site.set_hours(0);
    site.node.now.monotonic = site.node.now.monotonic + Duration::millis(100);  // The next survey is due.
  }
  site.upkeep.tick();
  site.set_hours(1);
  CHECK(stored_entries(site) <= entries_max);
  CHECK(late.read(site).reset == ResetCause::trimmed);
  CHECK(current.read(site).complete);
}

TEST_CASE("feed: rows change without an entry, the reader resets once") {
  Site site(1, 1'000), other(2);
  Follower reader(site);
  ResetCause cause = ResetCause::trimmed;
  SECTION("while the feed is off") {
    site.set_hours(0);
    site.set(Key("k"));
    site.set_hours(1);
  }
  SECTION("by a sync") {
    site.own().data().apply(*crdt::decode_update(other.set(Key("k"))));
    cause = ResetCause::synced;
  }
  SECTION("by a repair") {
    site.own().changes.note_repair(kBeginMs);
    cause = ResetCause::repaired;
  }
  set_many(site, 50);
  CHECK(reader.read(site).reset == cause);
  CHECK(reader.read(site).complete);
  CHECK(reader.read(other).behind);
}

TEST_CASE("feed: a partition is restored from a checkpoint, its reader continues") {
  Site site(1, 1'000);
  Follower reader(site);
  set_many(site, 50);
  const Bytes state = site.own().snapshot_state()();
  site.own().changes.discard();
  REQUIRE(site.own().restore(state, 1));
  CHECK(reader.catch_up(site) == 50);
}

TEST_CASE("feed: a fold leaves out an update that an incomplete page has shown, the reader resets") {
  const bool is_lost = GENERATE(false, true);
  Site site, rebuilt(2);
  rebuilt.node.own.start = site.node.own.start + 1;
  Follower follower(site, {.page_size = 1});
  rebuilt.merge(site.set(Key("s")));
  const Bytes second = site.set(Key("s"));
  REQUIRE_FALSE(follower.read(site).complete);
  if (!is_lost) rebuilt.merge(second);

  crdt::Fold fold{.issued = rebuilt.own().data().clock()};
  crdt::append_floor(fold.floors, site.node.self, site.node.own.start);
  crdt::Delta delta;
  delta.key = Key("s");
  delta.dots.insert({rebuilt.node.actor(), 1});
  delta.fold = std::make_shared<const crdt::Fold>(std::move(fold));
  rebuilt.merge(crdt::encode(delta));
  follower.query.page_size = region::kChangesMax;
  CHECK(follower.read(rebuilt).reset == (is_lost ? ResetCause::synced : ResetCause::none));
}

TEST_CASE("feed: a replica without a timestamp fills a block, the block stays for its hour") {
  const bool has_folds = GENERATE(true, false);
  Site site(1, 1'000, 1, 0);
  site.node.now.wall_ms = kBeginMs;
  while (!site.own().changes.has_stored_blocks()) {
    crdt::Fold fold{.issued = site.own().data().clock()};
    crdt::append_floor(fold.floors, site.node.self, site.node.own.start++);
    crdt::Delta delta;
    delta.key = Key("s");
    delta.dots.insert({site.node.actor(), 1});
    if (has_folds) delta.fold = std::make_shared<const crdt::Fold>(std::move(fold));
    site.merge(crdt::encode(delta));
  }
  site.upkeep.tick();
  CHECK(site.own().changes.has_stored_blocks());
  site.set_time(kBeginMs + 3'600'001);
  site.upkeep.tick();
  CHECK_FALSE(site.own().changes.has_stored_blocks());
}

TEST_CASE("feed: the entries of folds are trimmed, the reset tells whether a shown update was lost") {
  const bool is_lost = GENERATE(false, true), is_repaired = GENERATE(false, true);
  const uint32_t page_size = GENERATE(1U, 1000U), folds = GENERATE(1U, 16U, 17U);
  Site site, rebuilt(2);
  Follower follower(site, {.page_size = page_size});
  rebuilt.merge(site.set(Key("s")));
  const Bytes second = site.set(Key("s"));
  follower.read(site);
  if (!is_lost) rebuilt.merge(second);
  for (uint32_t i = 0; i < folds; ++i) {
    crdt::Fold fold{.issued = rebuilt.own().data().clock()};
    crdt::append_floor(fold.floors, site.node.self, rebuilt.node.own.start++);
    crdt::Delta delta;
    delta.key = Key("s");
    delta.dots.insert({rebuilt.node.actor(), 1});
    delta.fold = std::make_shared<const crdt::Fold>(std::move(fold));
    rebuilt.merge(crdt::encode(delta));
  }
  region::ChangeIndex& index = rebuilt.own().changes;
  index.discard();
  if (is_repaired) index.note_repair(kBeginMs + 1);
  REQUIRE(index.restore(index.encode_state()));
  const ChangePage page = follower.read(rebuilt);
  CHECK(page.reset != ResetCause::none);
  CHECK(page.has_all_shown == (!is_lost && !is_repaired && folds <= 16));
}

}  // namespace atolldb::feed_tests
