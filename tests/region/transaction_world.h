#pragma once
// A simulated cluster with Redis connections, for tests of transactions from the port down to the replicas.

#include <catch2/catch.hpp>
#include <deque>
#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "region/resp/connection/connection.h"
#include "region/resp/transactions/shared_commits.h"
#include "tests/region/world.h"
#include "tests/resp/abilities.h"
#include "tests/resp/encode.h"

namespace atolldb::testing {

using Words = std::vector<Bytes>;
using Commands = std::vector<Words>;
inline constexpr const char* kNullReply = "*-1\r\n";

// Returns one of the two requests in which a node of version 0.6 sends a key's commands as two updates.
inline region::Request part_of_split(const Words& command, bool is_first) {
  region::Request part{.op = region::Op::transaction, .key = Key(command.at(1)), .args = {"", "the name"}};
  part.value = resp::encode(command);
  part.passes_holds = !is_first;
  set_flag(part, is_first ? region::TransactionFlag::goes_on : region::TransactionFlag::continues);
  return part;
}

// A Redis connection to a node of the world.
class RedisClient {
 public:
  RedisClient(World& world, NodeNumber node, size_t number)
      : world_(world), at_(node), name_("cli" + std::to_string(1000 + number)), number_(number) {
    node_.wall_us = [this] { return static_cast<uint64_t>(world_.now().ns / 1000); };
    node_.placement = world.topology().placement;
    resp::set_ability(node_, resp::Ability::transactions, true);
    resp::set_ability(node_, resp::Ability::two_phase_commit, true);
    resp::set_ability(node_, resp::Ability::wide_updates, true);
  }

  void send(const Words& words) { connection_.receive(resp::encode(words), asked_); }
  // Of the replies only that to EXEC is kept.
  void send_transaction(const Commands& commands) {
    send({"MULTI"});
    for (const Words& words : commands) {
      send(words);
      pump();
    }
    reply_.clear();
    send({"EXEC"});
  }
  // The client closes its side of the connection.
  void close() {
    connection_.end_input();
    if (connection_.is_waiting()) connection_.end_abandoned_wait(asked_);
  }
  // Carries requests and answers. True: all commands have their replies.
  bool pump() {
    node_.statistics->set_now(world_.now());
    for (auto at = sent_.begin(); at != sent_.end();) {
      auto response = world_.response(at->first);
      if (response) connection_.answer(at->second.first, at->second.second, std::move(*response), asked_);
      at = response ? sent_.erase(at) : std::next(at);
    }
    while (connection_.has_output()) {
      for (const Bytes& bytes : connection_.take_output()) reply_ += bytes;
      connection_.set_unwritten(0, false, asked_);
    }
    for (auto& one : std::exchange(asked_, {})) {
      on_request(one.request);
      sent_[world_.send(at_, std::move(one.request), name_)] = {one.slot, one.number};
    }
    return connection_.idle();
  }
  void tick() { connection_.tick(world_.now(), asked_); }
  void resume_transaction(region::Response&& cause) {
    connection_.resume_transaction(std::move(cause), asked_);
  }
  const resp::Session& session() const { return connection_.session(); }
  resp::Node& node() { return node_; }
  Bytes take_reply() { return std::exchange(reply_, {}); }

  std::function<void(const region::Request&)> on_request = [](const region::Request&) {};

 private:
  World& world_;
  const NodeNumber at_;
  const Bytes name_;
  const size_t number_;
  resp::Node node_;
  Prng random_{std::hash<Bytes>()(name_)};
  resp::Connection connection_{number_ + 1, {.handle = number_}, node_, random_, {}};
  std::vector<resp::Connection::Asked> asked_;
  std::map<uint64_t, std::pair<uint32_t, uint32_t>> sent_;
  Bytes reply_;
};

struct TransactionWorld : World {
  explicit TransactionWorld(uint32_t regions = 1)
      : TransactionWorld(WorldOptions{.regions = regions, .partitions = 1}) {}
  explicit TransactionWorld(const WorldOptions& options) : World(options) {
    start_all();
    REQUIRE(run_until([this] { return serving(); }));
    run_for(Duration::seconds(2));  // the nodes agree on forms
    coordinator = set(node(0, 0), "first", "v").coordinator;
    other = coordinator == node(0, 0) ? node(0, 1) : node(0, 0);
  }
  RedisClient& connect(NodeNumber to) { return clients.emplace_back(*this, to, clients.size()); }
  RedisClient& connect_sharing() {
    RedisClient& client = connect(other);
    client.node().shared_commits = shared_commits;
    return client;
  }
  Bytes reply(RedisClient& client) {
    REQUIRE(run_until(
        [&] {
          for (RedisClient& one : clients) one.pump();
          shared_commits->tick(now());
          for (auto& [number, cause] : shared_commits->take_woken())
            clients.at(number).resume_transaction(std::move(cause));
          return client.pump();
        },
        Duration::seconds(120)));
    return client.take_reply();
  }
  Bytes ask(RedisClient& client, const Words& words) {
    client.send(words);
    return reply(client);
  }
  Bytes exec(RedisClient& client, const Commands& commands) {
    client.send_transaction(commands);
    return reply(client);
  }

  const std::shared_ptr<resp::SharedCommits> shared_commits = std::make_shared<resp::SharedCommits>();
  std::deque<RedisClient> clients;
  NodeNumber coordinator{}, other{};
};

}  // namespace atolldb::testing
