// Compares the C++ library with hiredis on the same nodes: the rate, and the client's processor time and
// thread switches for each request. A hiredis thread has its own connection, and pipelines each batch.
//
//   atoll dev up --regions eu && build/tests/bench/library_bench -t .atoll-dev/topology.toml

#include <hiredis/hiredis.h>
#include <sys/resource.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <thread>

#include "client/client.h"
#include "tests/command_line.h"

namespace atolldb {
namespace {

constexpr int kBenchKeys = 10'000;

struct Load {
  const char* name;
  bool writes;
  int threads, batch;
};
struct Cost {
  double rate = 0, cpu_us = 0, switches = 0;
};
// A worker handles one batch of keys, and returns whether all its requests have succeeded.
using Worker = std::function<bool(const std::vector<Bytes>& keys)>;

BytesView bench_value() { return "a value of thirty-two characters"; }

Cost usage_so_far() {
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  const auto us = [](const timeval& time) {
    return static_cast<double>(time.tv_sec * 1'000'000 + time.tv_usec);
  };
  return {0, us(usage.ru_utime) + us(usage.ru_stime), static_cast<double>(usage.ru_nvcsw)};
}

void work(const Worker& worker, const Load& load, int first_key, int batches) {
  std::vector<Bytes> keys(static_cast<size_t>(load.batch));
  for (int next = first_key; batches > 0; --batches) {
    for (Bytes& key : keys) key = "bench:" + std::to_string(next++ % kBenchKeys);
    if (worker(keys)) continue;
    std::fprintf(stderr, "%s: a request has failed\n", load.name);
    std::_Exit(1);
  }
}

Cost measure(const Load& load, int requests, const std::function<Worker(int thread)>& make_worker) {
  const int batches = std::max(1, requests / load.threads / load.batch);
  const Cost before = usage_so_far();
  const auto began = std::chrono::steady_clock::now();
  {
    std::vector<std::jthread> threads;
    threads.reserve(static_cast<size_t>(load.threads));
    for (int i = 0; i < load.threads; ++i)
      threads.emplace_back(work, make_worker(i), load, i * kBenchKeys / load.threads, batches);
  }
  const std::chrono::duration<double> taken = std::chrono::steady_clock::now() - began;
  const Cost after = usage_so_far();
  const double done = static_cast<double>(batches) * load.threads * load.batch;
  return {done / taken.count(), (after.cpu_us - before.cpu_us) / done,
          (after.switches - before.switches) / done};
}

Worker library_worker(client::Client& client, const Load& load) {
  return [&client, load](const std::vector<Bytes>& keys) {
    const auto are_done = [](const auto& replies) {
      return std::ranges::all_of(replies, [](const auto& reply) { return reply.done(); });
    };
    if (load.batch == 1)
      return load.writes ? client.set(keys[0], bench_value()).done() : client.get(keys[0]).done();
    if (!load.writes) return are_done(client.mget(keys));
    client::calls::Fields values;
    for (const Bytes& key : keys) values.emplace_back(key, bench_value());
    return are_done(client.mset(values));
  };
}

Worker hiredis_worker(const topology::Address& address, const Load& load) {
  const std::shared_ptr<redisContext> connection(redisConnect(address.host.c_str(), address.port), redisFree);
  return [connection, load](const std::vector<Bytes>& keys) {
    for (const Bytes& key : keys) {
      const char* words[] = {load.writes ? "SET" : "GET", key.c_str(), bench_value().begin()};
      redisAppendCommandArgv(connection.get(), load.writes ? 3 : 2, words, nullptr);
    }
    return std::ranges::all_of(keys, [&](const Bytes&) {
      void* reply = nullptr;
      if (redisGetReply(connection.get(), &reply) != REDIS_OK) return false;
      const bool is_done = static_cast<redisReply*>(reply)->type != REDIS_REPLY_ERROR;
      freeReplyObject(reply);
      return is_done;
    });
  };
}

int compare(const std::string& topology_file, int requests) {
  const auto topology = topology::load(topology_file);
  auto client = topology ? client::Client::open(*topology, {.region = topology->regions.front().name})
                         : topology.error();
  if (!client) return std::fprintf(stderr, "%s\n", client.error().message.c_str()), 1;
  const std::vector<NodeNumber>& nodes = topology->regions.front().nodes;
  work(library_worker(**client, {"", true, 1, 100}), {"writing the keys", true, 1, 100}, 0, kBenchKeys / 100);
  std::printf("%-28s %24s %24s %24s\n", "library; hiredis", "requests/s", "CPU us/request",
              "switches/request");
  for (const Load& load : {Load{"GET, 1 thread", false, 1, 1}, Load{"GET, 16 threads", false, 16, 1},
                           Load{"GET, batches of 64", false, 1, 64}, Load{"SET, 16 threads", true, 16, 1},
                           Load{"SET, batches of 64", true, 1, 64}}) {
    const Cost own = measure(load, requests, [&](int) { return library_worker(**client, load); });
    const Cost other = measure(load, requests, [&](int thread) {
      return hiredis_worker(topology->find(nodes[static_cast<size_t>(thread) % nodes.size()])->resp, load);
    });
    std::printf("%-28s %11.0f; %11.0f %11.1f; %11.1f %11.2f; %11.2f\n", load.name, own.rate, other.rate,
                own.cpu_us, other.cpu_us, own.switches, other.switches);
  }
  return 0;
}

}  // namespace
}  // namespace atolldb

int main(int argc, char** argv) {
  std::string topology = ".atoll-dev/topology.toml";
  int requests = 100'000;
  atolldb::CommandLine line("Compares the C++ library with hiredis.");
  line.add("-t,--topology", topology, "the topology file of a running cluster");
  line.add("--requests", requests, "the requests of each measurement").positive();
  if (const auto status = line.parse(argc, argv)) return *status;
  return atolldb::compare(topology, requests);
}
