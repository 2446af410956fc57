// Dumps and put-backs of one key (docs/internals/backup.md).

#include <catch2/catch.hpp>

#include "crdt/replica/expiry.h"
#include "crdt/replica/pieces.h"
#include "tests/crdt/site.h"

namespace atolldb::crdt::backup_tests {

namespace {

using Kind = Piece::Kind;
using State = Piece::State;
using Mode = PutBackMode;
using Put = PutBackResult;

constexpr uint64_t kBackupMs = 50, kRestoreMs = 100, kLaterMs = 500;

std::vector<Piece> pieces_of(Site& site, size_t* calls = nullptr) {
  std::vector<Piece> out;
  for (Bytes from;;) {
    DumpedKey dumped = *dump_key(site.replica, "k", from);
    std::ranges::move(dumped.pieces, std::back_inserter(out));
    if (calls != nullptr) ++*calls;
    if (dumped.next.empty()) return out;
    from = dumped.next;
  }
}

Piece only_piece(Site& site) {
  const std::vector<Piece> pieces = pieces_of(site);
  REQUIRE(pieces.size() == 1);
  return pieces.front();
}

std::vector<Bytes> values_in(const PieceItem& item) {
  std::vector<Bytes> out;
  for (const PieceValue& value : item.values) out.push_back(value.value);
  return out;
}

Result<Mutation> try_put_back(Site& site, const Piece& piece, Mode mode = Mode::beneath_increments) {
  site.replica.set_time(kRestoreMs);
  return crdt::put_back(site.replica, {piece, mode, kBackupMs}, site.dot(), Hlc::from_wall(kRestoreMs));
}

// The update passes through its encoding, which refuses what is malformed.
Mutation put_back(Site& site, const Piece& piece, Put expected, Mode mode = Mode::beneath_increments) {
  Mutation out = site.run(try_put_back(site, piece, mode));
  CHECK(static_cast<Put>(out.count) == expected);
  CHECK(out.delta.has_value() == (expected == Put::written || expected == Put::again));
  if (out.delta) out.delta = *decode_update(encode(*out.delta));
  return out;
}

Piece string_piece(Bytes value, uint64_t until_ms = 0) {
  return {.key = "k", .until_ms = until_ms, .items = {{.values = {{std::move(value)}}}}};
}

// A counter, or a field that is one.
struct Counted {
  bool in_field = false;
  Mutation add(Site& site, int64_t amount) const {
    return in_field ? site.hadd("k", "f", amount) : site.add("k", amount);
  }
  Mutation set(Site& site, BytesView value) const {
    return in_field ? site.hset("k", {{"f", value}}) : site.set("k", value);
  }
  Bytes get(Site& site) const { return in_field ? site.fields("k")["f"] : site.get("k"); }
};

}  // namespace

TEST_CASE("put-back: a counter was deleted and incremented again, repeated restores count it once") {
  const Counted counter{GENERATE(false, true)};
  Site eu(1), us(2);
  us.take(counter.add(eu, 1000));
  const Piece backup = only_piece(eu);
  CHECK(backup.items.front().values == std::vector<PieceValue>{{"1000"}});
  us.take(eu.del("k"));
  us.take(counter.add(eu, 3));

  put_back(eu, backup, Put::differs, Mode::missing);
  const Mutation here = put_back(eu, backup, Put::written), there = put_back(us, backup, Put::written);
  eu.take(there);
  us.take(here);
  put_back(eu, backup, Put::differs);
  CHECK(counter.get(eu) == "1003");
  CHECK(eu.replica.digest() == us.replica.digest());
  CHECK(values_in(only_piece(eu).items.front()) == std::vector<Bytes>{"1003"});
}

TEST_CASE("put-back: the delete had seen only some increments of the backup, the others count once") {
  const Counted counter{GENERATE(false, true)};
  Site eu(1), us(2);
  us.take(counter.add(eu, 1));
  const Mutation flush = us.del("k");
  counter.add(eu, 10);
  const Piece backup = only_piece(eu);
  counter.add(eu, 100);
  put_back(eu, backup, Put::differs);  // the counter is still intact here
  eu.take(flush);
  REQUIRE(counter.get(eu) == "110");
  put_back(eu, backup, Put::written);
  CHECK(counter.get(eu) == "111");
}

TEST_CASE("put-back: a region gets the restore before the delete, the counter is not doubled there") {
  const Counted counter{GENERATE(false, true)};
  Site eu(1), us(2);
  us.take(counter.add(eu, 1000));
  const Piece backup = only_piece(eu);
  eu.del("k");
  us.take(
      put_back(eu, backup, Put::written, GENERATE(Mode::missing, Mode::beneath_increments, Mode::replace)));
  CHECK(counter.get(us) == "1000");
}

TEST_CASE("put-back: a text or a sum out of range would hide increments, they stay") {
  Site site(1);
  site.add("k", 3);
  put_back(site, string_piece("plums"), Put::differs);
  put_back(site, string_piece(std::to_string(INT64_MAX)), Put::differs);
  put_back(site, string_piece("3"), Put::equal, Mode::missing);
}

TEST_CASE("put-back: siblings come back one by one, in their order and behind a newer write") {
  const Counted text{GENERATE(false, true)};
  Site eu(1), us(2), ap(3), fresh(4);
  text.set(eu, "third");
  eu.take(text.set(us, "second"));  // all three have the same timestamp
  eu.take(text.set(ap, "first"));
  const Piece backup = only_piece(eu);
  const std::vector<Bytes> all{"first", "second", "third"};
  REQUIRE(values_in(backup.items.front()) == all);

  for (const Put expected : {Put::again, Put::again, Put::written, Put::equal})
    put_back(fresh, backup, expected);
  CHECK(values_in(only_piece(fresh).items.front()) == all);

  Site cut_off(5);
  cut_off.counter = 100;
  fresh.take(text.set(cut_off, "newer"));
  CHECK(text.get(fresh) == "newer");
  put_back(cut_off, backup, Put::differs);
}

TEST_CASE("put-back: each sibling of a string keeps its expiry time, and expired ones are left out") {
  Piece piece = string_piece("gone", kRestoreMs);
  Site site(1);
  put_back(site, piece, Put::expired);
  piece.items.front().values = {{"gone", 9}, {"leased", 8, kLaterMs}, {"lasting", 7}};
  put_back(site, piece, Put::again);
  put_back(site, piece, Put::written);
  CHECK(crdt::life_of(site.replica, "k").until_ms == kLaterMs);
  CHECK(only_piece(site).items.front().values == std::vector<PieceValue>{{"leased", 8}, {"lasting", 7}});
  site.replica.set_time(kLaterMs);
  CHECK(site.get("k") == "lasting");
}

TEST_CASE("put-back: a new collection gets the piece's expiry time, and an existing one keeps its own") {
  const Kind kind = GENERATE(Kind::set, Kind::map);
  const auto piece_with = [&](const char* name) {
    Piece piece{.key = "k", .kind = kind, .until_ms = kLaterMs, .items = {{.name = name}}};
    if (kind == Kind::map) piece.items.front().values = {{"v"}};
    return piece;
  };
  Site fresh(1), used(2), follower(3);
  follower.take(put_back(fresh, piece_with("a"), Put::written));
  follower.take(put_back(fresh, piece_with("b"), Put::written));
  put_back(fresh, piece_with("a"), Put::equal);
  CHECK(crdt::life_of(follower.replica, "k").until_ms == kLaterMs);
  CHECK(crdt::inspect(follower.replica, "k", 0).timers.size() == 1);
  follower.replica.set_time(kLaterMs);
  CHECK(pieces_of(follower).empty());

  if (kind == Kind::set)
    used.sadd("k", {"mine"});
  else
    used.hset("k", {{"mine", "v"}});
  put_back(used, piece_with("a"), Put::written);
  used.replica.set_time(kLaterMs);
  CHECK(only_piece(used).items.size() == 2);
  put_back(used, string_piece("v"), Put::differs);
}

TEST_CASE("put-back: a total continues a life whose TTL was extended, the copy reads like the original") {
  const Counted counter{GENERATE(false, true)};
  Site eu(1), us(2), fresh(3);
  us.take(counter.add(eu, 7));
  us.take(eu.expire("k", 20));
  const Mutation extension = us.expire("k", kLaterMs);
  eu.replica.set_time(30);
  const Dot dot = eu.dot();
  eu.dated(counter.in_field ? maps::add(eu.replica, "k", "f", 100, dot, eu.hlc())
                            : counters::add(eu.replica, "k", 100, dot, eu.hlc()),
           kNever);
  eu.take(extension);
  const Piece backup = dump_key(eu.replica, "k", {}, DumpForm::exact)->pieces.at(0);
  while (fresh.run(try_put_back(fresh, backup)).delta) {
  }
  for (const uint64_t time_ms : {kRestoreMs, kLaterMs}) {
    for (Site* site : {&eu, &fresh}) site->replica.set_time(time_ms);
    CHECK(counter.get(fresh) == counter.get(eu));
  }
}

TEST_CASE("put-back: increments had different TTLs, an intact counter stays after an extension") {
  Site eu(1), us(2);
  const Dot dot = us.dot();
  eu.add("k", 100);
  eu.take(us.dated(counters::add(us.replica, "k", 7, dot, us.hlc()), GENERATE(kBackupMs + 1, kLaterMs + 0)));
  const Piece backup = dump_key(eu.replica, "k", {}, DumpForm::exact)->pieces.at(0);
  CHECK(values_in(backup.items.front()) == std::vector<Bytes>{"107", "100"});
  eu.expire("k", 2 * kLaterMs);
  put_back(eu, backup, Put::differs);
  CHECK(eu.get("k") == "107");
}

TEST_CASE("put-back: `replace` leaves exactly the piece, and writes nothing the second time") {
  const auto fill = [](Site& site, int what) {
    if (what == 0) site.dated(strings::set(site.replica, "k", "text", site.dot(), site.hlc()), kLaterMs);
    if (what == 1) site.add("k", 7);
    if (what == 2 || what == 3) site.sadd("k", {"a"});
    if (what == 3) site.sadd("k", {"b"}), site.expire("k", kLaterMs);
    if (what == 4 || what == 5) site.hadd("k", "a", 5);
    if (what == 5) site.hadd("k", "a", 1), site.hset("k", {{"b", "v"}}), site.expire("k", kLaterMs + 1);
    if (what == 6) site.sadd("k", {"a", "b"});
  };
  const int saved = GENERATE(range(0, 7)), present = GENERATE(range(0, 7));
  CAPTURE(saved, present);
  Site source(1), site(2);
  fill(source, saved);
  fill(site, present);
  const Piece backup = only_piece(source);
  put_back(site, backup, saved == present ? Put::equal : Put::written, Mode::replace);
  put_back(site, backup, Put::equal, Mode::replace);
  const Piece after = only_piece(site);
  CHECK(std::pair(after.kind, after.until_ms) == std::pair(backup.kind, backup.until_ms));
  CHECK(std::ranges::equal(after.items, backup.items, [](const PieceItem& a, const PieceItem& b) {
    return a.name == b.name && values_in(a) == values_in(b);
  }));
}

TEST_CASE("put-back: a malformed piece is refused with the reason") {
  Site site(1);
  const auto refusal = [&](const auto& change) {
    Piece piece = string_piece("v");
    change(piece);
    const Result<Mutation> made = try_put_back(site, piece);
    return made ? std::string("accepted") : made.error().message;
  };
  using Catch::Contains;
  CHECK_THAT(refusal([](Piece& p) { p.state = State::lost; }), Contains("lost values"));
  CHECK_THAT(refusal([](Piece& p) { p.state = State::hidden; }), Contains("without their expiry times"));
  CHECK_THAT(refusal([](Piece& p) { p.items[0].values.resize(2), p.items[0].expiries.resize(1); }),
             Contains("1 expiry times"));
  CHECK_THAT(refusal([](Piece& p) { p.items.clear(); }), Contains("found 0 items"));
  CHECK_THAT(refusal([](Piece& p) { p.items[0].values.clear(); }), Contains("needs a value"));
  CHECK_THAT(refusal([](Piece& p) { p.kind = Kind::set; }), Contains("takes no value"));
  CHECK_THAT(refusal([](Piece& p) { p.kind = Kind::set, p.items.assign(1001, {}); }), Contains("1 to 1000"));
  CHECK_THAT(refusal([](Piece& p) { p.kind = Kind::map, p.items[0].name.resize(kElementBytesMax + 1); }),
             Contains("16777217"));
  CHECK_THAT(refusal([](Piece& p) { p.items[0].values.resize(1002); }), Contains("1002 siblings"));
  CHECK_THAT(refusal([](Piece& p) { p.items[0].values[0].stamp = UINT64_MAX; }), Contains("day ahead"));
  CHECK_THAT(refusal([](Piece& p) { p.items[0].context = "x"; }), Contains("context"));
}

TEST_CASE("dump: a large collection comes in pieces, with each item once") {
  Site site(1);
  std::vector<Bytes> names;
  for (size_t i = 0; i < 2 * kPieceItemsMax; ++i) names.push_back(std::to_string(i));
  site.sadd("k", {names.begin(), names.end()});
  size_t calls = 0;
  std::vector<Bytes> dumped;
  for (const Piece& piece : pieces_of(site, &calls))
    for (const PieceItem& item : piece.items) dumped.push_back(item.name);
  CHECK(calls == 2);
  std::ranges::sort(names);
  std::ranges::sort(dumped);
  CHECK(dumped == names);
}

TEST_CASE("dump: what no read returns comes as hidden and lost pieces") {
  Site eu(1), us(2), ap(3), sa(4);
  eu.set("k", "text");
  eu.take(us.add("k", 5));
  eu.take(ap.sadd("k", {"member"}));
  eu.take(sa.hset("k", {{"field", "value"}}));
  const auto summary = [&] {
    std::vector<std::string> out;
    for (const Piece& piece : pieces_of(eu)) {
      const PieceItem& item = piece.items.front();
      out.push_back(std::to_string(static_cast<int>(piece.state)) +
                    std::to_string(static_cast<int>(piece.kind)) + item.name + "=" +
                    (item.values.empty() ? "" : item.values.front().value));
    }
    std::ranges::sort(out);
    return out;
  };
  CHECK(summary() == std::vector<std::string>{"01=text", "11=5", "12member=", "13field=value"});
  eu.del("k");
  CHECK(summary() == std::vector<std::string>{"21=5", "22member=", "23field=value"});
}

TEST_CASE("dump: siblings beyond the limit of a write come as hidden pieces, one large value at a time") {
  const Counted text{GENERATE(false, true)};
  Site eu(1), us(2), ap(3);
  const size_t size = kSiblingsBytesMax / 2 + 1;
  text.set(eu, Bytes(size, 'c'));
  eu.take(text.set(us, Bytes(size, 'b')));
  eu.take(text.set(ap, Bytes(size, 'a')));
  size_t calls = 0;
  std::string found;
  for (const Piece& piece : pieces_of(eu, &calls))
    for (const PieceValue& value : piece.items.front().values)
      found += {value.value.front(), piece.state == State::shown ? '!' : '?'};
  CHECK(found == "a!b?c?");
  CHECK(calls == 3);
}

}  // namespace atolldb::crdt::backup_tests
