#include "tools/atoll/transfer/files/location.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>

#include "crdt/base/time.h"
#include "tools/atoll/transfer/files/lease_object.h"
#include "tools/atoll/transfer/files/s3_listing.h"
#include "tools/atoll/transfer/files/s3_request.h"

namespace atolldb::tools::backup {
namespace {

constexpr unsigned kFolderOwnerOnly = 0700;

Result<std::vector<ListedFile>> list_local_files(const std::string& folder, std::string_view prefix) {
  const auto ns_of = [](const timespec& time) { return Duration::seconds(time.tv_sec).ns + time.tv_nsec; };
  std::vector<ListedFile> files;
  std::error_code error;
  for (std::filesystem::directory_iterator at(folder, error), end; !error && at != end; at.increment(error)) {
    std::string name = at->path().filename();
    if (!name.starts_with(prefix)) continue;
    struct stat file {};
    if (::stat(at->path().c_str(), &file) == 0 || ::lstat(at->path().c_str(), &file) == 0)
      files.push_back(
          {std::move(name), static_cast<uint64_t>(file.st_size), ns_of(file.st_mtim), ns_of(file.st_ctim)});
    else if (errno != ENOENT)
      return system_error("read", at->path());
  }
  if (!error) return files;
  const bool is_absent = error == std::errc::no_such_file_or_directory || error == std::errc::not_a_directory;
  return {is_absent ? Errc::not_found : Errc::io,
          "cannot read the folder " + folder + ": " + error.message()};
}

}  // namespace

std::string path_in(const std::string& folder, std::string_view name) {
  return folder + (folder.ends_with('/') ? "" : "/") + std::string(name);
}

std::string folder_of(const std::string& path) {
  const size_t slash = path.rfind('/');
  return slash == std::string::npos ? "." : path.substr(0, std::max<size_t>(slash, 1));
}

bool is_folder(const std::string& path) {
  if (is_in_bucket(path)) return !path.ends_with(".zst");
  std::error_code ignored;
  return path != "-" && std::filesystem::is_directory(path, ignored);
}

Status create_folder(const std::string& path) {
  if (is_folder(path)) return ok();
  if (is_in_bucket(path)) return {Errc::invalid, "found " + path + ", which names a file, expected a folder"};
  std::error_code ignored;
  const std::filesystem::path parent = (std::filesystem::absolute(path, ignored) / "..").lexically_normal();
  std::filesystem::create_directories(parent, ignored);
  if (::mkdir(path.c_str(), kFolderOwnerOnly) != 0) {
    const Error error = system_error("create the folder", path);
    if (!is_folder(path)) return error;
  }
  return sync_folder(parent);
}

Result<std::vector<ListedFile>> list_files(const std::string& folder, std::string_view prefix) {
  const ListingScope scope{.prefix = std::string(prefix),
                           .unwanted_prefix = std::string(prefix.empty() ? kDatedLeasePrefix : "")};
  auto files = is_in_bucket(folder) ? list_objects(folder, scope) : list_local_files(folder, prefix);
  if (files) std::ranges::sort(*files, {}, &ListedFile::name);
  return files;
}

Status store_file(const std::string& path, BytesView content) {
  auto file = File::draft(path);
  if (!file) return file.error();
  const Status written = file->write(content);
  return written ? file->publish() : written;
}

Status remove_file(const std::string& path) {
  if (!is_in_bucket(path))
    return ::unlink(path.c_str()) == 0 || errno == ENOENT ? ok() : system_error("remove", path);
  const auto removed = send_to_store({"DELETE", path});
  return removed || removed.error().code == Errc::not_found ? ok() : removed.error();
}

}  // namespace atolldb::tools::backup
