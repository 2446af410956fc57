#include "topology/resolver.h"

#include <netinet/in.h>
#include <poll.h>

#include <atomic>
#include <catch2/catch.hpp>
#include <chrono>
#include <future>

namespace atolldb::topology {
namespace {

std::vector<FoundAddress> wait_for(Resolver& resolver, size_t count) {
  std::vector<FoundAddress> found;
  while (found.size() < count) {
    pollfd news{resolver.fd(), POLLIN, 0};
    REQUIRE(poll(&news, 1, 60'000) == 1);
    for (FoundAddress& one : resolver.take()) found.push_back(std::move(one));
  }
  return found;
}

}  // namespace

TEST_CASE("resolver: names are found or not, each is told once", "[topology]") {
  Resolver resolver;
  CHECK_FALSE(resolver.find(1, {"localhost", 7001}));
  const auto known = wait_for(resolver, 1);
  CHECK(known[0].of == 1);
  REQUIRE(known[0].address);
  CHECK(endpoint_of(*known[0].address) == "tcp://127.0.0.1:7001");
  resolver.find(2, {"nobody.invalid", 7002});  // RFC 2606: never anybody's
  const auto unknown = wait_for(resolver, 1);
  CHECK(unknown[0].of == 2);
  REQUIRE_FALSE(unknown[0].address);
  CHECK(unknown[0].address.error().message.find("host \"nobody.invalid\" cannot be resolved") == 0);
  pollfd news{resolver.fd(), POLLIN, 0};
  CHECK(poll(&news, 1, 0) == 0);
}

TEST_CASE("resolver: a number is its own address, IPv4 and IPv6", "[topology]") {
  Resolver resolver;
  const auto address = [&](const std::string& host) {
    const auto found = resolver.find(1, {host, 7001});
    return found ? endpoint_of(*found) : "a name";
  };
  CHECK(address("10.1.2.3") == "tcp://10.1.2.3:7001");
  CHECK(address("::1") == "tcp://[::1]:7001");
  CHECK(address("[2001:db8::7]") == "tcp://[2001:db8::7]:7001");
}

TEST_CASE("resolver: no name server answers for one name, others are found and nobody waits at the end",
          "[topology]") {
  std::promise<void> answer;
  const std::shared_future<void> answered = answer.get_future().share();
  {
    Resolver resolver([answered](const Address& named) {
      if (named.host == "slow") answered.wait();
      return find_address({"127.0.0.1", named.port});
    });
    resolver.find(1, {"slow", 7001});
    resolver.find(2, {"quick", 7002});
    CHECK(wait_for(resolver, 1)[0].of == 2);
  }
  answer.set_value();
}

TEST_CASE("resolver: a name stops resolving, its last working address is used", "[topology]") {
  std::string answer = "127.0.0.2";
  WorkingAddresses working;
  Resolver resolver(
      [&answer](const Address& named) -> Result<sockaddr_storage> {
        if (answer.empty()) return {Errc::io, "no answer"};
        return find_address({answer, named.port});
      },
      &working);
  const auto look_up = [&] {
    resolver.find(1, {"eu-1.test", 7001});
    return wait_for(resolver, 1)[0];
  };
  CHECK(look_up().fault.empty());
  answer.clear();
  CHECK_FALSE(look_up().address);  // The first address has never worked.

  working.note("eu-1.test", "127.0.0.3");
  const FoundAddress found = look_up();
  REQUIRE(found.address);
  CHECK(endpoint_of(*found.address) == "tcp://127.0.0.3:7001");
  CHECK_FALSE(found.fault.empty());
}

TEST_CASE("resolver: the name server is slow, the next request gets its late answer unless that has expired",
          "[topology]") {
  struct Lookups {
    std::atomic<int> count = 0;
    std::promise<void> may_answer, has_answered;
  };
  const auto lookups = std::make_shared<Lookups>();
  const std::future<void> has_answered = lookups->has_answered.get_future();
  const bool expires = GENERATE(false, true);
  WorkingAddresses working(WorkingAddresses::Numbers{{"eu-1.test", "127.0.0.2"}});
  // Only the first lookup ever succeeds.
  Resolver resolver(
      [lookups](const Address& named) -> Result<sockaddr_storage> {
        if (++lookups->count > 1) return {Errc::io, "no answer"};
        lookups->may_answer.get_future().wait();
        lookups->has_answered.set_value_at_thread_exit();
        return find_address({"127.0.0.3", named.port});
      },
      &working, std::chrono::hours(expires ? 0 : 1));
  const auto look_up = [&] {
    resolver.find(1, {"eu-1.test", 7001});
    return endpoint_of(*wait_for(resolver, 1)[0].address);
  };
  CHECK(look_up() == "tcp://127.0.0.2:7001");
  lookups->may_answer.set_value();
  has_answered.wait();
  const std::string expected = expires ? "127.0.0.2" : "127.0.0.3";
  CHECK(look_up() == "tcp://" + expected + ":7001");
  resolver.note_working(1);
  CHECK(working.find("eu-1.test") == expected);
}

}  // namespace atolldb::topology
