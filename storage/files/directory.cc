#include "storage/files/directory.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <sstream>

#include "crdt/base/printable.h"
#include "storage/files/replace_file.h"
#include "storage/files/write_in_place.h"

namespace atolldb::storage {
namespace {

namespace fs = std::filesystem;

std::string checksum_line(const std::string& text) {
  return "checksum " + hex_word(XXH3_64bits(text.data(), text.size())) + "\n";
}

std::string identity_text(unsigned format, const std::string& cluster, const std::string& node) {
  const std::string text = "atoll data directory\nformat " + std::to_string(format) + "\ncluster " + cluster +
                           "\nnode " + node + "\n";
  return text + checksum_line(text);
}

bool verifies(const std::string& text) {
  const size_t last = text.rfind("checksum ");
  return last != std::string::npos && text.substr(last) == checksum_line(text.substr(0, last));
}

// Returns the rest of the line that begins with `name`, or an empty string.
std::string field(const std::string& text, const std::string& name) {
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);)
    if (line.rfind(name + " ", 0) == 0) return line.substr(name.size() + 1);
  return {};
}

Result<std::string> read_identity(const std::string& directory) {
  auto file = PosixFile::open(directory + "/identity", O_RDONLY);
  if (!file) return file.error();
  std::string text(4096, '\0');
  const Result<size_t> got = (*file)->read_at(text.data(), text.size(), 0);
  if (!got) return got.error();
  text.resize(*got);
  return text;
}

Status write_identity(const std::string& directory, const std::string& text) {
  return replace_file(directory + "/identity", text, {.reason = reason_of});
}

Status make_directory(const std::string& path) {
  if (::mkdir(path.c_str(), 0750) != 0 && errno != EEXIST)
    return system_error("make directory " + path, errno);
  return ok();
}

// Returns whether standard output or standard error is redirected to this file.
bool is_own_output(const fs::path& path) {
  struct stat file {
  }, own{};
  if (::stat(path.c_str(), &file) != 0) return false;
  return std::ranges::any_of(std::array{STDOUT_FILENO, STDERR_FILENO}, [&](int fd) {
    return ::fstat(fd, &own) == 0 && own.st_dev == file.st_dev && own.st_ino == file.st_ino;
  });
}

// Returns whether a new data directory may already contain this file: the volume's own files, keys,
// configuration, the process's output, or a pid file, which a launcher may be writing during this check.
bool may_lie_beside(const fs::path& path) {
  const std::string name = path.filename().string();
  return name.starts_with('.') || name == "lost+found" || name == "pid" || name == "pid.new" ||
         name == "log.txt" || name == "users" || name.starts_with("users.") ||
         std::ranges::any_of(std::array{".key", ".toml", ".pid", ".log"},
                             [&](const char* suffix) { return name.ends_with(suffix); }) ||
         is_own_output(path);
}

}  // namespace

std::string damage_remedy(const std::string& path) {
  constexpr uint64_t kNearlyFullBytes = 4u << 20;
  if (!has_space(path, kNearlyFullBytes))
    return "the disk is full: make room on it, and start this node again with the data that it has";
  return "move the data directory away but keep node.key, and start this node with an empty one: it fetches "
         "everything from the others, so do that to one node at a time; or restore a backup";
}

std::string Directory::log_path() const {
  const std::string usual = path_ + "/log", other = path_ + "/records";
  return fs::is_directory(other) || (fs::exists(usual) && !fs::is_directory(usual)) ? other : usual;
}

Result<Directory> Directory::open(const std::string& path, const DirectoryIdentity& identity) {
  try {
    return open_or_throw(path, identity);
  } catch (const fs::filesystem_error& error) {  // For example, a folder belongs to another user.
    return system_error("read " + error.path1().string(), error.code().value());
  }
}

Result<Directory> Directory::open_or_throw(const std::string& path, const DirectoryIdentity& identity) {
  Directory directory;
  directory.path_ = path;
  while (directory.path_.size() > 1 && directory.path_.back() == '/') directory.path_.pop_back();
  if (Status made = make_directory(directory.path_); !made) return made.error();
  if (Status locked = directory.lock(); !locked) return locked.error();
  if (::access(path.c_str(), W_OK | X_OK) != 0)
    return system_error("the data directory " + path + " is not writable", errno);
  const std::string identity_path = directory.path_ + "/identity";
  if (!fs::exists(identity_path)) {
    if (Status made = directory.make(identity); !made) return made.error();
    return directory;
  }
  const auto text = read_identity(directory.path_);
  if (!text) return text.error();
  if (Status sound = directory.check(*text, identity); !sound) return sound.error();
  for (const std::string& part : {directory.log_path(), directory.rows_path()}) write_in_place(part);
  renew_for_writing_in_place(directory.rows_path(), "lock.mdb");
  return directory;
}

