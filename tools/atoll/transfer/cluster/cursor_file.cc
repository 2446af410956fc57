#include "tools/atoll/transfer/cluster/cursor_file.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

#include "storage/files/replace_file.h"
#include "tools/atoll/transfer/files/file.h"

namespace atolldb::tools::feed {
namespace {

// The cursor of a reset can hold a key's name.
constexpr unsigned kCursorPermissions = 0600;
constexpr off_t kCursorFileBytesMax = off_t{1} << 30;

}  // namespace

Result<CursorFile> CursorFile::open(const std::string& path) {
  struct stat status {};
  const bool exists = ::stat(path.c_str(), &status) == 0;
  if (path == "-" ||
      (exists && (!S_ISREG(status.st_mode) || status.st_size == 0 || status.st_size > kCursorFileBytesMax)))
    return {Errc::invalid,
            "found no cursor in " + path + ", expected a file that `atoll changes` has saved, or a new name"};
  const std::string lock_path = path + ".lock";
  CursorFile out(path,
                 Descriptor(::open(lock_path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, kCursorPermissions)));
  if (!out.lock_.valid()) return backup::system_error("create", lock_path);
  if (::flock(out.lock_.get(), LOCK_EX | LOCK_NB) != 0)
    return errno == EWOULDBLOCK ? Error{Errc::busy, "another reader is using " + path +
                                                        ": give each reader its own cursor file"}
                                : backup::system_error("lock", lock_path);
  const auto file = backup::File::open(path);
  if (!file && file.error().code == Errc::not_found) return out;
  if (!file) return file.error();
  if (Status read = file->read(0, file->size(), out.content_); !read) return read.error();
  return out;
}

Status CursorFile::save(Bytes content) {
  if (content == content_) return ok();
  Status saved =
      storage::replace_file(path_, content, {.temporary = path_ + ".partial", .mode = kCursorPermissions});
  if (saved) content_ = std::move(content);
  return saved;
}

}  // namespace atolldb::tools::feed
