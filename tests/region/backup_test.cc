// `dump` and `put_back` in whole clusters: pages, cursors, and what a dump waits for.

#include <catch2/catch.hpp>
#include <set>

#include "crdt/rows/list_ids.h"
#include "region/request/request_access.h"
#include "region/request/request_backup.h"
#include "tests/region/serving.h"

namespace atolldb::backup_tests {

using atolldb::testing::one_region;
using atolldb::testing::require_converged;
using atolldb::testing::start;
using atolldb::testing::World;
using atolldb::testing::WorldOptions;
using crdt::Piece;
using region::DumpQuery;
using region::Op;
using region::Outcome;

namespace {

region::Request dump_of(World& world, const DumpQuery& query = {}, size_t partition = 0) {
  return region::dump_request(region::routing_keys(world.topology().placement)[partition], query);
}

struct WholeDump {
  std::vector<Piece> pieces;
  std::vector<Bytes> cursors;
};

WholeDump dump_all(World& world, DumpQuery query = {}) {
  WholeDump out;
  for (size_t partition = 0; partition < world.topology().placement.partitions;) {
    const region::Response response = world.call(world.node(0, 1), dump_of(world, query, partition));
    REQUIRE(response.message.empty());
    region::DumpPage page = *region::dump_page_of(response);
    std::ranges::move(page.pieces, std::back_inserter(out.pieces));
    query.cursor = page.next;
    if (page.next.empty())
      ++partition;
    else
      out.cursors.push_back(page.next);
  }
  return out;
}

region::Response put_piece(World& world, const Piece& piece) {
  return world.call(world.node(0, 2), region::put_back_request({piece, crdt::PutBackMode::missing, 1}));
}

Piece piece_of_string(Key key, Bytes value, uint64_t until_ms = 0) {
  return {.key = std::move(key), .until_ms = until_ms, .items = {{.values = {{std::move(value), 7}}}}};
}

// The cluster needs a moment to agree that it can store TTLs and databases.
void start_with_databases(World& world) {
  start(world);
  REQUIRE(world.run_until(
      [&] {
        return put_piece(world, piece_of_string({"", 1}, "v")).message.empty();
      },
      Duration::seconds(60)));
}

// What a dump has, whatever the cluster's order and the cuts between pieces.
using Content = std::map<std::pair<Key, Bytes>, std::pair<uint64_t, Bytes>>;
Content content_in(const std::vector<Piece>& pieces) {
  Content out;
  for (const Piece& piece : pieces)
    for (const crdt::PieceItem& item : piece.items) {
      const Bytes value = item.values.empty() ? "" : item.values.front().value;
      if (!out.emplace(std::pair(piece.key, item.name), std::pair(piece.until_ms, value)).second)
        FAIL("an item comes twice in " << piece.key.bytes());
    }
  return out;
}

}  // namespace

TEST_CASE("backup: keys of all kinds are dumped in pages, and put back into a cluster of another shape",
          "[region][wan]") {
  World source(one_region(2));
  start_with_databases(source);
  const NodeNumber node = source.node(0, 0);
  constexpr uint64_t kFarMs = uint64_t{1} << 46;
  std::vector<Piece> written{piece_of_string({"", 1}, "v"), piece_of_string(Bytes("\0\xff", 2), "", kFarMs)};
  for (int i = 0; i < 400; ++i) written.push_back(piece_of_string("k" + std::to_string(i), "v"));
  for (uint8_t database = 0; database < 4; ++database)  // these have one hash, and fill a page each
    written.push_back(piece_of_string({"large", database}, Bytes(140'000, 'x')));
  for (int line = 0; line < 2; ++line) {
    Piece& set = written.emplace_back(Piece{.key = "set", .kind = Piece::Kind::set, .until_ms = kFarMs});
    for (int i = 0; i < 600; ++i) set.items.push_back({.name = std::to_string(1000 * line + i)});
  }
  for (const Piece& piece : written) REQUIRE(put_piece(source, piece).message.empty());
  source.set(node, "sum", "100");
  source.add(node, "sum", 5);
  written.push_back(piece_of_string("sum", "105"));
  source.set(node, "deleted", "v");
  testing::call(source, node, Op::del, "deleted");

  const WholeDump dump = dump_all(source);
  CHECK(content_in(dump.pieces) == content_in(written));
  CHECK(std::ranges::is_sorted(dump.pieces, {}, &Piece::hash));
  CHECK(dump.cursors.size() >= 6);
  const WholeDump in_small_pages = dump_all(source, {.page_keys = 1});
  CHECK(in_small_pages.pieces == dump.pieces);
  CHECK(in_small_pages.cursors.size() >= 200);

  WorldOptions other;
  other.regions = 2;
  other.partitions = 3;
  other.seed = 2;
  World target(other);
  start_with_databases(target);
  for (const Piece& piece : dump.pieces) REQUIRE(put_piece(target, piece).message.empty());
  require_converged(target);
  CHECK(content_in(dump_all(target).pieces) == content_in(written));
  CHECK(target.get(target.node(1, 0), "sum").value == "105");

  const WholeDump selected = dump_all(source, {.prefix = "la", .database = 2});
  CHECK(selected.pieces.size() == 1);
  for (const Bytes& cursor : selected.cursors) CHECK(cursor.size() == sizeof(uint64_t));  // it names no key
}

TEST_CASE("backup: a large key changes between its pages, the pages show one state or name another snapshot",
          "[region]") {
  const auto kind = GENERATE(Piece::Kind::list, Piece::Kind::set, Piece::Kind::map);
  World world(one_region(1));
  start_with_databases(world);
  const auto piece_from = [kind](uint64_t first) {
    Piece piece{.key = "large", .kind = kind};
    for (uint64_t i = first; i < first + crdt::kPieceItemsMax; ++i) {
      const crdt::RowId id = crdt::imported_list_id(i);
      crdt::PieceItem& item = piece.items.emplace_back(crdt::PieceItem{.name = Bytes(id.data(), id.size())});
      if (kind != Piece::Kind::set) item.values = {{std::to_string(i), 7}};
    }
    return piece;
  };
  for (const uint64_t first : {0, 1000, 2000})
    REQUIRE(world.run_until([&] { return put_piece(world, piece_from(first)).message.empty(); }));
  const Content before = content_in(dump_all(world, {.prefix = "large"}).pieces);
  REQUIRE(before.size() == 3000);

  NodeNumber coordinator{};
  const auto page_at = [&](const Bytes& cursor) {
    const NodeNumber asked = world.node(0, coordinator == world.node(0, 0) ? 1 : 0);
    region::Response response;
    REQUIRE(world.run_until([&] {
      return (response = world.call(asked, dump_of(world, {cursor, "large"}))).outcome == Outcome::done;
    }));
    coordinator = response.node;
    return *region::dump_page_of(response);
  };
  const region::DumpPage first = page_at({});
  REQUIRE(first.ends_within_key());
  REQUIRE(put_piece(world, piece_from(3000)).message.empty());
  SECTION("items are added, and the key is deleted and becomes a string") {
    const region::DumpPage second = page_at(first.next);
    testing::call(world, coordinator, Op::del, "large");
    world.run_for(Duration::seconds(5));
    world.set(coordinator, "large", "text");
    const region::DumpPage third = page_at(second.next);
    CHECK_FALSE(third.ends_within_key());
    CHECK((second.snapshot == first.snapshot && third.snapshot == first.snapshot));
    CHECK(content_in({first.pieces.at(0), second.pieces.at(0), third.pieces.at(0)}) == before);
  }
  SECTION("the coordinator dies") {
    world.kill(coordinator);
    CHECK(page_at(first.next).snapshot != first.snapshot);
  }
  SECTION("the reader pauses for too long") {
    world.run_for(Duration::seconds(65));
    CHECK(page_at(first.next).snapshot != first.snapshot);
  }
}

TEST_CASE("backup: a write is not committed yet, a dump of its partition waits for it", "[region]") {
  World world(one_region(1));
  start(world);
  const NodeNumber coordinator = world.set(world.node(0, 0), "k", "committed").node;
  for (const NodeNumber node : world.all()) world.set_sync_time(node, Duration::millis(300));
  const uint64_t write = world.send(coordinator, {.op = Op::set, .key = "k", .value = "in flight"});
  world.run_for(Duration::millis(5));
  const uint64_t dump = world.send(coordinator, dump_of(world));
  REQUIRE(world.run_until([&] { return world.response(dump).has_value(); }));
  CHECK(world.response(write).has_value());
  CHECK(region::dump_page_of(*world.response(dump))->pieces.size() == 1);
}

TEST_CASE("backup: the coordinator dies after a conditional write, its successor's first dump has the write",
          "[region]") {
  World world(one_region(1));
  start(world);
  const region::Response written = world.call(
      world.node(0, 0), {.op = Op::set, .key = "k", .value = "v", .condition = region::Condition::absent});
  REQUIRE(written.number == 1);
  world.kill(written.node);
  std::vector<uint64_t> dumps;
  for (const NodeNumber node : world.all())
    if (node != written.node) dumps.push_back(world.send(node, dump_of(world)));
  for (const uint64_t dump : dumps) {
    REQUIRE(world.run_until([&] { return world.response(dump).has_value(); }));
    const region::Response response = *world.response(dump);
    if (response.outcome == Outcome::done) CHECK(response.values.size() == 1);
  }
  CHECK(world.run_until([&] {
    return world.call(world.node(0, written.node == world.node(0, 0) ? 1 : 0), dump_of(world))
               .values.size() == 1;
  }));
}

TEST_CASE("backup: a put-back comes back with its failed coordinator, only a conditional one has no effect",
          "[region]") {
  const Op op = GENERATE(Op::put_back, Op::put_back_conditionally);
  World world(one_region(1));
  start(world);
  const auto copy_of_set = [op](Bytes member) {
    region::Request request =
        region::put_back_request({{.key = "k", .kind = Piece::Kind::set, .items = {{std::move(member)}}},
                                  crdt::PutBackMode::replace,
                                  1});
    request.op = op;
    return request;
  };
  const NodeNumber first = world.call(world.node(0, 0), copy_of_set("first")).node;
  const NodeNumber other = world.node(0, first == world.node(0, 0) ? 1 : 0);
  world.loses = [first](NodeNumber from, NodeNumber, BytesView) { return from == first; };
  world.send(first, copy_of_set("lost"));
  world.run_for(Duration::millis(100));
  world.kill(first);
  world.loses = {};
  REQUIRE(world.run_until([&] { return world.call(other, copy_of_set("last")).outcome == Outcome::done; }));
  world.start(first);
  require_converged(world);
  CHECK(world.call(other, {.op = Op::scard, .key = "k"}).number == (op == Op::put_back ? 2 : 1));
}

namespace {
WorldOptions one_small_node(uint32_t partitions) {
  WorldOptions options = one_region(partitions);
  options.nodes = options.n = options.r = options.w = 1;
  options.memtable_bytes = 16U << 10;
  return options;
}

void write_until_checkpoint(World& world, NodeNumber node) {
  for (int i = 0; world.disk(node).row_keys().empty(); ++i)
    REQUIRE(world.set(node, std::to_string(i), Bytes(2'000, 'v')).outcome == Outcome::done);
  world.run_for(Duration::seconds(5));
}
}  // namespace

TEST_CASE("backup: a key of version 0.4 has the name of a reply record, it never looks absent", "[region]") {
  World world(one_small_node(2));
  start(world);
  const NodeNumber node = world.node(0, 0);
  const Placement& placement = world.topology().placement;
  Key key;
  KeyPlace old;
  for (int i = 0; i == 0 || placement.place(key).hash == old.hash; ++i) {
    key = unmarked_record_of(Key(std::to_string(i)), "\200ghijklmnopqrstu");
    old = {placement.partition_of_key(key), siphash24(placement.seed, key.bytes())};
  }
  write_until_checkpoint(world, node);
  REQUIRE(world.call(node, {.op = Op::get, .key = key}).outcome == Outcome::done);
  world.disk(node).copy_row(world.disk(node).row_keys().front(),
                            crdt::row_key(crdt::key_prefix(old, key), crdt::string_row()));
  const region::Request get{.op = Op::get, .key = key};
  region::Request local = get;
  local.local = true;
  for (const region::Request& request : {get, local, dump_of(world, {}, raw(old.partition))})
    CHECK_THAT(world.call(node, request).message, Catch::Contains("a key of version 0.4"));
}

TEST_CASE("backup: the scrub has found rows missing, a dump of their partition is refused", "[region]") {
  World world(one_small_node(1));
  start(world);
  const NodeNumber node = world.node(0, 0);
  write_until_checkpoint(world, node);
  world.kill(node);
  REQUIRE(world.disk(node).lose_row(world.disk(node).row_keys().front()));
  start(world);
  world.run_for(Duration::seconds(5));
  CHECK_THAT(world.call(node, dump_of(world)).message, Catch::Contains("rows of this partition are missing"));
}

TEST_CASE("backup: malformed requests are refused, and write nothing", "[region]") {
  World world(one_region(2));
  start_with_databases(world);
  const auto refusal = [&](const region::Request& request) {
    const region::Response response = world.call(world.node(0, 0), request);
    CHECK(response.outcome == Outcome::rejected);
    return response.message;
  };
  using Catch::Contains;
  CHECK_THAT(refusal(dump_of(world, {.cursor = "short"})), Contains("cursor"));
  CHECK_THAT(refusal(dump_of(world, {.cursor = Bytes(8, '\xff')})), Contains("this partition"));
  CHECK_THAT(refusal(dump_of(world, {.cursor = Bytes(8, '\0') + "\x0f\xff"})), Contains("cursor"));
  CHECK_THAT(refusal(dump_of(world, {.database = 16})), Contains("0 to 15"));

  const region::Request good = region::put_back_request({piece_of_string("k", "v", uint64_t{1} << 46)});
  region::Request bad = good;
  bad.value.pop_back();
  CHECK_THAT(refusal(bad), Contains("put-back"));
  (bad = good).expiry = {};
  CHECK_THAT(refusal(bad), Contains("expiry"));
  (bad = good).condition = region::Condition::absent;
  CHECK_THAT(refusal(bad), Contains("no condition"));
  (bad = good).key = "atoll:topology:9:x";
  CHECK_THAT(refusal(bad), Contains("belong to the cluster"));
  CHECK(dump_all(world).pieces.size() == 1);
}

TEST_CASE("backup: a dump needs the right to read every key with its prefix, a put-back the right to write",
          "[region]") {
  region::SecretNumbers numbers;
  const region::User user{.name = "shop",
                          .write = {{"cart:", true}},
                          .read = {{"price:", true}, {"motd", false}},
                          .secrets = {"password:x"}};
  const region::Access access({user}, false, "", numbers);
  const auto may = [&](region::Request&& request) {
    return access.admit(*access.sign_in("shop", "password:x"), request).has_value();
  };
  for (const char* prefix : {"cart:", "cart:7", "price:"})
    CHECK(may(region::dump_request("k", {.prefix = prefix})));
  for (const char* prefix : {"", "cart", "motd"})
    CHECK_FALSE(may(region::dump_request("cart:1", {.prefix = prefix})));
  CHECK(may(region::put_back_request({piece_of_string("cart:1", "v")})));
  CHECK_FALSE(may(region::put_back_request({piece_of_string("price:1", "v")})));
}

}  // namespace atolldb::backup_tests
