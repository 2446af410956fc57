// A TTL ends the values that it had not seen only while the key holds its anchor (G4; tests/model/EXPIRY.md).
// These cases cover what the lockstep test lacks: sorted sets, decimals, drafts, contexts and many lives.
#include <catch2/catch.hpp>

#include "crdt/replica/conflicts.h"
#include "crdt/replica/draft.h"
#include "tests/crdt/key_writer.h"

using namespace atolldb;
using namespace atolldb::crdt;

namespace {

// Writes a hash or a sorted set.
struct FieldWriter : KeyWriter {
  explicit FieldWriter(uint16_t node, RowTag items = RowTag::field) : KeyWriter(node), tag(items) {}

  Delta increment(BytesView field, BytesView amount) {
    return write(maps::add(replica, "k", field, Decimal::parse(amount).value(), next(), stamp(), tag));
  }
  Delta set(BytesView field, BytesView value) {
    return write(maps::set(replica, "k", {{field, value}}, next(), stamp(), tag));
  }
  Delta remove(BytesView field) { return write(maps::remove(replica, "k", {field}, next(), stamp(), tag)); }
  Bytes get(BytesView field) { return maps::get(replica, "k", field, tag)->value_or("absent"); }
  size_t records() { return conflicts_at(replica, "k", journal_place()).size(); }

  RowTag tag;
};

// The key expires in `eu`, with an incremented anchor and a field of `us` that the TTL had not seen.
void expire_with_unseen_field(FieldWriter& eu, FieldWriter& us) {
  us.replica.apply(eu.increment("anchor", "100"));
  eu.expire(kFirstEnd);
  eu.replica.apply(us.set("unseen", "1"));
  eu.replica.set_time(kFirstEnd);
}

void write_in(Draft& draft, Result<Mutation> made) {
  crdt::date(draft.data(), made->update(), {}, false);
  draft.apply(made->update());
}

}  // namespace

TEST_CASE("anchors: a new life increments and replaces the anchor, an unseen field stays expired",
          "[crdt][G4]") {
  const RowTag tag = GENERATE(RowTag::field, RowTag::scored);
  const bool deletes = GENERATE(false, true);
  FieldWriter eu(1, tag), us(2, tag);
  expire_with_unseen_field(eu, us);
  for (int round = 0; round < 2; ++round) {
    eu.increment("anchor", "0.5");
    deletes ? eu.remove("anchor") : eu.set("anchor", "7");
    CHECK(eu.get("anchor") == (deletes ? "absent" : "7"));
    REQUIRE(eu.get("unseen") == "absent");
  }
  SECTION("the removal journals the field") {
    eu.remove_expired();
    CHECK(eu.get("unseen") == "absent");
    CHECK(eu.records() == 1);
  }
  SECTION("an extension brings the field back") {
    eu.replica.apply(us.expire(kExtendedEnd));
    CHECK(eu.get("unseen") == "1");
    CHECK(eu.get("anchor") == (deletes ? "absent" : "7"));
  }
  SECTION("the TTL spares what follows a concurrent delete") {
    eu.replica.apply(us.write(us.replica.del("k", us.next(), us.stamp())));
    eu.replica.apply(us.set("later", "2"));
    CHECK(eu.get("later") == "2");
  }
}

TEST_CASE("anchors: one update increments and deletes the anchor, an unseen field stays expired",
          "[crdt][G4]") {
  FieldWriter eu(1), us(2);
  expire_with_unseen_field(eu, us);
  for (int round = 0; round < 2; ++round) {
    Draft draft(eu.replica, "k", eu.next(), DotSharing::within_rows, [](BytesView, bool) { return true; });
    write_in(draft, maps::add(draft.data(), "k", "anchor", 1, draft.next_dot(), eu.stamp()));
    write_in(draft, maps::remove(draft.data(), "k", {"anchor"}, draft.next_dot(), eu.stamp()));
    eu.commit(draft.update().value());
    CHECK(*maps::count(eu.replica, "k") == 0);
  }
}

TEST_CASE("anchors: an expired anchor is set and its TTL was extended, the old increments do not count",
          "[crdt][G5]") {
  FieldWriter eu(1), us(2);
  expire_with_unseen_field(eu, us);
  eu.set("anchor", "7");
  eu.replica.apply(us.expire(kExtendedEnd));
  CHECK(eu.get("anchor") == "7");
}

