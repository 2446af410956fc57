// What the engines of one or more regions do for a request, without processes, sockets and disks: real
// engines in one thread of the simulator, whose own work is not counted. The reference is a store that keeps
// the last value: each replica's ordered map takes the same keys and values. Threads, system calls and LMDB
// come on top (docs/reference/performance.md).
//
//   request_bench [--mix set|get|mget|incr|hset] [--requests N] [--in-flight N] [--nodes 3] [--regions 1]
//   request_bench --allocations FILE    fails where a request makes more allocations than the file says
//
// tests/bench/instructions.py limits the instructions, cache misses, syncs and frames of these runs.

#include <cinttypes>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <fstream>
#include <map>
#include <new>
#include <sstream>
#include <string>
#include <vector>

#include "crdt/base/prng.h"
#include "crdt/encoding/wire.h"
#include "tests/command_line.h"
#include "tests/sim/world.h"

#if __has_include(<valgrind/callgrind.h>)
#include <valgrind/callgrind.h>
#else
#define CALLGRIND_START_INSTRUMENTATION
#define CALLGRIND_STOP_INSTRUMENTATION
#endif

using namespace atolldb;

void* operator new(size_t size) {
  ++sim::allocations_made;
  if (void* memory = std::malloc(size)) return memory;
  throw std::bad_alloc();
}
void operator delete(void* memory) noexcept { std::free(memory); }
void operator delete(void* memory, size_t) noexcept { std::free(memory); }

