#include "region/io/os/fault_timer.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <charconv>

#include "region/io/os/clock.h"
#include "storage/tables/prefetcher.h"

namespace atolldb::region {
namespace {

constexpr Duration kTimedWorkMin = Duration::micros(500);

// Returns the second number of a thread's file `schedstat`, or zero if the kernel has no such file.
Duration time_in_run_queue(const Descriptor& schedstat) {
  std::array<char, 96> text{};
  char* const end = text.data() + std::max<ssize_t>(::pread(schedstat.get(), text.data(), text.size(), 0), 0);
  Duration waited;
  if (const char* space = std::find(text.data(), end, ' '); space != end)
    std::from_chars(space + 1, end, waited.ns);
  return waited;
}

}  // namespace

FaultTimer::FaultTimer() : schedstat_(::open("/proc/thread-self/schedstat", O_RDONLY | O_CLOEXEC)) {}

void FaultTimer::sample(Instant now) {
  sampled_at_ = now;
  faults_ = storage::major_faults_of_thread();
  runnable_ = thread_time() + time_in_run_queue(schedstat_);
  worked_ = {};
}

Duration FaultTimer::end_work(Instant began, Instant now) {
  worked_ = worked_ + (now - began);
  if (now - began < kTimedWorkMin || storage::major_faults_of_thread() == faults_) return {};
  const Duration worked = worked_, runnable_before = runnable_;
  sample(now);
  return std::clamp(worked - (runnable_ - runnable_before), Duration{}, now - began);
}

}  // namespace atolldb::region
