// What the last step before the engine says of clients that come without a key.

#include "region/io/ports/gate.h"

#include <catch2/catch.hpp>

#include "region/io/net/client_socket.h"
#include "region/io/security/access_rules.h"
#include "tests/wan/transport_rig.h"

namespace atolldb::region {
namespace {

Request read_motd() {
  Request request;
  request.op = Op::get;
  request.key = Key("motd");
  return request;
}

// Why it is refused, if it is. Everybody may read the key `motd`.
std::string answer(const std::string& plain, const std::string& from, Request&& request = read_motd()) {
  const std::string file =
      "plain = \"" + plain + "\"\n[[user]]\nname = \"default\"\nread = [\"motd\"]\nsecrets = [\"none\"]\n";
  auto rules = parse_access(file, "access.toml");
  REQUIRE(rules);
  SecretNumbers numbers;
  topology::Node node;
  node.client = {"127.0.0.1", 10'000};
  wan::CapturingLog log;
  Gate gate(node, log);
  gate.set_access(std::make_shared<Access>(std::move(rules->users), rules->far_plain, "", numbers));
  region::ClientServer::Accepted accepted{{}, std::move(request), {}, from};
  const auto admitted = gate.admit(Instant{1}, accepted);
  return admitted ? "" : admitted.error().message;
}

TEST_CASE("gate: unencrypted connections, from this machine only unless the users' file says any",
          "[region_io]") {
  CHECK(answer("any", "elsewhere").empty());
  CHECK(answer("local", "127.0.0.1").empty());
  CHECK(answer("local", "::ffff:127.0.0.1").empty());
  const std::string why = answer("local", "elsewhere");
  CHECK(why.find("from its own machine only") != std::string::npos);
  CHECK(why.find("port 12000") != std::string::npos);
}

TEST_CASE("gate: who may ask for the topology file, no vote on the next one", "[region_io]") {
  Request ask;
  ask.op = Op::file;
  CHECK(answer("any", "127.0.0.1", Request(ask)).empty());
  ask.args = {"a ballot"};
  const std::string why = answer("any", "127.0.0.1", std::move(ask));
  CHECK(why.find("may not change the cluster") != std::string::npos);
}

}  // namespace
}  // namespace atolldb::region
