// Many sockets at once, through io_uring and without it: both do the same.

#include "region/io/os/socket_batch.h"

#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <catch2/catch.hpp>
#include <cerrno>
#include <string>
#include <vector>

namespace atolldb::region {
namespace {

struct SocketPair {
  SocketPair() { REQUIRE(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) == 0); }
  ~SocketPair() {
    for (const int fd : ends)
      if (fd >= 0) close(fd);
  }
  SocketPair(const SocketPair&) = delete;
  SocketPair& operator=(const SocketPair&) = delete;
  std::array<int, 2> ends{-1, -1};
};

using Kind = SocketOperation::Kind;

}  // namespace

TEST_CASE("socket batch: hundreds of sockets, each gets what is its own", "[region]") {
  SocketBatch batch(GENERATE(true, false));
  constexpr size_t kPairs = 300;  // more than go into one call
  std::vector<SocketPair> pairs(kPairs);
  std::vector<std::string> sent(kPairs), got(kPairs, std::string(64, '?'));
  for (int round = 0; round < 3; ++round) {
    std::vector<SocketOperation> operations;
    for (size_t i = 0; i < kPairs; ++i) {
      sent[i] = std::to_string(round) + " for " + std::to_string(i);
      operations.push_back({Kind::send, pairs[i].ends[0], sent[i].data(), sent[i].size()});
    }
    batch.run(operations);
    for (size_t i = 0; i < kPairs; ++i) REQUIRE(operations[i].result == static_cast<ssize_t>(sent[i].size()));
    operations.clear();
    for (size_t i = 0; i < kPairs; ++i)
      operations.push_back({Kind::receive, pairs[i].ends[1], got[i].data(), got[i].size()});
    batch.run(operations);
    for (size_t i = 0; i < kPairs; ++i) {
      REQUIRE(operations[i].result == static_cast<ssize_t>(sent[i].size()));
      REQUIRE(got[i].substr(0, sent[i].size()) == sent[i]);
    }
  }
}

TEST_CASE("socket batch: nothing there, no room, nobody left, each is said and nobody waits", "[region]") {
  SocketBatch batch(GENERATE(true, false));
  std::vector<SocketPair> pairs(3);
  close(std::exchange(pairs[2].ends[1], -1));
  std::string large(16u << 20, 'x');
  char first[8], second[8];
  std::vector<SocketOperation> operations{
      {Kind::receive, pairs[0].ends[0], first, sizeof first},
      {Kind::send, pairs[1].ends[0], large.data(), large.size()},
      {Kind::receive, pairs[2].ends[0], second, sizeof second},
      {Kind::send, pairs[2].ends[0], large.data(), 1},
  };
  batch.run(operations);
  CHECK(operations[0].result == -EAGAIN);
  CHECK(operations[1].result > 0);
  CHECK(operations[1].result < static_cast<ssize_t>(large.size()));
  CHECK(operations[2].result == 0);
  CHECK(operations[3].result == -EPIPE);  // and no signal
  operations = {operations[1], operations[0]};
  batch.run(operations);
  CHECK(operations[0].result == -EAGAIN);
  batch.run({});
}

}  // namespace atolldb::region
