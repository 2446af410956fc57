#include "region/io/config/start_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>

#include "region/io/config/kept_topology.h"
#include "storage/files/posix_files.h"
#include "topology/copies/stamped_file.h"
#include "topology/document.h"

namespace atolldb::region {
namespace {

constexpr size_t kStartFileBytesMax = 64u << 20;

Status write_like(const struct stat& model, const std::string& path, const std::string& text) {
  ::unlink(path.c_str());
  const auto file = storage::PosixFile::open(path, O_WRONLY | O_CREAT | O_EXCL);
  if (!file) return file.error();
  if (::fchmod((*file)->fd(), model.st_mode & 0666) != 0 ||
      ::fchown((*file)->fd(), model.st_uid, model.st_gid) != 0)
    return storage::system_error("set the permissions of " + path, errno);
  if (Status written = (*file)->write_at(text, 0); !written) return written;
  return (*file)->sync_all();
}

}  // namespace

Result<std::string> refresh_start_file(const std::string& path, const std::string& node,
                                       const std::string& data_directory) {
  const auto stays = [&path](const char* why) { return path + " stays as it is, because " + why; };
  const auto kept = kept_topology(data_directory);
  if (!kept) return kept.error();
  if (!*kept) return stays("the node knows of no change");
  const topology::Revision& now = (*kept)->revision;
  // An undone change must find the file as it was, and a removed node needs its name in the file.
  if (now.moves() || now.changes_regions()) return stays("a change is in progress");
  if (now.file.find(node) == nullptr) return stays("the cluster no longer has this node");

  struct stat before {};
  if (::lstat(path.c_str(), &before) != 0) return storage::system_error("find " + path, errno);
  if (!S_ISREG(before.st_mode)) return stays("it is not a regular file");
  const auto read_text = [&path] {
    return topology::read_limited_file(path, kStartFileBytesMax).value_or("");
  };
  const std::string text = read_text();
  const auto file = topology::parse(text, path);
  if (file && file->file_hash() == now.file.file_hash()) return stays("it is current");
  if (!file || std::ranges::count((*kept)->followed, file->file_hash()) == 0)
    return stays("it has an edit that the cluster has not applied");

  // A file that an operator has written may have comments.
  if (topology::stamped_number(text) == 0)
    if (Status saved = write_like(before, path + ".previous", text); !saved) return saved.error();
  const std::string fresh = path + ".from-" + node;
  Status replaced = write_like(before, fresh, topology::format_stamped(now, now.file));
  if (replaced && read_text() != text) {
    ::unlink(fresh.c_str());
    return stays("somebody has just changed it");
  }
  if (replaced && ::rename(fresh.c_str(), path.c_str()) != 0)
    replaced = storage::system_error("replace " + path, errno);
  if (replaced) return path + " now holds topology file number " + std::to_string(now.number);
  ::unlink(fresh.c_str());
  return replaced.error();
}

}  // namespace atolldb::region
