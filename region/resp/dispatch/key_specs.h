#pragma once
// Says which arguments of a command are keys, and what the command does to each. Rights, placement,
// transactions and COMMAND INFO all follow from these specifications, which are listed in key_specs.cc.
//
// If a command has several specifications, the first names exactly one key, and the others either all write
// or all only read.

#include <cstdint>
#include <optional>
#include <span>

#include "crdt/base/bytes.h"

namespace atolldb::resp {

struct Command;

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
  enum class Find : uint8_t {
    row,      // the range in the command's row
    one,      // one key
    rest,     // all remaining arguments
    half,     // the first half of the remaining arguments
    counted,  // a number, followed by that many keys
  };

  uint16_t use = 0;
  Find find = Find::row;
  uint8_t at = 0;                 // the argument at which the keys begin, or the search for `keyword`
  const char* keyword = nullptr;  // the option that precedes the keys
};

// The indexes of keys among a command's arguments. The range never exceeds the arguments.
struct KeyRange {
  size_t begin = 0, end = 0, step = 1;
  bool is_malformed = false;  // The number of keys does not fit the arguments.
};

// Returns the specifications of a row of the command table, or those of one of its subcommands.
std::span<const KeySpec> key_specs_of(const Command& command, const char* subcommand = nullptr);
KeyRange find_keys(const Command& command, const KeySpec& spec, std::span<const BytesView> words);
// Returns the index of the value of the last option `name`, for a command whose options begin at `at`.
std::optional<size_t> find_option_value(std::span<const BytesView> words, size_t at, const char* name);

}  // namespace atolldb::resp
