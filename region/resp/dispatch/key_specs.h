#pragma once
// Says which arguments of a command are keys, and what the command does to each. Rights, placement,
// transactions and COMMAND INFO all follow from these specifications, which stand in the commands' rows.
//
// If a command has several specifications, the first names exactly one key, and the others either all write
// or all only read.

#include <array>
#include <cstdint>
#include <optional>
#include <span>

#include "crdt/base/bytes.h"

namespace atolldb::resp {

struct KeySpec {
  // The flags of COMMAND INFO, in its order. Each key has one of the first four. Only kRO affects rights.
  enum Use : uint16_t {
    kRO = 1,
    kRW = 2,
    kOW = 4,
    kRM = 8,
    kAccess = 16,
    kUpdate = 32,
    kInsert = 64,
    kDelete = 128,
    kVariable = 256,
  };
  // The combinations of these flags that the rows use.
  enum Purpose : uint16_t {
    kInspects = kRO,  // reads only metadata, such as a length
    kReads = kRO | kAccess,
    kChanges = kRW | kAccess | kUpdate,
    kUpdates = kRW | kUpdate,  // changes data without returning it
    kAdds = kRW | kInsert,
    kMerges = kRW | kAccess | kInsert,
    kRemoves = kRW | kDelete,  // removes items
    kTakes = kRW | kAccess | kDelete,
    kReplaces = kOW | kUpdate,
    kCreates = kOW | kInsert,
    kDeletes = kRM | kDelete,  // deletes the whole key
  };
  enum class Find : uint8_t {
    range,    // the arguments up to `last`
    half,     // the first half of the remaining arguments
    counted,  // a number, followed by that many keys
  };

  uint16_t use = 0;
  Find find = Find::range;
  uint8_t at = 1;   // the argument at which the keys begin, or the search for `keyword`
  int8_t last = 0;  // counts from the first key, or from the end if it is negative
  uint8_t step = 1;
  const char* keyword = nullptr;  // the option that precedes the keys
  uint8_t clients_at = 0;         // Clients search naively for `keyword`, and must begin behind any names.
  uint16_t (*use_with)(std::span<const BytesView> words) = nullptr;  // refines a use with kVariable
};

class KeySpecs {
 public:
  constexpr KeySpecs() = default;
  constexpr KeySpecs(const KeySpec& spec) : size_(1), specs_{spec} {}

  constexpr size_t size() const { return size_; }
  constexpr bool empty() const { return size_ == 0; }
  constexpr const KeySpec* begin() const { return specs_.data(); }
  constexpr const KeySpec* end() const { return begin() + size_; }
  constexpr const KeySpec& front() const { return *begin(); }  // Its use is 0 if there are no keys.
  constexpr const KeySpec& back() const { return *(end() - 1); }
  constexpr KeySpecs operator+(const KeySpecs& next) const {
    KeySpecs all = *this;
    for (const KeySpec& spec : next) all.specs_.at(all.size_++) = spec;
    return all;
  }

 private:
  size_t size_ = 0;
  std::array<KeySpec, 3> specs_{};
};

// A row joins these with `+`. Positions count from the command's name, or from the end if they are negative.
inline constexpr KeySpecs kKeyless{};
constexpr KeySpecs key_at(uint16_t use, uint8_t at) { return KeySpec{.use = use, .at = at}; }
constexpr KeySpecs one_key(uint16_t use) { return key_at(use, 1); }
constexpr KeySpecs key_range(uint16_t use, uint8_t first, int last, uint8_t step = 1) {
  return KeySpec{use, KeySpec::Find::range, first, static_cast<int8_t>(last < 0 ? last : last - first), step};
}
constexpr KeySpecs counted_keys(uint16_t use, uint8_t count_at, uint8_t step = 1) {
  return KeySpec{use, KeySpec::Find::counted, count_at, 0, step};
}
constexpr KeySpecs key_after(const char* keyword, uint16_t use, uint8_t options_at) {
  return KeySpec{use, KeySpec::Find::range, options_at, 0, 1, keyword, options_at};
}
constexpr KeySpecs stream_keys(uint16_t use, uint8_t clients_at) {
  return KeySpec{use, KeySpec::Find::half, 1, -1, 1, "STREAMS", clients_at};
}
constexpr KeySpecs varying_key(uint16_t (*use_with)(std::span<const BytesView>)) {
  return KeySpec{.use = uint16_t{KeySpec::kChanges} | KeySpec::kVariable, .use_with = use_with};
}

// The indexes of keys among a command's arguments. The range never exceeds the arguments.
struct KeyRange {
  size_t begin = 0, end = 0, step = 1;
  bool is_malformed = false;  // The number of keys does not fit the arguments.
};

KeyRange find_keys(const KeySpec& spec, std::span<const BytesView> words);
// Returns the index of the value of the last option `name`, for a command whose options begin at `at`.
std::optional<size_t> find_option_value(std::span<const BytesView> words, size_t at, const char* name);
bool has_option(std::span<const BytesView> options, const char* name);

}  // namespace atolldb::resp
