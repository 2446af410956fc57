// Tests a node's replies to join tokens, and the effect of invitations on a topology (rule 62).

#include <zmq.h>

#include <array>
#include <catch2/catch.hpp>

#include "region/io/joining/join_handler.h"
#include "topology/joining/invitations.h"

namespace atolldb::region {
namespace {

struct JoinKeys {
  JoinKeys() {
    std::array<char, 41> first{}, second{};
    REQUIRE(zmq_curve_keypair(first.data(), second.data()) == 0);
    open = first.data();
    secret = second.data();
  }
  std::string open, secret;
};

topology::Node joining_machine(int number, const std::string& key = JoinKeys().open) {
  const std::string host = "127.0.0." + std::to_string(number);
  return {.resp = {host, 7000},
          .http = {host, 8000},
          .peer = {host, 9000},
          .client = {host, 10000},
          .ring = {host, 11000},
          .public_key = key};
}

topology::Topology grown_by(const topology::Topology& file, uint16_t number, uint32_t replicas = 0) {
  const topology::Invitation invitation{.name = "eu-" + std::to_string(number),
                                        .region = "eu",
                                        .number = NodeNumber{number},
                                        .replicas = replicas};
  return *with_invited_node(file, invitation, joining_machine(number));
}

struct InvitingNode {
  static constexpr uint64_t kExpiry = 1000;

  InvitingNode() {
    topology::Topology empty{.cluster = "shop"};
    empty.placement.seed.k0 = 1;
    empty.placement.partitions = 4;
    now = *revision_with_invitations(grown_by(empty, 1),
                                     {{.name = "eu-2",
                                       .region = "eu",
                                       .expires_ms = kExpiry,
                                       .token_key = public_key_of_token(token.secret)}},
                                     0);
  }

  Bytes request(const JoinKeys& keys, bool claims = true) const {
    return sign(JoinRequest{keys.open, claims, "challenge"}, token.secret, cluster.open);
  }
  Result<Bytes> answer(const Bytes& message, uint64_t wall_ms = 0) {
    JoinHandler handler{cluster.open, cluster.secret, [] { return SharedSettings{}; },
                        [] {
                          return SharedSecrets{"the secret", {}};
                        }};
    handler.may_invite = [this](BytesView) { return !users_lag; };
    handler.lags_behind = [this](BytesView) { return users_lag; };
    return handler(message, now, wall_ms, [this](topology::Revision next) {
      proposals.push_back(std::move(next));
      return std::string();
    });
  }
  Bytes secret_for(const JoinKeys& keys, uint64_t wall_ms = 0) {
    const auto sealed = answer(request(keys), wall_ms);
    return sealed ? open_join_reply(*decode_join_envelope(*sealed), keys.secret)->secrets.token_secret : "";
  }

