// Credentials and addresses, as operators paste them.

#include "tools/atoll/connect/credential.h"

#include <catch2/catch.hpp>

#include "tools/atoll/base/new_secret.h"
#include "tools/atoll/connect/first_contact.h"

namespace atolldb::tools {
namespace {

Credential any_credential() {
  return {"shop", make_key_pair()->public_key, make_key_pair()->secret_key, "more"};
}

TEST_CASE("credential: pasted with quotes and a line end, read back; as another kind, named", "[tools]") {
  const Credential made = any_credential();
  const auto read = parse_credential(" \"" + format_credential(made) + "\"\r\n");
  REQUIRE(read);
  CHECK(read->cluster == "shop");
  CHECK(read->cluster_key == made.cluster_key);
  CHECK(read->secret_key == made.secret_key);
  CHECK(read->extra == "more");
  CHECK(parse_credential(format_credential(made, kJoinToken))
            .error()
            .message.starts_with("found a join token"));
  CHECK(holds_credential("--key=" + format_credential(made, kJoinToken)));
  CHECK_FALSE(holds_credential("atoll-user:shop:a-key-of-an-application"));
}

TEST_CASE("credential: cut short or altered anywhere, refused without being quoted", "[tools]") {
  const std::string line = format_credential(any_credential());
  for (size_t i = 0; i < line.size(); ++i) {
    std::string altered = line;
    altered[i] = line[i] == 'A' ? 'B' : 'A';
    for (const std::string& text : {line.substr(0, i), altered}) {
      const auto read = parse_credential(text);
      REQUIRE_FALSE(read);
      CHECK(read.error().message.find(line.substr(70, 8)) == std::string::npos);
    }
  }
}

TEST_CASE("node address: with or without a port, parsed; anything else, refused", "[tools]") {
  CHECK(parse_node_address("localhost")->text() == "localhost:10000");
  CHECK(parse_node_address("127.0.0.1:17")->text() == "127.0.0.1:17");
  CHECK(parse_node_address("::1")->text() == "[::1]:10000");
  CHECK(parse_node_address("[::1]:17")->text() == "[::1]:17");
  for (const char* text : {"", ":", ":1", "[", "[]", "a:", "a:0", "a:65536", "a:1x", "tcp://a:1", "127.0.0"})
    CHECK_FALSE(parse_node_address(text));
}

}  // namespace
}  // namespace atolldb::tools
