#include "region/io/config/start_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <filesystem>

#include "storage/files/posix_files.h"
#include "topology/copies/stamped_file.h"
#include "topology/document.h"

namespace atolldb::region {
namespace {

constexpr off_t kStartFileBytesMax = 16 << 20;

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

// The node has used the file before, or Atoll has printed the file from an earlier revision.
bool is_unedited(const std::string& text, const topology::Topology& file, const KeptTopology& kept) {
  return std::ranges::count(kept.followed, file.file_hash()) > 0 ||
         (topology::is_stamped_from(text, file) && topology::stamped_number(text) <= kept.revision.number);
}

}  // namespace

Result<std::string> refresh_start_file(const std::string& path, const std::string& node,
                                       const std::string& data_directory) {
  const std::string stored = data_directory + "/topology";
  if (struct stat info{};
      ::lstat(stored.c_str(), &info) == 0 && (!S_ISREG(info.st_mode) || info.st_size > kStartFileBytesMax))
    return {Errc::invalid, stored + ": expected a regular file of at most 16 MiB"};
  const auto kept = kept_topology(data_directory);
  if (!kept) return kept.error();
  if (!*kept) return path + " stays as it is, because the node knows of no change";
  return refresh_start_file(path, node, **kept);
}

Result<std::string> refresh_start_file(const std::string& path, const std::string& node,
                                       const KeptTopology& kept) {
  const auto stays = [&path](const char* why) { return path + " stays as it is, because " + why; };
  const topology::Revision& now = kept.revision;
  // A removed node needs its name in the file.
  if (now.file.find(node) == nullptr) return stays("the cluster no longer has this node");

  struct stat before {};
  if (::lstat(path.c_str(), &before) != 0) return storage::system_error("find " + path, errno);
  const auto read_text = [&] {
    std::error_code error;
    const auto size = std::min<uintmax_t>(std::filesystem::file_size(path, error), kStartFileBytesMax);
    return error ? "" : topology::read_limited_file(path, size).value_or("");
  };
  const std::string text = read_text();
  const auto file = topology::parse(text, path);
  if (file && file->file_hash() == now.file.file_hash()) return stays("it is current");
  if (!file || file->digest != now.file.digest || !is_unedited(text, *file, kept))
    return stays("it has an edit that the cluster has not applied");
  // New nodes are listed at once, because a series of joins may keep partitions moving for hours.
  const auto is_listed = [&file](const topology::Node& one) { return file->find(one.number) != nullptr; };
  if ((now.moves() || now.changes_regions()) && std::ranges::all_of(now.file.nodes, is_listed))
    return stays("a change is in progress");
  if (!S_ISREG(before.st_mode)) return {Errc::refused, stays("it is not a regular file")};
  const std::string current = topology::format_stamped(now, now.file);
  if (const auto valid = topology::parse(current, "the node's topology"); !valid) return valid.error();

  // A file that an operator has written may have comments.
  if (topology::stamped_number(text) == 0)
    if (Status saved = write_like(before, path + ".previous", text); !saved) return saved.error();
  const std::string fresh = path + ".from-" + node;
  Status replaced = write_like(before, fresh, current);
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

StartFileWatch::StartFileWatch(std::string path) : path_(std::move(path)), watch_({path_}) {
  read();
  watch_.start("topology", [this](bool changed) {
    if (changed) read();
  });
}

void StartFileWatch::read() {
  if (std::error_code ignored; !std::filesystem::is_regular_file(path_, ignored))
    return;  // A pipe would block.
  const auto file = topology::load(path_);
  has_one_node_ = file && file->nodes.size() == 1;
}

}  // namespace atolldb::region
