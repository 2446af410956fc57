// Sorted sets: against an oracle that keeps every update, and their index against their rows.

#include <catch2/catch.hpp>
#include <set>

#include "crdt/replica/conflicts.h"
#include "crdt/replica/draft.h"
#include "crdt/replica/expiry.h"
#include "crdt/replica/pieces.h"
#include "crdt/types/zsets/zsets.h"
#include "tests/crdt/site.h"

namespace atolldb::crdt {
namespace {

using ScoredMembers = std::vector<zsets::Member>;

ScoredMembers ranked(ScoredMembers members) {
  std::ranges::sort(members, {}, [](const zsets::Member& one) { return std::pair(one.score, one.name); });
  return members;
}
ScoredMembers by_index(Replica& replica) { return zsets::select(replica, "k", {}, {}, {})->members; }
ScoredMembers by_rows(Replica& replica) { return ranked(zsets::scan(replica, "k", {}, {})->members); }

Mutation zadd(Site& site, const std::vector<zsets::Scored>& pairs) {
  const Dot dot = site.dot();
  return site.run(zsets::set(site.replica, "k", pairs, {}, false, dot, site.hlc()));
}

void fill_sorted_set(Site& site, int members) {
  for (int i = 0; i < members; ++i) zadd(site, {{"m" + std::to_string(i), i % 1000 / 2.0}});
}

std::vector<Bytes> strings_in(const SortTree& tree) {
  std::vector<Bytes> out;
  REQUIRE(tree.walk(0, false, [&](BytesView text) {
    out.emplace_back(text);
    return true;
  }));
  return out;
}

// Reads fall back on the rows if the index is wrong, so this looks at the index itself.
void require_index_of_stored_rows(Site& site) {
  const KeyRows key(site.replica, "k");
  std::vector<Bytes> expected;
  key.walk_stored(RowTag::scored, [&](BytesView row_key, BytesView bytes) {
    if (holds_live(bytes)) expected.push_back(zsets::kType.sort_key(decode_stored(name_in(row_key), bytes)));
    return true;
  });
  std::ranges::sort(expected);
  REQUIRE(strings_in(SortIndexes::tree_of(site.rows, key.prefix(), RowTag::scored)) == expected);
}

TEST_CASE("sorted set: a draft writes without reading ranks, its index is right at the first read",
          "[crdt]") {
  const int writes = GENERATE(20, 700);
  Site site(1);
  fill_sorted_set(site, 300);
  const KeyRows key(site.replica, "k");
  if (GENERATE(false, true)) SortIndexes::tree_of(site.rows, key.prefix(), RowTag::scored).assign({});
  Draft draft(site.replica, "k", site.dot(), DotSharing::within_rows, [](BytesView, bool) { return true; });
  Prng random(1);
  for (int i = 0; i < writes; ++i) {
    const Bytes member = "m" + std::to_string(random.below(400));
    const auto write = i % 4 == 0 ? zsets::remove(draft.data(), "k", {member}, draft.next_dot(), site.hlc())
                                  : zsets::set(draft.data(), "k", {{member, i / 2.0}}, {}, false,
                                               draft.next_dot(), site.hlc());
    if (write->delta) draft.apply(*write->delta);
  }
  const auto drafted = strings_in(SortIndexes::tree_of(draft.data().rows(), key.prefix(), RowTag::scored));
  REQUIRE(site.replica.apply(*draft.update()));
  require_index_of_stored_rows(site);
  CHECK(drafted == strings_in(SortIndexes::tree_of(site.rows, key.prefix(), RowTag::scored)));
}

TEST_CASE("sorted set: its clear ends while a draft pauses, the draft finds no erased row", "[crdt]") {
  Site site(1, 3);
  fill_sorted_set(site, 10);
  site.del("k");
  Draft draft(site.replica, "k", site.dot(), DotSharing::within_rows, [](BytesView, bool) { return true; });
  draft.apply(*zsets::set(draft.data(), "k", {{"new", 1.0}}, {}, false, draft.next_dot(), site.hlc())->delta);
  while (site.replica.sweeping()) site.replica.sweep(100);
  draft.replace(*draft.data().del("k", draft.next_dot(), site.hlc())->delta);
  CHECK(draft.data().type("k") == Type::none);
  CHECK_FALSE(draft.update().has_value());
}

TEST_CASE("sorted set: an update changes many scores, they share the nodes of the index", "[crdt]") {
  Site site(1);
  fill_sorted_set(site, 1000);
  std::vector<Bytes> members(100);
  std::vector<zsets::Scored> pairs(members.size());
  for (size_t i = 0; i < members.size(); ++i) {
    members[i] = "m" + std::to_string(10 * i);
    pairs[i] = {members[i], 500.25 - 5.0 * static_cast<double>(i)};
  }
  site.rows.puts = site.rows.found = 0;
  zadd(site, pairs);
  CHECK(site.rows.puts < 150);
  CHECK(site.rows.found < 250);
  require_index_of_stored_rows(site);
}

TEST_CASE("sort tree: random changes, as an ordered set has them, and no node is left", "[crdt]") {
  Prng random(1);
  MapRows rows;
  SortTree tree(rows, "t", 48);
  std::set<Bytes> expected;
  for (int step = 0; step < 6000; ++step) {
    const Bytes text = Bytes(random.chance(1, 20) ? 70 : 0, 'x') + std::to_string(random.below(400));
    if (random.chance(step / 1000 % 2 == 0 ? 9 : 1, 10))
      REQUIRE(tree.insert(text) == expected.insert(text).second);
    else
      REQUIRE(tree.erase(text) == (expected.erase(text) > 0));
    if (step % 1500 == 700) tree.assign({expected.begin(), expected.end()});
    if (step % 20 != 0) continue;
    REQUIRE(strings_in(tree) == std::vector<Bytes>(expected.begin(), expected.end()));
    const auto rank = static_cast<uint64_t>(std::distance(expected.begin(), expected.lower_bound(text)));
    REQUIRE(tree.rank(text) == rank);
    if (rank == expected.size()) continue;
    Bytes found;
    tree.walk(expected.size() - 1 - rank, true, [&](BytesView one) { return (found = one).empty(); });
    REQUIRE(found == *expected.lower_bound(text));
  }
  for (const Bytes& text : expected) REQUIRE(tree.erase(text));
  CHECK(rows.rows.empty());
}

TEST_CASE("sort tree: many changes at once, as an ordered set has them, and no node is left", "[crdt]") {
  Prng random(1);
  MapRows rows;
  SortTree tree(rows, "t", 48);
  std::set<Bytes> expected;
  for (int round = 200; round >= 0; --round) {
    std::vector<SortTree::Change> changes;
    std::erase_if(expected, [&](const Bytes& text) {
      if (round % 10 != 0 && !random.chance(1, 4)) return false;
      changes.push_back({text, false});
      return true;
    });
    for (uint64_t left = round == 0 ? 0 : random.below(80); left > 0; --left) {
      const Bytes text = Bytes(random.chance(1, 40) ? 2 * kShortElementBytesMax : 0, '5') +
                         std::to_string(random.below(400));
      if (expected.insert(text).second) changes.push_back({text, true});
    }
    const bool is_applied = tree.apply(std::move(changes));
    REQUIRE(is_applied);
    REQUIRE(strings_in(tree) == std::vector<Bytes>(expected.begin(), expected.end()));
  }
  CHECK(rows.rows.empty());
}

// Three replicas write one key, and pass on all that they know, as deltas or by an exchange.
class SortedHistory {
 public:
  // With `expires`, the oracle has no say: the expiry model judges which members are left.
  SortedHistory(uint64_t seed, bool expires) : random_(seed), expires_(expires) {
    for (uint16_t node = 1; node <= 3; ++node)
      sites_.push_back(std::make_unique<Site>(node, seed % 2 == 0 ? 3 : 1000));
  }

