#include "tools/atoll/bench/cpu_usage.h"

#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <optional>

#include "tools/atoll/base/process.h"

namespace atolldb::tools {
namespace {

std::optional<ProcessUsage> usage_of(const std::string& name, int pid) {
  const auto user = process_stat(pid, StatField::user_ticks);
  const auto system = process_stat(pid, StatField::system_ticks);
  const auto pages = process_stat(pid, StatField::resident_pages);
  if (!user || !system || !pages) return std::nullopt;
  const Duration tick = Duration::nanos(1'000'000'000 / sysconf(_SC_CLK_TCK));
  return ProcessUsage{name, pid, tick * static_cast<int64_t>(*user + *system),
                      *pages * static_cast<uint64_t>(sysconf(_SC_PAGESIZE))};
}

std::optional<int> pid_in(const std::filesystem::path& file) {
  std::ifstream in(file);
  int pid = 0;
  if (in >> pid && pid > 0) return pid;
  return std::nullopt;
}

}  // namespace

std::vector<ProcessUsage> cpu_usage(const topology::Topology& topology, const std::string& topology_file) {
  std::vector<ProcessUsage> out;
  const std::filesystem::path folder = std::filesystem::path(topology_file).parent_path();
  for (const topology::Node& node : topology.nodes) {
    const auto pid = pid_in(folder / node.name / "pid");
    if (!pid) continue;
    if (auto usage = usage_of(node.name, *pid)) out.push_back(std::move(*usage));
  }
  if (auto own = usage_of("atoll bench", getpid())) out.push_back(std::move(*own));
  return out;
}

std::vector<ProcessUsage> usage_between(const std::vector<ProcessUsage>& before,
                                        const std::vector<ProcessUsage>& after) {
  std::vector<ProcessUsage> out;
  for (const ProcessUsage& later : after) {
    const auto same = std::find_if(before.begin(), before.end(), [&](const ProcessUsage& earlier) {
      return earlier.pid == later.pid && earlier.name == later.name;
    });
    if (same == before.end()) continue;
    out.push_back(later);
    out.back().cpu = later.cpu - same->cpu;
  }
  return out;
}

}  // namespace atolldb::tools
