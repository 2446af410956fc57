#pragma once
// A data directory: whose it is, in which format, and that nobody else has it open.
//
//   identity      text, checksummed: format version, cluster, node. Written last when a directory is made
//   log/          segments (docs/internals/formats/log.md). records/ instead, where `log` was a file when the
//                 directory was made: `2>>DIR/log` in the command that starts the node
//   rows/         the LMDB environment (docs/internals/formats/lmdb.md)

#include <string>

#include "crdt/base/ids.h"
#include "storage/files/posix_files.h"

namespace atolldb::storage {

// The format of a new directory, and the highest that this version reads. Version 0.1 reads format 1,
// version 0.2 reads up to format 2, and version 0.3 reads up to format 3.
inline constexpr unsigned kDirectoryFormat = 1, kDirectoryFormatMax = 17;

// The end of an error message: how to repair a data directory if `path` in it is lost or damaged. The message
// rules out a full disk first. Every node may have one at once, and operators must not give up data because
// of it.
std::string damage_remedy(const std::string& path);

struct DirectoryIdentity {
  std::string cluster;  // digest of what the cluster is; printable, without spaces
  NodeNumber node{};
};

// From now on versions that do not know this format refuse the directory. One without an identity stays as it
// is.
Status raise_directory_format(const std::string& path, unsigned format);

// Returns whether the directory durably has at least this format. Any thread may call this.
bool has_directory_format(const std::string& path, unsigned format);

class Directory {
 public:
  // Locks the directory for this process and makes it if it is absent or empty. Refuses, and changes nothing:
  // Errc::refused another node's, another cluster's, in use, not a data directory; Errc::version a newer
  // format; Errc::corrupt an identity that does not verify, a part that is missing; Errc::io the rest.
  static Result<Directory> open(const std::string& path, const DirectoryIdentity& identity);

  std::string log_path() const;
  std::string rows_path() const { return path_ + "/rows"; }

 private:
  static Result<Directory> open_or_throw(const std::string& path, const DirectoryIdentity& identity);
  Status lock();
  Status make(const DirectoryIdentity& identity);
  Status check(const std::string& text, const DirectoryIdentity& identity) const;
  Status check_unused() const;

  std::string path_;
  std::unique_ptr<PosixFile> lock_;  // the directory itself, flock()ed
};

}  // namespace atolldb::storage
