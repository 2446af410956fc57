// The backup setting of one node with bad input, wrong clocks and a full disk.
// tests/sim/backup_setting_runs.cc tests whole clusters.

#include <catch2/catch.hpp>

#include "region/services/backups/backup_replica.h"
#include "tests/access/fake_peers.h"

namespace atolldb::backups {
namespace {

TEST_CASE("backup setting: a variable could name a program or a file, the setting is refused", "[access]") {
  const auto check = [](const std::string& name, const std::string& value) {
    return decode_setting(request_for(Setting{.location = "s3://a", .variables = {{name, value}}}).value);
  };
  CHECK(check("AWS_SECRET_ACCESS_KEY", "secret"));
  CHECK(check("ATOLL_S3_ANY", "value"));
  for (const char* name : {"LD_PRELOAD", "AWS_CONFIG_FILE", "ATOLL_KEY", "ATOLL_S3_A=B"})
    CHECK_FALSE(check(name, "x"));
  CHECK_FALSE(check("AWS_SECRET_ACCESS_KEY", "hidden\n").error().message.contains("hidden"));
  CHECK_FALSE(decode_setting(request_for(Setting{.location = "/etc"}).value));
}

TEST_CASE("backup setting: a full disk, a backup cannot start but can stop", "[access]") {
  services::FakePeers peers;
  Status disk = ok();
  Replica replica(peers, NodeNumber{1}, {.keep = [&disk](const State& /*state*/) { return disk; }});
  REQUIRE(replica.set({.location = "s3://a"}, 100));
  disk = Error{Errc::full, "no space"};
  CHECK_FALSE(replica.set({.location = "s3://b"}, 200));
  CHECK(replica.state().setting.location == "s3://a");
  CHECK(replica.set({}, 50));
  CHECK_FALSE(replica.state().setting.is_on());
  CHECK(replica.stored_version() == 100);
  disk = ok();
  replica.handle_tick({});
  CHECK(replica.stored_version() == 101);
}

TEST_CASE("backup setting: a change without a key, the stored key and other reports stay", "[access]") {
  services::FakePeers peers;
  Replica replica(peers, NodeNumber{1}, {});
  replica.report({.location = "/own"}, 50);
  REQUIRE(replica.set({.location = "s3://a", .variables = {{"AWS_ACCESS_KEY_ID", "key"}}}, 100));
  REQUIRE(replica.set({.location = "s3://b"}, 200));
  CHECK(replica.state().setting.variables.size() == 1);
  REQUIRE(
      replica.set({.location = "s3://b", .variables = {{"AWS_ENDPOINT_URL_S3", "http://127.0.0.2"}}}, 300));
  CHECK(replica.state().setting.variables.size() == 1);
  CHECK(replica.state().find("/own") != nullptr);
}

TEST_CASE("backup setting: many reports with a wrong clock, the latest ages are kept", "[access]") {
  services::FakePeers peers;
  Replica replica(peers, NodeNumber{1}, {});
  for (size_t i = 0; i <= State::kReportsMax; ++i)
    replica.report({.location = std::to_string(i), .time_ms = 900'000, .restorable_ms = 899'000}, 5'000);
  CHECK(replica.state().reports.size() == State::kReportsMax);
  CHECK(replica.state().find("0") == nullptr);
  replica.report({.location = "1", .error = "denied"}, 6'000);
  CHECK(replica.state().find("1")->restorable_ms == 4'000);
  CHECK(replica.state().find("1")->error == "denied");
}

TEST_CASE("backup setting: a backup is no snapshot, only a later backup ends that report", "[access]") {
  services::FakePeers peers;
  Replica replica(peers, NodeNumber{1}, {});
  replica.report({.location = "/own", .time_ms = 9, .restorable_ms = 9, .torn_because = "no room"}, 100);
  replica.report({.location = "/own", .error = "denied"}, 200);
  CHECK(decode_state(encode_state(replica.state()))->find("/own")->torn_because == "no room");
  replica.report({.location = "/own", .time_ms = 9, .restorable_ms = 9}, 300);
  CHECK(replica.state().find("/own")->torn_because.empty());
}

}  // namespace
}  // namespace atolldb::backups
