#include "tools/atoll/access/access_edit.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <system_error>

#include "region/io/os/descriptor.h"
#include "storage/files/replace_file.h"

namespace atolldb::tools {
namespace {

Error file_error(const std::string& file, const char* what, int error) {
  const bool is_absent = error == ENOENT;
  return {Errc::io, file + ": cannot " + what + ": " + std::strerror(error) +
                        (is_absent ? "; `atoll access init` creates a users file" : "")};
}

Result<Descriptor> open_file(const std::string& file) {
  Descriptor opened(::open(file.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));  // A FIFO must not block.
  if (opened.get() < 0) return file_error(file, "read the file", errno);
  struct stat info {};
  if (::fstat(opened.get(), &info) != 0 || !S_ISREG(info.st_mode))
    return {Errc::io, file + ": found something that is not a regular file, expected a users file"};
  return opened;
}

Result<std::string> read_all(const std::string& file, int fd) {
  std::string text(region::kAccessBytesMax + 1, '\0');
  size_t size = 0;
  while (size < text.size()) {
    const ssize_t got = ::read(fd, text.data() + size, text.size() - size);
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) return file_error(file, "read the file", errno);
    if (got == 0) break;
    size += static_cast<size_t>(got);
  }
  text.resize(size);
  if (size > region::kAccessBytesMax)
    return {Errc::invalid, file + ": found more than " + std::to_string(region::kAccessBytesMax) +
                               " bytes, expected a users file"};
  return text;
}

// Opens and locks the file, so that no other command changes it until the descriptor is closed.
Result<Descriptor> lock_file(const std::string& file) {
  for (;;) {
    auto opened = open_file(file);
    if (!opened) return opened.error();
    if (::flock(opened->get(), LOCK_EX) != 0) return file_error(file, "lock the file", errno);
    struct stat mine {
    }, named{};
    if (::fstat(opened->get(), &mine) != 0) return file_error(file, "read the file", errno);
    // Another command may have put a new file in its place meanwhile.
    if (::stat(file.c_str(), &named) == 0 && mine.st_ino == named.st_ino && mine.st_dev == named.st_dev)
      return opened;
  }
}

Status write_beside(const std::string& file, const std::string& text, const struct stat& like) {
  return storage::replace_file(file, text,
                               {.temporary = file + ".new-" + std::to_string(::getpid()),
                                .mode = like.st_mode & 07777,
                                .ignores_umask = true,
                                .owner = std::pair(like.st_uid, like.st_gid)});
}

}  // namespace

Result<std::string> read_access(const std::string& file) {
  const auto opened = open_file(file);
  if (!opened) return opened.error();
  return read_all(file, opened->get());
}

Status edit_access(const std::string& file, const AccessEdit& change) {
  std::error_code error;
  const std::string target = std::filesystem::weakly_canonical(file, error);  // This preserves a symlink.
  const std::string& path = error ? file : target;
  const auto locked = lock_file(path);
  if (!locked) return {locked.error().code, file + locked.error().message.substr(path.size())};
  auto text = read_all(file, locked->get());
  if (!text) return text.error();
  const auto rules = region::parse_access(*text, file);
  const auto changed = rules ? change(*text, *rules) : rules.error();
  if (!changed) return changed.error();
  struct stat like {};
  if (::fstat(locked->get(), &like) != 0) return file_error(file, "read the file", errno);
  return *changed == *text ? ok() : write_beside(path, *changed, like);
}

}  // namespace atolldb::tools
