// What a node tells Redis clients of itself, of their connection, and of what it does not offer.

#include <catch2/catch.hpp>

#include "region/resp/connection/connection.h"
#include "tests/resp/encode.h"

namespace atolldb::resp {
namespace {

struct Asking {
  Asking() {
    node.figures = [] { return NodeFigures{}; };
  }

  void at(int64_t micros) { node.statistics->set_now(Instant{} + Duration::micros(micros)); }
  // The reply, where the node answers what it is asked with `response`.
  Bytes operator()(const std::vector<Bytes>& words, region::Response&& response = {}) {
    std::vector<Connection::Asked> asked;
    connection.receive(encode(words), asked);
    if (!asked.empty()) connection.answer(asked[0].slot, asked[0].number, std::move(response), asked);
    Bytes out;
    for (const Bytes& buffer : connection.take_output()) out += buffer;
    return out;
  }
  Bytes info(const std::vector<Bytes>& sections, int64_t keys = 0, const Bytes& status = "{}") {
    std::vector<Bytes> words{"INFO"};
    words.insert(words.end(), sections.begin(), sections.end());
    region::Response response;
    response.value = status;
    response.values = {std::to_string(keys)};
    return (*this)(words, std::move(response));
  }

  Node node;
  Prng random{1};
  Connection connection{7, Endpoint{"10.0.0.9:4711", "10.0.0.1:7001", 12}, node, random, {}};
};

region::Response failure(Errc code) {
  region::Response response;
  response.outcome = region::Outcome::rejected;
  response.code = code;
  response.message = "no";
  return response;
}

bool has(const Bytes& text, BytesView part) { return text.find(part) != Bytes::npos; }

}  // namespace

TEST_CASE("RESP INFO: commands, their time and their errors are counted by name", "[resp]") {
  Asking ask;
  ask.at(1000);
  std::vector<Connection::Asked> asked;
  ask.connection.receive(encode({"GET", "a"}), asked);
  ask.at(1500);
  ask.connection.answer(asked[0].slot, asked[0].number, {}, asked);
  ask({"GET"});
  ask({"get", "b"}, failure(Errc::wrong_type));
  ask({"MGET", "b"}, failure(Errc::busy));
  ask({"SETRANGE", "a", "x", "y"});
  ask({"NONSENSE"});
  const Bytes found = ask.info({"commandstats", "errorstats", "stats"});
  CHECK(has(found,
            "\r\ncmdstat_get:calls=2,usec=500,usec_per_call=250.00,rejected_calls=1,failed_calls=1\r\n"));
  CHECK(has(found, "\r\ncmdstat_mget:calls=1,usec=0,usec_per_call=0.00,rejected_calls=0,failed_calls=1\r\n"));
  CHECK(has(found,
            "\r\ncmdstat_setrange:calls=1,usec=0,usec_per_call=0.00,rejected_calls=0,failed_calls=1\r\n"));
  CHECK_FALSE(has(found, "cmdstat_set:"));
  CHECK(has(found, "\r\nerrorstat_BUSY:count=1\r\nerrorstat_ERR:count=3\r\nerrorstat_WRONGTYPE:count=1\r\n"));
  CHECK(has(found, "\r\ntotal_error_replies:5\r\n"));
}

TEST_CASE("RESP INFO: an error's first word is long or not printable, it is counted without its name",
          "[resp][G9]") {
  Statistics statistics;
  for (const Bytes& text : {Bytes(500'000, 'x'), Bytes(33, 'x') + " y", Bytes("\x1b[2J x"), Bytes("A\r\nb:1"),
                            Bytes("LIMIT:user:7 is used up"), Bytes(" x"), Bytes()})
    statistics.fail(text);
  statistics.fail("MY_CODE no");
  CHECK(statistics.errors() == std::map<std::string, uint64_t, std::less<>>{{"MY_CODE", 1}, {"OTHER", 7}});
}

TEST_CASE("RESP INFO: scripts bring ever new error codes, their number is bounded and others find room",
          "[resp][G9]") {
  Statistics statistics;
  statistics.begin(find_command("evalsha")->number);
  for (int i = 0; i < 1'000; ++i) statistics.fail("E" + std::to_string(i));
  statistics.begin(find_command("get")->number);
  statistics.fail("WRONGTYPE no");
  CHECK(statistics.errors().contains("WRONGTYPE"));
  for (int i = 0; i < 1'000; ++i) statistics.fail("F" + std::to_string(i));
  CHECK(statistics.errors().size() <= 256);
  CHECK(statistics.errors_total() == 2'001);
}

TEST_CASE("RESP INFO: each section comes once, and those with a line for each command when asked for",
          "[resp]") {
  Asking ask;
  ask({"PING"});
  const Bytes usual = ask.info({});
  CHECK(usual == ask.info({"cpu", "DEFAULT"}));
  CHECK_FALSE(has(usual, "cmdstat_"));
  const Bytes all = ask.info({"CPU", "all", "cpu"});
  CHECK(has(all, "cmdstat_ping:calls=1,"));
  CHECK(all.find("# CPU") == all.rfind("# CPU"));
  CHECK(has(ask.info({"cluster"}), "\r\n# Cluster\r\ncluster_enabled:0\r\n"));
  CHECK(ask.info({"sentinel"}) == "$0\r\n\r\n");
}

TEST_CASE("RESP INFO: how many keys there are, and whether the node serves", "[resp]") {
  Asking ask;
  CHECK(has(ask.info({"keyspace"}, 12), "\r\n# Keyspace\r\ndb0:keys=12,expires=0,avg_ttl=0\r\n"));
  CHECK_FALSE(has(ask.info({"keyspace"}, 0), "db0"));  // as Redis
  CHECK(has(ask.info({"replication"}, 0, R"({"ready": true})"), "\r\nrole:master\r\nready:1\r\n"));
  CHECK(has(ask.info({"replication"}, 0, R"({"ready": false})"), "\r\nrole:master\r\nready:0\r\n"));
}

TEST_CASE("RESP CLIENT INFO: the fields that clients take apart", "[resp]") {
  Asking ask;
  ask.at(0);
  ask({"CLIENT", "SETNAME", "me"});
  ask.at(3'000'000);
  const Bytes line =
      "id=7 addr=10.0.0.9:4711 laddr=10.0.0.1:7001 fd=12 name=me age=3 idle=0 flags=N db=0 sub=0 psub=0 "
      "ssub=0 "
      "multi=-1 watch=0 qbuf=26 qbuf-free=0 argv-mem=10 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=0 "
      "tot-mem=36 "
      "events=r "
      "cmd=client|info user=default redir=-1 resp=2 lib-name= lib-ver=\n";
  CHECK(ask({"client", "info"}) == "$" + std::to_string(line.size()) + "\r\n" + line + "\r\n");
}

TEST_CASE("RESP: CONFIG RESETSTAT follows an error, INFO no longer counts it", "[resp]") {
  Asking ask;
  ask({"GET"});
  CHECK(ask({"CONFIG", "RESETSTAT"}) == "+OK\r\n");
  const Bytes found = ask.info({"commandstats", "errorstats"});
  CHECK_FALSE(has(found, "errorstat_"));
  CHECK_FALSE(has(found, "cmdstat_get"));
}

TEST_CASE("RESP: subcommands that are not offered are refused with the reason", "[resp]") {
  Asking ask;
  CHECK(ask({"CLIENT", "PAUSE"}) ==
        "-NOTOFFERED unknown subcommand 'PAUSE'. Try CLIENT HELP. (not offered: a failover does not need "
        "clients to pause)\r\n");
  for (const std::vector<Bytes>& words : std::vector<std::vector<Bytes>>{
           {"OBJECT", "IDLETIME", "x"}, {"CONFIG", "SET", "port", "1"}, {"MEMORY", "STATS"}})
    CHECK(has(ask(words), "(not offered: "));
  CHECK(ask({"client", "pause", "1"}).starts_with("-NOTOFFERED "));
  CHECK(ask({"CONFIG", "SET", "port", "1"}).starts_with("-ERR "));
  CHECK(ask({"CLIENT", "WHAT"}) == "-ERR unknown subcommand 'WHAT'. Try CLIENT HELP.\r\n");
  CHECK(ask({"CONFIG", "GET"}) == "-ERR wrong number of arguments for 'config|get' command\r\n");
  CHECK(ask({"OBJECT", "HELP"}) == "*3\r\n+OBJECT <subcommand>:\r\n+ENCODING <key>\r\n+HELP\r\n");
}

TEST_CASE("RESP COMMAND INFO: null for a name that no command has", "[resp]") {
  Asking ask;
  CHECK(ask({"COMMAND", "INFO", "nosuch"}) == "*1\r\n$-1\r\n");
  ask({"HELLO", "3"});
  CHECK(ask({"COMMAND", "INFO", "nosuch"}) == "*1\r\n_\r\n");
}

TEST_CASE("RESP COMMAND INFO: tells of the one command whose keys stand behind their number", "[resp]") {
  Asking ask;
  CHECK(has(ask({"COMMAND", "INFO", "SINTERCARD"}), "\r\n+readonly\r\n+movablekeys\r\n:0\r\n:0\r\n:0\r\n"));
  CHECK_FALSE(has(ask({"COMMAND", "INFO", "SINTER"}), "movablekeys"));
  CHECK(ask({"COMMAND", "GETKEYS", "sintercard", "2", "a", "b", "LIMIT", "1"}) ==
        "*2\r\n$1\r\na\r\n$1\r\nb\r\n");
}

TEST_CASE("RESP COMMAND GETKEYS: reads no further than the words that it is asked about", "[resp]") {
  Asking ask;
  const auto keys_of = [&](std::vector<Bytes> words) {
    // A longer command leaves words behind those of the next one.
    ask({"CONFIG", "GET", "left", "by", "a", "longer", "command"});
    words.insert(words.begin(), {"COMMAND", "GETKEYS"});
    return ask(words);
  };
  const Bytes none = "-ERR The command has no key arguments\r\n";
  const Bytes few = "-ERR Invalid number of arguments specified for command\r\n";
  const Bytes invalid = "-ERR Invalid arguments specified for command\r\n";
  const Bytes unknown = "-ERR Invalid command specified\r\n";
  CHECK(keys_of({"OBJECT", "HELP"}) == none);
  CHECK(keys_of({"OBJECT", "HELP", "a"}) == none);
  CHECK(keys_of({"OBJECT", "ENCODING"}) == few);
  CHECK(keys_of({"OBJECT", "ENCODING", "a"}) == "*1\r\n$1\r\na\r\n");
  CHECK(keys_of({"OBJECT", "ENCODING", "a", "b"}) == few);
  CHECK(keys_of({"OBJECT", "WHAT", "a"}) == unknown);
  CHECK(keys_of({"CONFIG", "GET", "port"}) == none);
  CHECK(keys_of({"SINTERCARD", "1"}) == few);
  for (const char* count : {"2", "0", "-1", "x", "9223372036854775807"})
    CHECK(keys_of({"SINTERCARD", count, "a"}) == invalid);
  CHECK(keys_of({"MSET", "a", "1", "b"}) == "*2\r\n$1\r\na\r\n$1\r\nb\r\n");
  CHECK(keys_of({"GET"}) == "-ERR Invalid number of arguments specified for command\r\n");
}

}  // namespace atolldb::resp
