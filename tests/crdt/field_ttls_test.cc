// The TTLs of hash fields together with those of keys, with drafts and with updates in any order, which
// tests/model/field_ttl_model.py leaves out.
#include <catch2/catch.hpp>
#include <map>

#include "crdt/base/prng.h"
#include "crdt/replica/draft.h"
#include "crdt/replica/pieces.h"
#include "crdt/rows/field_index.h"
#include "tests/crdt/key_writer.h"

using namespace atolldb;
using namespace atolldb::crdt;

namespace {

// This is a hash as Redis keeps it: the number and the expiry time of each field, and the key's expiry time.
struct PlainHash {
  std::map<Bytes, std::pair<int64_t, uint64_t>> fields;
  uint64_t until_ms = kNever;

  void expire(uint64_t now_ms) {
    std::erase_if(fields,
                  [&](const auto& field) { return std::min(until_ms, field.second.second) <= now_ms; });
    if (fields.empty()) until_ms = kNever;
  }
};

PlainHash plain_hash_in(Replica& replica) {
  PlainHash out{{}, life_of(replica, "k").until_ms};
  const maps::Fields page = maps::fields(replica, "k", {}, SIZE_MAX, SIZE_MAX).value();
  for (const auto& [name, value] : page.fields)
    out.fields[name] = {std::stoll(value), maps::lives(replica, "k", {name})->front().until_ms};
  REQUIRE(*maps::count(replica, "k") == out.fields.size());
  REQUIRE((replica.type("k") == Type::none) == out.fields.empty());
  return out;
}

// Returns the update of a random command, and applies the command to `plain`.
std::optional<Delta> random_hash_write(Prng& random, Replica& data, const Dot& dot, Hlc hlc,
                                       PlainHash& plain) {
  const Bytes name(1, static_cast<char>('a' + random.below(2)));
  const uint64_t until_ms = random.below(5) == 0 ? kNever : data.time() + 5 + 10 * random.below(9);
  const uint64_t kind = random.below(14);
  const auto field = [&]() -> auto& { return plain.fields.try_emplace(name, 0, kNever).first->second; };
  Result<Mutation> made = Mutation{};
  if (kind < 4) {
    made = maps::add(data, "k", name, 1, dot, hlc);
    ++field().first;
  } else if (kind < 8) {
    made = maps::expire(data, "k", {name}, until_ms, dot, hlc);
    if (plain.fields.contains(name)) field().second = until_ms;
  } else if (kind < 10) {
    made = maps::set(data, "k", {{name, "100"}}, dot, hlc, RowTag::field,
                     kind == 8 ? std::optional(until_ms) : std::nullopt);
    field() = {100, kind == 8 ? until_ms : field().second};
  } else if (kind == 10) {
    made = maps::remove(data, "k", {name}, dot, hlc);
    plain.fields.erase(name);
  } else if (kind == 11) {
    plain.until_ms = until_ms;
    return set_deadline(data, "k", until_ms, dot, hlc)->delta;
  } else if (!maps::get(data, "k", name)->has_value()) {
    made = maps::set(data, "k", {{name, "200"}}, dot, hlc, RowTag::field, until_ms);
    spare_expired(data, made->update());
    field() = {200, until_ms};
  }
  if (made->delta) date(data, made->update(), {}, false);
  return made->delta;
}

// Commits one command, or a transaction of three.
std::optional<Delta> random_hash_update(Prng& random, KeyWriter& site, PlainHash& plain) {
  const auto write = [&](Replica& data, const Dot& dot) {
    plain.expire(data.time());
    return random_hash_write(random, data, dot, site.stamp(), plain);
  };
  std::optional<Delta> update;
  if (random.below(3) > 0) {
    update = write(site.replica, site.next());
  } else {
    Draft draft(site.replica, "k", {site.actor, site.counter + 1'000}, DotSharing::within_rows,
                [](BytesView, bool) { return true; });
    for (int i = 0; i < 3; ++i)
      if (const auto delta = write(draft.data(), draft.next_dot())) draft.apply(*delta);
    plain_hash_in(draft.data());
    update = draft.update(site.next());
  }
  plain.expire(site.replica.time());
  return update ? std::optional(site.commit(*update)) : std::nullopt;
}

void check_hash_frees_its_rows(KeyWriter& site) {
  site.replica.set_time(kExtendedEnd);
  Result<Mutation> last =
      maps::expire(site.replica, "k", {"a", "b"}, kExtendedEnd + 1, site.next(), site.stamp());
  if (last->delta) site.write(std::move(last));
  site.replica.set_time(kExtendedEnd + 1);
  site.remove_expired();
  REQUIRE(inspect(site.replica, "k", 1).field_count == 0);
  REQUIRE(FieldIndex(site.rows, KeyRows(site.replica, "k").prefix()).empty());
}

constexpr uint64_t kHashSeeds = 100;

}  // namespace

TEST_CASE("field TTLs: one replica with late removals, every read agrees with a plain hash") {
  for (uint64_t seed = 0; seed < kHashSeeds; ++seed) {
    Prng random(seed);
    KeyWriter site(1);
    PlainHash plain;
    for (uint64_t now_ms = 1'000; now_ms < 1'600; now_ms += 10) {
      CAPTURE(seed, now_ms);
      site.replica.set_time(now_ms - random.below(100));
      if (random.below(8) == 0) site.remove_expired();
      site.replica.set_time(now_ms);
      random_hash_update(random, site, plain);
      const PlainHash found = plain_hash_in(site.replica);
      REQUIRE(found.fields == plain.fields);
      REQUIRE(found.until_ms == plain.until_ms);
    }
    CAPTURE(seed);
    check_hash_frees_its_rows(site);
  }
}

TEST_CASE("field TTLs: syncs and unordered updates, the replicas converge and free their rows") {
  for (uint64_t seed = 0; seed < kHashSeeds; ++seed) {
    CAPTURE(seed);
    Prng random(seed);
    std::array<KeyWriter, 3> sites{KeyWriter(1), KeyWriter(2), KeyWriter(3)};
    std::vector<Delta> updates;
    for (uint64_t now_ms = 1'000; now_ms < 1'400; now_ms += 10) {
      KeyWriter& site = sites.at(random.below(sites.size()));
      site.replica.set_time(now_ms);
      for (const Delta& update : updates)
        if (random.below(2) == 0 && site.replica.ready(update)) site.replica.apply(update);
      if (&site != sites.data() && random.below(5) == 0) {
        const Replica::Scan scan = sites[0].replica.begin_scan();
        site.replica.begin_pull(scan.clock);
        REQUIRE(site.replica.receive({}, sites[0].replica.scan(scan.number, {}, SIZE_MAX)).value());
        sites[0].replica.end_scan(scan.number);
      }
      PlainHash plain = plain_hash_in(site.replica);
      if (auto update = random_hash_update(random, site, plain)) updates.push_back(std::move(*update));
    }
    for (KeyWriter& site : sites) {
      for (const Delta& update : updates) site.replica.apply(update);
      REQUIRE(site.replica.digest() == sites[0].replica.digest());
    }
    check_hash_frees_its_rows(sites[0]);
  }
}

TEST_CASE("field TTLs: a piece is put back later, the unexpired fields have their TTLs") {
  KeyWriter source(1), target(2);
  source.write(
      maps::set(source.replica, "k", {{"a", "1"}, {"b", "2"}, {"c", "3"}}, source.next(), source.stamp()));
  source.write(maps::expire(source.replica, "k", {"a"}, kFirstEnd, source.next(), source.stamp()));
  source.write(maps::expire(source.replica, "k", {"b"}, kExtendedEnd, source.next(), source.stamp()));
  const Piece piece = dump_key(source.replica, "k", {})->pieces.at(0);
  for (KeyWriter* site : {&source, &target}) site->replica.set_time(kFirstEnd);
  const auto put = [&] {
    return put_back(target.replica, {piece, PutBackMode::replace, 1}, target.next(), target.stamp()).value();
  };
  target.commit(put().update());
  CHECK(plain_hash_in(target.replica).fields == plain_hash_in(source.replica).fields);
  CHECK(!put().delta);
  target.write(maps::expire(target.replica, "k", {"b"}, kNever, target.next(), target.stamp()));
  CHECK(put().delta);
}

TEST_CASE("field TTLs: a large hash whose fields have expired, requests read few rows") {
  KeyWriter site(1);
  site.replica.set_time(1'000);
  for (int i = 0; i < 11'000; ++i)
    site.write(maps::set(site.replica, "k", {{std::to_string(i), "1"}}, site.next(), site.stamp(),
                         RowTag::field, i == 0 ? kNever : kFirstEnd));
  site.expire(kExtendedEnd);
  site.replica.set_time(kFirstEnd);
  {
    size_t rows = 0;
    Draft draft(site.replica, "k", site.next(), DotSharing::within_rows,
                [&](BytesView, bool) { return ++rows > 0; });
    CHECK(*maps::count(draft.data(), "k") == 1);
    CHECK(life_of(draft.data(), "k").until_ms == kExtendedEnd);
    CHECK(rows < 200);
  }
  size_t pages = 0, pieces = 0;
  for (Bytes from; pages == 0 || !from.empty(); ++pages) {
    const DumpedKey dumped = dump_key(site.replica, "k", from).value();
    pieces += dumped.pieces.size();
    from = dumped.next;
  }
  CHECK(pages == 3);
  CHECK(pieces == 1);
  const maps::Fields first = maps::fields(site.replica, "k", {}, 100, SIZE_MAX).value();
  REQUIRE(!first.next.empty());
  CHECK(first.fields.size() + maps::fields(site.replica, "k", first.next, 100, SIZE_MAX)->fields.size() == 1);
  site.remove_expired();
  site.replica.set_time(1'000);
  CHECK(plain_hash_in(site.replica).fields.size() == 1);
}
