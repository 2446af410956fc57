// The port for Redis clients where all its places are taken.

#include "region/io/ports/resp_server.h"

#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <catch2/catch.hpp>
#include <deque>
#include <functional>
#include <optional>
#include <string>

#include "region/io/os/clock.h"
#include "tests/wan/free_port.h"
#include "tests/wan/transport_rig.h"

namespace atolldb::region {
namespace {

// Two places, and an engine that answers nothing. Its turns end when `turn_max` requests are taken.
struct Rig {
  explicit Rig(RespLimits limits = {}, size_t places = 2) {
    resp::Node node;
    node.name = "eu-1";
    limits.connections_max = places;
    auto opened = RespServer::open({{"127.0.0.1", port}}, std::move(node), 1, limits, log);
    REQUIRE(opened);
    server = std::move(*opened);
  }

  bool eventually(const std::function<bool()>& holds) {
    const Instant end = system_now().monotonic + wan::kHangAfter;
    while (system_now().monotonic < end) {
      pollfd news{server->fd(), POLLIN, 0};
      poll(&news, 1, 1);  // conditions may depend on what the clients see, too
      server->receive(now());
      server->tick(now());
      ClientServer::Accepted request;
      for (size_t taken = 0; taken < turn_max && server->take_request(request); ++taken)
        requests.push_back(std::move(request));
      server->flush(now());
      if (holds()) return true;
    }
    return false;
  }

  // Limits the user `default`, as whom all clients act.
  std::shared_ptr<Allowance> limit_bytes(uint64_t rate) {
    User user;
    user.name = kDefaultUser;
    user.secrets = {kNoSecret};
    user.allowance = std::make_shared<Allowance>(user.name);
    user.limits[Limit::bytes] = rate;
    user.allowance->set_limits(user.limits);
    server->set_access(std::make_shared<Access>(std::vector{user}, true, "", numbers));
    return user.allowance;
  }

  Instant now() const { return frozen.value_or(system_now().monotonic) + later; }

  std::optional<Instant> frozen;
  Duration later{};  // as the server sees it
  const uint16_t port = wan::free_port();
  wan::CapturingLog log;
  SecretNumbers numbers;
  std::unique_ptr<RespServer> server;
  std::vector<ClientServer::Accepted> requests;
  size_t turn_max = SIZE_MAX;
};

struct Client {
  explicit Client(const Rig& rig) : fd(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    sockaddr_in to{};
    to.sin_family = AF_INET;
    to.sin_port = htons(rig.port);
    to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    REQUIRE(connect(fd, reinterpret_cast<const sockaddr*>(&to), sizeof to) == 0);
  }
  ~Client() { close(fd); }
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;

