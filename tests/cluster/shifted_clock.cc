// A process that preloads this library (LD_PRELOAD) has a wall clock that a test can set. The file that
// ATOLL_CLOCK_SHIFT names holds the seconds to add, as one 64-bit integer. A second integer may add
// nanoseconds. If ATOLL_BOOT_ID is set, that file replaces the kernel's boot id, so that a restart looks like
// a reboot.

#include <dlfcn.h>
#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <ctime>

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name)
extern "C" FILE* fopen64(const char* path, const char* mode) {
  const char* other =
      std::strcmp(path, "/proc/sys/kernel/random/boot_id") == 0 ? std::getenv("ATOLL_BOOT_ID") : nullptr;
  return reinterpret_cast<decltype(&fopen64)>(dlsym(RTLD_NEXT, "fopen64"))(other != nullptr ? other : path,
                                                                           mode);
}

// The file streams of Debian 13 call fopen(), which the headers would rename to fopen64() here.
extern "C" FILE* plain_fopen(const char* path, const char* mode) __asm__("fopen");
FILE* plain_fopen(const char* path, const char* mode) { return fopen64(path, mode); }

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name)
extern "C" int clock_gettime(clockid_t clock, timespec* time) noexcept {
  const auto status = static_cast<int>(syscall(SYS_clock_gettime, clock, time));
  const char* path = clock == CLOCK_REALTIME ? std::getenv("ATOLL_CLOCK_SHIFT") : nullptr;
  if (status != 0 || path == nullptr) return status;
  static const int kFile = open(path, O_RDONLY | O_CLOEXEC);
  constexpr int64_t kNsOfSecond = 1'000'000'000;
  int64_t shift[2] = {};
  if (pread(kFile, shift, sizeof shift, 0) <= 0) return 0;
  const int64_t ns = time->tv_nsec + shift[1];
  time->tv_sec += shift[0] + ns / kNsOfSecond;
  time->tv_nsec = ns % kNsOfSecond;
  return 0;
}
