#pragma once
// Descriptors 0, 1 and 2 of a process that was started without them, as by `PROGRAM <&- >&- 2>&-`.

#include <fcntl.h>
#include <unistd.h>

namespace atolldb::region {

// Gives each that is closed to nothing: reads end and writes fail, as with a closed one. Otherwise the next
// file or socket that is opened gets its number, and what is meant for a person is written into that. To be
// called before anything is opened.
inline void fill_standard_descriptors() {
  for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; ++fd)
    if (::fcntl(fd, F_GETFD) < 0) static_cast<void>(::open("/dev/null", O_RDONLY));  // the lowest free one
}

}  // namespace atolldb::region
