// The daemon around an engine without a protocol: what arrives reaches the engine, what the engine says
// leaves, and the process starts and stops as docs/operations/install.md says.

#include <arpa/inet.h>
#include <netinet/in.h>
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <catch2/catch.hpp>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <functional>
#include <nlohmann/json.hpp>
#include <sstream>
#include <thread>

#include "region/io/os/build_info.h"
#include "region/request/request_revision.h"
#include "tests/region_io/daemon_rig.h"
#include "tests/region_io/test_client.h"
#include "topology/resolver.h"

namespace atolldb::testing {
namespace {

using region::Op;
using region::request;
using region::TestClient;
using wan::monotonic_now;

bool eventually(TestClient& client, const std::function<bool()>& condition) {
  const Instant end = monotonic_now() + wan::kHangAfter;
  while (true) {
    client.wait();
    client.take();
    if (condition()) return true;
    if (monotonic_now() > end) return false;
  }
}

std::string read_file(const std::string& path) {
  std::ostringstream text;
  text << std::ifstream(path, std::ios::binary).rdbuf();
  return text.str();
}

// Asks once and gives the answer's value.
Bytes ask(TestClient& client, Op op, Bytes key = {}, Bytes value = {}) {
  const size_t before = client.responses.size();
  client.send({request(before + 1, op, std::move(key), std::move(value))});
  REQUIRE(eventually(client, [&] { return client.responses.size() > before; }));
  return client.responses.back().value;
}

int connect_to_resp_port(const DaemonRig& rig) {
  sockaddr_in to{};
  to.sin_family = AF_INET;
  to.sin_port = htons(rig.node(1).resp.port);
  to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  REQUIRE(connect(fd, reinterpret_cast<const sockaddr*>(&to), sizeof to) == 0);
  return fd;
}

// Waits for the next bytes from the port. Returns "" if the port sends nothing.
std::string receive_from(int fd) {
  const timeval patience{wan::kHangAfter.as_millis() / 1000, 0};
  setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
  char text[64];
  const ssize_t size = recv(fd, text, sizeof text, 0);
  return {text, static_cast<size_t>(std::max<ssize_t>(size, 0))};
}

// Sends a command, and returns the first bytes of the reply.
std::string ask_resp_port(int fd, const std::string& command) {
  REQUIRE(send(fd, command.data(), command.size(), MSG_NOSIGNAL) == static_cast<ssize_t>(command.size()));
  return receive_from(fd);
}

// Asks what the node has heard until it contains `text`.
bool hears(TestClient& client, const std::string& text) {
  const Instant end = monotonic_now() + wan::kHangAfter;
  Bytes heard;
  do {
    heard = ask(client, Op::inspect);
    if (heard.find(text) != std::string::npos) return true;
  } while (monotonic_now() < end);
  UNSCOPED_INFO("it has heard:\n" << heard);
  return false;
}

TEST_CASE("daemon shell: request, answered at once; one with a deadline, when it is due", "[region]") {
  const DaemonRig rig({1});
  auto process = rig.start(1);
  REQUIRE(process->wait_for_line("ready"));
  TestClient client(rig.node(1).client);
  CHECK(ask(client, Op::ping).empty());
  const Instant begin = monotonic_now();
  CHECK(ask(client, Op::get, "k") == "later");
  CHECK(monotonic_now() - begin >= Duration::millis(50));
}

TEST_CASE("daemon shell: frames and link changes reach the engines of both nodes, cuts hold and heal",
          "[region]") {
  const DaemonRig rig({1, 1});
  auto first = rig.start(1), second = rig.start(2);
  REQUIRE(first->wait_for_line("ready"));
  REQUIRE(second->wait_for_line("ready"));
  TestClient a(rig.node(1).client), b(rig.node(2).client);
  REQUIRE(hears(a, "2 up"));
  REQUIRE(hears(b, "1 up"));
  ask(a, Op::set, "2", "hello");
  CHECK(hears(b, "1:hello"));
  ask(a, Op::cut);
  CHECK(hears(a, "2 down"));
  ask(a, Op::set, "2", "into the cut");
  ask(a, Op::heal);
  ask(a, Op::set, "2", "healed");
  CHECK(hears(b, "1:healed"));
  CHECK(ask(b, Op::inspect).find("into the cut") == Bytes::npos);
  // What b sends into the cut is tests/wan/transport_test.cc's: only there it can be seen to be gone before
  // the link heals, and not to come when it has.
  second->send_signal(SIGKILL);
  CHECK(hears(a, "2 up\n2 down\n2 up\n2 down\n"));
}

TEST_CASE("daemon shell: address of IPv6, every port listens there", "[region]") {
  DaemonRig rig({1});
  topology::Node& node = rig.cluster.topology.nodes[0];
  const std::array addresses{&node.resp, &node.http, &node.peer, &node.client, &node.ring};
  for (topology::Address* address : addresses) address->host = "::1";
  rig.write_topology();
  auto process = rig.start(1);
  REQUIRE(process->wait_for_line("ready"));
  for (const topology::Address* address : addresses) {
    const auto to = topology::find_address(*address);
    REQUIRE(to);
    const int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
    CHECK(connect(fd, reinterpret_cast<const sockaddr*>(&*to), sizeof *to) == 0);
    close(fd);
  }
}

TEST_CASE(
    "daemon shell: few file descriptors, clients are refused before they take the last ones (hazard 70)",
    "[region]") {
  const DaemonRig rig({1});
  ChildProcess process({"/bin/sh", "-c", "ulimit -n 300 && exec \"$0\" \"$@\"", std::getenv("ATOLLD"),
                        "--topology", rig.topology_file(), "--node", "a-1", "--data", rig.data(1)});
  REQUIRE(process.wait_for_line("ready"));
  CHECK_THAT(process.output(), Catch::Contains("few file descriptors") &&
                                   Catch::Contains("descriptors=300") && Catch::Contains("LimitNOFILE"));
  std::vector<int> idle(300);
  for (int& fd : idle) fd = connect_to_resp_port(rig);
  CHECK(receive_from(idle.back()) == "-ERR max number of clients reached\r\n");
  TestClient client(rig.node(1).client);
  CHECK(ask(client, Op::ping).empty());
  for (const int fd : idle) close(fd);
}

TEST_CASE("daemon shell: a request arrives during a long event, it is not dated earlier (hazard 108)",
          "[region]") {
  const DaemonRig rig({1});
  auto process = rig.start(1);
  REQUIRE(process->wait_for_line("ready"));
  const int fd = connect_to_resp_port(rig);
  REQUIRE(ask_resp_port(fd, "PING\r\n") == "+PONG\r\n");
  TestClient client(rig.node(1).client);
  ask(client, Op::ping);
  client.send({request(2, Op::sadd, "k")});
  REQUIRE(process->wait_for_line("stalls"));
  const Instant sent = monotonic_now();
  const std::string reply = ask_resp_port(fd, "GETDEL k\r\n");
  CHECK(std::stoll(reply.substr(reply.find('\n') + 1)) >= sent.ns);
  close(fd);
}

TEST_CASE("daemon shell: SIGTERM, answers what waits, exit 0", "[region]") {
  const DaemonRig rig({1});
  auto process = rig.start(1);
  REQUIRE(process->wait_for_line("ready"));
  TestClient client(rig.node(1).client);
  ask(client, Op::ping);
  client.send({request(77, Op::get, "k")});
  client.send({request(78, Op::ping)});  // answered: the one before it has been taken
  const auto is_answered = [&](uint64_t correlation) {
    return std::ranges::count(client.responses, correlation, &region::Response::correlation) == 1;
  };
  REQUIRE(eventually(client, [&] { return is_answered(78); }));
  process->send_signal(SIGTERM);
  CHECK(process->wait() == 0);
  CHECK_THAT(process->output(), Catch::Contains("stopping") && Catch::Contains("signal=SIGTERM"));
  CHECK_THAT(process->output(), Catch::Contains("stopped") && Catch::Contains("drained=yes"));
  CHECK(eventually(client, [&] { return is_answered(77); }));
}

TEST_CASE("daemon shell: work that never ends, SIGTERM ends in five seconds, a second one at once",
          "[region]") {
  const DaemonRig rig({1});
  for (const bool insist : {false, true}) {
    auto process = rig.start(1);
    REQUIRE(process->wait_for_line("ready"));
    TestClient client(rig.node(1).client);
    client.send({request(1, Op::del, "k"), request(2, Op::ping)});
    REQUIRE(eventually(client, [&] { return client.responses.size() == 1; }));
    const Instant begin = monotonic_now();
    process->send_signal(SIGINT);
    REQUIRE(process->wait_for_line("stopping"));
    if (insist) process->send_signal(SIGTERM);
    CHECK(process->wait() == 0);
    CHECK_THAT(process->output(), Catch::Contains("drained=no"));
    if (insist)
      CHECK_THAT(process->output(), Catch::Contains("stopping at once"));
    else
      CHECK(monotonic_now() - begin >= Duration::seconds(5));
  }
}

TEST_CASE("daemon shell: engine cannot go on, exit 5 with its reason (hazard 27)", "[region]") {
  const DaemonRig rig({1});
  auto process = rig.start(1);
  REQUIRE(process->wait_for_line("ready"));
  TestClient client(rig.node(1).client);
  client.send({request(1, Op::status)});
  CHECK(process->wait() == 5);
  CHECK_THAT(process->output(), Catch::Contains("cannot go on") && Catch::Contains("told to give up"));
}

TEST_CASE("daemon shell: a new topology file arrives and nothing else, timers still fire (hazard 110)",
          "[region]") {
  const DaemonRig rig({1});
  auto process = rig.start(1);
  REQUIRE(process->wait_for_line("ready"));
  topology::Revision next(*topology::load(rig.topology_file()));
  next.number = 7;
  TestClient client(rig.node(1).client);
  client.send({request(1, Op::get, "k"), request(2, Op::file, {}, region::encode_revision(next))});
  REQUIRE(eventually(client, [&] { return client.responses.size() == 2; }));
  CHECK(client.responses.back().value == "later");
}

// Topology file number 7, with which node 1 has left.
Bytes file_without_first(const DaemonRig& rig) {
  topology::Revision left(*topology::load(rig.topology_file()));
  left.number = 7;
  std::erase_if(left.file.nodes, [](const topology::Node& node) { return node.number == NodeNumber{1}; });
  std::erase(left.file.regions[0].nodes, NodeNumber{1});
  left.left.emplace_back(NodeNumber{1}, RegionId{0});
  return region::encode_revision(left);
}

TEST_CASE(
    "daemon shell: node has left the cluster, answers what waits, turns clients away and ends with 6; again "
    "at "
    "once when it is started again",
    "[region]") {
  const DaemonRig rig({2});
  auto process = rig.start(1);
  REQUIRE(process->wait_for_line("ready"));
  TestClient client(rig.node(1).client);
  client.send({request(1, Op::get, "k"), request(2, Op::file, {}, file_without_first(rig))});
  REQUIRE(eventually(client, [&] { return client.responses.size() == 2; }));
  CHECK(ask(client, Op::ping) == "draining");  // it still says so to everybody who asks
  CHECK(process->wait() == 6);
  CHECK(eventually(client, [&] { return client.responses.back().correlation == 0; }));
  CHECK(client.responses.back().code == Errc::version);
  CHECK_THAT(process->output(), Catch::Contains("has left the cluster") && Catch::Contains("number 7"));
  auto again = rig.start(1);
  CHECK(again->wait() == 6);
  CHECK_THAT(again->output(), Catch::Contains("has left the cluster") && !Catch::Contains("ready"));
}

TEST_CASE("daemon shell: refused by a node of its region, asks it why and ends", "[region]") {
  const DaemonRig rig({2});
  auto first = rig.start(1);
  REQUIRE(first->wait_for_line("ready"));  // nobody could tell it anything
  auto second = rig.start(2);
  REQUIRE(second->wait_for_line("ready"));
  TestClient client(rig.node(2).client);
  REQUIRE(hears(client, "1 up"));
  ask(client, Op::file, {}, file_without_first(rig));
  CHECK(first->wait() == 6);
  CHECK_THAT(first->output(), Catch::Contains("has left the cluster"));
}

TEST_CASE("daemon shell: --log-json, every line is an object with its fields", "[region]") {
  const DaemonRig rig({1});
  auto process = rig.start(1, {"--log-json"});
  REQUIRE(process->wait_for_line("ready"));
  process->send_signal(SIGTERM);
  REQUIRE(process->wait() == 0);
  std::istringstream lines(process->output());
  std::vector<nlohmann::json> parsed;
  for (std::string line; std::getline(lines, line);) parsed.push_back(nlohmann::json::parse(line));
  const size_t profile_lines =
      std::erase_if(parsed, [](const nlohmann::json& line) { return line["event"] == "slow build"; });
  CHECK(profile_lines == (atolldb::region::profile_warning().empty() ? 0U : 1U));
  REQUIRE(parsed.size() == 7);
  CHECK(parsed[0]["event"] == "starting");
  CHECK(parsed[0]["node"] == "a-1");
  CHECK(parsed[0]["level"] == "info");
  CHECK(parsed[1]["event"].get<std::string>().starts_with("no token secret"));
  CHECK(parsed[2]["event"].get<std::string>().starts_with("everybody who reaches this node"));
  CHECK(parsed[3]["event"] == "audit");
  CHECK(parsed[4]["event"] == "ready");
  CHECK(parsed[4]["client"] == rig.node(1).client.endpoint());
  CHECK(parsed[6]["event"] == "stopped");
}

// More than a pipe and the log's own queue hold.
constexpr const char* kManyLines = "40000";

TEST_CASE("daemon shell: nobody reads the log, requests are served; what was lost is counted", "[region]") {
  const DaemonRig rig({1});
  auto process = rig.start(1);
  REQUIRE(process->wait_for_line("ready"));
  TestClient client(rig.node(1).client);
  ask(client, Op::append, "", kManyLines);
  CHECK(ask(client, Op::ping).empty());
  REQUIRE(process->wait_for_line("left=2\n"));  // A stopping node waits only briefly for its log.
  process->send_signal(SIGTERM);
  REQUIRE(process->wait_for_line("log lines lost count="));
  CHECK(process->wait() == 0);
  CHECK_THAT(process->output(), Catch::EndsWith("stopped region=a node=a-1 drained=yes\n"));
}

TEST_CASE("daemon shell: nobody reads the log, it ends all the same", "[region]") {
  const DaemonRig rig({1});
  auto process = rig.start(1);
  REQUIRE(process->wait_for_line("ready"));
  TestClient client(rig.node(1).client);
  ask(client, Op::append, "", kManyLines);
  SECTION("stopped") { process->send_signal(SIGTERM); }
  SECTION("broken") { client.send({request(2, Op::digest)}); }
  CHECK(process->ends_unread());
}

TEST_CASE("daemon shell: --log-file, SIGHUP opens it anew and the node goes on", "[region]") {
  const DaemonRig rig({1});
  const std::string log = rig.file("log"), old = rig.file("log.1");
  auto process = rig.start(1, {"--log-file", log});
  TestClient client(rig.node(1).client);
  const auto is_ready = [&] { return read_file(log).find("info ready") != std::string::npos; };
  REQUIRE(eventually(client, is_ready));  // it answers some questions before
  std::filesystem::rename(log, old);
  process->send_signal(SIGHUP);
  REQUIRE(eventually(client, [&] { return std::filesystem::exists(log); }));
  CHECK(ask(client, Op::ping).empty());
  process->send_signal(SIGTERM);
  CHECK(process->wait() == 0);
  CHECK_THAT(read_file(old), Catch::Contains("info ready") && !Catch::Contains("stopp"));
  CHECK_THAT(read_file(log), Catch::Contains("info log opened anew") && Catch::Contains("info stopped"));
}

TEST_CASE("daemon shell: a terminal closes or a script means another daemon, the node goes on", "[region]") {
  const DaemonRig rig({1});
  auto process = rig.start(1);
  REQUIRE(process->wait_for_line("ready"));
  TestClient client(rig.node(1).client);
  for (const auto& [number, name] :
       {std::pair(SIGHUP, "SIGHUP"), {SIGUSR1, "SIGUSR1"}, {SIGUSR2, "SIGUSR2"}}) {
    process->send_signal(number);
    CHECK(process->wait_for_line(std::string("signal ignored node=a-1 signal=") + name));
    CHECK(ask(client, Op::ping).empty());
  }
  process->send_signal(SIGTERM);
  CHECK(process->wait() == 0);
}

int connect_to(const char* host, uint16_t port) {
  sockaddr_in to{};
  to.sin_family = AF_INET;
  to.sin_port = htons(port);
  inet_pton(AF_INET, host, &to.sin_addr);
  const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  const int error = connect(fd, reinterpret_cast<const sockaddr*>(&to), sizeof to) == 0 ? 0 : errno;
  close(fd);
  return error;
}

TEST_CASE("daemon shell: [listen] of --config, each port at its own addresses and nowhere else", "[region]") {
  const DaemonRig rig({1});
  write_file(rig.file("atolld.toml"),
             "[listen]\nresp = [\"127.0.0.2\", \"127.0.0.3\"]\nhttp = \"127.0.0.2\"\n"
             "client = [\"127.0.0.1\", \"127.0.0.2\"]\npeer = \"127.0.0.3\"\nring = \"127.0.0.3\"\n");
  auto process = rig.start(1, {"--config", rig.file("atolld.toml")});
  REQUIRE(process->wait_for_line("ready"));
  const topology::Node& node = rig.node(1);
  const auto where = [](uint16_t port) {
    std::string hosts;
    for (const char* host : {"127.0.0.1", "127.0.0.2", "127.0.0.3"})
      if (connect_to(host, port) == 0) hosts += host[8];
    return hosts;
  };
  CHECK(where(node.resp.port) == "23");
  CHECK(where(node.http.port) == "2");
  CHECK(where(node.client.port) == "12");
  CHECK(where(node.peer.port) == "3");
  CHECK(where(node.ring.port) == "3");
}

TEST_CASE("daemon shell: started without descriptors 0 to 2, its log goes into no other file", "[region]") {
  const DaemonRig rig({1});
  ChildProcess process({"/bin/sh", "-c", "exec \"$0\" \"$@\" <&- >&- 2>&-", std::getenv("ATOLLD"),
                        "--topology", rig.topology_file(), "--node", "a-1", "--data", rig.data(1)});
  TestClient client(rig.node(1).client);
  CHECK(ask(client, Op::ping).empty());
  process.send_signal(SIGTERM);
  CHECK(process.wait() == 0);
  for (const auto& entry : std::filesystem::recursive_directory_iterator(rig.data(1)))
    if (entry.is_regular_file()) {
      INFO(entry.path());
      CHECK(read_file(entry.path()).find(" info ") == std::string::npos);
    }
}

TEST_CASE("daemon shell: idle, it does not spin", "[region]") {
  const DaemonRig rig({1});
  auto process = rig.start(1);
  REQUIRE(process->wait_for_line("ready"));
  TestClient client(rig.node(1).client);
  ask(client, Op::ping);
  const auto before = process->cpu();
  const Instant begin = monotonic_now();
  while (monotonic_now() - begin < Duration::millis(500)) client.wait();
  CHECK(process->cpu() - before < Duration::millis(250));
}

}  // namespace
}  // namespace atolldb::testing
