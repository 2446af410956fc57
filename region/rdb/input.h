#pragma once
// Reads the numbers and strings of which RDB data consists, from memory or from a file of any size.
//
// The first error is kept, and all later reads return zeros and empty strings. A caller may therefore read on
// and check once, but every loop must test is_ok(). No length in the data makes the reader allocate more than
// the remaining data could fill.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "crdt/base/bytes.h"
#include "crdt/base/result.h"
#include "region/rdb/steps.h"

namespace atolldb::rdb {

// Continues the CRC-64 with which Redis ends its files. The checksum of no bytes is 0.
uint64_t extend_crc64(uint64_t crc, BytesView bytes);
Steps extend_crc64_in_steps(uint64_t& crc, BytesView bytes);

class Input {
 public:
  // Replaces the content of `out` with exactly `bytes` bytes.
  using ReadAt = std::function<Status(uint64_t offset, size_t bytes, Bytes& out)>;

  Input(uint64_t size, ReadAt read) : size_(size), read_(std::move(read)) {}
  // Borrows the bytes.
  explicit Input(BytesView bytes) : size_(bytes.size()), window_(bytes) {}
  Input(const Input&) = delete;
  Input& operator=(const Input&) = delete;

  bool is_ok() const { return !error_; }
  Status status() const { return error_ ? Status(*error_) : ok(); }
  void fail(Error error);
  // Fails with Errc::corrupt, and adds the offset to the description.
  void fail_as_damaged(const std::string& found);

  uint64_t offset() const { return window_offset_ + used_; }
  uint64_t left() const { return size_ - offset(); }
  // Returns the size of all strings that have been decompressed.
  uint64_t expanded_bytes() const { return expanded_bytes_; }
  // Returns the checksum of all bytes that have been read or skipped.
  uint64_t checksum() const { return extend_crc64(crc_, window_.substr(0, used_)); }

  uint8_t byte();
  // These read numbers of 1 to 8 bytes.
  uint64_t little_endian(int bytes);
  int64_t signed_little_endian(int bytes);
  uint64_t big_endian(int bytes);
  void raw(uint64_t bytes, Bytes& out);
  void skip(uint64_t bytes) { advance(bytes, nullptr); }

  // Reads a number in RDB's variable-length encoding.
  uint64_t number();
  // Reads a plain, numeric or compressed string, and returns its size. A string of more than `bytes_max`
  // bytes is skipped, and leaves `out` empty.
  // With `large`, such a string is not skipped, and the caller must read it with large_string() or skip it.
  struct LargeString {
    uint64_t size = 0, stored = 0;
    bool is_compressed = false;
  };
  uint64_t string(Bytes& out, uint64_t bytes_max, LargeString* large = nullptr);
  // Visits the string in parts, whose offsets are multiples of 64 KiB.
  Steps large_string(LargeString large, std::function<void(uint64_t offset, BytesView)> visit);
  void skip_string();

 private:
  void advance(uint64_t bytes, Bytes* out);
  void refill();
  uint64_t number_after(uint8_t first);
  uint64_t compressed_string(Bytes& out, uint64_t bytes_max, LargeString* large);
  void expand_next(Bytes& out);

  const uint64_t size_;
  const ReadAt read_;
  Bytes buffer_, compressed_;
  BytesView window_;
  uint64_t window_offset_ = 0, expanded_bytes_ = 0;
  size_t used_ = 0;   // of the window
  uint64_t crc_ = 0;  // of the bytes before the window
  std::optional<Error> error_;
};

}  // namespace atolldb::rdb
