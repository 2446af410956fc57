// Changes to a file of users: what people wrote around them stays.

#include "tools/atoll/access/access_text.h"

#include <catch2/catch.hpp>

namespace atolldb::tools {
namespace {

const std::string kFirst = "password:" + std::string(64, 'a'), kSecond = "password:" + std::string(64, 'b'),
                  kThird = "password:" + std::string(64, 'c');

// Makes one edit at a time, as the verbs of `atoll access` do.
struct UsersFile {
  template <typename Edit, typename... Args>
  Status edit(Edit member, const Args&... args) {
    UserEdits edits(region::parse_access(text, "access.toml").value());
    REQUIRE((edits.*member)(args...));
    const auto changed = text_with_users(text, "access.toml", edits.rules());
    if (!changed) return changed.error();
    text = *changed;
    return ok();
  }
  std::string text;
};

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
      UsersFile access{before};
      REQUIRE(access.edit(&UserEdits::add_value, "shop", "secrets", kSecond));
      std::string expected = before;
      expected.replace(expected.find("\"]  # laptop"), 2, "\", \"" + kSecond + "\"]");
      CHECK(access.text == expected);
      REQUIRE(access.edit(&UserEdits::remove_value, "shop", "secrets", kSecond));
      CHECK(access.text == before);
    }
}

TEST_CASE("access text: in a list over several lines each secret keeps its comment", "[tools]") {
  for (const std::string comma : {"", ","}) {
    const std::string head = "plain = \"any\"\n[[user]]\nname = \"shop\"\nsecrets = [\n";
    const std::string before = head + "    \"" + kFirst +
                               "\", # laptop, \"old\"\n    # the server's ]\n    \"" + kSecond + "\"" +
                               comma + " # server\n]\nread = []\n";
    UsersFile access{before};
    REQUIRE(access.edit(&UserEdits::add_value, "shop", "secrets", kThird));
    CHECK(access.text == head + "    \"" + kFirst + "\", # laptop, \"old\"\n    # the server's ]\n    \"" +
                             kSecond + "\", # server\n    \"" + kThird + "\"" + comma + "\n]\nread = []\n");
    REQUIRE(access.edit(&UserEdits::remove_value, "shop", "secrets", kFirst));
    CHECK(access.text == head + "    # the server's ]\n    \"" + kSecond + "\", # server\n    \"" + kThird +
                             "\"" + comma + "\n]\nread = []\n");
  }
}

TEST_CASE("access text: rights are added to lists, single texts, empty and absent lists", "[tools]") {
  UsersFile access{kShop + kOps + "read = []"};
  REQUIRE(access.edit(&UserEdits::add_value, "ops", "may", "status"));
  REQUIRE(access.edit(&UserEdits::add_value, "ops", "read", "a \"b\"\\\t*"));
  REQUIRE(access.edit(&UserEdits::add_value, "ops", "write", "ä:*"));
  REQUIRE(access.edit(&UserEdits::add_value, "shop", "read", "motd"));
  CHECK(access.text ==
        kShop + "read = [\"motd\"]\n" +
            "\n# Nightly jobs.\n[[user]]\nname = \"ops\"\nmay = [\"operate\", \"status\"]\nread = [\"a "
            "\\\"b\\\"\\\\\\u0009*\"]\nwrite = [\"ä:*\"]");
  REQUIRE(access.edit(&UserEdits::remove_value, "ops", "may", "operate"));
  CHECK(access.text.find("may = [\"status\"]\n") != std::string::npos);
}

TEST_CASE("access text: a user goes with the comments directly above and below it", "[tools]") {
  const std::string between = "# old: none\n\n# ---- jobs ----\n";
  UsersFile access{kShop + between + kOps};
  REQUIRE(access.edit(&UserEdits::remove_user, "shop"));
  CHECK(access.text == "plain = \"any\"\n\n# ---- jobs ----\n" + kOps);
  access.text = kShop + kOps;
  REQUIRE(access.edit(&UserEdits::remove_user, "ops"));
  CHECK(access.text == kShop + "\n");
  const Status last = access.edit(&UserEdits::remove_user, "shop");
  REQUIRE_FALSE(last);
  CHECK(last.error().message.starts_with("found no user, expected a [[user]] at least"));
  CHECK(access.text == kShop + "\n");
}

TEST_CASE("access text: a user is added at the end, also of a file without a last line feed", "[tools]") {
  region::User user;
  user.name = "blog";
  user.write = {{"blog:", true}};
  user.status = true;
  user.secrets = {kThird};
  UsersFile access{with_feeds(kShop + "# the end", "\r\n")};
  REQUIRE(access.edit(&UserEdits::add_user, user));
  CHECK(access.text == with_feeds(kShop +
                                      "# the end\n\n[[user]]\nname = \"blog\"\nwrite = [\"blog:*\"]\nmay = "
                                      "[\"status\"]\nsecrets = [\"" +
                                      kThird + "\"]\n",
                                  "\r\n"));
  CHECK_FALSE(access.edit(&UserEdits::add_user, user));
}

TEST_CASE("access text: what cannot be changed safely is left alone, with the reason", "[tools]") {
  const std::string before = "plain = \"any\"\nuser = [{name = \"a\"}, {name = \"b\", read = [\"x\"]}]\n";
  UsersFile access{before};
  CHECK_FALSE(access.edit(&UserEdits::remove_user, "a"));
  CHECK_FALSE(access.edit(&UserEdits::add_value, "a", "read", "y"));
  CHECK_FALSE(access.edit(&UserEdits::add_user, region::User{"c"}));
  CHECK(access.text == before);
  REQUIRE(access.edit(&UserEdits::add_value, "b", "read", "y"));
  CHECK(access.text == "plain = \"any\"\nuser = [{name = \"a\"}, {name = \"b\", read = [\"x\", \"y\"]}]\n");
  const Status star = access.edit(&UserEdits::add_value, "b", "read", "a*b");
  REQUIRE_FALSE(star);
  CHECK(star.error().message.starts_with("found read = "));
}

}  // namespace
}  // namespace atolldb::tools
