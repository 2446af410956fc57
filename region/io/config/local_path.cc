#include "region/io/config/local_path.h"

#include <fnmatch.h>

#include <filesystem>

#include "crdt/base/printable.h"

namespace atolldb::region {
namespace {

// A colon also occurs in the names of local files, such as dump-2026-12-25T21:40.rdb.
bool has_remote_spelling(const std::string& path) {
  if (path.starts_with("\\\\")) return true;
  const size_t colon = path.find(':');
  if (colon == std::string::npos || path.find('/') < colon) return false;
  if (path.find("://") != std::string::npos) return true;
  const std::string beginning = (path + "/").substr(0, colon + 4);
  std::error_code ignored;
  return ::fnmatch("*[!.][0-2][0-9]:[0-5][0-9][!0-9]", ("/" + beginning).c_str(), 0) != 0 &&
         !std::filesystem::is_regular_file(path, ignored);
}

}  // namespace

Status check_local_spelling(const std::string& path, std::string_view alternative) {
  if (!has_remote_spelling(path)) return ok();
  const std::string beginning = path.substr(0, path.starts_with('\\') ? 2 : path.find(':') + 1);
  return {Errc::invalid, "found a remote location that begins with \"" + printable(beginning) +
                             "\", expected a local path" + std::string(alternative) +
                             "; if a local name is meant, put ./ before it"};
}

Status check_node_path(const std::string& path) {
  std::error_code ignored;
  // The file itself may be missing, as a log file is after its rotation.
  const std::filesystem::path folder = std::filesystem::path(path).parent_path();
  const bool exists =
      std::filesystem::exists(path, ignored) || std::filesystem::is_directory(folder, ignored);
  return exists ? ok() : check_local_spelling(path);
}

}  // namespace atolldb::region
