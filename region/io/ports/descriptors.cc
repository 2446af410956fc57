#include "region/io/ports/descriptors.h"

#include <sys/resource.h>

#include <algorithm>
#include <cstdint>
#include <utility>

namespace atolldb::region {
namespace {

constexpr size_t kOwn = 256;      // the store's files, the ports, threads, the client port's connections
constexpr size_t kEachNode = 16;  // sockets and what wakes them, in both directions, old and new after a cut

}  // namespace

size_t raise_descriptor_limit() {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return SIZE_MAX;
  const rlim_t before = std::exchange(limit.rlim_cur, limit.rlim_max);
  return setrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_max : before;
}

DoorLimits door_limits(size_t descriptors, size_t nodes) {
  DoorLimits out;
  const size_t kept = std::min(descriptors / 2, kOwn + kEachNode * nodes);
  const size_t left = descriptors - kept;
  out.descriptors_max = left;
  const size_t http_all = out.http.connections_max + out.http.refused_max;
  out.lowered = left < out.resp.connections_max + http_all;
  if (!out.lowered) return out;
  const size_t http = std::min(http_all, left / 4);
  out.http.refused_max = std::min(out.http.refused_max, http / 4);
  out.http.connections_max = http - out.http.refused_max;
  out.resp.connections_max = left - http;
  return out;
}

}  // namespace atolldb::region
