#pragma once
// Operations on whole files and folders. Each path is local, or is s3://BUCKET/KEY.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "tools/atoll/base/remote_path.h"
#include "tools/atoll/transfer/files/file.h"

namespace atolldb::tools::backup {

struct ListedFile {
  std::string name;
  uint64_t bytes = 0;
  // Both times come from the storage's clock. Unlike a modification time, a change time cannot be set.
  int64_t modified_ns = 0, changed_ns = 0;
  std::string etag = {};     // Only an object has it.
  bool is_archived = false;  // The object can be read only while the store has brought it back.
};

std::string path_in(const std::string& folder, std::string_view name);
std::string folder_of(const std::string& path);
inline std::string file_name_of(const std::string& path) { return path.substr(path.rfind('/') + 1); }

// A bucket has no folders, so every location in it counts as a folder unless it ends in ".zst".
bool is_folder(const std::string& path);
// Creates a folder that only its owner may read, unless the folder exists.
Status create_folder(const std::string& path);
// Returns the files whose names have the prefix, sorted by name. Errc::not_found: no such local folder
// exists. Without a prefix, the result may lack the objects of leases.
Result<std::vector<ListedFile>> list_files(const std::string& folder, std::string_view prefix = {});

// Creates a file, which appears whole and durable, or not at all.
Status store_file(const std::string& path, BytesView content);
// A file that is gone already is no error. Errc::refused: the store does not let the object go.
Status remove_file(const std::string& path);

// Returns whether the error concerns the whole store, and so says nothing about the file that it names.
inline bool is_store_failure(const Error& error) {
  return error.code == Errc::unavailable || error.code == Errc::forbidden || error.code == Errc::invalid;
}

}  // namespace atolldb::tools::backup
