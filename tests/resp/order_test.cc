// When the requests of a pipeline or transaction leave (rule 50).

#include "region/request/refusals.h"
#include "region/request/request_codec.h"
#include "region/request/request_transaction.h"
#include "region/resp/connection/bundle.h"
#include "tests/resp/abilities.h"
#include "tests/resp/fixture.h"

namespace atolldb::resp {
namespace {

struct OrderFixture : Fixture {
  OrderFixture() {
    limits.pipeline_first = limits.pipeline_max;
    node.placement = {{}, 16, true, kUsualWholeDatabases};
    node.n = 3;
    node.r = node.w = 2;
    set_ability(node, Ability::transactions, true);
  }

  void send_lines(BytesView lines) { get().receive(lines, asked); }
  Response success_of(const Request& request) {
    Response response{.found = true, .value = region::runs_script(request.op) ? ":1\r\n" : "", .number = 1};
    CommandParser parser;
    BytesView rest = region::is_transaction(request.op) ? BytesView(request.value) : BytesView();
    for (; parser.parse(rest) == Parsed::command; parser.next()) {
      if (parser.words().front().empty())
        response.values.push_back(region::encode_responses({Response{.found = true, .number = 1}}));
      else
        (region::stays_open(request) ? kept[request.key.bytes()] : response.values).emplace_back(":1\r\n");
      rest.remove_prefix(parser.size());
    }
    if (request.passes_holds && request.value.empty() && !region::stays_open(request))
      response.values = kept[request.key.bytes()];
    return response;
  }
  // Answers all requests, and returns their keys. A bar ends each round trip, and a star marks a bundle.
  // Requests on open drafts are left out. The cluster is older than format 16, so groups commit in turn.
  Bytes rounds() {
    Bytes keys;
    while (!asked.empty()) {
      const size_t before = keys.size();
      for (const Connection::Asked& one : std::exchange(asked, {})) {
        if (!region::is_uncommitted(one.request))
          keys += one.request.key.bytes() + (region::arg::IsBundle::of(one.request) ? "* " : " ");
        answer(one, success_of(one.request));
      }
      if (keys.size() > before) keys.back() = '|';
    }
    REQUIRE(get().idle());
    return keys;
  }

