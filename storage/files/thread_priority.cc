#include "storage/files/thread_priority.h"

#include <sched.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cstdint>

namespace atolldb::storage {
namespace {

// This is the kernel's `struct sched_attr`, which older C libraries do not declare.
struct SchedulingAttributes {
  uint32_t size, policy;
  uint64_t flags;
  int32_t nice;
  uint32_t priority;
  uint64_t slice_ns, deadline_ns, period_ns;
};

void reschedule(uint32_t policy, int32_t added_nice, uint64_t slice_ns) {
  constexpr int32_t kNiceMax = 19;
  SchedulingAttributes attributes{};
  if (::syscall(SYS_sched_getattr, 0, &attributes, sizeof attributes, 0) != 0) return;
  if (attributes.policy != SCHED_OTHER) return;
  attributes.policy = policy;
  attributes.nice = std::min(attributes.nice + added_nice, kNiceMax);
  attributes.slice_ns = slice_ns;
  ::syscall(SYS_sched_setattr, 0, &attributes, 0);
}

}  // namespace

void run_promptly() {
  constexpr uint64_t kShortestSliceNs = 100'000;
  reschedule(SCHED_OTHER, 0, kShortestSliceNs);
}

// A woken thread preempts one that has a longer slice, and a batch thread preempts nobody.
void run_in_background() {
  constexpr int32_t kAddedNice = 10;
  constexpr uint64_t kLongSliceNs = 10'000'000;
  reschedule(SCHED_BATCH, kAddedNice, kLongSliceNs);
}

}  // namespace atolldb::storage
