#pragma once
// Reads and writes an object of any size with bounded memory.

#include <cstdint>
#include <string>
#include <utility>

#include "crdt/base/bytes.h"
#include "crdt/base/result.h"

namespace atolldb::tools::backup {

// Holds one window of the object, which grows while the reads move forward.
class ObjectReader {
 public:
  static Result<ObjectReader> open(const std::string& path);

  uint64_t size() const { return size_; }
  Status read(uint64_t offset, size_t bytes, Bytes& out);

 private:
  Status move_window(uint64_t offset);

  std::string path_, etag_;
  uint64_t size_ = 0, window_offset_ = 0;
  Bytes head_, window_;
};

// The object appears only in finish(). A large object is sent as a multipart upload.
class ObjectWriter {
 public:
  explicit ObjectWriter(std::string path) : path_(std::move(path)) {}
  ObjectWriter(const ObjectWriter&) = delete;
  ObjectWriter& operator=(const ObjectWriter&) = delete;
  ~ObjectWriter();

  const std::string& path() const { return path_; }
  Status write(BytesView bytes);
  // Succeeds only if the store has confirmed the whole object.
  Status finish();

 private:
  Status send_part();

  std::string path_, upload_id_, receipts_;
  Bytes buffer_;
  uint64_t parts_ = 0, sent_bytes_ = 0;
};

}  // namespace atolldb::tools::backup
