#pragma once
// The file in which `atoll changes` keeps its cursors. After a crash, the file has the content of one whole
// save(). A lock on the file PATH.lock keeps a second reader out.

#include <string>
#include <utility>

#include "crdt/base/bytes.h"
#include "crdt/base/result.h"
#include "region/io/os/descriptor.h"

namespace atolldb::tools::feed {

class CursorFile {
 public:
  static Result<CursorFile> open(const std::string& path);

  // The content is empty if the file does not exist yet.
  const Bytes& content() const { return content_; }
  Status save(Bytes content);

 private:
  CursorFile(std::string path, Descriptor lock) : path_(std::move(path)), lock_(std::move(lock)) {}

  std::string path_;
  Descriptor lock_;
  Bytes content_;
};

}  // namespace atolldb::tools::feed
