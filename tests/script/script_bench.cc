// How long the costliest scripts take for their steps, by a loop of plain instructions in the same run. The
// weights of steps are right where the ratios are near 1.

#include <algorithm>
#include <cstdio>

#include "region/core/scheduler/script_run.h"
#include "region/io/os/clock.h"
#include "region/script/interpreter.h"
#include "tests/crdt/map_rows.h"
#include "tests/script/costly.h"
#include "tests/script/rig.h"

namespace {

using namespace atolldb;

// The median processor time of a script and its update, in microseconds.
double time_of(script::LuaInterpreter& interpreter, const char* text) {
  crdt::MapRows rows;
  crdt::Replica replica(PartitionId{0}, {{1, 2}, 1}, rows);
  region::Request script;
  script.op = region::Op::script;
  script.key = "k";
  script.value = text;
  std::vector<Duration> times(21);
  for (Duration& time : times) {
    const Duration before = region::thread_time();
    region::GroupDraft draft(replica, "k", {{{NodeNumber{1}, 1, 1}, 1}, {}});
    uint64_t steps = 0;
    testing::run_script(draft, interpreter, script, 1, steps);
    time = region::thread_time() - before;
  }
  std::ranges::sort(times);
  const Duration median = times[times.size() / 2];
  return median.as_seconds() * 1e6;
}

}  // namespace

int main() {
  script::LuaInterpreter interpreter(testing::kFewSteps);
  const double plain = time_of(interpreter, testing::kEndlessScripts[0]);
  const auto report = [&](const char* text) {
    const double time = time_of(interpreter, text);
    std::printf("%8.1f %6.2f  %.100s\n", time, time / plain, text);
  };
  std::printf("%8s %6s  script\n", "us", "ratio");
  report("return 1");
  report(
      "redis.call('set', KEYS[1], 0, 'ex', 9, 'nx') return {redis.call('incr', KEYS[1]), redis.call('pttl', "
      "KEYS[1])}");
  std::ranges::for_each(testing::kEndlessScripts, report);
}