  void step() {
    const size_t at = random_.below(3);
    Site& site = *sites_[at];
    now_ms_ += random_.below(10);
    site.replica.set_time(now_ms_);
    if (const uint64_t kind = random_.below(20); kind < 11)
      write(at);
    else if (kind < 17)
      learn(at, (at + 1 + random_.below(2)) % 3);
    else if (kind < 19)
      site.replica.sweep(2);
    else
      REQUIRE(site.replica.restore(site.replica.encode_state()));
    site.replica.set_time(now_ms_);
    require_index_of_stored_rows(site);
    REQUIRE(by_index(site.replica) == by_rows(site.replica));
    if (!expires_) REQUIRE(by_index(site.replica) == expected(known_[at]));
  }

 private:
  struct Write {
    enum Kind : uint8_t { set, add, remove, clear, replace } kind;
    Bytes member;
    double number;
    std::pair<Hlc, Dot> stamp = {};
    std::set<size_t> seen = {};  // the earlier writes that its replica knew
  };

  Result<Mutation> mutate(Replica& replica, const Write& w, const Dot& dot) {
    const Hlc hlc = w.stamp.first;
    if (expires_ && random_.chance(1, 5))
      return crdt::set_deadline(replica, "k", now_ms_ + 1 + random_.below(60), dot, hlc);
    Result<Mutation> out =
        w.kind == Write::set      ? zsets::set(replica, "k", {{w.member, w.number}}, {}, false, dot, hlc)
        : w.kind == Write::add    ? zsets::add(replica, "k", {w.member, w.number}, {}, dot, hlc)
        : w.kind == Write::clear  ? replica.del("k", dot, hlc)
        : w.kind == Write::remove ? zsets::remove(replica, "k", {w.member}, dot, hlc)
                                  : zsets::replace(replica, "k", {{w.member, w.number}}, dot, hlc);
    REQUIRE(out);
    if (out->delta && replica.dated()) crdt::date(replica, *out->delta, std::nullopt, false);
    return out;
  }

