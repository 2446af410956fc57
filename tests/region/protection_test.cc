// Which nodes refuse clients, judging by what they tell each other of their protections.

#include "region/core/cluster/protection.h"

#include <catch2/catch.hpp>

namespace atolldb::region {
namespace {

// Three nodes. Those that run hear each other's declarations.
class ProtectedCluster {
 public:
  explicit ProtectedCluster(Protections has) {
    for (const uint16_t node : {1, 2, 3}) start(node, has);
  }

  // The node keeps its disk.
  void start(uint16_t node, Protections has, bool has_users_file = false, bool allows_unprotected = false) {
    running_[node] = {};
    running_[node].begin({has, has_users_file || (has & kNeedsUsers) != 0, allows_unprotected, disks_[node]});
    talk();
  }
  void stop(uint16_t node) { running_.erase(node); }
  void wipe(uint16_t node) { disks_.erase(node); }
  void change_users_file(uint16_t node, Protections of_file) {
    running_.at(node).set_users_file(of_file);
    talk();
  }
  std::vector<int> refusing() const {
    std::vector<int> nodes;
    for (const auto& [node, protection] : running_)
      if (protection.refuses_clients()) nodes.push_back(node);
    return nodes;
  }

 private:
  void talk() {
    for (int round = 0; round < 4; ++round)
      for (auto& [node, protection] : running_) {
        std::vector<NodeNumber> peers{NodeNumber{1}, NodeNumber{2}, NodeNumber{3}};
        std::erase(peers, NodeNumber{node});
        protection.judge(peers);
        disks_[node] = protection.declared().memory;
        for (auto& [other, listener] : running_)
          if (other != node) listener.hear(NodeNumber{node}, protection.declared());
      }
  }

  std::map<uint16_t, Protection> running_;
  std::map<uint16_t, ProtectionMemory> disks_;
};

using Refusing = std::vector<int>;

TEST_CASE("protection: introduced node by node, nobody refuses; a node that lacks it later does",
          "[region]") {
  const Protections added = GENERATE(kNeedsUsers, kHasCertificate);
  ProtectedCluster cluster(0);
  cluster.start(1, added);
  cluster.start(3, 0);
  CHECK(cluster.refusing().empty());
  cluster.start(2, added);
  CHECK(cluster.refusing().empty());
  cluster.start(3, 0);
  CHECK(cluster.refusing() == Refusing{3});
  cluster.start(3, added);
  CHECK(cluster.refusing().empty());
}

TEST_CASE("protection: two nodes return with empty disks, they do not vouch for each other", "[region]") {
  ProtectedCluster cluster(kNeedsUsers);
  for (const uint16_t node : {1, 2, 3}) cluster.stop(node);
  for (const uint16_t node : {2, 3}) {
    cluster.wipe(node);
    cluster.start(node, 0);
  }
  cluster.start(1, kNeedsUsers);
  CHECK(cluster.refusing() == Refusing{2, 3});
}

TEST_CASE("protection: a node that hears nobody, its disk remembers", "[region]") {
  ProtectedCluster cluster(kNeedsUsers);
  for (const uint16_t node : {1, 2, 3}) cluster.stop(node);
  cluster.start(1, 0);
  CHECK(cluster.refusing() == Refusing{1});
}

TEST_CASE("protection: taken from all nodes, they serve, and it can be introduced again", "[region]") {
  ProtectedCluster cluster(kNeedsUsers);
  for (const uint16_t node : {1, 2, 3}) cluster.stop(node);
  cluster.start(1, 0, GENERATE(false, true));
  CHECK(cluster.refusing() == Refusing{1});
  cluster.start(2, 0);
  CHECK(cluster.refusing() == Refusing{1, 2});
  cluster.start(3, 0);
  CHECK(cluster.refusing().empty());
  cluster.start(1, kNeedsUsers);
  CHECK(cluster.refusing().empty());
}

TEST_CASE("protection: a waiver counts for its own node, until no node has the protection", "[region]") {
  ProtectedCluster cluster(kNeedsUsers);
  cluster.start(1, 0, false, true);
  cluster.start(2, 0);
  CHECK(cluster.refusing() == Refusing{2});
  cluster.start(1, 0);
  CHECK(cluster.refusing() == Refusing{2});
  cluster.start(3, 0, false, true);
  CHECK(cluster.refusing().empty());
}

TEST_CASE("protection: a weaker users file counts if the operator installs it, not if it is outdated",
          "[region]") {
  ProtectedCluster cluster(kNeedsUsers | kNeedsTls);
  cluster.start(3, kNeedsUsers);
  CHECK(cluster.refusing() == Refusing{3});
  cluster.change_users_file(1, kNeedsUsers);
  CHECK(cluster.refusing() == Refusing{3});
  cluster.change_users_file(2, kNeedsUsers);
  CHECK(cluster.refusing().empty());
  for (const uint16_t node : {1, 2, 3}) cluster.stop(node);
  for (const uint16_t node : {1, 2, 3}) cluster.start(node, 0, true);
  CHECK(cluster.refusing().empty());
}

TEST_CASE("protection: peers of an older version count as protected if they refuse strangers", "[region]") {
  const bool are_guarded = GENERATE(false, true);
  const std::vector peers{NodeNumber{2}, NodeNumber{3}};
  Protection protection;
  protection.begin({});
  for (const NodeNumber peer : peers) {
    protection.hear(peer, {});
    if (are_guarded) protection.note_refuses_strangers(peer);
  }
  protection.judge(peers);
  CHECK(protection.refuses_clients() == are_guarded);
  CHECK(protection.is_unproven() == are_guarded);
}

}  // namespace
}  // namespace atolldb::region
