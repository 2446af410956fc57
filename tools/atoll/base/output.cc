#include "tools/atoll/base/output.h"

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <iostream>

namespace atolldb::tools {

Status flush_output() {
  errno = 0;
  std::cout.flush();
  if (std::fflush(stdout) == 0 && std::ferror(stdout) == 0 && std::cout) return ok();
  const std::string why = errno == 0 ? "" : std::string(": ") + std::strerror(errno);
  return {Errc::io, "standard output cannot be written, so what the command had to say is lost" + why};
}

}  // namespace atolldb::tools
