// Users and their file: what is understood, and what is refused where.

#include <catch2/catch.hpp>

#include "region/io/security/access_rules.h"
#include "region/request/request_access.h"

namespace atolldb::region {
namespace {

const std::string kSecret = password_secret("a password");

std::string file_with(const std::string& user) {
  return "plain = \"any\"\n[[user]]\nname = \"shop\"\n" + user + "\n";
}

std::string error_of(const std::string& toml) {
  const auto rules = parse_access(toml, "access.toml");
  return rules ? "" : rules.error().message;
}

TEST_CASE("access file: users, their rights and secrets", "[access]") {
  const auto rules = parse_access(
      file_with("write = [\"shop:*\"]\nread = \"motd\"\nmay = [\"status\"]\nsecrets = [\"" + kSecret + "\"]"),
      "access.toml");
  REQUIRE(rules);
  const User& user = rules->users.at(0);
  CHECK(rules->far_plain);
  CHECK(user.write.at(0).matches("shop:1"));
  CHECK_FALSE(user.write.at(0).matches("shop"));
  CHECK(user.read.at(0).matches("motd"));
  CHECK_FALSE(user.read.at(0).matches("motd2"));
  CHECK(user.status);
  CHECK_FALSE(user.operate);
}

TEST_CASE("access: a page of conflicts ends at a key that the user may not read, its cursor does not name it",
          "[access]") {
  auto rules = parse_access(file_with("read = [\"shop:*\"]\nsecrets = [\"" + kSecret + "\"]"), "access.toml");
  REQUIRE(rules);
  SecretNumbers numbers;
  const Access access(std::move(rules->users), true, "", numbers);
  const auto cursor_at = [&](const Bytes& place) {
    Response page;
    page.value = place;
    access.hide(*access.sign_in("shop", kSecret), Op::conflicts, page);
    return page.value;
  };
  const Bytes hash = "12345678", row = "\x05" + Bytes(16, 'f');
  CHECK(cursor_at(hash + row + "patient:1") == hash + "\xff");
  CHECK(cursor_at(hash + row + "shop:1") == hash + row + "shop:1");
  CHECK(cursor_at(hash) == hash);
}

TEST_CASE("access file: what is wrong is named with its place, and no secret is repeated", "[access]") {
  CHECK(error_of("[[user]]\nname = \"a\"").starts_with("access.toml:1:1: "));
  CHECK(error_of("plain = \"any\"").find("found no user") != std::string::npos);
  CHECK(error_of(file_with("write = [\"a*b\"]")).starts_with("access.toml:4:"));
  CHECK(error_of(file_with("may = [\"everything\"]")).starts_with("access.toml:4:"));
  CHECK(error_of(file_with("wirte = [\"a\"]")).starts_with("access.toml:4:1: "));
  CHECK(error_of(file_with("secrets = [\"none\"]")).starts_with("access.toml:4:12: "));
  CHECK(error_of(file_with("[[user]]\nname = \"shop\"")).starts_with("access.toml:5:"));
  const std::string typed = error_of(file_with("secrets = [\"hunter2\"]"));
  CHECK(typed.starts_with("access.toml:4:12: "));
  CHECK(typed.find("hunter2") == std::string::npos);
}

User someone(const char* name, const std::string& secret) {
  User out;
  out.name = name;
  out.write = {{"", true}};
  out.secrets = {secret};
  return out;
}

TEST_CASE("access: a secret that is removed admits nobody, and one that comes back the same", "[access]") {
  SecretNumbers numbers;
  const Access first({someone("a", "1"), someone("b", "1")}, true, "x", numbers);
  const auto a = first.sign_in("a", "1"), b = first.sign_in("b", "1");
  REQUIRE((a && b));
  CHECK_FALSE(first.sign_in("a", "2"));
  CHECK_FALSE(first.sign_in("c", "1"));
  const Access second({someone("b", "1")}, true, "x", numbers);
  CHECK_FALSE(second.knows(*a));
  CHECK(second.knows(*b));
  const Access third({someone("c", "3"), someone("a", "1")}, true, "x", numbers);
  CHECK(third.user_of(*a)->name == "a");
  CHECK_FALSE(third.knows(*b));
  CHECK_FALSE(third.knows({}));
}

TEST_CASE("access: default without a secret is whoever does not sign in", "[access]") {
  SecretNumbers numbers;
  const Access access({someone(kDefaultUser, kNoSecret)}, true, "x", numbers);
  CHECK(access.may({}, Need::write, "k"));
  CHECK_FALSE(access.may({}, Need::operate));
  CHECK(access.admits_everybody());
  CHECK(access.sign_in(kDefaultUser, "anything"));
}

}  // namespace
}  // namespace atolldb::region