  std::map<Bytes, std::vector<Bytes>> kept;  // the replies that wait for the commit of an open draft
};

}  // namespace

TEST_CASE("order: a stretched cluster gets a pipeline, its commands share their round trips", "[resp]") {
  const auto [lines, expected] = GENERATE(table<Bytes, Bytes>({
      {"HGETALL a\nSMEMBERS b\nLRANGE c 0 -1\nZRANGE d 0 -1\nSUNION b e\n", "a*|"},
      {"XADD a * f v\nXREADGROUP GROUP g c STREAMS a >\nXRANGE a - +\nSMOVE b c m\n", "a*|"},
      {"LPUSH a 1\nRPOP a\nLPUSH b 1\nLMPOP 1 b LEFT\nZADD c 1 m\nDEL c\n", "a*|"},
      {"RENAME a b\nCOPY b c\nSORT c STORE d\nMSETNX e 1 f 1\nGET e\n", "a*|"},
      {"XGROUP CREATE a g 0\nXGROUP SETID a g 0\nXGROUP CREATECONSUMER a g c\nGET b\n", "a*|"},
      {"ZREMRANGEBYSCORE a 0 1\nXTRIM b MAXLEN 1\nXGROUP DESTROY b g\nZCARD a\n", "a*|"},
      {"SUNIONSTORE a b c\nZINTERSTORE b 2 b c\nZRANGESTORE c b 0 1\nSMEMBERS a\n", "a*|"},
      {"BITOP OR a b c\nPFMERGE b c d\nGET a\n", "a*|"},
      {"WATCH a\nWATCH b c\nWATCH a\nWATCH\nGET a\nWATCH d\nUNWATCH\nGET d\n", "a b c|a|d|d|"},
  }));
  CAPTURE(lines);
  OrderFixture f;
  f.node.stretched = true;
  set_ability(f.node, Ability::bundled_pops, true);
  f.send_lines("SELECT 1\n" + lines);
  CHECK(f.rounds() == expected);
}

TEST_CASE("order: a pipelined removal is too large for a transaction, it goes on in portions", "[resp]") {
  const auto [line, op] = GENERATE(table<Bytes, Op>({{"ZREMRANGEBYRANK a 0 -1", Op::zremrange},
                                                     {"XTRIM a MAXLEN 0", Op::xtrim},
                                                     {"XGROUP DELCONSUMER a g c", Op::xgroup}}));
  const Errc refusal = GENERATE(Errc::too_large, Errc::full);
  OrderFixture f;
  f.node.stretched = true;
  set_ability(f.node, Ability::bundled_pops, true);
  f.send_lines("SELECT 1\n" + line + "\nDEL a\n");
  for (const bool is_bundle : {true, false}) {
    REQUIRE(f.asked.size() == 1);
    CHECK(region::arg::IsBundle::of(f.asked.front().request) == is_bundle);
    f.answer(f.next(), region::rejected(refusal, "large"));
  }
  REQUIRE(f.asked.size() == 1);
  CHECK(f.asked.front().request.op == op);
  f.answer(f.next(), Response{.number = 7});
  CHECK(f.rounds() == "a|");
  CHECK(f.output() == "+OK\r\n:7\r\n:1\r\n");
}

TEST_CASE("order: a pipelined store leaves its bundle, it is as patient as a lone command", "[resp]") {
  OrderFixture f;
  f.node.stretched = true;
  set_ability(f.node, Ability::bundled_pops, true);
  f.send_lines("SELECT 1\n" + Bytes(GENERATE("SUNIONSTORE a b c", "COPY a b")) + "\nDEL a\n");
  for (const bool is_alone : {false, true}) {
    REQUIRE(f.asked.size() == 1);
    CHECK(region::is_yielding(f.asked.front().request) == is_alone);
    CHECK((f.asked.front().request.deadline_ms > 30'000) == is_alone);
    f.answer(f.next(), region::rejected(Errc::too_large, "large"));
  }
}

TEST_CASE("order: a pipelined store is too large for a transaction, later commands await its requests",
          "[resp]") {
  OrderFixture f;
  f.node.stretched = true;
  set_ability(f.node, Ability::bundled_pops, true);
  f.send_lines("SELECT 1\nPFMERGE a b c\nDEL d\n");
  for (int refusals = 0; refusals < 2; ++refusals)
    f.answer(f.next(), region::rejected(Errc::too_large, "large"));
  REQUIRE(f.asked.size() == 2);
  for (const Connection::Asked& read : std::exchange(f.asked, {})) f.answer(read, Response{});
  CHECK(f.rounds() == "a|d|");
  CHECK(f.output() == "+OK\r\n+OK\r\n:1\r\n");
}

TEST_CASE("order: a stretched cluster has an older node, a pop does not join the bundle of a push",
          "[resp]") {
  OrderFixture f;
  f.node.stretched = true;
  f.send_lines("SELECT 1\nLPUSH a 1\nLMPOP 1 a LEFT\n");
  REQUIRE(f.asked.size() == 2);
  for (const Connection::Asked& one : f.asked) CHECK_FALSE(region::arg::IsBundle::of(one.request));
}

TEST_CASE("order: tasks share a connection to a distant site, they form one convoy", "[resp]") {
  OrderFixture f;
  f.node.stretched = true;
  f.send_lines("SELECT 1\n");
  for (const char* lines : {"INCR a\n", "INCR b\n", "INCR c\n"}) f.send_lines(lines);
  const Instant answered = f.node.statistics->now() + Duration::millis(80);
  f.node.statistics->set_now(answered);
  const Connection::Asked first = f.next();
  f.answer(first, f.success_of(first.request));
  REQUIRE(f.asked.empty());
  REQUIRE(f.get().resumes_at() == answered + Duration::millis(5));
  const bool task_returns = GENERATE(false, true);
  task_returns ? f.send_lines("INCR a\n") : f.get().resume(f.asked);
  CHECK(f.rounds() == "b*|");
  CHECK(!f.get().resumes_at());
}

TEST_CASE("order: commands are pipelined, each leaves after those that it must follow", "[resp]") {
  const auto [lines, expected] = GENERATE(table<Bytes, Bytes>({
      {"SET a 1\nGET b\nSET a 2\n", "a b a|"},
      {"SET a 1\nGET {a}b\nSET a 2\nGET c\n", "a c|a*|"},
      {"SELECT 1\nGET a\nSET b 1\nMGET a b\nEVAL x 1 c\nSELECT 2\nGET d\nGET d\n", "b* d d|"},
      {"SELECT 1\nSET a 1\nLPUSH q a\nRPOP q\n", "a*|q|"},
      {"SELECT 1\nATOLL.QUORUM 1 1\nSET a 1\nSET b 1\nSADD s b\n", "a b|s|"},
      {"SET job 1\nLPUSH q job\nLLEN q\nSET b 1\n", "job b|q q|"},
      {"GET a\nLPUSH q 1\nLTRIM q 0 1\nLPUSH q 2\n", "a q q|q|"},
      {"GET a\nSET a 1\nGET a\nDEL a\nSET b 1\n", "a b|a*|"},
      {"INCR a\nINCR a\nEXPIRE a 9\nGET a\n", "a a a a|"},
      {"DELIFEQ a 1\nDELIFEQ b 1\nGET a\n", "a* b|"},
      {"SELECT 1\nDELIFEQ a 1\nDELIFEQ b 1\n", "a*|"},
      {"MULTI\nDELIFEQ a 1\nSET b 1\nEXEC\n", "a|b|"},
      {"SELECT 1\nLPOP q\nLPOP q\n", "q*|"},
      {"SELECT 1\nGET a\nEXPIRE a 9\n", "a|a|"},
      {"LINSERT q BEFORE a b\nLSET q 0 a\n", "q|q|"},
      {"ATOLL.QUORUM 1 1\nGET a\nSET a 1\n", "a a|"},
      {"RPUSH job 1\nSADD s job\nZADD z 1 job\nEVAL x 1 q\n", "job|s|z|q|"},
      {"ATOLL.BULK ON\nRPUSH job 1\nSADD s job\nZADD z 1 job\nEVAL x 1 q\n", "job s z q|"},
      {"ATOLL.BULK ON\nSADD {g}a 1\nZADD {g}b 1 a\n", "{g}a*|"},
      {"ATOLL.BULK ON\nRPUSH job 1\nATOLL.BULK OFF\nSADD s job\n", "job|s|"},
      {"ATOLL.BULK ON\nRESET\nRPUSH job 1\nSADD s job\n", "job|s|"},
      {"MULTI\nHSET job a 1\nSADD all q\nLPUSH q job\nEXPIRE job 9\nEXEC\n", "job|all|q|"},
      {"MULTI\nSET {g}a 1\nSET {g}b 1\nEXEC\nGET {g}a\nMULTI\nDEL {g}c\nEXEC\nGET d\n", "{g}a*|d|"},
      {"MULTI\nSET {g}a 1\nSET c 1\nSET {g}b 1\nEXEC\n", "c|{g}a|"},
      {"MULTI\nHSET job a 1\nLPUSH q job\nEXPIRE job 9\nEXEC\n", "job|q|"},
      {"MULTI\nHSET job a 1\nRENAME a q\nLPUSH q job\nEXPIRE job 9\nEXEC\n", "job|q|a|"},
      {"ZADD job 1 a\nZINCRBY q 1 job\n", "job|q|"},
      {"MULTI\nRPUSH job 1\nRENAME a q\nSADD q job\nEXPIRE job 9\nEXEC\n", "job|q|a|"},
      {"MULTI\nSADD a 1\nSADD b 1\nSADD a 2\nEXEC\n", "b|a|"},
      {"SELECT 1\nMULTI\nSET a 1\nATOLL.QUORUM 0 0\nSET b 1\nEXEC\n", "a|"},
      {"SELECT 1\nMULTI\nSUNION a b\nHELLO 2\nSINTER b a\nEXEC\n", "a|"},
      {"SELECT 1\nMULTI\nMSET a 1 b 1\nHELLO 2\nSET c 1\nGET b\nEXEC\n", "a|"},
      {"MULTI\nRENAME a b\nRENAME b c\nEXPIRE c 9\nEXEC\n", "c|b|a|"},
      {"MULTI\nCOPY a b\nDEL a\nEXPIRE b 9\nEXEC\n", "b|a|"},
      {"MULTI\nRENAME a t\nRENAME b a\nRENAME t b\nEXEC\n", "a b t|"},  // These requests only unlock.
  }));
  OrderFixture f;
  f.send_lines(lines);
  INFO(lines);
  CHECK(f.rounds() == expected);
}

TEST_CASE("order: a bulk load mixes jobs and entries, it takes only the round trips that its order needs",
          "[resp]") {
  const auto [record, across_groups] =
      GENERATE(table<Bytes, int>({{"HSET j# a 1\nLPUSH q #\n", 2},
                                  {"SADD s# #\nEXPIRE s# 9\n", 1},
                                  {"DEL l#\nLPUSH l# #\nLTRIM l# 0 9\nEXPIRE l# 9\n", 2},
                                  {"RPUSH j# 1\nSADD q #\n", 400}}));
  const bool is_whole = GENERATE(false, true);
  OrderFixture f;
  Bytes lines = is_whole ? "SELECT 1\n" : "";
  for (int number = 0; number < 200; ++number)
    for (const char letter : record) lines += letter == '#' ? std::to_string(number) : Bytes(1, letter);
  f.send_lines(lines);
  const int bundles = 1 + static_cast<int>(std::ranges::count(lines, '\n') / Bundle::kRequestsMax);
  CHECK(std::ranges::count(f.rounds(), '|') == (is_whole ? bundles : across_groups));
}

TEST_CASE("order: a job fails while a script looks for its group, the script does not run", "[resp]") {
  OrderFixture f;
  f.send_lines("SET job 1\nEVAL x 0\n");
  const auto asked = std::exchange(f.asked, {});
  REQUIRE(asked.size() == 2);
  f.answer(asked[1], Response{.found = true, .values = {"queue"}});
  f.answer(asked[0], region::rejected(Errc::full, "the disk is full"));
  CHECK(f.rounds().empty());
}

TEST_CASE("order: a bundle repeats a long script, it has one source if all nodes can share it", "[resp]") {
  const bool shares = GENERATE(false, true);
  OrderFixture f;
  set_ability(f.node, Ability::format_15, shares);
  const Bytes source(2'000, 'x');
  f.send_lines("SELECT 1\nSET a 1\nSET b 1\nEVAL " + source + " 1 c\nEVAL " + source + " 1 d\n");
  REQUIRE(f.asked.size() == 1);
  const Request& bundle = f.asked.front().request;
  CHECK(std::ranges::count(bundle.args, source) == (shares ? 1 : 0));
  CHECK(bundle.value.size() / source.size() == (shares ? 0U : 2U));
}

TEST_CASE("order: a node runs version 0.5, newer commands send no request", "[resp]") {
  OrderFixture f;
  set_ability(f.node, Ability::format_15, false);
  f.send_lines(GENERATE(as<Bytes>(), "DELIFEQ a 1\n", "MSETEX 1 a 1\n", "MULTI\nDELIFEQ a 1\nEXEC\n"));
  CHECK(f.asked.empty());
  CHECK_THAT(f.output(), Catch::Contains("works once every node"));
}

TEST_CASE("order: an MSETEX has two faults, its error is that of Redis", "[resp]") {
  OrderFixture f;
  f.send_lines("MSETEX 2147483648 a 1\nMSETEX 1 a 1 GET EX 0\n");
  CHECK(f.output() == "-ERR invalid numkeys value\r\n-ERR syntax error\r\n");
}

TEST_CASE("order: a transaction enqueues jobs, all jobs are committed before the queue", "[resp]") {
  const Bytes record = GENERATE("HSET j# a 1\nSADD all q\nLPUSH q #\nEXPIRE j# 9\n",
                                "SADD all q\nDEL j#\nHSET j# a 1\nRPUSH q #\nHSET j# b 1\n");
  Bytes lines;
  for (int number = GENERATE(1, 2, 100); number > 0; --number)
    for (const char letter : record) lines += letter == '#' ? std::to_string(number) : Bytes(1, letter);
  OrderFixture f;
  f.send_lines("MULTI\n" + lines + "EXEC\n");
  const Bytes keys = f.rounds();
  CHECK(keys.find('|', keys.rfind('j')) < keys.find('q'));
}

TEST_CASE("order: a write of a bulk load fails, later entries still leave", "[resp]") {
  OrderFixture f;
  f.send_lines("ATOLL.BULK ON\nSET job 1\nLPUSH q");
  f.answer(f.next(), region::uncertain(Errc::unavailable, "lost"));
  f.send_lines(" job\n");
  CHECK(f.rounds() == "q|");
}

TEST_CASE("order: many pushes and pops alternate on one key, they take two round trips", "[resp]") {
  OrderFixture f;
  Bytes lines;
  for (int pair = 0; pair < 50; ++pair) lines += "LPUSH q 1\nRPOP q\n";
  f.send_lines(lines);
  CHECK(std::ranges::count(f.rounds(), '|') == 2);
}

TEST_CASE("order: a bundle is refused, only the command that causes this fails", "[resp]") {
  OrderFixture f;
  f.send_lines("SELECT 1\nDEL a\nSET b large\nDEL c\nDEL d\n");
  while (!f.asked.empty()) {
    const Connection::Asked one = f.next();
    const bool needs_room = one.request.value.find("large") != Bytes::npos;
    f.answer(one, needs_room ? region::rejected(Errc::full, "disk") : f.success_of(one.request));
  }
  CHECK(f.output() == "+OK\r\n:1\r\n-FULL disk\r\n:1\r\n:1\r\n");
}

TEST_CASE("order: the destination of a rename fails, the source is not deleted", "[resp]") {
  OrderFixture f;
  f.send_lines("RENAME a b\n");
  while (!f.asked.empty()) {
    const Connection::Asked one = f.next();
    const bool commits = one.request.op == Op::transaction && !region::stays_open(one.request);
    if (commits) CHECK(one.request.key.bytes() == "b");
    f.answer(one, commits ? region::rejected(Errc::refused, "unfit") : f.success_of(one.request));
  }
  CHECK_THAT(f.output(), Catch::Contains("unfit"));
}

TEST_CASE("order: a write fails, entries are refused until the client can know of it", "[resp]") {
  const Bytes entry = GENERATE("LPUSH q job\n", "PUBLISH q job\n", "MULTI\nSADD q job\nEXEC\n");
  OrderFixture f;
  f.send_lines(GENERATE("SET job 1\n", "MULTI\nSET job 1\nSET b 1\nEXEC\n") + entry);
  while (!f.asked.empty()) {
    const Connection::Asked one = f.next();
    CHECK((one.request.key == "job" || one.request.key == "b"));
    f.answer(one, region::uncertain(Errc::unavailable, "lost"));
  }
  CHECK_THAT(f.output(), Catch::Contains("UNAVAILABLE not carried out"));
  f.send_lines(entry);
  CHECK(f.rounds() == "q|");
}

TEST_CASE("RESP group call: a command's reply comes in portions, it is joined or reported as lost",
          "[resp]") {
  OrderFixture f;
  f.send_lines("MSET {g}a 1 {g}b 2\n");
  f.answer(f.next(), {.value = "cursor", .values = {"+O"}});
  const Connection::Asked fetch = f.next();
  CHECK(fetch.request.op == Op::transaction_replies);
  CHECK(fetch.request.key == "{g}a");
  CHECK(fetch.request.args == std::vector<Bytes>{"cursor"});
  const bool is_lost = GENERATE(false, true);
  f.answer(fetch, is_lost ? region::rejected(Errc::busy, "why") : Response{.values = {"K\r\n"}});
  CHECK(f.output().starts_with(is_lost ? "-UNKNOWN the command was carried out" : "+OK\r\n"));
}

}  // namespace atolldb::resp