Status raise_directory_format(const std::string& path, unsigned format) {
  if (!fs::exists(path + "/identity")) return ok();
  const auto text = read_identity(path);
  if (!text) return text.error();
  if (std::strtoul(field(*text, "format").c_str(), nullptr, 10) >= format) return ok();
  return write_identity(path, identity_text(format, field(*text, "cluster"), field(*text, "node")));
}

bool has_directory_format(const std::string& path, unsigned format) {
  const auto text = read_identity(path);
  return text && verifies(*text) && std::strtoul(field(*text, "format").c_str(), nullptr, 10) >= format &&
         sync_directory(path);
}

Status Directory::lock() {
  auto file = PosixFile::open(path_, O_RDONLY | O_DIRECTORY);
  if (!file) return file.error();
  lock_ = std::move(*file);
  if (::flock(lock_->fd(), LOCK_EX | LOCK_NB) == 0) return ok();
  if (errno != EWOULDBLOCK) return system_error("lock " + path_, errno);
  return {Errc::refused,
          "the data directory " + path_ +
              " is open in another process; stop that one, or give this node its own directory"};
}

Status Directory::check(const std::string& text, const DirectoryIdentity& identity) const {
  const std::string format = field(text, "format"), cluster = field(text, "cluster"),
                    node = field(text, "node");
  if (text.rfind("atoll data directory\n", 0) != 0 || !verifies(text))
    return {Errc::corrupt, path_ + "/identity does not verify; " + damage_remedy(path_)};
  if (std::strtoul(format.c_str(), nullptr, 10) > kDirectoryFormatMax)
    return {Errc::version, "the data directory " + path_ + " has format " + format +
                               ", this version reads up to " + std::to_string(kDirectoryFormatMax) +
                               "; start the version that wrote it"};
  if (cluster != identity.cluster)
    return {Errc::refused,
            "the data directory " + path_ + " belongs to cluster " + cluster + ", expected " +
                identity.cluster +
                ": cluster name, seed or partitions differ, or placement, whole_databases or first_format, "
                "and none of them can change. Check --data and --topology, or copy the data "
                "into a new cluster (docs/operations/backup.md#changing-the-placement)"};
  if (node != std::to_string(raw(identity.node)))
    return {Errc::refused, "the data directory " + path_ + " belongs to node number " + node + ", expected " +
                               std::to_string(raw(identity.node)) + "; check --data and --node"};
  for (const std::string& part : {log_path(), rows_path() + "/data.mdb"})
    if (!fs::exists(part)) return {Errc::corrupt, part + " is missing; " + damage_remedy(path_)};
  // LMDB takes an empty file for a new one.
  if (fs::is_empty(rows_path() + "/data.mdb") && !fs::is_empty(log_path()))
    return {Errc::corrupt,
            rows_path() + "/data.mdb is empty beside a log that was used; " + damage_remedy(path_)};
  return ok();
}

// Without an identity, only what an interrupted make() leaves is taken for a fresh directory: its log has
// never held a segment.
Status Directory::check_unused() const {
  std::error_code error;
  for (const auto& entry : fs::directory_iterator(path_, error)) {
    const std::string name = entry.path().filename().string();
    const bool ours = name == "log" || name == "records" || name == "rows" || name == "identity.new";
    if (!ours && !may_lie_beside(entry.path()))
      return {Errc::refused, "the directory " + path_ + " is not empty and has no identity (it contains " +
                                 name +
                                 "); expected an empty or absent directory, or a node's data directory"};
  }
  if (!error && fs::exists(log_path()) && !fs::is_empty(log_path(), error) && !error)
    return {Errc::corrupt,
            path_ + "/identity is missing beside a log that was used; " + damage_remedy(path_)};
  if (error) return system_error("read directory " + path_, error.value());
  return ok();
}

Status Directory::make(const DirectoryIdentity& identity) {
  if (Status unused = check_unused(); !unused) return unused;
  for (const std::string& part : {log_path(), rows_path()}) {
    if (Status made = make_directory(part); !made) return made;
    write_in_place(part);
  }
  const std::string data = rows_path() + "/data.mdb";
  if (auto file = PosixFile::open(data, O_WRONLY | O_CREAT); !file) return file.error();
  for (const std::string& path : {rows_path(), log_path()})
    if (Status synced = sync_directory(path); !synced) return synced;
  const std::string text =
      identity_text(kDirectoryFormat, identity.cluster, std::to_string(raw(identity.node)));
  if (Status written = write_identity(path_, text); !written) return written;
  return sync_directory(fs::absolute(path_).parent_path().string());
}

}  // namespace atolldb::storage
