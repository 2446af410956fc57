// The parts of the imports from Redis that need no server. tests/cluster/import_test.py has the rest.

#include <catch2/catch.hpp>

#include "tools/atoll/import/follow/large_keys.h"
#include "tools/atoll/import/source/address.h"
#include "tools/atoll/import/source/backlog.h"

namespace atolldb::tools::migration {

TEST_CASE("import: URLs of every form, are parsed", "[tools]") {
  const auto parsed = [](const std::string& url, const std::optional<std::string>& password = {}) {
    const auto address = parse_address(url, password);
    if (!address) return address.error().message;
    return address->user + " " + address->password.value_or("-") + " " + address->text() +
           (address->database ? " db" + std::to_string(*address->database) : "") +
           (address->uses_tls ? " tls" : "");
  };
  CHECK(parsed("redis://localhost") == " - localhost:6379");
  CHECK(parsed("valkeys://ada:p%40%zz@/:x@127.0.0.1:1/15") == "ada p@%zz@/:x 127.0.0.1:1 db15 tls");
  CHECK(parsed("redis://secret%21@[::1]/") == " secret! [::1]:6379");
  CHECK(parsed("redis://ada@[::1]:2", "secret") == "ada secret [::1]:2");
  CHECK(parsed("unix://:secret@/run/redis.sock") == " secret /run/redis.sock");
  for (const char* wrong : {"http://:secret@h", "redis://:secret@", "redis://:secret@h:0",
                            "redis://:secret@h/16", "redis://h?password=secret", "redis://ada:secret"}) {
    CHECK(parsed(wrong).starts_with("found a URL with"));
    CHECK(parsed(wrong).find("secret") == std::string::npos);
  }
  CHECK_FALSE(is_url("dumps/redis://x"));
}

TEST_CASE("import: the backlog overflows, it fails instead of forgetting a key", "[tools]") {
  Backlog backlog(1000);
  backlog.reset(1);
  for (int i = 0; i < 100; ++i) backlog.add("the same key");
  CHECK(backlog.take()->names.size() == 1);
  CHECK(backlog.lag().keys == 1);
  for (int i = 0; i < 100; ++i) backlog.add(std::to_string(i));
  CHECK(backlog.take().error().code == Errc::busy);
  CHECK(backlog.lag().is_broken);
}

TEST_CASE("import: a large key keeps changing, it is postponed until it rests or its pause is over",
          "[tools]") {
  const auto at = [](int64_t ms) { return Instant() + Duration::millis(ms); };
  LargeKeys large;
  const auto due = [&](std::vector<Bytes> changed, int64_t ms) {
    large.sort_out(changed, at(ms - 100), at(ms), false);
    return changed;
  };
  large.note_copy("large", Duration::seconds(2), at(0));
  CHECK(due({"large", "small"}, 500) == std::vector<Bytes>{"small"});
  CHECK(due({"large"}, 1000).empty());
  CHECK(large.postponed() == 1);
  CHECK(large.complete_until() == at(400));
  const bool rests = GENERATE(false, true);
  CHECK((rests ? due({}, 2000) : due({"large"}, 8000)) == std::vector<Bytes>{"large"});
  CHECK(large.complete_until() == Instant::never());
}

}  // namespace atolldb::tools::migration
