// Pipelined reads share their round trips, although some of them may need further pages (rule 50).

#include <map>
#include <set>

#include "region/request/refusals.h"
#include "region/request/request_codec.h"
#include "region/request/request_transaction.h"
#include "tests/resp/abilities.h"
#include "tests/resp/fixture.h"

namespace atolldb::resp {
namespace {

struct OpenReads : Fixture {
  OpenReads() {
    limits.pipeline_first = limits.pipeline_max;
    node.placement = {{}, 16, true, kUsualWholeDatabases};
    node.n = 3;
    node.r = node.w = 2;
    set_ability(node, Ability::transactions, true);
  }

  void send_lines(BytesView lines) { get().receive(lines, asked); }
  Connection::Asked only() {
    REQUIRE(asked.size() == 1);
    return next();
  }
  void answer_bundle(const std::vector<Response>& members) {
    const Connection::Asked bundle = only();
    REQUIRE(region::arg::IsBundle::of(bundle.request));
    Response response{.found = true};
    for (const Response& member : members) response.values.push_back(region::encode_responses({member}));
    answer(bundle, std::move(response));
  }
  void answer_transaction(const Connection::Asked& to, const Bytes& reply) {
    REQUIRE(to.request.op == Op::transaction_read);
    answer(to, {.found = true, .values = {reply}});
  }
};

Response page_with_cursor() { return {.value = "cursor", .values = {"field", "value"}}; }

// These arguments make a command well-formed, where its arity alone does not. The key is `a`.
const std::map<BytesView, BytesView> kArgumentsOfReads{
    {"geodist", "a m n"},
    {"georadius_ro", "a 1 1 1 km"},
    {"georadiusbymember_ro", "a m 1 km"},
    {"geosearch", "a FROMLONLAT 1 1 BYRADIUS 1 km"},
    {"hexpiretime", "a FIELDS 1 f"},
    {"hpexpiretime", "a FIELDS 1 f"},
    {"hpttl", "a FIELDS 1 f"},
    {"httl", "a FIELDS 1 f"},
    {"lcs", "a b"},
    {"memory", "USAGE a"},
    {"object", "ENCODING a"},
    {"sdiff", "a b"},
    {"sinter", "a b"},
    {"sintercard", "2 a b"},
    {"sunion", "a b"},
    {"eval_ro", "return(1) 1 a"},
    {"evalsha_ro", "0123456789012345678901234567890123456789 1 a"},
    {"xinfo", "STREAM a"},
    {"xread", "STREAMS a 0"},
    {"zdiff", "2 a b"},
    {"zinter", "2 a b"},
    {"zintercard", "2 a b"},
    {"zlexcount", "a - +"},
    {"zrangebylex", "a - +"},
    {"zrevrangebylex", "a + -"},
    {"zunion", "2 a b"},
};

}  // namespace

TEST_CASE("open reads: every read of keys lets the next read begin, unless it is listed", "[resp]") {
  const std::set<BytesView> exceptions{
      // These combine several keys, and choose their later requests by the replies to the first.
      "lcs", "sdiff", "sinter", "sintercard", "sunion", "zdiff", "zinter", "zintercard", "zunion",
      // These nearly always need several requests, so they run as lone commands from the start.
      "georadius_ro", "georadiusbymember_ro", "geosearch", "sort_ro",
      // This reads the positions of its streams first, and may wait.
      "xread",
      // The node lacks the script, and has to fetch it before it can send the command.
      "evalsha_ro"};
  size_t reads = 0;
  for (const Command& command : all_commands()) {
    if (!command.has(Command::kReadOnly) || command.keys.empty() || command.has(Command::kPublishes))
      continue;
    Bytes line = Bytes(command.name) + " ";
    if (const auto listed = kArgumentsOfReads.find(command.name); listed != kArgumentsOfReads.end()) {
      line += listed->second;
    } else {
      line += "a";
      for (int word = 2; word < std::abs(command.arity); ++word) line += " 1";
    }
    CAPTURE(line);
    OpenReads f;
    f.send_lines(line + "\nSTRLEN next\n");
    CHECK(f.output().empty());
    const auto is_next = [](const Connection::Asked& one) { return one.request.key == "next"; };
    CHECK(std::ranges::none_of(f.asked, is_next) == exceptions.contains(command.name));
    ++reads;
  }
  CHECK(reads > 70);
}

TEST_CASE("open reads: small collections need one plain request each, all at once", "[resp]") {
  OpenReads f;
  f.send_lines("HGETALL a\nSMEMBERS b\nLRANGE c 0 -1\nZRANGE d 0 -1\nDEL e\n");
  REQUIRE(f.asked.size() == 5);
  for (const Connection::Asked& one : std::exchange(f.asked, {})) {
    CHECK_FALSE(region::is_transaction(one.request.op));
    f.answer(one, {.found = true});
  }
  CHECK(f.output() == "*0\r\n*0\r\n*0\r\n*0\r\n:0\r\n");
}

TEST_CASE("open reads: a large collection is read in its turn, as the session was at its beginning",
          "[resp]") {
  OpenReads f;
  f.send_lines("GET first\nHGETALL a\nDEL a\nSELECT 1\nHELLO 3\n");
  REQUIRE(f.asked.size() == 2);
  const Connection::Asked first = f.next();
  f.answer(f.next(), page_with_cursor());
  f.send_lines("GET later\n");
  CHECK(f.asked.empty());
  f.answer_value(first, "v");
  const Connection::Asked whole = f.only();
  CHECK(whole.request.key == Key("a"));
  CHECK_FALSE(region::arg::Resp3::of(whole.request));
  f.answer_transaction(whole, "*0\r\n");
  CHECK(f.output() == "$1\r\nv\r\n*0\r\n");
  CHECK(f.asked.size() == 2);
}

TEST_CASE("open reads: the reads of one group share a bundle, which no write joins", "[resp]") {
  OpenReads f;
  f.send_lines("HGETALL {g}a\nSTRLEN {g}b\nSMEMBERS {g}c\nDEL {g}a\n");
  f.answer_bundle({{}, {.number = 7}, {}});
  CHECK(f.output() == "*0\r\n:7\r\n*0\r\n");
  CHECK(f.only().request.op == Op::del);
}

TEST_CASE("open reads: a page does not go into the receipt of earlier writes", "[resp]") {
  OpenReads f;
  f.send_lines("INCR {g}a\nINCR {g}b\nHGETALL {g}c\n");
  f.answer_bundle({{}, {}});
  CHECK(f.only().request.op == Op::hgetall);
}

TEST_CASE("open reads: a later token waits, so that it cannot fail the read's further requests", "[resp]") {
  OpenReads f;
  f.send_lines("HGETALL a\nATOLL.TOKEN token FAIL\nGET b\n");
  CHECK(f.only().request.op == Op::hgetall);
}

TEST_CASE("open reads: only a few reads of values are in flight before one", "[resp]") {
  const auto [read, in_flight] = GENERATE(table<Bytes, size_t>({{"GET", 8}, {"TTL", 20}}));
  OpenReads f;
  Bytes lines;
  for (const char key : BytesView("0123456789")) lines += read + " s" + key + "\nHGETALL h" + key + "\n";
  f.send_lines(lines);
  CHECK(f.asked.size() == in_flight);
}

TEST_CASE("open reads: a member of a bundle goes on, the reads behind it are sent again", "[resp]") {
  OpenReads f;
  f.send_lines("SMEMBERS {g}a\nHGETALL {g}b\nHLEN {g}b\n");
  f.answer_bundle({{}, page_with_cursor(), {.number = 1}});
  f.answer_transaction(f.only(), "*0\r\n");
  f.answer(f.only(), {.number = 2});
  CHECK(f.output() == "*0\r\n*0\r\n:2\r\n");
  CHECK(f.get().idle());
}

TEST_CASE("open reads: a first page finds no room, the read is repeated instead of failing", "[resp]") {
  OpenReads f;
  f.send_lines("HGETALL a\nHGETALL b\n");
  const Connection::Asked first = f.next();
  f.answer(f.next(), region::rejected(cause::kLargeReplies, "many"));
  CHECK(f.asked.empty());
  f.answer(first, {});
  f.answer_transaction(f.only(), "*0\r\n");
  CHECK(f.output() == "*0\r\n*0\r\n");
}

TEST_CASE("open reads: a read that needs no transaction asks again, a write of its key waits", "[resp]") {
  OpenReads f;
  f.send_lines("HRANDFIELD a\nDEL a\n");
  f.answer(f.only(), page_with_cursor());
  const Connection::Asked second = f.only();
  CHECK(second.request.op == Op::hgetall);
  f.answer(second, region::rejected(Errc::wrong_type, "no hash"));
  CHECK(f.only().request.op == Op::del);
}

TEST_CASE("open reads: the marks of cached reads do not keep transactions apart", "[resp]") {
  OpenReads f;
  f.send_lines("SELECT 1\nMULTI\nGET a\nEXEC\nCLIENT CACHING YES\nMULTI\nGET b\nEXEC\n");
  CHECK(region::arg::IsBundle::of(f.only().request));
}

}  // namespace atolldb::resp
