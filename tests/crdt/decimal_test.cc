// Decimal numbers, and the counters and fields that add them.

#include <algorithm>
#include <catch2/catch.hpp>

#include "crdt/base/prng.h"
#include "crdt/replica/conflicts.h"
#include "crdt/replica/pieces.h"
#include "tests/crdt/site.h"

namespace atolldb::crdt {
namespace {

Decimal decimal(BytesView text) { return Decimal::parse(text).value(); }

Result<Mutation> try_decimal(Site& site, BytesView amount) {
  return counters::add(site.replica, "k", decimal(amount), {site.actor, site.counter + 1}, site.hlc());
}

Mutation add_decimal(Site& site, BytesView amount) {
  Result<Mutation> found = try_decimal(site, amount);
  site.dot();
  return site.run(std::move(found));
}

TEST_CASE("decimals: texts, read and written", "[crdt]") {
  for (const auto& [text, plain] : std::vector<std::pair<BytesView, BytesView>>{{"-0.0", "0"},
                                                                                {"+1.50", "1.5"},
                                                                                {".5", "0.5"},
                                                                                {"5.", "5"},
                                                                                {"007", "7"},
                                                                                {"-2.5E3", "-2500"},
                                                                                {"12e-4", "0.0012"},
                                                                                {"0e99999999999", "0"}})
    CHECK(decimal(text).text() == plain);
  for (const BytesView text :
       {"", "-", ".", "1e", "e1", "1.2.3", " 1", "1 ", "0x1", "inf", "nan", "1e4932", "1e-5000"})
    CHECK_FALSE(Decimal::parse(text));
  CHECK(decimal("-9.9996").rounded(4).text() == "-10");
  CHECK(decimal("1.23449").rounded(4).text() == "1.234");
  CHECK(decimal("-1e400").to_double() < -1.7976931348623157e308);
}

TEST_CASE("decimals: sums and packed sums, as integers have them", "[crdt]") {
  Prng random(1);
  const auto any = [&] {
    const Int128 size = (Int128{random.next() >> 20} << 64 | random.next()) >> random.below(108);
    return random.chance(1, 2) ? size : -size;
  };
  for (int i = 0; i < 3000; ++i) {
    const Int128 a = any(), b = any();
    const int exponent = static_cast<int>(random.below(9000)) - 4500;
    REQUIRE(Decimal(a, exponent) + Decimal(b, exponent) == Decimal(a + b, exponent));
    REQUIRE(Decimal(a, exponent) - Decimal(10 * b, exponent - 1) == Decimal(a - b, exponent));
    REQUIRE(unpack_sum(pack_decimal_sum(Decimal(a, exponent))) == Decimal(a, exponent));
    REQUIRE(unpack_sum(a) == Decimal(a));
  }
  CHECK(pack_decimal_sum(decimal("-1.5")) == (Int128{16'383} << 112) - 15);
}

TEST_CASE("decimal increments: in any order and by any actors, one sum (G3, G4)", "[crdt]") {
  std::vector<BytesView> amounts{"-1e20", "0.1", "0.2", "1e20"};
  do {
    Site one(1), other(2);
    for (const BytesView amount : amounts) add_decimal(one, amount);
    REQUIRE(one.get("k") == "0.3");
    other.add("k", 2);
    exchange(one, other);
    REQUIRE(other.get("k") == "2.3");
  } while (std::ranges::next_permutation(amounts).found);
}

TEST_CASE("decimal increments: a long sum is rounded, unless Redis would be more precise", "[crdt]") {
  Site site(1);
  add_decimal(site, "1e20");
  CHECK(add_decimal(site, "0.1234567890123456789").value == "100000000000000000000.123456789012");
  CHECK(add_decimal(site, "1e-40").value == "100000000000000000000.123456789012");
  site.set("k", site.get("k"));
  CHECK(add_decimal(site, "1e-30").value == "100000000000000000000.123456789012000000000000000001");
  site.del("k");
  add_decimal(site, "0.3333333333333333");
  CHECK(add_decimal(site, "1e25").value == "10000000000000000000000000.3333333");
  site.set("k", "-1e25");
  add_decimal(site, "1e25");
  CHECK(try_decimal(site, "1e-20").error().code == Errc::too_large);
}

TEST_CASE("decimal increments: behind text and then overwritten, restored once (G4)", "[crdt]") {
  Site one(1), other(2);
  add_decimal(one, "1.25");
  one.take(other.set("k", "text"));
  CHECK(crdt::conflicts_at(one.replica, "k", string_row()).at(0).value == "1.25");
  one.set("k", "0.5");
  const Conflict lost = crdt::conflicts_at(one.replica, "k", journal_place()).at(0);
  const Dot dot = one.dot();
  one.run(crdt::write_back(one.replica, "k", lost, {}, dot, one.hlc()));
  CHECK(one.get("k") == "1.75");
  CHECK(crdt::conflicts_at(one.replica, "k", journal_place()).empty());
}

TEST_CASE("decimal increments: a backup goes beneath later increments, and none counts twice", "[crdt]") {
  Site site(1);
  site.set("k", "10.5");
  add_decimal(site, "0.25");
  const Piece piece = dump_key(site.replica, "k", {})->pieces.at(0);
  site.del("k");
  add_decimal(site, "0.125");
  for (int attempt = 0; attempt < 2; ++attempt) {
    const Dot dot = site.dot();
    site.run(put_back(site.replica, {piece, PutBackMode::beneath_increments, 1}, dot, site.hlc()));
    CHECK(site.get("k") == "10.875");
  }
}

}  // namespace
}  // namespace atolldb::crdt