namespace {

constexpr size_t kValueBytes = 100, kKeysOfMget = 100;

struct Options {
  std::string mix = "set";
  uint64_t requests = 100'000, in_flight = 800, keys = 100'000, counted = 0;
  uint32_t nodes = 3, regions = 1, partitions = 64;
  bool full = false, dated = false, feed = false, unguarded_sets = false;
  std::string allocations;
};

int64_t cpu_ns() {
  timespec time{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return time.tv_sec * 1'000'000'000 + time.tv_nsec;
}

Bytes key_of(uint64_t number) {
  char text[32];
  const int size = std::snprintf(text, sizeof text, "key:%012llu", static_cast<unsigned long long>(number));
  return {text, static_cast<size_t>(size)};
}

sim::WorldOptions region_of(const Options& options) {
  sim::WorldOptions out;
  out.regions = options.regions;
  out.network.distance_us.assign(options.regions, std::vector<int64_t>(options.regions, 1'000));
  out.nodes = out.n = options.nodes;
  out.r = out.w = options.nodes / 2 + 1;
  out.partitions = options.partitions;
  out.by_slots = true;
  out.disk.memtable_bytes = 64u << 20;
  out.keep_facts = false;
  out.measure = true;
  if (options.feed) out.feed_bytes_max = topology::kFeedBytesDefault;
  out.guards_plain_sets = !options.unguarded_sets;
  return out;
}

// A closed loop of clients at one node.
class Load {
 public:
  Load(const Options& options, sim::World& world) : options_(options), world_(world) {}

  void run() {
    for (uint64_t i = 0; i < options_.in_flight; ++i) next();
    ensure(world_.run_until([this] { return answered_ == options_.requests; }, Duration::seconds(600),
                            Duration::millis(1)),
           "every request is answered");
    ensure(failed_ == 0, "every request is done");
  }

 private:
  // The count begins and ends under full load, so that it includes the work that follows the replies.
  void mark_counted() {
    if (options_.counted == 0) return;
    if (sent_ + options_.counted == options_.requests) {
      syncs_before_ = syncs();
      frames_before_ = world_.network().counts().frames;
      CALLGRIND_START_INSTRUMENTATION;
    }
    if (sent_ == options_.requests) {
      CALLGRIND_STOP_INSTRUMENTATION;
      std::printf("counted: %" PRIu64 " syncs, %" PRIu64 " frames\n", syncs() - syncs_before_,
                  world_.network().counts().frames - frames_before_);
    }
  }

  uint64_t syncs() const {
    uint64_t sum = 0;
    for (uint32_t i = 0; i < world_.machines(); ++i) sum += world_.disk(i).activity().syncs;
    return sum;
  }

  void next() {
    if (sent_ == options_.requests) return;
    ++sent_;
    mark_counted();
    region::Request request;
    request.by_user = true;
    request.key = key_of(prng_.below(options_.keys));
    request.op = options_.mix == "get"    ? region::Op::get
                 : options_.mix == "mget" ? region::Op::get_many
                 : options_.mix == "incr" ? region::Op::add
                 : options_.mix == "hset" ? region::Op::hset
                                          : region::Op::set;
    if (request.op == region::Op::set) request.value = Bytes(kValueBytes, 'v');
    for (size_t i = 0; request.op == region::Op::get_many && i < kKeysOfMget; ++i)
      crdt::Writer(request.value).bin(key_of(prng_.below(options_.keys)));
    if (request.op == region::Op::hset) request.args = {"field", Bytes(kValueBytes, 'v')};
    if (options_.dated && sent_ % 100 == 0) request.expiry = {region::Expiry::Kind::in, 1'000'000'000};
    request.amount = request.op == region::Op::add ? 1 : 0;
    world_.request(0, std::move(request), [this](const region::Response* response) {
      ++answered_;
      if (response == nullptr || response->outcome != region::Outcome::done ||
          (options_.mix == "mget" && response->number == 0))
        ++failed_;
      next();
    });
  }

  const Options options_;
  sim::World& world_;
  Prng prng_{7};
  uint64_t sent_ = 0, answered_ = 0, failed_ = 0;
  uint64_t syncs_before_ = 0, frames_before_ = 0;
};

double reference_us(const Options& options) {
  std::vector<std::map<std::string, std::string>> replicas(options.nodes * options.regions);
  Prng prng(7);
  const int64_t began = cpu_ns();
  for (uint64_t i = 0; i < options.requests; ++i) {
    const Bytes key = key_of(prng.below(options.keys));
    for (auto& replica : replicas) replica[key] = std::string(kValueBytes, 'v');
  }
  return static_cast<double>(cpu_ns() - began) / 1e3 / static_cast<double>(options.requests);
}

void start(sim::World& world) {
  world.start_all();
  ensure(world.run_until([&] { return world.serving(); }, Duration::seconds(30)), "the region serves");
}

// Writes as many keys as there are, most of them once.
void fill(Options options, sim::World& world) {
  if (options.mix.ends_with("get")) options.mix = "set";
  options.requests = 2 * options.keys;
  options.counted = 0;
  Load(options, world).run();
}

// Of all engines for one request, the work between requests included.
double allocations_of(const Options& options) {
  sim::World world(region_of(options));
  start(world);
  const auto made = [&] {
    uint64_t sum = 0;
    for (uint32_t i = 0; i < world.machines(); ++i) sum += world.effort(i).allocations;
    return sum;
  };
  if (options.mix == "mget") fill(options, world);
  Load(options, world).run();  // tables and buffers have grown then
  const uint64_t before = made();
  Load(options, world).run();
  return static_cast<double>(made() - before) / static_cast<double>(options.requests);
}

// Lines of the file: "set 3 157" is a SET over three nodes, and at most how many allocations it makes.
int compare_allocations(const std::string& path) {
  std::ifstream file(path);
  int status = 0, compared = 0;
  for (std::string line; std::getline(file, line);) {
    Options options;
    options.requests = options.keys = 5'000;
    options.in_flight = 1;
    double most = 0;
    if (line.starts_with('#') || !(std::istringstream(line) >> options.mix >> options.nodes >> most))
      continue;
    ++compared;
    const double found = allocations_of(options);
    const char* verdict = found > most       ? "MORE: find out why, or raise the figure in the same commit"
                          : found < most - 5 ? "fewer: lower the figure"
                                             : "";
    std::printf("%-4s %u nodes: %.1f allocations, at most %.0f  %s\n", options.mix.c_str(), options.nodes,
                found, most, verdict);
    if (found > most) status = 1;
  }
  if (compared == 0) std::fprintf(stderr, "%s: found no line such as \"set 3 157\"\n", path.c_str());
  return compared == 0 ? 1 : status;
}

void measure(const Options& options) {
  sim::World world(region_of(options));
  start(world);
  std::vector<sim::Effort> before;
  for (uint32_t i = 0; i < world.machines(); ++i) before.push_back(world.effort(i));
  if (options.full) fill(options, world);
  Load(options, world).run();
  if (options.regions > 1) world.run_for(Duration::millis(200));  // the others hear of it
  double sum = 0;
  for (uint32_t i = 0; i < world.machines(); ++i) {
    const sim::Effort& after = world.effort(i);
    const auto per = [&](uint64_t more) {
      return static_cast<double>(more) / static_cast<double>(options.requests);
    };
    const double us = per(static_cast<uint64_t>(after.cpu_ns - before[i].cpu_ns)) / 1e3;
    sum += us;
    std::printf("%-6s %6.2f us a request, %.3f turns\n", world.name(i).c_str(), us,
                per(after.calls - before[i].calls));
  }
  const double reference = reference_us(options);
  std::printf("%s, %llu in flight: %.2f us a request in %u engines; %u ordered maps: %.2f us; ratio %.1f\n",
              options.mix.c_str(), static_cast<unsigned long long>(options.in_flight), sum, world.machines(),
              world.machines(), reference, sum / reference);
}

}  // namespace

int main(int argc, char** argv) {
  CommandLine app("What the engines of a region do for a request");
  Options options;
  app.add("--mix", options.mix).one_of({"set", "get", "mget", "incr", "hset"});
  app.add("--requests", options.requests);
  app.add("--counted", options.counted, "callgrind instruments only this many requests, the last ones");
  app.add("--in-flight", options.in_flight);
  app.add("--keys", options.keys);
  app.add("--partitions", options.partitions);
  app.add("--full", options.full, "write the keys before they are written again");
  app.add("--dated", options.dated, "one SET in a hundred has a deadline");
  app.add("--feed", options.feed, "turn the change feed on");
  app.add("--unguarded-sets", options.unguarded_sets, "as with guard_plain_sets = false");
  app.add("--nodes", options.nodes, "in each region").within(1, 7);
  app.add("--regions", options.regions).within(1, 7);
  app.add("--allocations", options.allocations, "compare with this file, and nothing else");
  if (const auto status = app.parse(argc, argv)) return *status;
  if (!options.allocations.empty()) return compare_allocations(options.allocations);
  measure(options);
}
