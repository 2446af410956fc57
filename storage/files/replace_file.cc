#include "storage/files/replace_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <system_error>

namespace atolldb::storage {
namespace {

Error cannot(const char* verb, const std::string& path, const Replacement& how = {}) {
  const int error = errno;
  return {error == ENOSPC || error == EDQUOT ? Errc::full : Errc::io,
          std::string("cannot ") + verb + " " + path + ": " +
              (how.reason != nullptr ? how.reason(error) : std::generic_category().message(error))};
}

Status fill(int fd, const std::string& path, BytesView content, const Replacement& how) {
  if (how.ignores_umask && ::fchmod(fd, how.mode) != 0) return cannot("set the permissions of", path, how);
  if (how.owner && ::fchown(fd, how.owner->first, how.owner->second) != 0)
    return cannot("keep the owner of", path, how);
  while (!content.empty()) {
    const ssize_t written = ::write(fd, content.data(), content.size());
    if (written < 0 && errno != EINTR) return cannot("write", path, how);
    if (written > 0) content.remove_prefix(static_cast<size_t>(written));
  }
  return !how.syncs || ::fsync(fd) == 0 ? ok() : cannot("write", path, how);
}

}  // namespace

Status replace_file(const std::string& path, BytesView content, const Replacement& how) {
  const std::string fresh = how.temporary.empty() ? path + ".new" : how.temporary;
  ::unlink(fresh.c_str());
  const int fd = ::open(fresh.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, how.mode);
  if (fd < 0) return cannot("create", fresh, how);
  Status status = fill(fd, path, content, how);
  ::close(fd);
  if (status && how.last_check) status = how.last_check();
  if (status && ::rename(fresh.c_str(), path.c_str()) != 0) status = cannot("write", path, how);
  if (!status) ::unlink(fresh.c_str());
  return status && how.syncs ? sync_name(path) : status;
}

// A directory cannot be synced if its user may only write to it, or if its file system has no such operation.
Status sync_name(const std::string& path) {
  const std::string directory = path.substr(0, path.rfind('/') + 1) + ".";
  const int fd = ::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (fd < 0) return errno == EACCES ? ok() : cannot("open the directory of", path);
  Status synced = ::fsync(fd) == 0 || errno == EINVAL ? ok() : cannot("sync the directory of", path);
  ::close(fd);
  return synced;
}

}  // namespace atolldb::storage
