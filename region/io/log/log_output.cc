#include "region/io/log/log_output.h"

#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>

#include "storage/files/posix_files.h"

namespace atolldb::region {

void bound_last_words() {
  cookie_io_functions_t calls{};
  calls.write = [](void*, const char* text, size_t size) -> ssize_t {
    pollfd fd{STDERR_FILENO, POLLOUT, 0};
    const bool written = ::poll(&fd, 1, 1000) == 1 && ::write(STDERR_FILENO, text, size) >= 0;
    return written ? static_cast<ssize_t>(size) : 0;
  };
  FILE* const bounded = ::fopencookie(nullptr, "w", calls);
  if (bounded == nullptr) return;
  std::setvbuf(bounded, nullptr, _IOLBF, BUFSIZ);
  stderr = bounded;
}

Status log_into(const std::string& path) {
  const int fd = ::open(path.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0640);
  if (fd < 0)
    return {Errc::io, "the log file " + path + " cannot be opened: " + storage::reason_of(errno) +
                          (errno == ENOENT ? "; its folder has to exist" : "")};
  const bool taken = ::dup2(fd, STDERR_FILENO) >= 0;
  const int error = errno;
  ::close(fd);
  if (!taken) return {Errc::io, "the log cannot go into " + path + ": " + std::strerror(error)};
  return ok();
}

}  // namespace atolldb::region