TEST_CASE("anchors: a new life sets and deletes the anchor and the TTL was extended, the item stays deleted",
          "[crdt][G6]") {
  const RowTag tag = GENERATE(RowTag::field, RowTag::scored);
  const uint64_t others = GENERATE(0U, 600U);
  const bool is_drafted = GENERATE(false, true);
  FieldWriter eu(1, tag), us(2, tag);
  const Bytes anchor(100, 'a');  // A sync abbreviates large rows.
  us.replica.apply(eu.set(anchor, "1"));
  us.replica.apply(eu.expire(kFirstEnd));
  FieldWriter late(3, tag);
  for (uint64_t i = 0; i <= others; ++i) {
    const Delta unseen = late.set(std::to_string(i), "1");
    for (FieldWriter* region : {&eu, &us}) region->replica.apply(unseen);
  }
  const Delta extension = us.expire(kExtendedEnd);
  for (FieldWriter* region : {&eu, &us}) region->replica.set_time(kFirstEnd);
  if (is_drafted) {
    Draft draft(eu.replica, "k", eu.next(), DotSharing::within_rows, [](BytesView, bool) { return true; });
    write_in(draft, maps::set(draft.data(), "k", {{anchor, "2"}}, draft.next_dot(), eu.stamp(), tag));
    write_in(draft, maps::remove(draft.data(), "k", {anchor}, draft.next_dot(), eu.stamp(), tag));
    eu.commit(draft.update().value());
  } else {
    eu.set(anchor, "2");
    CHECK(only_removes(eu.remove(anchor)));
  }
  CHECK(eu.get("0") == "absent");

  eu.replica.apply(extension);
  const Difference difference{.had = us.replica.clock()};
  const Replica::Scan scan = eu.replica.begin_scan(difference);
  us.replica.begin_pull(scan.clock, difference);
  REQUIRE(us.replica.receive({}, eu.replica.scan(scan.number, {}, SIZE_MAX)).value());
  eu.replica.end_scan(scan.number);
  for (FieldWriter* region : {&eu, &us}) {
    const KeyRows key(region->replica, "k");
    CHECK(region->get(anchor) == "absent");
    CHECK(key.count_items(tag) == others + 1);
    region->remove_expired();
    CHECK(region->replica.counts().count(region->replica, key.prefix(), tag) == others + 1);
  }
}

TEST_CASE("anchors: a write with a context replaces the anchor, an unseen field stays expired",
          "[crdt][G4]") {
  FieldWriter eu(1), us(2);
  eu.set("anchor", "1");
  eu.expire(kFirstEnd);
  eu.replica.apply(us.set("unseen", "1"));
  eu.replica.set_time(kFirstEnd);
  eu.write(maps::set_with_context(eu.replica, "k", {"anchor", "2"}, {}, eu.next(), eu.stamp()));
  CHECK(eu.get("unseen") == "absent");
}

TEST_CASE("anchors: a counter's total cannot be continued, it is journalled and others stay expired",
          "[crdt][G4]") {
  KeyWriter eu(1), us(2);
  eu.add(1);
  eu.expire(kFirstEnd);
  eu.add(Decimal::parse("1e20").value());
  eu.replica.apply(us.add(5));
  eu.replica.set_time(kFirstEnd);
  eu.add(Decimal::parse("0.000001").value());
  CHECK(eu.value() == "0.000001");
  CHECK(conflicts_at(eu.replica, "k", journal_place()).size() == 1);
}

TEST_CASE("anchors: a surplus life has continued a total of the first life, the first life stays whole",
          "[crdt][G4]") {
  FieldWriter eu(1), us(2);
  expire_with_unseen_field(eu, us);
  for (uint64_t life = 1; life < 40; ++life) {
    eu.replica.set_time(life * kFirstEnd);
    eu.increment(life == 2 ? "anchor" : "other", "1");
    eu.expire((life + 1) * kFirstEnd);
    if (const auto surplus = remove_surplus_lives(eu.replica, "k", eu.next(), {})) eu.commit(*surplus);
    REQUIRE(*maps::count(eu.replica, "k") == 1);
  }
  eu.replica.apply(us.expire(kExtendedEnd));
  CHECK(eu.get("anchor") == "101");
}

TEST_CASE("anchors: a baseline's anchors are out of order or above its counter, the row is refused",
          "[crdt][G10]") {
  const RowName name = total_row({NodeNumber{1}, 1, 7});
  const auto is_read = [&name](std::vector<uint64_t> anchors) {
    const Row row{.baseline = Baseline{.counter = 5, .anchors = std::move(anchors)}};
    const Result<Row> read = decode_row(name, encode(row, name));
    return read && *read == row;
  };
  CHECK(is_read({1, 5}));
  CHECK_FALSE(is_read({0}));
  CHECK_FALSE(is_read({2, 2}));
  CHECK_FALSE(is_read({6}));
}