  // Several writes become one update, as those of a script do.
  void write(size_t at) {
    Site& site = *sites_[at];
    const Dot dot{site.actor, site.counter + 1};
    const Hlc hlc = Hlc::from_wall(expires_ ? now_ms_ : 1 + random_.below(4));
    Draft draft(site.replica, "k", dot, DotSharing::within_rows, [](BytesView, bool) { return true; });
    const bool is_drafted = random_.chance(1, 3);
    std::optional<Delta> delta;
    for (int left = is_drafted ? 3 : 1; left > 0; --left) {
      constexpr Write::Kind kDrawn[] = {Write::set,    Write::set,   Write::set,    Write::set, Write::add,
                                        Write::add,    Write::add,   Write::add,    Write::add, Write::remove,
                                        Write::remove, Write::clear, Write::replace};
      const Write w{kDrawn[random_.below(std::size(kDrawn))],
                    Bytes(150, 'm') + std::to_string(random_.below(9)),
                    static_cast<double>(random_.below(17)) / 4 - 2,
                    {hlc, dot},
                    known_[at]};
      delta =
          is_drafted ? mutate(draft.data(), w, draft.next_dot())->delta : mutate(site.replica, w, dot)->delta;
      if (!delta) continue;
      known_[at].insert(writes_.size());
      writes_.push_back(w);
      if (!is_drafted) continue;
      draft.apply(*delta);
      REQUIRE(by_index(draft.data()) == by_rows(draft.data()));
    }
    if (const auto update = draft.update()) delta = *update;
    if (!delta) return;
    deltas_.push_back(*decode_delta(encode(*delta)));
    REQUIRE(site.replica.apply(deltas_.back()));
    ++site.counter;
  }

