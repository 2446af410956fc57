// Each database has keys of its own: the same bytes name another key in another one.
#include <catch2/catch.hpp>

#include "crdt/deltas/context_codec.h"
#include "crdt/types/sets/sets.h"
#include "crdt/types/strings/strings.h"
#include "tests/crdt/site.h"

using namespace atolldb;
using namespace atolldb::crdt;

TEST_CASE("databases: a key is set in one, the others do not have it, nor does a delete there reach it",
          "[crdt]") {
  Site a(1), b(2);
  const auto set = [&](uint8_t database, BytesView value) {
    const Dot dot = a.dot();
    return a.run(strings::set(a.replica, KeyView("k", database), value, dot, a.hlc()));
  };
  const Mutation zero = set(0, "zero"), seven = set(7, "seven");
  for (const Mutation* one : {&zero, &seven}) REQUIRE(b.replica.apply(*decode_delta(encode(*one->delta))));
  for (Site* site : {&a, &b}) {
    CHECK(strings::read(site->replica, "k")->value == "zero");
    CHECK(strings::read(site->replica, KeyView("k", 7))->value == "seven");
    CHECK(site->replica.type(KeyView("k", 8)) == Type::none);
  }
  const Dot dot = a.dot();
  a.run(a.replica.del("k", dot, a.hlc()));
  CHECK(a.replica.type("k") == Type::none);
  CHECK(strings::read(a.replica, KeyView("k", 7))->value == "seven");
}

TEST_CASE("databases: an exchange brings the keys of all", "[crdt]") {
  Site a(1), b(2);
  for (uint8_t database = 0; database < kDatabases; ++database) {
    const Dot dot = a.dot();
    a.run(sets::add(a.replica, KeyView("k", database), {"x", std::to_string(database)}, dot, a.hlc()));
  }
  const Replica::Scan scan = a.replica.begin_scan();
  b.replica.begin_pull(scan.clock);
  for (Bytes cursor;;) {
    const Replica::Chunk chunk = a.replica.scan(scan.number, cursor, 100);
    REQUIRE(b.replica.receive(cursor, chunk));
    if (chunk.next.empty()) break;
    cursor = chunk.next;
  }
  a.replica.end_scan(scan.number);
  CHECK(b.replica.digest() == a.replica.digest());
  for (uint8_t database = 0; database < kDatabases; ++database)
    CHECK(sets::contains(b.replica, KeyView("k", database), std::to_string(database)).value());
}

TEST_CASE("databases: a context names values of one, another refuses it", "[crdt]") {
  const NamedContext context;
  const Bytes bytes = encode_context(context, KeyView("k", 3));
  CHECK(decode_context(bytes, KeyView("k", 3)));
  CHECK(decode_context(bytes, "k").error().code == Errc::invalid);
}
