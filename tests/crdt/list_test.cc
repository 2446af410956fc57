// Lists (docs/internals/data-model.md). The oracle is that of tests/model/list_model.py.

#include <algorithm>
#include <catch2/catch.hpp>
#include <deque>
#include <set>

#include "crdt/base/prng.h"
#include "crdt/replica/conflicts.h"
#include "crdt/replica/draft.h"
#include "crdt/replica/list_versions.h"
#include "crdt/replica/pieces.h"
#include "crdt/rows/list_ids.h"
#include "crdt/types/lists/lists.h"
#include "tests/crdt/list_history.h"
#include "tests/crdt/site.h"

namespace atolldb::crdt::list_tests {

namespace {

using lists::End;
using Items = std::vector<Bytes>;

Items items_in(Replica& replica, size_t page_items = 1000) {
  Items all;
  Bytes cursor;
  do {
    Result<lists::Page> page = lists::page(replica, "k", {}, cursor, page_items);
    REQUIRE(page);
    all.insert(all.end(), page->items.begin(), page->items.end());
    cursor = page->next;
  } while (!cursor.empty());
  return all;
}

// A site that writes the list "k". Each update passes through its encoding, which refuses what is malformed.
struct ListSite : Site {
  using Site::Site;

  lists::Writing next() {
    const Dot fresh = dot();
    return {"k", fresh, Hlc{hlc().value + skew}};
  }
  Mutation done(Result<Mutation> found) {
    REQUIRE(found);
    if (found->delta) {
      Result<Delta> decoded = decode_update(encode(*found->delta));
      REQUIRE(decoded);
      found->delta = std::move(*decoded);
    }
    return run(std::move(found));
  }
  Mutation push(End end, const std::vector<BytesView>& values) {
    return done(lists::push(replica, next(), end, values));
  }
  Mutation pop(End end, uint64_t wanted = 1) { return done(lists::pop(replica, next(), end, wanted)); }
  Mutation lset(int64_t index, BytesView value) { return done(lists::set(replica, next(), index, value)); }
  Mutation insert(End side, BytesView pivot, BytesView value) {
    return done(lists::insert(replica, next(), side, pivot, value));
  }
  Mutation fill(const Items& values) {
    replica.set_origin({.region = RegionId{raw(actor.node)}, .regions = 3, .versions_lists = true});
    lists::Writing by = next();
    by.is_whole = true;
    return done(lists::push(replica, by, End::right, {values.begin(), values.end()}));
  }
  Items items() { return items_in(replica); }

  std::vector<Conflict> conflicts() const {
    std::vector<Conflict> all;
    for (const auto& [key, place] : crdt::find_conflicts(replica, {}, {}, 1000).places)
      for (Conflict& conflict : crdt::conflicts_at(replica, key, place)) all.push_back(std::move(conflict));
    return all;
  }

  uint64_t skew = 0;
};

// Two sites that hold the items a, b and c.
struct TwoSites {
  TwoSites() { us.take(eu.push(End::right, {"a", "b", "c"})); }
  Items meet() {
    exchange(eu, us);
    exchange(us, eu);
    CHECK(eu.replica.digest() == us.replica.digest());
    CHECK(eu.items() == us.items());
    return eu.items();
  }
  ListSite eu{1}, us{2};
};

// Runs a random command on the replica, and does the same to `expected`. An item's value begins with its
// name, which an LSET keeps.
Result<Mutation> random_command(Replica& replica, const lists::Writing& by, Prng& random, const Bytes& name,
                                Items& expected) {
  const End end = random.next() % 2 == 0 ? End::left : End::right;
  const uint64_t kind = expected.empty() ? 0 : random.next() % 16;
  const auto index = static_cast<ptrdiff_t>(random.next() % std::max<size_t>(1, expected.size()));
  const Bytes value = name + ":", picked = expected.empty() ? Bytes() : expected[index];
  if (kind < 6) {
    const Bytes second = name + "b:";
    for (const Bytes& one : {value, second})
      expected.insert(end == End::left ? expected.begin() : expected.end(), one);
    return lists::push(replica, by, end, {value, second});
  }
  if (kind < 9) {
    expected.erase(end == End::left ? expected.begin() : expected.end() - 1);
    return lists::pop(replica, by, end, 1);
  }
  if (kind < 11) {
    expected.insert(expected.begin() + index + (end == End::right ? 1 : 0), value);
    return lists::insert(replica, by, end, picked, value);
  }
  if (kind < 13) {
    expected[index] = picked.substr(0, picked.find(':') + 1) + name;
    return lists::set(replica, by, end == End::left ? index : index - std::ssize(expected), expected[index]);
  }
  if (kind < 14) {
    expected.erase(expected.begin() + index);
    return lists::remove(replica, by, end, 1, picked);
  }
  if (kind < 15) {
    const ptrdiff_t last = std::min(index + 8, std::ssize(expected) - 1);
    expected = Items(expected.begin() + index, expected.begin() + last + 1);
    return lists::trim(replica, by, {index, last});
  }
  expected.clear();
  return replica.del(by.key, by.dot, by.hlc);
}

Items numbered_items(int count) {
  Items items;
  for (int i = 0; i < count; ++i) items.push_back(std::to_string(i) + ":");
  return items;
}

Bytes name_of_item(const Bytes& value) { return value.substr(0, value.find(':')); }

// Knows of each write whether a command has replaced it, and of each pair of items in which order it was
// seen.
class ListOracle {
 public:
  using Writes = std::set<std::pair<Bytes, Dot>>;