  void learn(size_t at, size_t from) {
    if (random_.chance(1, 3)) exchange(*sites_[from], *sites_[at], 600);
    for (const Delta& delta : deltas_)
      if (sites_[from]->replica.clock().covers(delta.dots)) sites_[at]->replica.apply(delta);
    known_[at].insert(known_[from].begin(), known_[from].end());
  }

  // A score or increment counts unless a known write has seen it and overwrites or removes its member.
  ScoredMembers expected(const std::set<size_t>& known) const {
    std::map<Bytes, std::pair<const Write*, double>> members;  // the winning score, and the sum
    for (const size_t index : known) {
      const Write& w = writes_[index];
      const auto voids = [&](size_t other) {
        const Write& by = writes_[other];
        return by.kind != Write::add && (by.kind >= Write::clear || by.member == w.member) &&
               by.seen.contains(index);
      };
      if (w.kind == Write::remove || w.kind == Write::clear || std::ranges::any_of(known, voids)) continue;
      auto& [winner, sum] = members[w.member];
      if (w.kind == Write::add)
        sum += w.number;
      else if (winner == nullptr || w.stamp > winner->stamp)
        winner = &w;
    }
    ScoredMembers out;
    for (const auto& [member, parts] : members)
      out.push_back({member, (parts.first != nullptr ? parts.first->number : 0) + parts.second});
    return ranked(std::move(out));
  }