  JoinKeys cluster, token, machine, rival;
  topology::Revision now;
  std::vector<topology::Revision> proposals;
  bool users_lag = false;
};

TEST_CASE_METHOD(InvitingNode, "join: only the agreed claimant gets the secrets, until it has joined",
                 "[join]") {
  CHECK(answer(request(machine, false)));
  CHECK(proposals.empty());
  CHECK(secret_for(machine).empty());
  CHECK(secret_for(rival).empty());
  now = proposals.at(0);
  CHECK(secret_for(machine) == "the secret");
  CHECK(secret_for(rival).empty());
  CHECK(secret_for(machine, kExpiry).empty());
  const JoinEnvelope reply = *decode_join_envelope(*answer(request(machine)));
  CHECK(!open_join_reply(reply, token.secret));

  const topology::Topology before = now.file;
  now = *next_revision(now, *with_invited_node(before, now.invitations[0], joining_machine(2, machine.open)),
                       true);
  CHECK(secret_for(machine).empty());
  now = settled_revision(*next_revision(now, before, true));
  CHECK(!answer(request(machine)));
  CHECK(claimed_invitations(now, 0).empty());
}

TEST_CASE_METHOD(InvitingNode, "join: the cluster's secret key neither claims a token nor opens a reply",
                 "[join]") {
  const std::string& invited = now.invitations[0].token_key;
  Bytes message = sign(JoinRequest{rival.open, true, "challenge"}, cluster.secret, cluster.open);
  message.replace(message.find(public_key_of_token(cluster.secret)), invited.size(), invited);
  CHECK(!answer(message));
  CHECK(proposals.empty());

  // A plain crypto_box opens with the secret key of either side.
  JoinEnvelope reply = *decode_join_envelope(*answer(request(machine)));
  std::swap(reply.sender, reply.receiver);
  CHECK(!open_join_reply(reply, cluster.secret));
}

TEST_CASE_METHOD(InvitingNode, "join: a damaged request claims nothing", "[join]") {
  const Bytes valid = request(machine);
  for (size_t at = 0; at < valid.size(); ++at) {
    Bytes damaged = valid;
    damaged[at] ^= 1;
    CHECK(!answer(damaged));
    CHECK(!answer(valid.substr(0, at)));
  }
  CHECK(proposals.empty());
}

TEST_CASE_METHOD(InvitingNode, "join: n grows up to 3, unless the operator has chosen it", "[join]") {
  topology::Topology two = grown_by(now.file, 2);
  CHECK(two.regions[0].w == 2);
  CHECK(grown_by(grown_by(two, 3), 4).regions[0].n == 3);
  CHECK(grown_by(grown_by(two, 3), 4, 5).regions[0].n == 4);
  CHECK(grown_by(grown_by(now.file, 2, 1), 3).regions[0].n == 1);
  two.regions[0].r = 1;
  CHECK(grown_by(two, 3).regions[0].n == 2);
}

TEST_CASE_METHOD(InvitingNode, "join: its region or its inviting node is removed, a token ends", "[join]") {
  const topology::Topology alone = now.file;
  const std::string region = GENERATE("eu", "us");
  now.file =
      *with_invited_node(alone, {.name = "old", .region = region, .number = NodeNumber{5}, .replicas = 1},
                         joining_machine(5, rival.open));
  std::vector<RegionId> dead;
  if (region == "us" && GENERATE(false, true)) dead.push_back(RegionId{1});
  CHECK(next_revision(now, alone, true, dead)->invitations[0].expires_ms == kExpiry);
  now.invitations[0].region = region;
  if (region == "eu") now.invitations[0].inviter = rival.open;
  CHECK(answer(request(machine)));
  now = *next_revision(now, alone, true, dead);
  CHECK_THAT(answer(request(machine)).error().message, Catch::StartsWith("the token has ended"));
}

TEST_CASE_METHOD(InvitingNode, "join: a machine is invited again, its earlier tokens stay ended", "[join]") {
  topology::Invitation guest = now.invitations[0];
  guest.token_key = "guest";
  guest.inviter = machine.open;
  now.invitations.push_back(guest);
  const std::string& own = now.invitations[0].token_key;
  CHECK(revision_with_claim(now, own, rival.open).invitations.back().expires_ms == kExpiry);
  CHECK(revision_with_claim(now, own, machine.open).invitations.back().expires_ms == 0);
}

TEST_CASE_METHOD(InvitingNode, "join: the node's users lag, the machine is told to retry", "[join]") {
  users_lag = true;
  CHECK(answer(request(machine)).error().code == Errc::unavailable);
  CHECK(proposals.empty());
  users_lag = false;
  CHECK(answer(request(machine)));
}

TEST_CASE_METHOD(InvitingNode, "join: an older command drops the inviter, the node notices", "[join]") {
  const topology::Revision older = settled_revision(now);
  now.invitations[0].inviter = rival.open;
  CHECK(drops_inviters(now, older, 0));
  CHECK_FALSE(drops_inviters(now, older, kExpiry));
  CHECK_FALSE(drops_inviters(now, settled_revision(now), 0));
}

}  // namespace
}  // namespace atolldb::region
