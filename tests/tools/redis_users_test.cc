// Users of a Redis ACL file, and the rules that are refused.

#include "tools/atoll/access/redis_users.h"

#include <catch2/catch.hpp>

#include "region/io/security/access_rules.h"
#include "tools/atoll/access/access_text.h"

namespace atolldb::tools {
namespace {

using Texts = std::vector<std::string>;

const std::string kRedisHash(64, '9');

RedisUsers users_from(const std::string& text) {
  auto users = read_redis_users(text, "users.acl");
  if (!users) FAIL(users.error().message);
  return std::move(*users);
}

std::string refusal(const std::string& text) {
  const auto users = read_redis_users(text, "users.acl");
  return users ? "" : users.error().message;
}

TEST_CASE("redis users: names, passwords and prefixes, as ACL SAVE writes them", "[tools]") {
  for (const std::string begin : {"", "\xef\xbb\xbf"})
    for (const std::string feed : {"\n", "\r\n"}) {
      const RedisUsers redis = users_from(begin + "user alice on sanitize-payload #" + kRedisHash +
                                          " ~shop:* ~motd resetchannels -@all +@all" + feed + feed +
                                          "user bob on >secret %R~prices:* %RW~bob:* &* +@read +@write" +
                                          feed + "user default on nopass allkeys +@read");
      REQUIRE(redis.users.size() == 3);
      const auto& [alice, bob, everybody] = std::tie(redis.users[0], redis.users[1], redis.users[2]);
      CHECK(alice.name == "alice");
      CHECK(alice.secrets == Texts{"password:" + kRedisHash});
      CHECK(values_of(alice, "write") == Texts{"shop:*", "motd"});
      CHECK(values_of(alice, "may").empty());
      CHECK(bob.secrets == Texts{region::password_secret("secret")});
      CHECK(values_of(bob, "write") == Texts{"bob:*"});
      CHECK(values_of(bob, "read") == Texts{"prices:*"});
      CHECK(everybody.secrets == Texts{"none"});
      CHECK(values_of(everybody, "read") == Texts{"*"});
      CHECK(everybody.write.empty());
      REQUIRE(redis.remarks.size() == 2);
      CHECK(redis.remarks[0].starts_with(
          "alice: +@all allows neither managing users nor changing the cluster"));
    }
}

TEST_CASE("redis users: later rules take back earlier ones", "[tools]") {
  const RedisUsers redis = users_from("user a off ~x +@all >old resetpass resetkeys -@all ON #" + kRedisHash +
                                      " ~y +@READ\nuser b on >old ~x +@all reset on >new ~z +@read");
  REQUIRE(redis.users.size() == 2);
  CHECK(values_of(redis.users[0], "read") == Texts{"y"});
  CHECK(redis.users[0].write.empty());
  CHECK(redis.users[0].secrets == Texts{"password:" + kRedisHash});
  CHECK(values_of(redis.users[1], "read") == Texts{"z"});
  CHECK(redis.users[1].secrets == Texts{region::password_secret("new")});
}

TEST_CASE("redis users: rules on channels, nobody gains a channel by its keys", "[tools]") {
  const RedisUsers redis = users_from(
      "user a on >s ~* resetchannels +@all\nuser b on >s ~b:* &old resetchannels &news &b:* &x?y +@all "
      "-publish -spublish\n"
      "user c on >s ~* &* +@read +@write\nuser d on >s allchannels +@pubsub\nuser e on >s ~* &* +@all");
  const auto channels = [&](size_t user) {
    return std::pair(values_of(redis.users.at(user), "publish"),
                     values_of(redis.users.at(user), "subscribe"));
  };
  CHECK(channels(0) == std::pair(Texts{}, Texts{}));
  CHECK(channels(1) == std::pair(Texts{}, Texts{"news", "b:*"}));
  CHECK(channels(2) == std::pair(Texts{}, Texts{}));
  CHECK(channels(3) == std::pair(Texts{"*"}, Texts{"*"}));
  CHECK_FALSE(redis.users.at(4).channels);  // The file needs no entries for this user.
  CHECK_THAT(redis.remarks.at(0), Catch::StartsWith("b: &x?y was left out"));
}

TEST_CASE("redis users: what differs from Redis is said", "[tools]") {
  const RedisUsers redis = users_from(
      "user a off nopass ~* +@all\nuser b >secret ~* +@all\nuser c on >secret\nuser d on >s %W~log:* +@all\n"
      "user e on >s ~log:* +@write\nuser f on ~x +@read");
  REQUIRE(redis.users.size() == 4);  // a and b are off
  REQUIRE(redis.remarks.size() == 7);
  CHECK(Texts(redis.remarks.begin(), redis.remarks.end() - 2) ==
        Texts{"a: is off, and was left out", "b: is off, and was left out",
              "c: may authenticate, but has permission for no key",
              "d: may read what it may write, unlike in Redis",
              "f: has no password, so nobody can authenticate; `atoll access add` makes one"});
  CHECK(redis.remarks[5].starts_with("d: +@all allows neither managing users nor changing the cluster"));
}

TEST_CASE("redis users: rules on commands are kept", "[tools]") {
  const RedisUsers redis = users_from(
      "user a on >s ~a:* +@read +@connection +select|1 +ping +client|setname -@admin\n"
      "user b on >s ~* +@read +@write +get -@dangerous\nuser c on >s ~c:* +@all -@write -flushall");
  REQUIRE(redis.users.size() == 3);
  CHECK(values_of(redis.users[0], "read") == Texts{"a:*"});
  CHECK(values_of(redis.users[1], "write") == Texts{"*"});
  CHECK(redis.users[2].write.empty());
  CHECK_THAT(redis.remarks.at(0), Catch::StartsWith("a, b: may also run commands without keys"));
  CHECK(redis.users[0].commands == "+@all -@write -@pubsub -@admin");
  CHECK(redis.users[1].commands == "+@all -@pubsub -@dangerous");
  CHECK(redis.users[2].commands == "+@all -@write -flushall");
}

TEST_CASE("redis users: rules without counterpart are refused by line, and passwords not repeated",
          "[tools]") {
  const std::string ok = "user a on >secret ~a:* +@all\n";
  const auto refuses = [&](const std::string& line, const std::string& expected) {
    const std::string message = refusal(ok + line);
    INFO(line << " -> " << message);
    CHECK(message.starts_with("users.acl:2: found " + expected));
  };
  refuses("user b on ~b:* +@all -dell", "\"-dell\", expected + or - and the name of a command");
  refuses("user app:web on", "the name \"app:web\", expected one without a colon");
  for (const std::string rule : {"+select|1", "+evalsha|abc", "+publish|news", "+subscribe|news"})
    refuses("user b on ~* &* +@read " + rule, "\"" + rule + "\", expected a rule without a first argument");
  refuses("user b on ~a:*:b +@all", "\"~a:*:b\"");
  refuses("user b on ~a? +@all", "\"~a?\"");
  refuses("user b on %X~a +@all", "\"%X~a\"");
  refuses("user b on (~a +@all)", "\"(~a\"");
  refuses("user b on hunter2 ~a", "another rule at place 2");
  refuses("user b on #1234 ~a", "another rule at place 2, expected # and 64");
  refuses("user b on nopass ~a", "\"nopass\"");
  refuses("user a on", "a second user \"a\"");
  refuses("requirepass hunter2", "a line that is no user");
  CHECK(refusal("user b on ~b\ruser c on ~c\r").starts_with("users.acl: found lines that end in CR alone"));
  CHECK(refusal("# none\n") == "users.acl: found no user, expected a Redis ACL file");
  CHECK(refusal("\xff\xfeuser").find("UTF-16") != std::string::npos);
}

}  // namespace
}  // namespace atolldb::tools