  Prng random_;
  bool expires_;
  uint64_t now_ms_ = 1000;
  std::vector<std::unique_ptr<Site>> sites_;
  std::vector<Write> writes_;
  std::vector<Delta> deltas_;
  std::array<std::set<size_t>, 3> known_;
};

TEST_CASE("sorted sets: random histories, as the oracle says and with a true index (G3, G4, G6)", "[crdt]") {
  for (uint64_t seed = 0; seed < 150; ++seed) {
    INFO("seed " << seed);
    SortedHistory history(seed, seed % 3 == 2);
    for (int step = 0; step < 70; ++step) history.step();
  }
}

TEST_CASE("sorted sets: a large one, a write, a rank and a short range read few rows", "[crdt]") {
  Site site(1);
  fill_sorted_set(site, 5000);
  site.expire("k", 1'000'000);
  REQUIRE(*maps::count(site.replica, "k", RowTag::scored) == 5000);
  const uint64_t before = site.rows.visited + site.rows.found;
  zadd(site, {{"m7", 1e9}});
  CHECK((*zsets::rank(site.replica, "k", "m7", false))->rank == 4999);
  CHECK(zsets::select(site.replica, "k", {{.descending = true}, 0, 10}, {}, {})->members.front().name ==
        "m7");
  CHECK(*zsets::count(site.replica, "k",
                      {zsets::Range::By::score, {.score = 100}, {.score = 200, .excluded = true}}) == 1000);
  CHECK(site.rows.visited + site.rows.found - before < 60);
}

TEST_CASE("sorted sets: very many incremented members expire, removed in portions that one update holds",
          "[crdt]") {
  Site site(1);
  for (int i = 0; i < 10'050; ++i) {
    const Dot dot = site.dot();
    site.run(zsets::add(site.replica, "k", {std::to_string(i), 1}, {}, dot, site.hlc()));
  }
  site.expire("k", 5000);
  site.replica.set_time(6000);
  const Expired first = crdt::remove_expired(site.replica, "k", site.dot());
  CHECK(first.delta.value().parts.size() == 10'000);
  CHECK(first.next_ms < 8000);
  site.replica.apply(first.delta.value());
  CHECK(site.replica.type("k") == Type::none);
  site.replica.apply(crdt::remove_expired(site.replica, "k", site.dot()).delta.value());
  site.replica.set_time(0);
  CHECK(site.replica.type("k") == Type::none);
  require_index_of_stored_rows(site);
}

TEST_CASE("sorted sets: a range in pages, in both directions, is the whole range", "[crdt]") {
  Site site(1);
  fill_sorted_set(site, 100);
  for (const bool descending : {false, true}) {
    const zsets::Selection selection{
        {.low = {.rank = 3}, .high = {.rank = -4}, .descending = descending}, 2, 80};
    ScoredMembers paged;
    Bytes position;
    do {
      const zsets::Page page = *zsets::select(site.replica, "k", selection, position, {7, 60});
      paged.insert(paged.end(), page.members.begin(), page.members.end());
      position = page.next;
    } while (!position.empty());
    CHECK(paged.size() == 80);
    CHECK(paged == zsets::select(site.replica, "k", selection, {}, {})->members);
  }
}

TEST_CASE("sorted sets: any node of the index is lost or outdated, reads are right and a write rebuilds it",
          "[crdt]") {
  Site site(1);
  fill_sorted_set(site, 100);
  const auto older = site.rows.rows;
  fill_sorted_set(site, 300);
  const auto whole = site.rows.rows;
  const Bytes state = site.replica.encode_state();
  for (const auto& [key, node] : whole) {
    if (!is_index_node(key)) continue;
    site.rows.rows = whole;
    REQUIRE(site.replica.restore(state));
    site.rows.rows.erase(key);
    if (const auto was = older.find(key); was != older.end() && was->second != node)
      site.rows.rows.insert(*was);
    REQUIRE(by_index(site.replica) == by_rows(site.replica));
    zadd(site, {{"new", 1}});
    require_index_of_stored_rows(site);
  }
}

TEST_CASE("sorted sets: a member's row is lost and overwritten, the repair of its leaf rebuilds the index",
          "[crdt]") {
  Site one(1), other(2);
  fill_sorted_set(one, 100);
  exchange(one, other);
  const KeyRows key(one.replica, "k");
  one.rows.rows.erase(row_key(key.prefix(), field_row("m5", RowTag::scored)));
  one.rows.rows.erase(row_key(key.prefix(), field_row("m6", RowTag::scored)));
  one.take(zadd(other, {{"m5", 77}}));
  const uint32_t leaf = one.replica.check(SIZE_MAX, SIZE_MAX).differing.at(0);
  const Replica::LeafRows theirs = other.replica.leaf_rows(leaf, SIZE_MAX).value();
  REQUIRE(
      one.replica.repair_leaf(leaf, theirs.clock, theirs.whole, {theirs.rows.begin(), theirs.rows.end()}));
  require_index_of_stored_rows(one);
  CHECK(by_index(one.replica) == by_index(other.replica));
}

TEST_CASE("sorted sets: dumped and put back, with siblings and sums; text is no score (G10)", "[crdt]") {
  Site one(1), other(2), fresh(3);
  const Mutation mine = zadd(one, {{"a", 1}, {"b", 0.1}});
  one.take(zadd(other, {{"a", 2}}));
  const Dot added = one.dot();
  one.run(zsets::add(one.replica, "k", {"b", 0.2}, {}, added, one.hlc()));
  Piece piece = dump_key(one.replica, "k", {})->pieces.at(0);
  CHECK(piece.kind == Piece::Kind::zset);
  for (int attempt = 0; attempt < 2; ++attempt) {
    const Dot dot = fresh.dot();
    fresh.run(put_back(fresh.replica, {piece, PutBackMode::missing, 1}, dot, fresh.hlc()));
  }
  CHECK(by_index(fresh.replica) == ScoredMembers{{"b", 0.3}, {"a", 2}});
  CHECK(crdt::conflicts_at(fresh.replica, "k", field_row("a", RowTag::scored)).at(0).value == "1");

  piece.items.front().values.front().value = "nan";
  CHECK(put_back(fresh.replica, {piece, PutBackMode::replace, 1}, fresh.dot(), fresh.hlc()).error().code ==
        Errc::invalid);
  Delta spoilt = *mine.delta;
  spoilt.parts.front().live.front().value = "text";
  CHECK_FALSE(decode_delta(encode(spoilt)));
}

}  // namespace
}  // namespace atolldb::crdt
