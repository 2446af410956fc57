#include "region/core/versions.h"

#include <catch2/catch.hpp>

#include "region/core/routing/ways.h"
#include "tests/region/coordinator_rig.h"

using namespace atolldb;
using atolldb::testing::CoordinatorRig;
using region::kForms;
using region::kFormsOfOldestPeer;

namespace {
struct Newcomer : CoordinatorRig {
  Newcomer() { node.own.joining = false; }
  // A process of the peer says which forms it reads.
  void says(NodeNumber from, uint32_t forms, uint32_t process = 1) {
    region::Configuration theirs = node.configurations.own();
    theirs.forms = forms;
    versions.on_configuration(from, process, theirs);
  }
  void pass(Duration time) {
    node.now.monotonic = node.now.monotonic + time;
    versions.tell();
  }
  region::Versions versions{node,      node.configurations, node.compatibility,
                            node.work, node.journal,        node.peers};
};
}  // namespace

TEST_CASE("versions: new forms are agreed on once every node reads them, and that is logged once",
          "[region]") {
  Newcomer at;
  const storage::LogPosition before = at.store.log_end();
  at.says(at.second, kForms);
  CHECK(at.node.compatibility.awaited == std::vector{at.third});
  CHECK(at.node.compatibility.agreed == 0);
  CHECK(at.store.log_end() == before);
  at.says(at.third, kFormsOfOldestPeer);
  CHECK(at.node.compatibility.awaited.empty());
  CHECK(at.node.compatibility.agreed == kFormsOfOldestPeer);
  at.says(at.third, kForms);
  CHECK(at.node.compatibility.agreed == kForms);
  const storage::LogPosition logged = at.store.log_end();
  CHECK(logged > before);
  at.says(at.third, kForms);
  at.pass(Duration::seconds(60));
  CHECK(at.store.log_end() == logged);
}

TEST_CASE("versions: peers hear of an agreement at once, and of nothing new only now and then", "[region]") {
  Newcomer at;
  at.pass(Duration::seconds(10));
  CHECK(at.sent<region::Configuration>().size() == 2);
  at.pass(Duration::seconds(10));
  CHECK(at.sent<region::Configuration>().empty());
  at.says(at.second, kForms);
  at.says(at.third, kForms);
  at.pass(Duration::millis(20));
  const auto told = at.sent<region::Configuration>();
  REQUIRE(told.size() == 2);
  CHECK(told[0].second.common == kForms);
}

TEST_CASE("versions: a peer knows no TTLs, it is ignored, and told to exit only after the agreement",
          "[region]") {
  Newcomer at;
  region::FrameHeader older;
  older.start = older.random = 2;
  CHECK(at.versions.refuse_if_too_old(at.second, older));
  CHECK(at.sent<region::Refuse>().empty());
  at.says(at.second, kForms);
  at.says(at.third, kForms);
  at.pass(Duration::millis(20));
  CHECK(at.versions.refuse_if_too_old(at.second, older));
  CHECK(at.sent<region::Refuse>().size() == 1);
}

TEST_CASE("versions: the host refuses older versions after the agreement, and is asked until it has done so",
          "[region]") {
  Newcomer at;
  int asked = 0;
  at.node.host.refuse_older = [&](uint32_t) { return ++asked < 3 ? Status(Errc::io, "not now") : ok(); };
  at.pass(Duration::millis(20));
  CHECK(asked == 0);
  at.says(at.second, kForms);
  at.says(at.third, kForms);
  for (int i = 0; i < 5; ++i) at.pass(Duration::millis(20));
  CHECK(asked == 3);
  CHECK(at.node.compatibility.required == kForms);
}

TEST_CASE("versions: nodes are upgraded in steps of any size, the cluster agrees on each step (G14)",
          "[region]") {
  for (uint32_t from = kFormsOfOldestPeer; from < kForms; ++from)
    for (uint32_t to = from + 1; to <= kForms; ++to) {
      INFO("from " << from << " to " << to);
      Newcomer at;
      std::vector<uint32_t> formats;
      at.node.host.refuse_older = [&](uint32_t form) { return formats.push_back(form), ok(); };
      at.says(at.second, from);
      at.says(at.third, from);
      at.says(at.second, kForms);
      at.pass(Duration::millis(20));
      CHECK(at.node.compatibility.logged == from);
      at.says(at.third, to);
      at.pass(Duration::millis(20));
      CHECK(at.node.compatibility.logged == to);
      REQUIRE_FALSE(formats.empty());
      CHECK(formats.back() == to);
    }
}

TEST_CASE("versions: the cluster has agreed on a newer form, this program exits and says why", "[region]") {
  Newcomer at;
  region::Configuration theirs = at.node.configurations.own();
  theirs.version = "9.0.0";
  theirs.forms = kForms + 1;
  at.versions.on_configuration(at.second, 1, theirs);
  CHECK_FALSE(at.node.work.fatal.has_value());
  theirs.common = kForms + 1;
  at.versions.on_configuration(at.second, 1, theirs);
  CHECK_THAT(at.node.work.fatal.value_or(""), Catch::Contains("install version 9.0.0"));
}

TEST_CASE("versions: during an upgrade, open drafts need every node of the region to be heard and new",
          "[region]") {
  Newcomer at;
  at.node.compatibility.agreed = region::format_of(region::Feature::transactions);
  for (const NodeNumber number : {at.second, at.third}) {
    region::Peer& peer = *at.node.peers.find(number);
    peer.local = true;
    peer.heard = at.node.now.monotonic;
    peer.forms = kForms;
  }
  CHECK(at.node.keeps_drafts_open());
  SECTION("a node runs version 0.4") { at.node.peers.find(at.third)->forms = at.node.compatibility.agreed; }
  SECTION("a node has not been heard") { at.node.peers.find(at.third)->heard = region::Peer().heard; }
  CHECK_FALSE(at.node.keeps_drafts_open());
}

TEST_CASE("versions: before any agreement, transactions are taken unless a node is known to be old",
          "[region]") {
  Newcomer at;
  region::Peer& peer = *at.node.peers.find(at.second);
  peer.heard = at.node.now.monotonic;
  peer.forms = kForms;
  at.node.peers.find(at.third)->heard = region::Peer().heard;
  CHECK(at.node.takes_transactions());
  SECTION("a node of version 0.3 has been heard") {
    peer.forms = region::format_of(region::Feature::syncs_by_difference);
  }
  SECTION("the cluster has run version 0.3") {
    at.node.compatibility.agreed = region::format_of(region::Feature::syncs_by_difference);
  }
  CHECK_FALSE(at.node.takes_transactions());
}
