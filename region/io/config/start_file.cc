#include "region/io/config/start_file.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>

#include "storage/files/posix_files.h"
#include "storage/files/replace_file.h"
#include "topology/copies/stamped_file.h"
#include "topology/document.h"

namespace atolldb::region {
namespace {

constexpr off_t kStartFileBytesMax = 16 << 20;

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

  storage::Replacement how{.temporary = path + ".from-" + node,
                           .mode = before.st_mode & 0666,
                           .ignores_umask = true,
                           .owner = std::pair(before.st_uid, before.st_gid),
                           .reason = storage::reason_of};
  // A file that an operator has written may have comments.
  if (topology::stamped_number(text) == 0)
    if (Status saved = storage::replace_file(path + ".previous", text, how); !saved) return saved.error();
  how.last_check = [&] {
    return read_text() == text ? ok() : Error{Errc::busy, stays("somebody has just changed it")};
  };
  const Status replaced = storage::replace_file(path, current, how);
  if (replaced) return path + " now holds topology file number " + std::to_string(now.number);
  if (replaced.error().code == Errc::busy) return replaced.error().message;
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
