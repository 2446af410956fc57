#include "tools/atoll/base/whole_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <fstream>
#include <sstream>

#include "region/io/os/descriptor.h"

namespace atolldb::tools {

Status replace_file(const std::string& path, const std::string& content, mode_t mode) {
  const std::string fresh = path + ".new";
  ::unlink(fresh.c_str());
  const Descriptor fd(::open(fresh.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode));
  if (!fd.valid()) return {Errc::io, "cannot create " + fresh + ": " + std::strerror(errno)};
  errno = ENOSPC;  // A short write sets no error number.
  if (::write(fd.get(), content.data(), content.size()) == std::ssize(content) &&
      ::fchmod(fd.get(), mode) == 0 && ::fsync(fd.get()) == 0 && ::rename(fresh.c_str(), path.c_str()) == 0)
    return ok();
  const Error error{Errc::io, "cannot write " + path + ": " + std::strerror(errno)};
  ::unlink(fresh.c_str());
  return error;
}

std::string read_whole(const std::string& path) {
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  return text.str();
}

}  // namespace atolldb::tools
