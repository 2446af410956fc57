// Changes to a file of users: what people wrote around them stays.

#include "tools/atoll/access/access_text.h"

#include <catch2/catch.hpp>

namespace atolldb::tools {
namespace {

const std::string kFirst = "password:" + std::string(64, 'a'), kSecond = "password:" + std::string(64, 'b'),
                  kThird = "password:" + std::string(64, 'c');

AccessText text_from(const std::string& text) {
  auto access = AccessText::read(text, "access.toml");
  if (!access) FAIL(access.error().message);
  return std::move(*access);
}

std::string with_feeds(std::string text, const std::string& feed) {
  for (size_t at = 0; (at = text.find('\n', at)) != std::string::npos; at += feed.size())
    text.replace(at, 1, feed);
  return text;
}

const std::string kShop =
    "plain = \"any\"\n\n# Ask Ann.\n[[user]]\nname = \"shop\"  # since May\nwrite = [\"shop:*\"]\n"
    "secrets = [\"" +
    kFirst + "\"]  # laptop\n";
const std::string kOps = "\n# Nightly jobs.\n[[user]]\nname = \"ops\"\nmay = \"operate\"\n";

TEST_CASE("access text: a secret is added and removed in its line, with any line ends and mark", "[tools]") {
  for (const std::string feed : {"\n", "\r\n"})
    for (const std::string mark : {"", "\xef\xbb\xbf"}) {
      const std::string before = mark + with_feeds(kShop + kOps, feed);
      AccessText access = text_from(before);
      REQUIRE(access.add_value("shop", "secrets", kSecond));
      std::string expected = before;
      expected.replace(expected.find("\"]  # laptop"), 2, "\", \"" + kSecond + "\"]");
      CHECK(access.text() == expected);
      REQUIRE(access.remove_value("shop", "secrets", kSecond));
      CHECK(access.text() == before);
    }
}

TEST_CASE("access text: in a list over several lines each secret keeps its comment", "[tools]") {
  for (const std::string comma : {"", ","}) {
    const std::string head = "plain = \"any\"\n[[user]]\nname = \"shop\"\nsecrets = [\n";
    const std::string before = head + "    \"" + kFirst +
                               "\", # laptop, \"old\"\n    # the server's ]\n    \"" + kSecond + "\"" +
                               comma + " # server\n]\nread = []\n";
    AccessText access = text_from(before);
    REQUIRE(access.add_value("shop", "secrets", kThird));
    CHECK(access.text() == head + "    \"" + kFirst + "\", # laptop, \"old\"\n    # the server's ]\n    \"" +
                               kSecond + "\", # server\n    \"" + kThird + "\"" + comma + "\n]\nread = []\n");
    REQUIRE(access.remove_value("shop", "secrets", kFirst));
    CHECK(access.text() == head + "    # the server's ]\n    \"" + kSecond + "\", # server\n    \"" + kThird +
                               "\"" + comma + "\n]\nread = []\n");
  }
}

TEST_CASE("access text: rights are added to lists, single texts, empty and absent lists", "[tools]") {
  AccessText access = text_from(kShop + kOps + "read = []");
  REQUIRE(access.add_value("ops", "may", "status"));
  REQUIRE(access.add_value("ops", "read", "a \"b\"\\\t*"));
  REQUIRE(access.add_value("ops", "write", "ä:*"));
  REQUIRE(access.add_value("shop", "read", "motd"));
  CHECK(access.text() ==
        kShop + "read = [\"motd\"]\n" +
            "\n# Nightly jobs.\n[[user]]\nname = \"ops\"\nmay = [\"operate\", \"status\"]\nread = [\"a "
            "\\\"b\\\"\\\\\\u0009*\"]\nwrite = [\"ä:*\"]");
  REQUIRE(access.remove_value("ops", "may", "operate"));
  CHECK(access.text().find("may = [\"status\"]\n") != std::string::npos);
}

TEST_CASE("access text: a user goes with the comments directly above and below it", "[tools]") {
  const std::string between = "# old: none\n\n# ---- jobs ----\n";
  AccessText access = text_from(kShop + between + kOps);
  REQUIRE(access.remove_user("shop"));
  CHECK(access.text() == "plain = \"any\"\n\n# ---- jobs ----\n" + kOps);
  access = text_from(kShop + kOps);
  REQUIRE(access.remove_user("ops"));
  CHECK(access.text() == kShop + "\n");
  const Status last = access.remove_user("shop");
  REQUIRE_FALSE(last);
  CHECK(last.error().message.starts_with("found no user, expected a [[user]] at least"));
  CHECK(access.text() == kShop + "\n");
}

TEST_CASE("access text: a user is added at the end, also of a file without a last line feed", "[tools]") {
  region::User user;
  user.name = "blog";
  user.write = {{"blog:", true}};
  user.status = true;
  user.secrets = {kThird};
  AccessText access = text_from(with_feeds(kShop + "# the end", "\r\n"));
  REQUIRE(access.add_user(user));
  CHECK(access.text() == with_feeds(kShop +
                                        "# the end\n\n[[user]]\nname = \"blog\"\nwrite = [\"blog:*\"]\nmay = "
                                        "[\"status\"]\nsecrets = [\"" +
                                        kThird + "\"]\n",
                                    "\r\n"));
  CHECK_FALSE(access.add_user(user));
}

TEST_CASE("access text: what cannot be changed safely is left alone, with the reason", "[tools]") {
  const std::string before = "plain = \"any\"\nuser = [{name = \"a\"}, {name = \"b\", read = [\"x\"]}]\n";
  AccessText access = text_from(before);
  CHECK_FALSE(access.remove_user("a"));
  CHECK_FALSE(access.add_value("a", "read", "y"));
  CHECK_FALSE(access.add_user({"c"}));
  CHECK(access.text() == before);
  REQUIRE(access.add_value("b", "read", "y"));
  CHECK(access.text() == "plain = \"any\"\nuser = [{name = \"a\"}, {name = \"b\", read = [\"x\", \"y\"]}]\n");
  const Status star = access.add_value("b", "read", "a*b");
  REQUIRE_FALSE(star);
  CHECK(star.error().message.starts_with("found read = "));
}

}  // namespace
}  // namespace atolldb::tools
