#pragma once
// A key, and the database that it is in: the same bytes name another key in each. Plain bytes are a key of
// database 0, where all keys were before there were others.

#include <compare>
#include <cstdint>
#include <functional>
#include <utility>

#include "crdt/base/bytes.h"

namespace atolldb {

inline constexpr uint8_t kDatabases = 16;
inline constexpr size_t kKeyBytesMax = 64U << 10;
inline constexpr size_t kElementBytesMax = 16U << 20;  // of a member or field name
// Longer names need format 9. A row key that contains a short key fits into LMDB's 511 bytes.
inline constexpr size_t kShortKeyBytesMax = 480, kShortElementBytesMax = 64U << 10;

// Borrows its bytes. As small as a BytesView, so that it is handed over in registers.
class KeyView {
 public:
  constexpr KeyView() = default;
  constexpr KeyView(BytesView bytes, uint8_t database = 0)
      : data_(bytes.data()), size_(static_cast<uint32_t>(bytes.size())), database_(database) {}
  KeyView(const Bytes& bytes) : KeyView(BytesView(bytes)) {}
  constexpr KeyView(const char* bytes) : KeyView(BytesView(bytes)) {}

  constexpr BytesView bytes() const { return {data_, size_}; }
  constexpr uint8_t database() const { return database_; }
  constexpr size_t size() const { return size_; }
  constexpr bool empty() const { return size_ == 0; }
  bool starts_with(BytesView beginning) const { return bytes().starts_with(beginning); }

 private:
  const char* data_ = nullptr;
  uint32_t size_ = 0;
  uint8_t database_ = 0;
};
static_assert(sizeof(KeyView) == sizeof(BytesView));

class Key {
 public:
  Key() = default;
  Key(Bytes bytes, uint8_t database = 0) : bytes_(std::move(bytes)), database_(database) {}
  Key(const char* bytes) : bytes_(bytes) {}
  explicit Key(BytesView bytes) : bytes_(bytes) {}
  explicit Key(KeyView key) : bytes_(key.bytes()), database_(key.database()) {}
  operator KeyView() const { return {bytes_, database_}; }

  const Bytes& bytes() const& { return bytes_; }
  Bytes bytes() && { return std::move(bytes_); }
  uint8_t database() const { return database_; }
  size_t size() const { return bytes_.size(); }
  bool empty() const { return bytes_.empty(); }
  bool starts_with(BytesView beginning) const { return bytes_.starts_with(beginning); }
  void move_to(uint8_t database) { database_ = database; }

 private:
  Bytes bytes_;
  uint8_t database_ = 0;
};

constexpr bool is_long(KeyView key) { return key.size() > kShortKeyBytesMax; }
// Returns how many times the key counts in a limit on the number of keys. A short key counts once.
constexpr size_t key_weight(KeyView key) { return 1 + key.size() / 512; }

inline bool operator==(KeyView a, KeyView b) {
  return a.database() == b.database() && a.bytes() == b.bytes();
}
inline std::strong_ordering operator<=>(KeyView a, KeyView b) {
  return std::pair(a.database(), a.bytes()) <=> std::pair(b.database(), b.bytes());
}

// Finds keys by views, without a copy.
struct KeyHash {
  using is_transparent = void;
  size_t operator()(KeyView key) const {
    return std::hash<BytesView>()(key.bytes()) ^ key.database() * size_t{0x9e3779b97f4a7c15};
  }
};
struct KeyEqual {
  using is_transparent = void;
  bool operator()(KeyView a, KeyView b) const { return a == b; }
};
struct KeyLess {
  using is_transparent = void;
  bool operator()(KeyView a, KeyView b) const { return a < b; }
};

}  // namespace atolldb
