#pragma once
// Writes the numbers, strings and listpacks of which RDB data consists.

#include <array>
#include <cstdint>

#include "crdt/base/bytes.h"

namespace atolldb::rdb {

void append_little_endian(Bytes& out, uint64_t value, int bytes = 8);
// Appends a number in RDB's variable-length encoding.
void append_number(Bytes& out, uint64_t number);
void append_string(Bytes& out, BytesView text);
// Before each field stands 0, or else its expiry time, counted so that 1 means the earliest time.
inline void append_field_time(Bytes& out, uint64_t until_ms, uint64_t earliest_ms) {
  append_number(out, until_ms == 0 ? 0 : until_ms - earliest_ms + 1);
}

// Each element of a listpack ends with its size. If a size of several bytes consists only of ones, Redis 7.0
// pads it with a zero, and some later servers do not. A server can crash when it reads the other form.
enum class SizeForm : uint8_t { padded, shortest };
// Within Atoll's size limits, only texts of these lengths have two encodings.
inline constexpr std::array<size_t, 2> kDisputedLengths{16'378, 2'097'146};

class Listpack {
 public:
  explicit Listpack(SizeForm form = SizeForm::padded) : form_(form) {}

  void add_integer(uint64_t twos_complement);
  void add_text(BytesView text);
  void add_all(const Listpack& other);

  size_t bytes() const { return elements_.size(); }
  // Appends the listpack as one string.
  void append_to(Bytes& out) const;

 private:
  void end_element(size_t begin);

  SizeForm form_;
  Bytes elements_;
  uint64_t count_ = 0;
};

}  // namespace atolldb::rdb