  static Writes writes_at(ListSite& site) {
    Writes out;
    for (const auto& [value, dots] : crdt::inspect(site.replica, "k", 10'000).elements)
      for (const Dot& dot : dots) out.emplace(name_of_item(value), dot);
    return out;
  }

  void note_command(const Writes& before, const Writes& after) {
    for (const auto& write : after)
      if (!before.contains(write)) standing_.insert(write);
    for (const auto& write : before)
      if (!after.contains(write)) standing_.erase(write);
  }

  void check_order(const Items& items) {
    for (size_t second = 1; second < items.size(); ++second)
      for (size_t first = 0; first < second; ++first) {
        const Bytes left = name_of_item(items[first]), right = name_of_item(items[second]);
        if (left == right || order_.contains({right, left}))
          FAIL(left << " and " << right << " are out of order");
        order_.emplace(left, right);
      }
  }

  const Writes& standing() const { return standing_; }

 private:
  Writes standing_;
  std::set<std::pair<Bytes, Bytes>> order_;
};

std::vector<Piece> dump_of(ListSite& site) {
  std::vector<Piece> out;
  Bytes from;
  do {
    DumpedKey dumped = *dump_key(site.replica, "k", from);
    std::ranges::move(dumped.pieces, std::back_inserter(out));
    from = dumped.next;
  } while (!from.empty());
  return out;
}

void restore_at(ListSite& site, const std::vector<Piece>& pieces) {
  for (const Piece& piece : pieces) {
    const lists::Writing by = site.next();
    site.done(put_back(site.replica, {piece, PutBackMode::beneath_increments, 1}, by.dot, by.hlc));
  }
}

}  // namespace

TEST_CASE("lists: random commands at three sites, updates arrive in any order, the oracle agrees") {
  for (uint64_t seed = 1; seed <= 100; ++seed) {
    INFO("seed " << seed);
    Prng random(seed);
    std::deque<ListSite> sites;
    for (uint16_t node = 1; node <= 3; ++node) sites.emplace_back(node).skew = random.next() % 2 * 1'000'000;
    std::vector<std::pair<size_t, Delta>> under_way;
    ListOracle oracle;
    for (int step = 0; step < 90 || !under_way.empty(); ++step) {
      size_t at = random.next() % sites.size();
      if (step < 90 && (under_way.empty() || random.next() % 5 < 2)) {
        const ListOracle::Writes before = ListOracle::writes_at(sites[at]);
        Items expected = sites[at].items();
        const Mutation made = sites[at].done(
            random_command(sites[at].replica, sites[at].next(), random, std::to_string(step), expected));
        REQUIRE(items_in(sites[at].replica, 3) == expected);
        oracle.note_command(before, ListOracle::writes_at(sites[at]));
        for (size_t other = 0; other < sites.size() && made.delta; ++other)
          if (other != at) under_way.emplace_back(other, *made.delta);
      } else if (random.next() % 20 == 0) {
        exchange(sites[(at + 1) % sites.size()], sites[at], 200);
      } else {
        std::swap(under_way[random.next() % under_way.size()], under_way.back());
        at = under_way.back().first;
        sites[at].replica.apply(under_way.back().second);
        under_way.pop_back();
      }
      const Items items = sites[at].items();
      REQUIRE(*lists::count(sites[at].replica, "k") == items.size());
      oracle.check_order(items);
    }
    for (ListSite& site : sites) {
      REQUIRE(ListOracle::writes_at(site) == oracle.standing());
      REQUIRE(site.replica.digest() == sites.front().replica.digest());
    }
  }
}

TEST_CASE("lists: many commands run on a draft, its one update has their effect") {
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    INFO("seed " << seed);
    Prng random(seed);
    ListSite here(1), there(2);
    for (int i = 0; i < 150; ++i) there.take(here.push(End::right, {"old" + std::to_string(i) + ":"}));
    Items expected = here.items();
    const lists::Writing first = here.next();
    Draft draft(here.replica, "k", first.dot, DotSharing::within_rows, [](BytesView, bool) { return true; });
    for (int step = 0; step < 120; ++step) {
      const lists::Writing by{"k", draft.next_dot(), first.hlc};
      const End end = random.next() % 2 == 0 ? End::left : End::right;
      const bool pops = seed % 2 == 0 && step % 20 != 19 && !expected.empty();
      if (pops) expected.erase(end == End::left ? expected.begin() : expected.end() - 1);
      const Result<Mutation> made =
          pops ? lists::pop(draft.data(), by, end, 1)
               : random_command(draft.data(), by, random, std::to_string(step), expected);
      REQUIRE(made);
      if (made->delta) draft.apply(*made->delta);
      REQUIRE(items_in(draft.data()) == expected);
    }
    there.take(here.done(Mutation{std::move(draft.update().value())}));
    CHECK(here.items() == expected);
    CHECK(there.items() == expected);
  }
}

TEST_CASE("lists: two sites push at once, each site's items keep their order") {
  TwoSites both;
  both.us.skew = 1'000'000;
  both.eu.push(End::right, {"eu1", "eu2"});
  both.us.push(End::right, {"us1", "us2"});
  CHECK(both.meet() == Items{"a", "b", "c", "eu1", "eu2", "us1", "us2"});
  both.eu.push(End::right, {"last"});
  CHECK(both.meet().back() == "last");
}

TEST_CASE("lists: two sites insert at one place, both items stay, with room between them") {
  TwoSites both;
  both.eu.insert(End::right, "a", "x");
  both.us.insert(End::right, "a", "y");
  const Items met = both.meet();
  CHECK((met == Items{"a", "x", "y", "b", "c"} || met == Items{"a", "y", "x", "b", "c"}));
  both.eu.insert(End::right, met[1], "z");
  CHECK(both.meet()[2] == "z");
}

TEST_CASE("lists: a delete meets a push, the new item stays") {
  TwoSites both;
  both.eu.del("k");
  both.us.push(End::left, {"new"});
  CHECK(both.meet() == Items{"new"});
}

TEST_CASE("lists: two sites pop at once, both get the item, and only that item goes") {
  TwoSites both;
  CHECK(both.eu.pop(End::left).values == Items{"a"});
  CHECK(both.us.pop(End::left).values == Items{"a"});
  CHECK(both.meet() == Items{"b", "c"});
}

TEST_CASE("lists: a pop meets an LSET of its item, the new value stays") {
  TwoSites both;
  both.eu.pop(End::left);
  both.us.lset(0, "new");
  CHECK(both.meet() == Items{"new", "b", "c"});
}

TEST_CASE("lists: two sites set one item, the hidden value is a conflict until somebody decides") {
  TwoSites both;
  both.us.skew = 1'000;
  both.eu.lset(1, "early");
  both.us.lset(1, "late");
  CHECK(both.meet() == Items{"a", "late", "c"});
  REQUIRE(both.eu.conflicts().size() == 1);
  const Conflict open = both.eu.conflicts().front();
  CHECK((!open.lost && open.value == "early" && open.shown == "late"));

  SECTION("a write with the context resolves it") {
    const NamedContext named = lists::siblings(both.eu.replica, "k", *open.field)->context;
    both.eu.done(lists::set_with_context(both.eu.replica, both.eu.next(), *open.field, "merged", named));
    CHECK(both.meet() == Items{"a", "merged", "c"});
    CHECK(both.us.conflicts().empty());
  }
  SECTION("a pop journals it, and a restore brings it back at its place") {
    both.eu.pop(End::left, 2);
    CHECK(both.meet() == Items{"c"});
    REQUIRE(both.us.conflicts().size() == 1);
    const Conflict lost = both.us.conflicts().front();
    CHECK((lost.lost && lost.value == "early"));
    const lists::Writing by = both.us.next();
    both.us.done(crdt::write_back(both.us.replica, "k", lost, {}, by.dot, by.hlc));
    CHECK(both.meet() == Items{"early", "c"});
    CHECK(both.eu.conflicts().empty());
  }
}

TEST_CASE("lists: another site has made the key a string, the list is hidden and not lost") {
  ListSite eu(1), us(2);
  const Mutation pushed = eu.push(End::right, {"a"});
  eu.take(us.set("k", "text"));
  us.take(pushed);
  CHECK(lists::count(eu.replica, "k").error().code == Errc::wrong_type);
  REQUIRE(eu.conflicts().size() == 1);
  CHECK(eu.conflicts().front().what == Hidden::list);
}

TEST_CASE("lists: thousands of insertions at one place, the room lasts") {
  TwoSites both;
  const End side = GENERATE(End::left, End::right);
  const bool follows = GENERATE(false, true);  // The pivot is the item that was inserted last.
  Bytes pivot = "b";
  for (int i = 0; i < 1500; ++i) {
    both.eu.insert(side, pivot, std::to_string(i));
    if (follows) pivot = std::to_string(i);
  }
  const Items items = both.eu.items();
  CHECK(items[side == End::left ? 1 : 2] == ((side == End::left) == follows ? "1499" : "0"));
}

TEST_CASE("lists: insertions halve one gap again and again, the last is refused and changes nothing") {
  TwoSites both;
  Result<Mutation> made = Mutation{};
  Bytes pivot = "b";
  int inserted = 0;
  for (; made && inserted < 200; ++inserted) {
    const Bytes value = std::to_string(inserted);
    made = lists::insert(both.eu.replica, both.eu.next(), inserted % 2 == 0 ? End::left : End::right, pivot,
                         value);
    if (made) both.eu.done(made);
    pivot = value;
  }
  REQUIRE(!made);
  CHECK(made.error().code == Errc::too_large);
  CHECK(inserted > 30);
}

TEST_CASE("lists: a long list is used at its ends, few rows are read") {
  ListSite site(1);
  const std::vector<BytesView> many(5'000, "item");
  site.push(End::right, many);
  CHECK(*lists::count(site.replica, "k") == many.size());  // The first count walks the rows.
  const uint64_t before = site.rows.visited;
  for (const End end : {End::left, End::right}) {
    site.push(end, {"x"});
    CHECK(*lists::get(site.replica, "k", end == End::left ? 0 : -1) == "x");
    CHECK(site.pop(end).values == Items{"x"});
    CHECK(lists::page(site.replica, "k", {-3, -1}, {}, 10)->items.size() == 3);
  }
  CHECK(site.rows.visited - before < 200);
}

TEST_CASE("lists: a backup is restored twice and in two sites, the order is kept and no item is doubled") {
  TwoSites both;
  for (int i = 0; i < 2'500; ++i) both.eu.push(i % 3 == 0 ? End::left : End::right, {std::to_string(i % 7)});
  Items expected = both.meet();
  const std::vector<Piece> backup = dump_of(both.eu);
  CHECK(backup.size() > 1);
  both.eu.pop(End::left, 1'000);
  both.eu.pop(End::right, 1'000);
  both.meet();
  restore_at(both.eu, {backup.back()});
  restore_at(both.eu, backup);
  restore_at(both.us, backup);
  CHECK(both.meet() == expected);
  for (const Conflict& twin : both.eu.conflicts()) REQUIRE(twin.value == twin.shown);
}

TEST_CASE("lists: a push has more items than one update may have, the error says what to do") {
  ListSite site(1);
  const auto pushed =
      lists::push(site.replica, site.next(), End::right, std::vector<BytesView>(300'001, "x"));
  REQUIRE(!pushed);
  CHECK(pushed.error().code == Errc::too_large);
  CHECK(pushed.error().message.ends_with("push them in several steps"));
}

TEST_CASE("lists: items are imported by their indexes, later pushes and insertions find room") {
  ListSite site(1);
  Piece piece{.key = "k", .kind = Piece::Kind::list};
  for (const uint64_t index : {0, 1}) {
    const RowId id = imported_list_id(index);
    piece.items.push_back({.name = Bytes(id.data(), id.size()), .values = {{std::to_string(index)}}});
  }
  restore_at(site, {piece});
  site.push(End::left, {"first"});
  site.push(End::right, {"last"});
  site.insert(End::right, "0", "between");
  CHECK(site.items() == Items{"first", "0", "between", "1", "last"});
}

TEST_CASE("lists: regions replace a list concurrently, reads show one version and nothing is lost") {
  for (uint64_t seed = 1; seed <= 300; ++seed) {
    CAPTURE(seed);
    REQUIRE_THAT(run_list_history(seed), Catch::Equals(""));
  }
}

TEST_CASE("lists: two regions fill a long list, only a difference is a conflict, and few rows are read") {
  ListSite eu(1), us(2);
  const Items items = numbered_items(3'000);
  us.fill(items);
  us.take(eu.fill(items));
  const auto is_in_conflict = [&] { return in_conflict(us.replica, "k", string_row()); };
  CHECK(!is_in_conflict());
  CHECK(*lists::count(us.replica, "k") == items.size());
  const uint64_t before = us.rows.visited;
  us.push(End::right, {"pushed"});
  CHECK(!is_in_conflict());
  us.take(eu.lset(-1, items[2'998]));
  CHECK(is_in_conflict());
  Draft draft(us.replica, "k", us.dot(), DotSharing::within_rows, [](BytesView, bool) { return true; });
  for (Replica* replica : {&us.replica, &draft.data()})
    CHECK(lists::page(*replica, "k", {1, 2}, {}, 10)->items == Items{"1:", "2:"});
  CHECK(us.rows.visited - before < 200);
  us.take(eu.lset(-2, items[2'999]));
  CHECK(is_in_conflict());  // The lists differ only in their order.
  for (const int index : {2'998, 2'999}) us.take(eu.lset(index, items[index]));
  CHECK(!is_in_conflict());
}

TEST_CASE("lists: the regions of long versions keep writing, walks and counts agree with the rows") {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    CAPTURE(seed);
    Prng random(seed);
    ListSite reader(4, seed % 2 == 0 ? 1 : kClearedAtOnceMax);
    std::deque<ListSite> sites;
    for (uint16_t node = 1; node <= 3; ++node) {
      sites.emplace_back(node).skew = Hlc::from_wall(random.next() >> 32).value;
      reader.take(sites.back().fill(numbered_items(70)));
    }
    for (int step = 0; step < 20; ++step) {
      ListSite& site = sites[random.next() % sites.size()];
      Items own = site.items(), expected;
      const Mutation made =
          site.done(random_command(site.replica, site.next(), random, "n" + std::to_string(step), own));
      if (made.delta) reader.take(made);
      if (reader.replica.sweeping()) reader.replica.sweep(30);
      const KeyRows key(reader.replica, "k");
      const std::vector<ListVersion> versions = versions_of(key);
      key.walk_stored(RowTag::item, [&](BytesView at, BytesView) {
        const auto version = ListVersion::of(name_in(at));
        const Row row = key.get(name_in(at)).value_or(Row());
        if (!row.live.empty() && (!version || version == versions.front()))
          expected.push_back(row.live.front().value);
        return true;
      });
      REQUIRE(items_in(reader.replica, 25) == expected);
      REQUIRE(*lists::count(reader.replica, "k") == expected.size());
      if (expected.empty()) continue;
      REQUIRE(*lists::find(reader.replica, "k", expected.front(), {End::right}) == std::vector<uint64_t>{0});
      REQUIRE(in_conflict(reader.replica, "k", string_row()) ==
              !conflicts_at(reader.replica, "k", string_row()).empty());
    }
  }
}

}  // namespace atolldb::crdt::list_tests
