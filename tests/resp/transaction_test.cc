// MULTI, EXEC, DISCARD and WATCH at the Redis port: what is carried out, in which order, and what clients are
// told of the rest.

#include <algorithm>
#include <deque>
#include <map>

#include "region/request/arguments.h"
#include "region/request/refusals.h"
#include "region/request/request_commit.h"
#include "region/resp/dispatch/portions.h"
#include "region/resp/transactions/key_commands.h"
#include "tests/resp/abilities.h"
#include "tests/resp/fixture.h"

namespace atolldb::resp {
namespace {

struct Transactions : Fixture {
  // All that the node is asked until it is asked nothing more, answered by `how`.
  void answer_all(const std::function<region::Response(const region::Request&)>& how) {
    while (!asked.empty()) {
      const Connection::Asked one = next();
      keys += one.request.key.bytes();
      answer(one, how(one.request));
    }
  }
  void queue(const std::vector<std::vector<Bytes>>& commands) {
    send({"MULTI"});
    for (const auto& command : commands) send(command);
    CHECK(asked.empty());
    output();
  }
  static region::Response done(int64_t number = 1) {
    region::Response response;
    response.number = number;
    return response;
  }
  static region::Response failed(Errc code, region::Outcome outcome = region::Outcome::rejected) {
    region::Response response;
    response.outcome = outcome;
    response.code = code;
    response.message = "why";
    return response;
  }
  Bytes keys;  // of the requests, in their order
};

// A cluster that runs groups. Every command of a group is answered 1, and every watch holds.
struct Groups : Transactions {
  Groups() {
    set_ability(node, Ability::transactions, true);
    set_ability(node, Ability::two_phase_commit, true);
  }
  void serve(size_t requests_max = SIZE_MAX) {
    for (; requests_max > 0 && !asked.empty(); --requests_max) {
      const Connection::Asked one = next();
      const region::Request& request = one.request;
      region::Response response = done();
      response.found = true;
      if (request.op == region::Op::watch) response.value = "token";
      Bytes step = request.op == region::Op::settle ? "release:" : "";
      step += request.key.bytes();
      if (region::is_transaction(request.op)) {
        size_t& commands = drafts[request.key];
        commands += static_cast<size_t>(std::ranges::count(request.value, '*'));
        if (!region::stays_open(request))
          response.values.assign(std::exchange(commands, 0), ":1\r\n");
        else if (region::arg::HasCommitStep::of(request))
          response.values = {region::encode_versioned(
              region::kCommitVersion,
              region::LockState{.update_bytes = region::is_read(request.op) ? 0U : 1U})};
        step += "(" + std::to_string(response.values.size()) + ")";
        if (region::commit_step_of(request).role == region::CommitRole::prepare) step += "?";
      }
      if (!region::stays_open(request)) steps += step + " ";
      answer(one, std::move(response));
    }
  }
  // This has the key of each request that takes no lock. The key of a group is followed by the number of its
  // commands, and by a question mark if the group only prepares.
  Bytes steps;
  std::map<Key, size_t> drafts;
};

// The cluster is older than format 16, so its groups commit in turn.
struct OlderGroups : Groups {
  OlderGroups() { set_ability(node, Ability::two_phase_commit, false); }
};

}  // namespace

TEST_CASE("RESP transaction: commands are queued, and carried out in their order by EXEC", "[resp]") {
  Transactions at;
  at.get().receive(encode({"MULTI"}) + encode({"SET", "a", "1"}) + encode({"DEL", "b"}) + encode({"PING"}) +
                       encode({"SADD", "c", "x"}) + encode({"EXEC"}) + encode({"GET", "d"}),
                   at.asked);
  at.answer_all([&](const region::Request& request) {
    CHECK(at.asked.empty());  // one at a time
    region::Response response = Transactions::done();
    response.found = request.op == region::Op::get;
    response.value = response.found ? "v" : "";
    return response;
  });
  CHECK(at.keys == "abcd");
  CHECK(at.output() ==
        "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*4\r\n+OK\r\n:1\r\n+PONG\r\n:1\r\n$1\r\nv\r\n");
}

TEST_CASE("RESP transaction: what cannot be queued makes EXEC do nothing, as in Redis", "[resp]") {
  Transactions at;
  const std::vector<Bytes> fault = GENERATE(std::vector<Bytes>{"NONSENSE"}, std::vector<Bytes>{"GET"},
                                            std::vector<Bytes>{"DEL", "b", Bytes(kKeyBytesMax + 1, 'k')},
                                            std::vector<Bytes>{"SWAPDB", "0", "1"});
  at.queue({{"SET", "a", "1"}, fault, {"SET", "b", "1"}});
  at.send({"EXEC"});
  CHECK(at.asked.empty());
  CHECK(at.output() == "-EXECABORT Transaction discarded because of previous errors.\r\n");
  at.send({"GET", "a"});
  CHECK(at.asked.size() == 1);
}

TEST_CASE("RESP transaction: a command's own error stands in its place, and the others are done", "[resp]") {
  Transactions at;
  at.queue({{"SET", "a", "1"}, {"INCR", "b"}, {"DEL", "c"}});
  at.send({"EXEC"});
  at.answer_all([](const region::Request& request) {
    return request.op == region::Op::add ? Transactions::failed(Errc::wrong_type) : Transactions::done();
  });
  CHECK(at.output() == "*3\r\n+OK\r\n-WRONGTYPE why\r\n:1\r\n");
}

TEST_CASE("RESP transaction: its region cannot go on, what follows is not begun", "[resp]") {
  Transactions at;
  at.queue({{"SET", "a", "1"}, {"DEL", "b"}, {"SADD", "c", "x"}, {"SADD", "d", "x"}});
  SECTION("behind something that was done") {
    at.send({"EXEC"});
    at.answer_all([](const region::Request& request) {
      return request.op == region::Op::del ? Transactions::failed(Errc::unavailable) : Transactions::done();
    });
    CHECK(at.keys == "ab");
    const Bytes not_begun =
        "-EXECABORT not begun, because one before it was not carried out: UNAVAILABLE why\r\n";
    CHECK(at.output() == "*4\r\n+OK\r\n-UNAVAILABLE why\r\n" + not_begun + not_begun);
  }
  SECTION("at the first one, so that nothing was done") {
    at.send({"EXEC"});
    at.answer_all([](const region::Request&) { return Transactions::failed(Errc::busy); });
    CHECK(at.keys == "a");
    CHECK(at.output() == "-EXECABORT nothing was done: BUSY why\r\n");
  }
  SECTION("and nobody knows whether the first one was done") {
    at.send({"EXEC"});
    at.answer_all([](const region::Request&) {
      return Transactions::failed(Errc::unavailable, region::Outcome::unknown);
    });
    CHECK(at.output().starts_with("*4\r\n-UNKNOWN why\r\n-EXECABORT not begun"));
  }
  at.keys.clear();
  at.send({"GET", "z"});
  CHECK(at.asked.size() == 1);
}

TEST_CASE("RESP transaction: DISCARD and RESET drop it, and words that belong to none are refused",
          "[resp]") {
  Transactions at;
  const Bytes end = GENERATE("DISCARD", "RESET");
  at.queue({{"SET", "a", "1"}});
  at.send({"MULTI"});
  CHECK(at.output() == "-ERR MULTI calls can not be nested\r\n");
  at.send({end});
  CHECK(at.output() == (end == "RESET" ? "+RESET\r\n" : "+OK\r\n"));
  at.send({"EXEC"}), at.send({"DISCARD"}), at.send({"MULTI"}), at.send({"EXEC"});
  CHECK(at.asked.empty());
  CHECK(at.output() == "-ERR EXEC without MULTI\r\n-ERR DISCARD without MULTI\r\n+OK\r\n*0\r\n");
}

TEST_CASE("RESP transaction: another database, and commands of several keys, as without it", "[resp]") {
  Transactions at;
  at.queue({{"SELECT", "3"}, {"SET", "a", "1"}, {"MSET", "b", "2", "c", "3"}, {"SELECT", "0"}});
  at.send({"EXEC"});
  std::vector<int> databases;
  at.answer_all([&](const region::Request& request) {
    databases.push_back(request.key.database());
    return Transactions::done();
  });
  CHECK(at.keys == "abc");
  CHECK(databases == std::vector<int>{3, 3, 3});
  CHECK(at.output() == "*4\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n");
}

TEST_CASE("RESP transaction: more than there is room for, refused before it takes it (G9)", "[resp][G9]") {
  Transactions at;
  at.send({"MULTI"});
  const Bytes value(8u << 20, 'v');
  for (int i = 0; i < 10; ++i) at.send({"SET", "a", value});
  CHECK(at.node.queued->bytes() == 0);
  CHECK(at.output().find("-TOOLARGE the commands between MULTI and EXEC") != Bytes::npos);
  at.send({"EXEC"});
  CHECK(at.output().starts_with("-EXECABORT"));
  CHECK(at.asked.empty());
}

TEST_CASE("RESP transaction: many that EXEC never ends hold up nobody else (G9)", "[resp][G9]") {
  Transactions at;
  std::deque<Connection> others;
  const Bytes queued = encode({"MULTI"}) + encode({"SET", "a", Bytes(15u << 20, 'v')});
  for (uint64_t i = 0; i < 12; ++i)
    others.emplace_back(i + 2, Endpoint{"test:1", "node:2", 3}, at.node, at.random, at.limits)
        .receive(queued, at.asked);
  at.send({"SET", "b", Bytes(15u << 20, 'v')});
  CHECK(at.asked.size() == 1);
  CHECK_FALSE(at.output().starts_with("-BUSY"));
}

TEST_CASE("RESP transaction: one is refused at once, the later ones do not begin", "[resp]") {
  Transactions at;
  at.limits.pipeline_first = 100;
  at.queue({{"SET", "a", "1"}, {"SET", "b", Bytes(100'000, 'v')}, {"SET", "c", "3"}});
  Hold others(*at.node.room);
  REQUIRE(others.grow(255u << 20));
  REQUIRE(others.grow(1'000'000));  // 48,576 bytes are left
  at.send({"EXEC"});
  at.answer_all([](const region::Request&) { return Transactions::done(); });
  CHECK(at.keys == "a");
  CHECK(at.output().find("-BUSY") != Bytes::npos);
}

TEST_CASE("RESP transaction: a value that is too large, nothing is done", "[resp]") {
  Transactions at;
  at.send({"MULTI"}), at.send({"SET", "a", "1"}), at.send({"SET", "b", Bytes(17u << 20, 'v')});
  at.send({"SET", "c", "1"}), at.send({"EXEC"});
  CHECK(at.asked.empty());
  CHECK(at.output().ends_with("+QUEUED\r\n-EXECABORT Transaction discarded because of previous errors.\r\n"));
}

TEST_CASE("RESP transaction: a session's token, told once", "[resp]") {
  Transactions at;
  at.node.make_token = [](const region::Seen&) { return Bytes("token"); };
  at.queue({{"SET", "a", "1"}, {"ATOLL.TOKEN"}, {"ATOLL.TOKEN"}});
  at.send({"EXEC"});
  at.answer_all([](const region::Request&) { return Transactions::done(); });
  const Bytes output = at.output();
  CHECK(output.starts_with("*3\r\n+OK\r\n$"));
  CHECK(std::ranges::count(output, '$') == 2);
}

TEST_CASE("RESP transaction: its connection is ended half way, it is finished and nothing else begins",
          "[resp]") {
  Transactions at;
  at.queue({{"SET", "a", "1"}, {"DEL", "b"}});
  at.send({"EXEC"}), at.send({"DEL", "c"});
  REQUIRE(at.asked.size() == 1);
  at.get().end("ERR why");
  CHECK(at.get().is_half_done());
  at.answer_all([](const region::Request&) { return Transactions::done(); });
  CHECK(at.keys == "ab");
  CHECK(at.output() == "*2\r\n+OK\r\n:1\r\n-ERR why\r\n");
  CHECK(at.get().finished());
}

TEST_CASE("RESP transaction: its user is removed, it is finished if it has begun and else refused",
          "[resp]") {
  Transactions at;
  region::SecretNumbers numbers;
  const auto give_rights = [&](const char* name, const char* beginning) {
    region::User user;
    user.name = name;
    user.secrets = {"secret"};
    user.write = {{beginning, true}};
    at.node.access = std::make_shared<region::Access>(std::vector{user}, true, "digest", numbers);
  };
  give_rights("ada", "");
  at.get().sign_in(at.node.access->sign_in("ada", "secret").value());
  at.queue({{"SET", "a", "1"}, {"DEL", "b"}});
  SECTION("before EXEC") {
    give_rights("ada", "a");
    at.send({"EXEC"});
    CHECK(at.asked.empty());
    CHECK(at.output().starts_with("-EXECABORT Transaction discarded because of: NOPERM"));
  }
  SECTION("behind its first command") {
    at.send({"EXEC"});
    give_rights("bob", "");
    at.answer(at.next(), Transactions::done());
    Connection::Asked second = at.next();
    CHECK(at.node.access->admit(second.who, second.request).has_value());
  }
}

TEST_CASE("RESP transaction: while an older node remains, WATCH is refused and EXEC goes ahead", "[resp]") {
  Transactions at;
  at.send({"WATCH", "a"});
  CHECK(at.output().starts_with("-NOTOFFERED WATCH works once every node"));
  at.queue({{"DEL", "a"}, {"DEL", "b"}, {"SADD", "a", "x"}});
  at.send({"EXEC"});
  at.answer_all([](const region::Request& request) {
    CHECK_FALSE(region::is_transaction(request.op));
    return Transactions::done();
  });
  CHECK(at.keys == "aba");
}

TEST_CASE("RESP transaction: commands are grouped by key, and all written groups but one prepare", "[resp]") {
  using Commands = std::vector<std::vector<Bytes>>;
  const auto [commands, steps] = GENERATE(table<Commands, Bytes>({
      {{{"DEL", "a"}, {"DEL", "b"}, {"SADD", "b", "x"}, {"SADD", "a", "x"}}, "b(2)? a(2) "},
      {{{"SET", "b", "1"}, {"GET", "a"}, {"GET", "c"}}, "a(1) c(1) b(1) "},
      {{{"DEL", "a", "b"}, {"PING"}, {"SADD", "a", "x"}, {"SADD", "b", "x"}}, "b(2)? a(2) "},
      {{{"DEL", "a", "b"}, {"SET", "c", "1"}}, "b(1)? c(1)? a(1) "},
      {{{"DEL", "a"}, {"SELECT", "1"}, {"DEL", "a"}, {"SELECT", "0"}, {"DEL", "a"}}, "a(1)? a(2) "},
      {{{"DEL", "a"}}, "a "},
      {{{"DEL", "a"}, {"ATOLL.QUORUM"}, {"DEL", "a"}}, "a(2) "},
      {{{"DEL", "a"}, {"ATOLL.QUORUM", "0", "0"}, {"DEL", "b"}}, "b(1)? a(1) "},
      {{{"DEL", "a"}, {"ATOLL.QUORUM", "0", "0"}, {"DEL", "a"}}, "a(2) "},
      {{{"DEL", "a"}, {"AUTH", "secret"}, {"HELLO"}, {"DEL", "a"}}, "a(2) "},
      {{{"SPOP", "a", "65536"}}, "a(1) "},
      {{{"HGETALL", "a"}}, "a(1) "},
  }));
  Groups at;
  at.queue(commands);
  at.send({"EXEC"});
  at.serve();
  CHECK(at.steps == steps);
  CHECK(at.output().starts_with("*" + std::to_string(commands.size())));
  CHECK(at.get().idle());
}

TEST_CASE("RESP transaction: a command would split the commit, nothing is done", "[resp]") {
  using Commands = std::vector<std::vector<Bytes>>;
  const auto [between, name] = GENERATE(table<Commands, Bytes>({
      {{{"ATOLL.CONFLICTS"}}, "atoll.conflicts"},
      {{{"ATOLL.CONFLICTS", "DROP", "id"}}, "atoll.conflicts"},
      {{{"EVALSHA", Bytes(40, '0'), "1", "a"}, {"SCRIPT", "FLUSH"}, {"EVALSHA", Bytes(40, '0'), "1", "b"}},
       "script"},
  }));
  Commands commands{{"SET", "first", "1"}, {"GET", "a"}};
  commands.insert(commands.end(), between.begin(), between.end());
  const Bytes deleted = GENERATE("a", "b");
  commands.push_back({"DEL", deleted});
  Groups at;
  at.queue(commands);
  at.send({"EXEC"});
  CHECK(at.asked.empty());
  CHECK(at.output().starts_with("-EXECABORT nothing was done: NOTOFFERED found '" + name + "' between"));
  CHECK(at.get().idle());
}

TEST_CASE("RESP transaction: a conflict is settled between a write and a read, nothing is done", "[resp]") {
  Groups at;
  at.queue({{"DEL", "a"}, {"ATOLL.CONFLICTS", "RESTORE", "id"}, {"GET", "b"}});
  at.send({"EXEC"});
  CHECK(at.asked.empty());
  CHECK(at.output().starts_with("-EXECABORT nothing was done: NOTOFFERED found 'atoll.conflicts' between"));
}

TEST_CASE("RESP transaction: many commands on all keys pass many groups, refused at once (G9)",
          "[resp][G9]") {
  std::vector<std::vector<Bytes>> commands;
  commands.reserve(1'200);
  for (int i = 0; i < 1'200; ++i)
    commands.push_back(i / 400 == 1 ? std::vector<Bytes>{"DBSIZE"}
                                    : std::vector<Bytes>{"INCR", std::to_string(i % 400)});
  Groups at;
  at.queue(commands);
  at.send({"EXEC"});
  CHECK(at.asked.empty());
  CHECK(at.output().starts_with("-EXECABORT nothing was done: TOOLARGE"));
}

TEST_CASE("RESP transaction: SPOP takes many members, the coordinator can pause between portions", "[resp]") {
  const Groups at;
  region::Request transaction;
  transaction.op = region::Op::transaction;
  transaction.key = "a";
  transaction.value = encode({"SPOP", "a", "100000"});
  const bool fits = GENERATE(true, false);
  const size_t members = region::kElementsMax + (fits ? 0 : 1);
  KeyCommands commands(at.node, 1);
  size_t removed = 0;
  auto next = commands.next(transaction);
  for (; next && *next != nullptr; next = commands.next(transaction)) {
    const region::Request* request = *next;
    REQUIRE(request->args.size() <= kElementsAtOnce);
    region::Response response;
    if (request->op == region::Op::sample) response.values.assign(members, "m");
    if (request->op == region::Op::srem) removed += request->args.size();
    commands.answer(std::move(response));
  }
  CHECK(removed == (fits ? members : 0));
  CHECK((fits ? commands.take_replies().at(0).starts_with("*65536\r\n")
              : next.error().code == Errc::too_large));
}

TEST_CASE("RESP transaction: LTRIM or a pop removes many items, it runs in portions as in a script",
          "[resp]") {
  const Groups at;
  const bool trims = GENERATE(true, false), is_refused = GENERATE(true, false);
  region::Request transaction = request_of(region::Op::transaction, "a");
  transaction.value = trims ? encode({"LTRIM", "a", "600", "-1"}) : encode({"LPOP", "a", "600"});
  KeyCommands commands(at.node, 1);
  std::vector<int64_t> portions;
  auto next = commands.next(transaction);
  for (; next && *next != nullptr; next = commands.next(transaction)) {
    const region::Request& request = **next;
    region::Response response{.found = true, .number = 1000};
    if (request.op != region::Op::llen)
      portions.push_back(trims ? std::stoll(request.args[0]) : region::arg::Count::of(request));
    if (!trims) response.values.assign(static_cast<size_t>(portions.back()), "item");
    if (is_refused && portions.size() == 3) response = region::rejected(Errc::too_large, "too many");
    commands.answer(std::move(response));
  }
  REQUIRE(portions == std::vector<int64_t>{256, 256, 88});
  CHECK((is_refused ? next.error().code == Errc::too_large
                    : commands.take_replies().at(0).starts_with(trims ? "+OK" : "*600\r\n")));
}

TEST_CASE("RESP transaction: a session's token between a key's commands, it covers their one update",
          "[resp]") {
  Groups at;
  at.node.make_token = [](const region::Seen& seen) { return Bytes(seen.size(), 's'); };
  at.queue({{"DEL", "a"}, {"ATOLL.TOKEN"}, {"DEL", "a"}});
  at.send({"EXEC"});
  region::Response response;
  response.values = {":1\r\n", ":0\r\n"};
  response.seen = 7;
  at.answer(at.next(), std::move(response));
  const Bytes token = region::token_text("s");
  CHECK(at.output() == "*3\r\n:1\r\n$" + std::to_string(token.size()) + "\r\n" + token + "\r\n:0\r\n");
}

TEST_CASE("RESP transaction: many or costly commands on one key, the timeout grows with them", "[resp]") {
  const auto [words, ms_each] = GENERATE(table<std::vector<Bytes>, uint32_t>({
      {{"STRLEN", "a"}, 10},
      {{"GET", "a"}, 10 + 64 * 500 / 100},
      {{"HGETALL", "a"}, 2'000},
      {{"SPOP", "a", "4000"}, 2'000 + 4'000 / 4},
  }));
  Groups at;
  at.queue(std::vector<std::vector<Bytes>>(100, words));
  at.send({"EXEC"});
  CHECK(at.next().request.deadline_ms == region::kDeadlineDefaultMs + 100 * ms_each);
}

TEST_CASE("RESP transaction: replies come in portions, each is fetched when the client has read on",
          "[resp]") {
  Groups at;
  const Bytes large(at.limits.output_bytes_max, 'v'),
      first = "$" + std::to_string(large.size()) + "\r\n" + large + "\r\n";
  at.queue({{"GET", "a"}, {"DEL", "a"}, {"DEL", "a"}, {"ATOLL.QUORUM", "0", "0"}, {"PING"}});
  at.send({"EXEC"});
  region::Response portion;
  portion.values = {first, ":1"};
  portion.value = "cursor";
  at.answer(at.next(), std::move(portion));
  CHECK(at.asked.empty());
  CHECK((at.output() == "*5\r\n" + first));
  at.get().set_unwritten(0, false, at.asked);
  const Connection::Asked fetch = at.next();
  CHECK(fetch.request.op == region::Op::transaction_replies);
  CHECK(fetch.request.args == std::vector<Bytes>{"cursor"});
  SECTION("they arrive") {
    region::Response rest;
    rest.values = {"\r\n", ":0\r\n"};
    at.answer(fetch, std::move(rest));
    at.serve();
    CHECK(at.output() == ":1\r\n:0\r\n+OK\r\n+PONG\r\n");
  }
  SECTION("they are lost, and no later command runs") {
    at.answer(fetch, Transactions::failed(Errc::not_found));
    CHECK(at.asked.empty());
    const Bytes lost = "-UNKNOWN the command was carried out, but its reply was lost: why\r\n";
    CHECK(at.output().starts_with(lost + lost + "-EXECABORT not begun"));
  }
}

TEST_CASE("RESP transaction: a group fails to prepare or decide, only a certain failure aborts the others",
          "[resp]") {
  using region::Outcome;
  const auto [served, outcome, steps, reply] = GENERATE(table<size_t, Outcome, Bytes, Bytes>({
      {2, Outcome::unknown, "release:a release:b ", "-EXECABORT nothing was done: TIMEOUT why\r\n"},
      {3, Outcome::rejected, "b(1)? release:b ", "-EXECABORT nothing was done: TIMEOUT why\r\n"},
      {3, Outcome::unknown, "b(1)? ", "*2\r\n-UNKNOWN why\r\n-UNKNOWN why\r\n"},
  }));
  Groups at;
  at.queue({{"DEL", "a"}, {"DEL", "b"}});
  at.send({"EXEC"});
  at.serve(served);
  at.answer(at.next(), Transactions::failed(Errc::timeout, outcome));
  at.serve();
  CHECK(at.steps == steps);
  CHECK(at.output() == reply);
  CHECK(at.node.room->bytes() == 0);
}

TEST_CASE("RESP transaction: groups commit in turn and one fails, later groups do not begin (G14)",
          "[resp]") {
  OlderGroups at;
  at.queue({{"DEL", "a", "b", "c"}, {"DEL", "a"}, {"DEL", "b"}, {"DEL", "c"}});
  at.send({"EXEC"});
  const bool is_first = GENERATE(true, false);
  at.serve(is_first ? 3 : 4);  // Three requests take the locks.
  at.answer(at.next(), Transactions::failed(Errc::full));
  at.answer_all([](const region::Request& release) {
    CHECK(region::is_read(release.op));
    return region::Response();
  });
  CHECK(at.output() ==
        (is_first ? "-EXECABORT nothing was done: FULL why\r\n"
                  : "*4\r\n-UNKNOWN done for 1 of 3 keys, and not for others: FULL why\r\n:1\r\n-FULL why\r\n"
                    "-EXECABORT not begun, because one before it was not carried out: FULL why\r\n"));
  CHECK(at.node.room->bytes() == 0);
}

TEST_CASE("RESP transaction: an older coordinator commits despite a refusal, later groups do not begin (G14)",
          "[resp]") {
  OlderGroups at;
  at.queue({{"SMEMBERS", "a"}, {"DEL", "b"}});
  at.send({"EXEC"});
  at.serve(2);
  at.answer(at.next(), {.found = true, .values = {"-TOOLARGE why\r\n"}});
  CHECK(region::is_read(at.asked.at(0).request.op));  // This request ends the lock.
  at.serve();
  CHECK(at.output() == "-EXECABORT nothing was done: TOOLARGE why\r\n");
}

TEST_CASE("RESP transaction: a key of MGET fails, the values of deleted keys are still delivered", "[resp]") {
  OlderGroups at;
  at.queue({{"MGET", "a", "b"}, {"DEL", "a"}, {"DEL", "b"}});
  at.send({"EXEC"});
  at.serve(2);
  at.answer(at.next(), {.found = true, .values = {"*1\r\n$1\r\nv\r\n", ":1\r\n"}, .number = 1});
  at.answer(at.next(), Transactions::failed(Errc::full));
  CHECK(at.output() == "*3\r\n*2\r\n$1\r\nv\r\n-FULL why\r\n:1\r\n-FULL why\r\n");
}

TEST_CASE("RESP transaction: a lock is lost beside older nodes, the other groups run without locks",
          "[resp]") {
  OlderGroups at;
  at.queue({{"SET", "a", "1"}, {"SET", "b", "2"}, {"SET", "c", "3"}});
  at.send({"EXEC"});
  at.serve(3);
  const region::Response written{.found = true, .values = {"+OK\r\n"}, .number = 1};
  at.answer(at.next(), region::Response(written));
  at.answer(at.next(), Transactions::failed(Errc::busy));
  const Connection::Asked unlock = at.next();
  CHECK((unlock.request.key.bytes() == "c" && unlock.request.value.empty()));
  at.answer(unlock, Transactions::done());
  for (const char* key : {"b", "c"}) {
    const Connection::Asked again = at.next();
    CHECK(again.request.key.bytes() == key);
    CHECK(again.request.value.contains("SET"));
    CHECK_FALSE(region::has_flag(again.request, region::TransactionFlag::continues));
    at.answer(again, region::Response(written));
  }
  CHECK(at.output() == "*3\r\n+OK\r\n+OK\r\n+OK\r\n");
}

TEST_CASE("RESP transaction: watches are checked within the update, or under locks", "[resp]") {
  Groups at;
  at.send({"WATCH", "a"});
  SECTION("one key") {
    at.serve();
    at.queue({{"PING"}, {"DEL", "a"}});
    at.send({"EXEC"});
    CHECK(at.asked.at(0).request.args.at(0) == "token");
    at.serve();
    CHECK(at.steps == "a a(1) ");
  }
  SECTION("one key behind a command on the connection") {
    at.serve();
    at.queue({{"ATOLL.QUORUM", "0", "0"}, {"DEL", "a"}});
    at.send({"EXEC"});
    CHECK(at.asked.at(0).request.args.at(0) == "token");
    at.serve();
  }
  SECTION("several keys") {
    at.send({"WATCH", "c", "a"});
    at.serve();
    at.queue({{"DEL", "b"}});
    at.send({"EXEC"});
    at.serve();
    CHECK(at.steps == "a c a(0) c(0) b(1) ");
  }
  SECTION("one of several keys has changed") {
    at.send({"WATCH", "c"});
    at.serve();
    at.queue({{"DEL", "b"}});
    at.send({"EXEC"});
    at.serve(2);
    at.answer(at.next(), {});
    at.serve();
    CHECK(at.steps == "a c release:a release:b ");
    CHECK(at.output() == "*-1\r\n");
  }
  SECTION("a setting is refused, unless the key has changed") {
    const bool has_changed = GENERATE(false, true);
    at.serve();
    at.queue({{"CONFIG", "SET", "maxmemory", "0"}, {"DEL", "a"}});
    at.send({"EXEC"});
    at.answer(at.next(), {.found = !has_changed});
    CHECK(at.output().starts_with(has_changed ? "*-1\r\n" : "-EXECABORT nothing was done"));
  }
  SECTION("WATCH has failed") {
    at.answer(at.next(), Transactions::failed(Errc::unavailable));
    at.queue({{"DEL", "a"}});
    at.send({"EXEC"});
    CHECK(at.output() == "*-1\r\n");
  }
  CHECK(at.asked.empty());
  CHECK(at.node.queued->bytes() == 0);
}

}  // namespace atolldb::resp
