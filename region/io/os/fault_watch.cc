#include "region/io/os/fault_watch.h"

#include <pthread.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cinttypes>
#include <cstdio>
#include <fstream>
#include <utility>

#include "crdt/base/ensure.h"
#include "storage/files/directory.h"

namespace atolldb::region {
namespace {

int wake_fd = -1;  // takes the address of the fault, or kStop

constexpr uint64_t kStop = 1;

// Only calls that are safe in a signal handler.
void on_fault(int, siginfo_t* info, void*) {
  const uint64_t address = reinterpret_cast<uintptr_t>(info->si_addr) + kStop + 1;
  if (::write(wake_fd, &address, sizeof address) != sizeof address) ::_exit(128 + SIGBUS);
  while (true) ::pause();
}

// What was to be read at this address: "FILE ends after ...".
std::string reason_of(uint64_t address) {
  std::ifstream maps("/proc/self/maps");
  for (std::string line; std::getline(maps, line);) {
    uint64_t begin = 0, end = 0, offset = 0;
    int path = 0;
    if (std::sscanf(line.c_str(), "%" SCNx64 "-%" SCNx64 " %*s %" SCNx64 " %*s %*s %n", &begin, &end, &offset,
                    &path) < 3 ||
        address < begin || address >= end || path == 0)
      continue;
    const std::string file = line.substr(static_cast<size_t>(path));
    if (file.ends_with("/lock.mdb"))
      return file +
             " cannot be written; it holds no data. The disk is full, or the kernel's log (dmesg) says why: "
             "make room, and start this node again with the data that it has";
    const uint64_t at = offset + (address - begin);
    struct stat info {};
    const bool cut = ::stat(file.c_str(), &info) == 0 && static_cast<uint64_t>(info.st_size) <= at;
    return (cut ? file + " was cut short: found " + std::to_string(info.st_size) +
                      " bytes, expected more than " + std::to_string(at)
                : file + " cannot be read at byte " + std::to_string(at) +
                      ": the kernel's log (dmesg) says why") +
           "; " + storage::damage_remedy(file);
  }
  return "SIGBUS came, and no file of this node is the reason";
}

void set_handler(void (*handler)(int, siginfo_t*, void*)) {
  struct sigaction action {};
  action.sa_flags = SA_SIGINFO;
  if (handler != nullptr)
    action.sa_sigaction = handler;
  else
    action.sa_handler = SIG_DFL;
  ensure(sigaction(SIGBUS, &action, nullptr) == 0, "a signal can be handled");
}

void watch(const FaultWatch::Say& say) {
  uint64_t address = 0;
  while (::read(wake_fd, &address, sizeof address) != sizeof address) continue;
  if (address != kStop) ::_exit(say(reason_of(address - kStop - 1)));
}

}  // namespace

FaultWatch::FaultWatch(Say say) {
  wake_fd = eventfd(0, EFD_CLOEXEC);
  ensure(wake_fd >= 0, "the system has a descriptor for an event");
  thread_ = std::thread([say = std::move(say)] { watch(say); });
  pthread_setname_np(thread_.native_handle(), "faults");
  set_handler(on_fault);
}

FaultWatch::~FaultWatch() {
  set_handler(nullptr);
  eventfd_write(wake_fd, kStop);
  thread_.join();
  ::close(wake_fd);
}

}  // namespace atolldb::region
