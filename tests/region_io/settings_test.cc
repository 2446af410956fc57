// The file of a node's settings: what it may say, and what a person is told where it says something else.

#include "region/io/config/settings.h"

#include <catch2/catch.hpp>

namespace atolldb::region {
namespace {

using Addresses = std::vector<std::string>;

std::string why_refused(const std::string& toml) {
  const auto settings = parse_settings(toml, "f");
  return settings ? "" : settings.error().message;
}

TEST_CASE("settings: the cluster port, announces what the file says or refuses it") {
  const auto announced = [](const std::string& line) -> std::string {
    const auto settings = parse_settings("[cluster_port]\n" + line, "f");
    if (!settings) return "refused";
    const auto at =
        addresses_of(*settings->cluster_port, settings->listen, {.name = "eu-1", .resp = {"db", 7000}});
    return at ? at->announced.text() : "refused";
  };
  CHECK(announced("") == "db:13000");
  CHECK(announced("offset = 55") == "db:7055");
  CHECK(announced("offset = 55\nport = 6379") == "refused");
  CHECK(announced("port = 6379\nannounce = '{node}.example.com'") == "eu-1.example.com:6379");
  CHECK(announced("announce = '::1'") == "[::1]:13000");
  CHECK(announced("announce = { eu-1 = '[::1]:5', eu-2 = 'other' }") == "[::1]:5");
  for (const char* line : {"port = 7000", "announce = 'a:0'", "announce = 'a:65536'", "announce = 'a b'",
                           "announce = ''", "announce = '0.0.0.0'", "announce = { eu-2 = 'other' }"})
    CHECK(announced(line) == "refused");
}

TEST_CASE("settings: the ports for Sentinel clients, have numbers of their own") {
  const auto announced = [](const std::string& text) -> std::string {
    const Settings settings = parse_settings(text, "f").value();
    const auto at = sentinel_addresses_of(settings, settings.listen, {.name = "eu-1", .resp = {"db", 7000}});
    return at ? at->sentinel.announced.text() + " " + at->replica.announced.text() : "refused";
  };
  CHECK(announced("") == ":0 :0");
  CHECK(announced("[sentinel_port]\n[replica_port]") == "db:13030 db:13060");
  CHECK(announced("[sentinel]\nannounce = 'nat:1'\n[sentinel_port]\nport = 26379") == "nat:26379 :0");
  CHECK(announced("[cluster_port]\n[sentinel_port]\nport = 13000") == "refused");
  CHECK(announced("[sentinel_port]\n[replica_port]\noffset = 6030") == "refused");
}

TEST_CASE("settings: the example of the docs, read", "[region]") {
  const auto settings = read_settings("docs/examples/atolld.toml");
  REQUIRE(settings);
  CHECK(settings->listen.resp == Addresses{"127.0.0.1", "10.1.0.1"});
  CHECK(settings->listen.http == Addresses{"127.0.0.1"});
  CHECK(settings->listen.client == Addresses{"10.1.0.1"});
  CHECK(settings->listen.peer == Addresses{"0.0.0.0"});
  CHECK(settings->listen.ring == Addresses{"10.1.0.1"});
  CHECK(settings->access_file == "/etc/atoll/access.toml");
  CHECK(settings->http.idle_s == 75);
  CHECK(settings->out_after_s == 600);
  CHECK(settings->http.hosts == std::vector<std::string>{"atoll.example.com"});
  CHECK(settings->http.origins == std::vector<std::string>{"https://app.example.com"});
}

TEST_CASE("settings: an empty file, the defaults; a port listens where the topology says", "[region]") {
  const auto settings = parse_settings("", "f");
  REQUIRE(settings);
  CHECK(settings->out_after_s == 0);
  const auto usual = listen_addresses(settings->listen.resp, {"db-1", 7000});
  REQUIRE(usual.size() == 1);
  CHECK(usual[0].host == "db-1");
  const auto set = listen_addresses({"::1", "127.0.0.1"}, {"db-1", 7000});
  REQUIRE(set.size() == 2);
  CHECK(set[0].host == "::1");
  CHECK(set[1].port == 7000);
}

TEST_CASE("settings: a mode of PING that does not exist, refused with the known modes") {
  CHECK_THAT(why_refused("[health]\nping = \"never\"\n"),
             Catch::Contains(R"("checks", "strict" or "always")"));
}

TEST_CASE("settings: unknown keys and values of another kind, refused with what is known", "[region]") {
  CHECK(why_refused("[scripts]\nsteps_max = 5\n").starts_with("f:2:13: found "));
  CHECK(why_refused("[listne]\n") ==
        "f:1:2: found unknown key \"listne\" in the node's settings, expected listen, http, access, tls, "
        "scripts, healing, replication, cluster_port, slowlog, sentinel, sentinel_port, replica_port or "
        "health; did "
        "you mean "
        "\"listen\"?");
  CHECK_THAT(
      why_refused("[listen]\nredis = \"::\"\n"),
      Catch::StartsWith("f:2:1: found unknown key \"redis\" in [listen], expected resp, http, client"));
  CHECK_THAT(why_refused("listen = 7000\n"), Catch::Contains("expected a section [listen]"));
  for (const char* value : {"7000", "\"db-1\"", "\"10.1.0.1:7000\"", "[]", "[\"::1\", 7]"}) {
    INFO(value);
    CHECK_THAT(
        why_refused(std::string("[listen]\nresp = ") + value),
        Catch::StartsWith("f:2:8: found resp = ") && Catch::Contains("expected an IPv4 or IPv6 address"));
  }
  CHECK_THAT(why_refused("[listen]\nresp = [\"::\", \"127.0.0.1\"]"), Catch::Contains("alone"));
}

TEST_CASE("settings: hosts, sites and times of the HTTP port, refused where they could not have an effect",
          "[region]") {
  CHECK(parse_settings("[http]\nhosts = \"*\"\norigins = \"http://localhost:3000\"", "f"));
  for (const char* line : {"hosts = \"a:80\"", "hosts = \"http://a\"", "hosts = [\"\"]", "origins = \"a\"",
                           "origins = \"https://a/\"", "origins = \"://a\"", "idle_s = 0"}) {
    INFO(line);
    CHECK_THAT(why_refused("[http]\n" + std::string(line)),
               Catch::StartsWith("f:2:") && Catch::Contains("expected"));
  }
}

TEST_CASE("settings: no such file, said so", "[region]") {
  const auto missing = read_settings("docs/examples/no-such.toml");
  REQUIRE(!missing);
  CHECK(missing.error().message ==
        "docs/examples/no-such.toml: the node's settings cannot be read: No such file or directory");
}

}  // namespace
}  // namespace atolldb::region
