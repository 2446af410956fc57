// A node that the cluster goes on without asks others, and hears that it has left.

#include "region/io/departure.h"

#include <catch2/catch.hpp>
#include <set>

#include "region/io/ports/client_server.h"
#include "region/request/request_revision.h"
#include "tests/wan/transport_rig.h"

namespace atolldb::region {
namespace {

using topology::Revision;
using wan::monotonic_now;

// Nodes 1 and 2 in one region, 3 in another: 1 asks. The others answer as they are told, or are away.
struct Asking {
  Asking()
      : inquiry(std::make_unique<FileInquiry>(context, cluster.topology, self,
                                              cluster.keys.at(self).secret_key)) {}
  ~Asking() {
    inquiry.reset();
    servers.clear();
  }

  void open(uint16_t number, const Revision& goes_by) {
    auto server = ClientServer::open(*cluster.topology.find(NodeNumber{number}), {}, log);
    REQUIRE(server);
    servers.emplace_back(std::move(*server), goes_by);
  }
  // Until everybody who runs was asked, and has answered.
  std::optional<Revision> answer() {
    const Instant end = monotonic_now() + wan::kHangAfter;
    std::optional<Revision> left;
    while (!left && inquiry->next_deadline(monotonic_now()) != Instant::never() && monotonic_now() < end) {
      for (auto& [server, revision] : servers) {
        std::vector<ClientServer::Accepted> requests;
        server->receive(monotonic_now(), 16, requests);
        for (const auto& accepted : requests) {
          CHECK(accepted.request.op == Op::file);
          CHECK(accepted.request.value.empty());
          Response response;
          if (wants_key && accepted.who == Who{}) {
            response.outcome = Outcome::rejected;
            response.code = Errc::forbidden;
          } else {
            response.value = encode_revision(revision);
          }
          server->reply(accepted.client, std::move(response));
          ++asked;
        }
        server->flush(monotonic_now());
      }
      left = inquiry->take(monotonic_now());
    }
    return left;
  }
  Revision without(NodeNumber node) const {
    Revision revision(cluster.topology);
    revision.number = 7;
    std::erase_if(revision.file.nodes, [node](const topology::Node& one) { return one.number == node; });
    revision.left.emplace_back(node, RegionId{0});
    return revision;
  }

  const NodeNumber self{1};
  wan::Cluster cluster{{2, 1}};
  wan::CapturingLog log;
  ClientKeys client_keys{log, "node=eu-2"};
  zmq::context_t context;
  std::unique_ptr<FileInquiry> inquiry;
  std::vector<std::pair<std::unique_ptr<ClientServer>, Revision>> servers;
  size_t asked = 0;
  bool wants_key = false;  // the others tell nobody who does not sign in
};

TEST_CASE("departure: its region has left too, another region's node tells", "[region_io]") {
  Asking rig;
  rig.open(2, rig.cluster.topology);
  rig.open(3, rig.without(rig.self));
  rig.inquiry->ask_some(monotonic_now());
  const auto left = rig.answer();
  REQUIRE(left);
  CHECK(left->number == 7);
  CHECK(why_it_ends(*left).find("number 7") != std::string::npos);
}

TEST_CASE("departure: others go by a file that has it, or that another one left, nothing", "[region_io]") {
  Asking rig;
  rig.open(2, rig.cluster.topology);
  rig.open(3, rig.without(NodeNumber{9}));
  rig.inquiry->ask_some(monotonic_now());
  CHECK_FALSE(rig.answer());
  CHECK(rig.asked == 2);
}

TEST_CASE("departure: another cluster answers there, nothing", "[region_io]") {
  Asking rig;
  Revision other = rig.without(rig.self);
  other.file.digest = "another";
  rig.open(2, other);
  rig.inquiry->ask(monotonic_now(), NodeNumber{2});
  CHECK_FALSE(rig.answer());
  CHECK(rig.asked == 1);
}

TEST_CASE("departure: a node with users tells nobody without a key, asked again with the node's own",
          "[region_io]") {
  Asking rig;
  rig.wants_key = true;
  topology::Node& other = rig.cluster.topology.nodes[1];
  other.client.host = "127.39.0.1";  // where all ports are free
  // It goes by a file that has this node no more, but remembers its key.
  const Revision revision = rig.without(rig.self);
  rig.client_keys.set_nodes(revision.file, {{rig.self, rig.cluster.topology.nodes[0].public_key}});
  rig.open(2, revision);
  auto keyed = ClientServer::open_keyed(rig.client_keys, other, {}, rig.log, {},
                                        rig.cluster.keys.at(other.number).secret_key);
  REQUIRE(keyed);
  rig.servers.emplace_back(std::move(*keyed), revision);
  rig.inquiry->ask(monotonic_now(), other.number);
  CHECK(rig.answer());
  CHECK(rig.asked == 2);
  rig.servers.clear();  // before the handler that one of them asks
}

TEST_CASE("departure: nobody answers, the wait ends in time", "[region_io]") {
  Asking rig;
  rig.inquiry->ask_some(monotonic_now());
  CHECK_FALSE(rig.inquiry->wait(Duration::millis(20)));
}

}  // namespace
}  // namespace atolldb::region
