#include "region/io/config/memory_limits.h"

#include <pthread.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <ctime>
#include <exception>
#include <fstream>
#include <new>
#include <system_error>

#include "region/io/log/log_line.h"

namespace atolldb::region {
namespace {

constexpr rlim_t kAddressSpaceBytesMin = 256u << 20;
// The default stacks of 8 MiB would take about 400 MiB of address space. Scripts, which need the deepest
// stack, run on the main thread, whose stack this does not change.
constexpr size_t kSmallStackBytes = 1u << 20;

struct OutOfMemory {
  const char* time_format = "";
  std::string line;  // the part after the time
  int exit_code = 0;
  std::terminate_handler previous = nullptr;
};

// The object is never destroyed, because other threads may run out of memory while the process exits.
OutOfMemory& out_of_memory() {
  static auto* const kState = new OutOfMemory();
  return *kState;
}

bool ran_out_of_memory() {
  if (!std::current_exception()) return false;
  try {
    throw;
  } catch (const std::bad_alloc&) {
    return true;
  } catch (const std::system_error& error) {
    return error.code() == std::errc::resource_unavailable_try_again ||
           error.code() == std::errc::not_enough_memory;
  } catch (...) {
    return false;
  }
}

void on_terminate() {
  const OutOfMemory& state = out_of_memory();
  if (!ran_out_of_memory()) return state.previous();
  const std::time_t now = std::time(nullptr);
  std::tm parts{};
  std::array<char, 64> time{};
  std::strftime(time.data(), time.size(), state.time_format, ::gmtime_r(&now, &parts));
  std::fprintf(stderr, "%s%s\n", time.data(), state.line.c_str());
  std::fflush(stderr);
  ::_exit(state.exit_code);
}

}  // namespace

Status fit_into_address_space() {
  rlimit address_space{}, data{};
  if (::getrlimit(RLIMIT_AS, &address_space) != 0 || ::getrlimit(RLIMIT_DATA, &data) != 0) return ok();
  const rlim_t limit = std::min(address_space.rlim_cur, data.rlim_cur);
  if (limit == RLIM_INFINITY) return ok();
  pthread_attr_t attributes;
  if (pthread_attr_init(&attributes) == 0) {
    if (pthread_attr_setstacksize(&attributes, kSmallStackBytes) == 0)
      pthread_setattr_default_np(&attributes);
    pthread_attr_destroy(&attributes);
  }
  if (limit >= kAddressSpaceBytesMin) return ok();
  return {Errc::invalid, "found the address space limited to " + std::to_string(limit >> 20) +
                             " MiB, expected at least " + std::to_string(kAddressSpaceBytesMin >> 20) +
                             " MiB plus the size of the data: raise `ulimit -v` and `ulimit -d`, or LimitAS "
                             "and LimitDATA of systemd"};
}

uint64_t usable_memory_bytes() {
  uint64_t bytes =
      static_cast<uint64_t>(::sysconf(_SC_PHYS_PAGES)) * static_cast<uint64_t>(::sysconf(_SC_PAGESIZE));
  std::ifstream groups("/proc/self/cgroup");
  for (std::string line; std::getline(groups, line);) {
    if (!line.starts_with("0::/")) continue;
    for (std::string path = line.substr(3) + "/"; !path.empty();) {
      path.resize(path.rfind('/'));
      if (uint64_t limit = 0; std::ifstream("/sys/fs/cgroup" + path + "/memory.max") >> limit)
        bytes = std::min(bytes, limit);
    }
  }
  return bytes;
}

void exit_when_out_of_memory(const std::string& node, bool log_json, int exit_code) {
  const std::string reason =
      "the system refuses more memory or threads: raise `ulimit -v` and `ulimit -u`, or LimitAS and TasksMax "
      "of systemd";
  OutOfMemory& state = out_of_memory();
  state.time_format = log_json ? R"({"time":"%Y-%m-%dT%H:%M:%S.000000Z",)" : "%Y-%m-%dT%H:%M:%S.000Z ";
  state.line = log_json ? R"("level":"error","event":"cannot go on","node":)" + json_string(node) +
                              R"(,"reason":)" + json_string(reason) + "}"
                        : "error cannot go on" + log_field("node", node) + log_field("reason", reason);
  state.exit_code = exit_code;
  state.previous = std::set_terminate(on_terminate);
}

}  // namespace atolldb::region