  void send(const std::string& what) {
    REQUIRE(::send(fd, what.data(), what.size(), MSG_NOSIGNAL) == static_cast<ssize_t>(what.size()));
  }
  void end() { shutdown(fd, SHUT_WR); }
  // As much of it as the system takes now; true: that was all.
  bool send_some(std::string& what) {
    const ssize_t size = ::send(fd, what.data(), what.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
    if (size > 0) what.erase(0, static_cast<size_t>(size));
    return what.empty();
  }
  // All that came so far; "(end)" behind it where nothing more will.
  const std::string& got() {
    char bytes[4096];
    const ssize_t size = recv(fd, bytes, sizeof bytes, MSG_DONTWAIT);
    if (size > 0) text.append(bytes, static_cast<size_t>(size));
    if (size == 0 && !std::exchange(ended, true)) text += "(end)";
    return text;
  }

  const int fd;
  std::string text;
  bool ended = false;
};

}  // namespace

TEST_CASE("Redis port: a request is deferred, its connection submits nothing until it resumes", "[region]") {
  Rig rig;
  Client client(rig);
  rig.turn_max = 1;
  client.send("SET a 1\r\nSET a 2\r\n");
  REQUIRE(rig.eventually([&] { return rig.requests.size() == 1; }));
  CHECK(rig.server->suspend(rig.requests[0].client) == Deferral::refusable);
  REQUIRE(rig.eventually([&] { return !rig.server->has_requests(); }));
  CHECK(rig.requests.size() == 1);
  CHECK(rig.server->is_finishing());
  rig.server->resume(rig.requests[0].client);
  CHECK(rig.eventually([&] { return rig.requests.size() == 2; }));
}

TEST_CASE("Redis port: many clients wait for their turn, they get BUSY if that lasts, but not for a stall",
          "[region]") {
  constexpr size_t kClients = 2 * OverloadWatch::kClientsMin;
  Rig rig({}, 2 * kClients);
  rig.frozen = rig.now();
  rig.turn_max = 0;
  std::deque<Client> clients;
  const auto arrive = [&] {
    clients.emplace_back(rig).send("SET a 1\r\n");
    REQUIRE(rig.eventually([&] { return rig.server->figures().commands == clients.size(); }));
  };
  while (clients.size() < kClients) arrive();
  const auto refused_after = [&](Duration time) {  // One client is served first, and a new client arrives.
    rig.later = rig.later + time;
    ClientServer::Accepted served;
    REQUIRE(rig.server->take_request(served));
    arrive();
    rig.server->flush(rig.now());
    return rig.server->refuse_excess().size();
  };
  CHECK(refused_after(Duration::seconds(10)) == 0);
  for (int i = 0; i < 19; ++i) CHECK(refused_after(Duration::millis(100)) == 0);
  CHECK(refused_after(Duration::millis(100)) == kClients - 21);
  CHECK(rig.eventually(
      [&] { return clients[kClients - 1].got().starts_with("-BUSY this node is overloaded"); }));
}

TEST_CASE("Redis port: a request of a long pipeline is deferred, it may not be refused", "[region]") {
  Rig rig;
  Client client(rig);
  std::string commands;
  for (int i = 0; i < 500; ++i) commands += "SET a 1\r\n";
  client.send(commands);
  REQUIRE(rig.eventually([&] { return rig.server->figures().input_bytes == commands.size(); }));
  CHECK(rig.server->suspend(rig.requests.at(0).client) == Deferral::wait);
}

TEST_CASE("RESP port: full, whoever sends no more gives their place to somebody who comes", "[region]") {
  Rig rig;
  Client first(rig), second(rig);
  first.send("GET a\r\n");
  second.send("GET b\r\n");
  REQUIRE(rig.eventually([&] { return rig.requests.size() == 2; }));

  Client refused(rig);
  CHECK(rig.eventually([&] { return refused.got() == "-ERR max number of clients reached\r\n(end)"; }));

  second.end();
  std::optional<Client> third;  // may come before the server has read that the second one sends no more
  CHECK(rig.eventually([&] {
    if (!third || third->ended) third.emplace(rig).send("PING\r\n");
    return third->got() == "+PONG\r\n";
  }));
  CHECK(second.got() == "(end)");
  CHECK(first.got().empty());
  CHECK(rig.server->figures().clients == 2);
}

TEST_CASE(
    "RESP port: where a turn ends early, others have theirs before the same connection again (hazard 60)",
    "[region]") {
  Rig rig;
  rig.turn_max = 0;
  Client first(rig), second(rig);
  first.send("GET a1\r\nGET a2\r\nGET a3\r\n");
  REQUIRE(rig.eventually([&] { return rig.server->figures().commands == 3; }));
  second.send("GET b1\r\n");
  REQUIRE(rig.eventually([&] { return rig.server->figures().commands == 4; }));
  rig.turn_max = 1;
  REQUIRE(rig.eventually([&] { return rig.requests.size() == 4; }));
  std::string keys;
  for (const auto& taken : rig.requests) keys += taken.request.key.bytes() + " ";
  CHECK(keys == "a1 b1 a2 a3 ");
  CHECK_FALSE(rig.server->has_requests());
}

TEST_CASE("RESP port: a large reply waits behind others that are not asked for yet, all come", "[region]") {
  Rig rig;
  rig.turn_max = 0;
  Client client(rig);
  const std::string text(2u << 20, 'x');
  client.send("GET a\r\nGET b\r\n*2\r\n$4\r\nECHO\r\n$" + std::to_string(text.size()) + "\r\n" + text +
              "\r\n");
  REQUIRE(rig.eventually([&] { return rig.server->figures().commands == 3; }));
  for (const std::string key : {"a", "b"}) {  // answered within the turn, as the loop does it
    ClientServer::Accepted request;
    REQUIRE(rig.server->take_request(request));
    CHECK(request.request.key == key);
    CHECK_FALSE(rig.server->take_request(request));
    rig.server->reply(request.client, Response{});
    rig.server->flush(system_now().monotonic);
  }
  CHECK_FALSE(rig.server->has_requests());
}

TEST_CASE("RESP port: a client that always has more to ask is served in the order in which it asked",
          "[region]") {
  Rig rig;
  Client client(rig);
  size_t answered = 0;
  std::string text;
  for (int i = 0; i < 2000; ++i) text += "GET " + std::to_string(i) + "\r\n";
  client.send(text);
  REQUIRE(rig.eventually([&] {
    // One less than there are: some are always in work.
    for (; answered + 1 < rig.requests.size() || (answered < rig.requests.size() && answered > 1990);
         ++answered) {
      if (rig.requests[answered].request.key != std::to_string(answered)) return true;
      rig.server->reply(rig.requests[answered].client, Response{});
    }
    return answered == 2000;
  }));
  CHECK(answered == 2000);
}

TEST_CASE("RESP port: what is no command ends the connection, the answers before it arrive all the same",
          "[region]") {
  Rig rig;
  Client client(rig);
  client.send("PING\r\n*1\r\nnonsense");
  std::string more(8u << 20, 'x');  // closed with this unread, the connection would be reset
  REQUIRE(rig.eventually([&] { return client.send_some(more); }));
  client.end();
  CHECK(rig.eventually(
      [&] { return client.got() == "+PONG\r\n-ERR Protocol error: expected '$', got 'n'\r\n(end)"; }));
  CHECK(rig.eventually([&] { return rig.server->figures().clients == 0; }));
}

TEST_CASE("RESP port: neither side goes on, the client has its answers and is told why, and so is the log",
          "[region]") {
  RespLimits limits;
  limits.connection.output_bytes_max = 1000;
  limits.connection.input_bytes_unread_max = 1u << 20;
  Rig rig(limits);
  Client client(rig);
  const std::string text(60'000, 'x'), echo = "*2\r\n$4\r\nECHO\r\n$60000\r\n" + text + "\r\n";
  std::string commands;
  for (int i = 0; i < 500; ++i) commands += echo;
  size_t left = commands.size();
  int turns = 0;  // in which the server took nothing
  REQUIRE(rig.eventually([&] {
    turns = client.send_some(commands) || commands.size() < left ? 0 : turns + 1;
    left = commands.size();
    return turns == 20;
  }));
  rig.later = Duration::seconds(31);
  REQUIRE(rig.eventually([&] { return client.send_some(commands); }));  // and has not read anything yet
  REQUIRE(rig.eventually([&] { return client.got().ends_with("(end)"); }));
  const size_t reply = text.size() + 10, last = client.text.rfind('-');
  REQUIRE(last != std::string::npos);
  CHECK(last % reply == 0);  // whole answers, and then
  CHECK(client.text.substr(last).starts_with("-ERR the client did not read its answers"));
  CHECK(rig.log.count(LogLevel::warn, "the client did not read its answers") == 1);
}

TEST_CASE("RESP port: a client is gone before its replies, all commands that it has sent are carried out",
          "[region]") {
  constexpr size_t kCommands = 300;
  const bool is_transaction = GENERATE(false, true);
  Rig rig;
  std::string commands = is_transaction ? "MULTI\r\n" : "PING\r\n";
  for (size_t i = 0; i < kCommands; ++i) commands += "SET key:" + std::to_string(i) + " value\r\n";
  Client(rig).send(commands + (is_transaction ? "EXEC\r\n" : "") + "SET half");
  size_t answered = 0;
  CHECK(rig.eventually([&] {
    for (; answered < rig.requests.size(); ++answered) rig.server->reply(rig.requests[answered].client, {});
    return answered == kCommands && rig.server->figures().clients == 0 && !rig.server->is_finishing();
  }));
}

TEST_CASE("RESP port: a slowed client gives up, its commands are dropped and cost nothing", "[region]") {
  const bool resets = GENERATE(false, true);
  RespLimits limits;
  limits.connection.input_bytes_max = GENERATE(10u, 1'000u);  // The lower bound pauses the socket.
  Rig rig(limits);
  const auto allowance = rig.limit_bytes(1);
  allowance->charge(rig.now(), 0, 10'000);
  std::optional<Client> client(rig);
  client->send("*2\r\n$4\r\nECHO\r\n$500\r\n" + std::string(500, 'x') + "\r\n");
  REQUIRE(rig.eventually([&] { return allowance->figures().limited[Limit::bytes] == 1; }));
  const Instant paid = rig.now() + Duration::seconds(10'300);
  CHECK(allowance->is_in_debt(paid));
  if (resets) {
    const linger at_once{1, 0};
    setsockopt(client->fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
    client.reset();
  } else {
    client->end();
  }
  REQUIRE(rig.eventually([&] {
    rig.later = rig.later + Duration::millis(1);
    return allowance->figures().connections == 0;
  }));
  CHECK(rig.server->figures().commands == 0);
  CHECK_FALSE(allowance->is_in_debt(paid));
  if (resets) return;
  CHECK(rig.eventually([&] { return client->got().starts_with("-ERR the client closed the connection"); }));
}

TEST_CASE("RESP port: a user is over its limit, its large command stays within the input bound", "[region]") {
  RespLimits limits;
  limits.input_bytes_all_max = 256u << 10;
  Rig rig(limits);
  const auto allowance = rig.limit_bytes(1);
  allowance->charge(rig.now(), 0, 10'000);
  Client client(rig);
  std::string command = "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$2000000\r\n" + std::string(2'000'000, 'x') + "\r\n";
  int turns = 0;
  REQUIRE(rig.eventually([&] {
    client.send_some(command);
    rig.later = rig.later + Duration::millis(10);
    return ++turns == 200;
  }));
  CHECK(allowance->figures().bytes == 10'000);  // The command has not been read to its end.
  allowance->set_limits({});
  CHECK(rig.eventually([&] { return client.send_some(command) && rig.server->figures().commands == 1; }));
}

TEST_CASE("RESP port: the node stops during a transaction, it is finished and no other one begins",
          "[region]") {
  Rig rig;
  Client client(rig);
  client.send("MULTI\r\nDEL a\r\nDEL b\r\nEXEC\r\nMULTI\r\nDEL c\r\nEXEC\r\n");
  REQUIRE(rig.eventually([&] { return rig.requests.size() == 1; }));
  rig.server->begin_drain();
  for (size_t answered = 0; answered < 2; ++answered) {
    REQUIRE(rig.eventually([&] { return rig.requests.size() > answered; }));
    CHECK(rig.server->is_finishing());
    rig.server->reply(rig.requests[answered].client, {});
  }
  CHECK(rig.eventually([&] { return client.got().ends_with("+QUEUED\r\n*2\r\n:0\r\n:0\r\n(end)"); }));
  CHECK_FALSE(rig.server->is_finishing());
  CHECK(rig.requests.size() == 2);
}

TEST_CASE("RESP port: the node stops during a pipeline, the rest of the pipeline runs", "[region]") {
  Rig rig;
  Client client(rig);
  rig.frozen = rig.now();
  client.send("DEL a\r\n");
  REQUIRE(rig.eventually([&] { return rig.requests.size() == 1; }));
  rig.server->drain_after_pipelines(rig.now());
  rig.server->reply(rig.requests[0].client, {});
  rig.server->flush(rig.now());
  REQUIRE(client.got().empty());
  const bool never_ends = GENERATE(false, true);
  client.send(never_ends ? "DEL b\r\nDEL" : "DEL b\r\n");
  REQUIRE(rig.eventually([&] { return rig.requests.size() == 2; }));
  rig.server->reply(rig.requests[1].client, {});
  CHECK(rig.server->is_finishing());
  rig.later = Duration::millis(never_ends ? 8'000 : 50);
  CHECK(rig.eventually([&] { return client.got() == ":0\r\n:0\r\n(end)"; }));
  CHECK_FALSE(rig.server->is_finishing());
}

TEST_CASE("RESP port: the node stops during a slow pipeline, every command gets a reply", "[region]") {
  Rig rig;
  Client client(rig);
  rig.frozen = rig.now();
  const bool is_overdue = GENERATE(false, true);
  client.send("PING\r\nSET a " + Bytes(6'000, 'x') + (is_overdue ? "\r\nPI" : "\r\n"));
  REQUIRE(rig.eventually([&] { return rig.requests.size() == 1; }));
  rig.server->drain_after_pipelines(rig.now());
  rig.server->reply(rig.requests[0].client, {.number = 1});
  rig.later = Duration::millis(is_overdue ? 5'000 : 300);
  rig.server->tick(rig.now());
  const uint64_t received = rig.server->figures().input_bytes;
  client.send(is_overdue ? "NG\r\n" : "PING\r\n");
  REQUIRE(rig.eventually([&] { return rig.server->figures().input_bytes > received; }));
  rig.later = Duration::seconds(6);
  const Bytes last = is_overdue ? "-UNAVAILABLE not carried out, because this node is stopping" : "+PONG";
  CHECK(rig.eventually([&] { return client.got() == "+PONG\r\n+OK\r\n" + last + "\r\n(end)"; }));
}

TEST_CASE("RESP port: whoever sends no more, is answered while there are places", "[region]") {
  Rig rig;
  Client client(rig);
  client.send("GET a\r\nPING\r\n");
  client.end();
  REQUIRE(rig.eventually([&] { return rig.requests.size() == 1; }));
  rig.server->reply(rig.requests[0].client, Response{});
  CHECK(rig.eventually([&] { return client.got() == "$-1\r\n+PONG\r\n(end)"; }));
  CHECK(rig.server->figures().clients == 0);
}

}  // namespace atolldb::region
