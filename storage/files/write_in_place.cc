#include "storage/files/write_in_place.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <optional>

#include "storage/files/posix_files.h"

namespace atolldb::storage {
namespace {

constexpr uint64_t kRenewalBytes = 1u << 20;  // a full disk may not take the new file

// Nothing: the file system has no such flags.
std::optional<int> flags_of(const std::string& path) {
  int flags = 0;
  const auto file = PosixFile::open(path, O_RDONLY);
  if (!file || ::ioctl((*file)->fd(), FS_IOC_GETFLAGS, &flags) != 0) return std::nullopt;
  return flags;
}

}  // namespace

void write_in_place(const std::string& directory) {
  const auto flags = flags_of(directory);
  if (!flags || (*flags & FS_NOCOW_FL) != 0) return;
  const int wanted = *flags | FS_NOCOW_FL;
  const auto file = PosixFile::open(directory, O_RDONLY);
  if (file) (void)::ioctl((*file)->fd(), FS_IOC_SETFLAGS, &wanted);
}

void renew_for_writing_in_place(const std::string& directory, const std::string& file) {
  const auto wanted = flags_of(directory), flags = flags_of(directory + "/" + file);
  if (!wanted || !flags || (*wanted & FS_NOCOW_FL) == 0 || (*flags & FS_NOCOW_FL) != 0) return;
  if (has_space(directory, kRenewalBytes)) ::unlink((directory + "/" + file).c_str());
}

}  // namespace atolldb::storage
