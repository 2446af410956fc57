// The C++ library's load for availability.py. It prints the lines that tests/cluster/applications.py
// describes, and ends with its standard input.

#include <poll.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <iostream>
#include <string>
#include <syncstream>
#include <thread>

#include "client/calls.h"
#include "client/client.h"
#include "tests/command_line.h"

using namespace atolldb;
using namespace std::chrono_literals;
using std::chrono::system_clock;

namespace {

constexpr int kKeys = 100;

bool input_has_ended() {
  pollfd input{.fd = 0, .events = POLLIN, .revents = 0};
  return ::poll(&input, 1, 0) > 0;
}

void count(client::Client& cluster, int rate) {
  std::atomic<int64_t> in_flight = 0;
  const auto first = system_clock::now();
  for (int64_t i = 0; !input_has_ended(); ++i) {
    const auto due = first + 1'000'000us * i / rate;
    const int64_t key = i % kKeys;
    const auto report = [&in_flight, key, due](const auto& reply) {
      std::osyncstream(std::cout) << key << ' ' << due.time_since_epoch() / 1ms << ' '
                                  << system_clock::now().time_since_epoch() / 1ms
                                  << (reply.done() ? " ok\n" : " failed\n") << std::flush;
      --in_flight;
    };
    std::this_thread::sleep_until(due);
    ++in_flight;
    cluster.start(client::calls::add("library:" + std::to_string(key), 1), report);
  }
  while (in_flight > 0) std::this_thread::sleep_for(10ms);
}

int fail(const std::string& message) {
  std::cerr << message << '\n';
  return 1;
}

}  // namespace

int main(int argc, char** argv) {
  std::string file;
  int rate = 500;
  CommandLine app("Increments counters at a fixed rate, and prints the outcome of each request");
  app.add("-t,--topology", file, "the cluster's topology file");
  app.add("--rate", rate, "requests a second").within(1, 20'000).shows_default();
  if (const auto status = app.parse(argc, argv)) return *status;
  const auto topology = topology::load(file);
  if (!topology) return fail(topology.error().message);
  client::Options options;
  options.region = topology->regions.front().name;
  const auto cluster = client::Client::open(*topology, options);
  if (!cluster) return fail(cluster.error().message);
  count(**cluster, rate);
}
