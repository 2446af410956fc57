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

// Returns the size of the part that follows `sent_parts` parts. All parts of an object are equal, as some
// stores demand, unless the object grows beyond both 62 GiB and twice `expected_bytes`.
uint64_t upload_part_bytes(uint64_t expected_bytes, uint64_t sent_parts);

// The object appears only in finish(). A large object is sent as a multipart upload.
class ObjectWriter {
 public:
  ObjectWriter(std::string path, uint64_t expected_bytes)
      : path_(std::move(path)), expected_bytes_(expected_bytes) {}
  ObjectWriter(const ObjectWriter&) = delete;
  ObjectWriter& operator=(const ObjectWriter&) = delete;
  ~ObjectWriter();

  const std::string& path() const { return path_; }
  Status write(BytesView bytes);
  // Succeeds only if the store has confirmed the whole object.
  Status finish();

 private:
  Status send_part();
  Status complete_upload();

  std::string path_, upload_id_, receipts_;
  Bytes buffer_;
  uint64_t expected_bytes_, parts_ = 0, sent_bytes_ = 0;
};

}  // namespace atolldb::tools::backup
