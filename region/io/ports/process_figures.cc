// Collects the figures of this process and of its Redis clients, for INFO and the metrics.

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>

#include "region/io/ports/resp_server.h"

namespace atolldb::region {
namespace {

uint64_t resident_bytes() {
  std::FILE* file = std::fopen("/proc/self/statm", "r");
  if (file == nullptr) return 0;
  unsigned long size = 0, resident = 0;
  const int read = std::fscanf(file, "%lu %lu", &size, &resident);
  std::fclose(file);
  return read == 2 ? resident * static_cast<uint64_t>(sysconf(_SC_PAGESIZE)) : 0;
}

double seconds_of(const timeval& time) {
  return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_usec) / 1e6;
}

}  // namespace

std::vector<resp::ClientState> RespServer::clients() const {
  std::vector<resp::ClientState> out;
  for (const auto& peer : peers_)
    if (peer && peer->is_open() && !peer->connection.closing())
      out.push_back({&peer->connection.session(), now_ - peer->heard, peer->input_bytes, peer->output_bytes});
  return out;
}

resp::NodeFigures RespServer::figures() const {
  resp::NodeFigures out = counted_;
  out.uptime_seconds = static_cast<uint64_t>((now_ - started_).as_millis() / 1000);
  out.clients = peers_.open_count();
  out.delayed_entries = node_.statistics->delayed_entries();
  out.routed = node_.statistics->routed;
  out.clients_max = limits_.connections_max;
  out.idle_seconds_max = static_cast<uint64_t>(limits_.idle_max.as_millis() / 1000);
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  out.resident_bytes = resident_bytes();
  out.resident_peak_bytes = std::max(out.resident_bytes, static_cast<uint64_t>(usage.ru_maxrss) << 10);
  out.system_bytes =
      static_cast<uint64_t>(sysconf(_SC_PHYS_PAGES)) * static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
  out.cpu_user_seconds = seconds_of(usage.ru_utime);
  out.cpu_system_seconds = seconds_of(usage.ru_stime);
  return out;
}

}  // namespace atolldb::region
