#pragma once
// Represents a TOML document as plain values with their positions in the file. Only document.cc uses toml++.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "crdt/base/result.h"

namespace atolldb::topology {

// Line and column count from 1.
struct Place {
  uint32_t line = 1;
  uint32_t column = 1;
};

struct Entry;

struct Value {
  enum class Kind : uint8_t { text, integer, boolean, array, table, other };

  Kind kind = Kind::other;
  Place place;
  std::string text;  // a string's value; for Kind::other, a description such as "a floating-point number"
  int64_t integer = 0;
  bool boolean = false;
  std::vector<Value> items;    // an array's elements
  std::vector<Entry> entries;  // a table's entries, in file order
};

struct Entry {
  std::string key;
  Place place;  // the position of the key
  Value value;
};

// Parses TOML 1.0, and returns the root table. Invalid input fails with Errc::invalid and the message
// "FILE:LINE:COLUMN: found ..., expected ...".
Result<Value> read_document(std::string_view toml, std::string_view file);

// Reads at most one byte more than `bytes_max`, so that the caller can refuse a larger file without reading
// all of it. If the file cannot be read, this returns nothing and errno says why.
std::optional<std::string> read_limited_file(const std::string& path, size_t bytes_max);

// Returns "FILE:LINE:COLUMN: found ..., expected ...", the format of every error about a topology file.
Error error_at(std::string_view file, Place place, std::string_view found, std::string_view expected);

}  // namespace atolldb::topology
