// The C++ library's load for region_failover.py, which describes the operations and the printed lines. The
// program ends with its standard input.

#include <poll.h>

#include <chrono>
#include <cstdint>
#include <iostream>
#include <string>
#include <thread>

#include "client/client.h"
#include "tests/command_line.h"

using namespace atolldb;
using namespace std::chrono_literals;

namespace {

constexpr int kKeys = 100;

bool input_has_ended() {
  pollfd input{.fd = 0, .events = POLLIN, .revents = 0};
  return ::poll(&input, 1, 0) > 0;
}

int64_t now_ms() { return std::chrono::system_clock::now().time_since_epoch() / 1ms; }

std::string operate(client::Client& cluster, const topology::Topology& topology, const std::string& key) {
  const auto written = cluster.set("library:" + key, "x");
  if (!written.done()) return "failed " + written.message;
  const auto read = cluster.get("version:" + key);
  if (!read.done()) return "failed " + read.message;
  return "ok " + read.value.value.value_or("0") + " " +
         topology.region(topology.find(read.node)->region).name;
}

int fail(const std::string& message) {
  std::cerr << message << '\n';
  return 1;
}

}  // namespace

int main(int argc, char** argv) {
  std::string file;
  CommandLine app("Writes and reads keys in turn with failover, and prints the outcome of each operation");
  app.add("-t,--topology", file, "the cluster's topology file");
  if (const auto status = app.parse(argc, argv)) return *status;
  const auto topology = topology::load(file);
  if (!topology) return fail(topology.error().message);
  const auto cluster =
      client::Client::open(*topology, {.region = topology->regions.front().name, .any_region = true});
  if (!cluster) return fail(cluster.error().message);
  for (int64_t i = 0; !input_has_ended(); ++i) {
    const int64_t began = now_ms();
    const std::string outcome = operate(**cluster, *topology, std::to_string(i % kKeys));
    std::cout << began << ' ' << now_ms() << ' ' << outcome << '\n' << std::flush;
    std::this_thread::sleep_for(20ms);
  }
}
