#pragma once
// Everything that one replica holds of a key, for `atoll inspect`. Each data type adds its rows in the shape
// that fits them (DataType::inspect).

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/key.h"
#include "crdt/causality/dot_set.h"
#include "crdt/causality/hlc.h"
#include "crdt/rows/row.h"

namespace atolldb::crdt {

class Replica;

struct Sibling {
  Dot dot;
  Hlc hlc;
  Bytes value;
  uint64_t until_ms = kNever;  // the expiry time that the value was written with
  // A string in extents has a length, and `value` holds only its beginning.
  std::optional<uint64_t> length = {};
};

struct RunningTotal {
  Dot dot;               // the dot of the total's last increment
  uint64_t started = 0;  // the dot counter of the total's first increment
  std::string sum;       // decimal, up to 128 bits
  uint64_t baseline_counter = 0;
  std::string baseline;  // decimal; empty if there is none
};

// A collection item that has a value, such as a field of a hash.
struct InspectedField {
  Bytes name;
  std::vector<Sibling> siblings;  // the winner comes first
  std::vector<RunningTotal> totals;
};

struct Overwritten : Sibling {
  std::optional<Bytes> field;  // the item that held the value; nothing for a string or counter
};

// Limits how many rows and bytes of a key's items an inspection reads.
struct InspectionBudget {
  size_t rows = SIZE_MAX, bytes = SIZE_MAX;
};

struct Inspection {
  bool is_partial = false;  // The budget ran out, so the counts cover only the items that were read.
  Type type = Type::none;
  std::vector<Sibling> siblings;  // the siblings of the key's string; the winner comes first
  std::vector<RunningTotal> totals;
  std::vector<std::pair<Bytes, std::vector<Dot>>> elements;  // the first members of a set, with dots
  uint64_t element_count = 0;
  std::vector<InspectedField> fields;  // the first items with values
  uint64_t field_count = 0, extent_count = 0;
  uint64_t patch_count = 0;                      // The marks of layers count, too.
  uint64_t extent_hash = 0;                      // This hash covers the counted extents.
  std::vector<Overwritten> journal;              // values that were overwritten unseen
  std::vector<std::pair<Dot, uint64_t>> timers;  // the dot and expiry time of each EXPIRE or PERSIST
  std::vector<Dot> fences;                       // the deletes that still hide concurrent strings
  std::vector<Sibling> fenced_values;            // the strings that those deletes hide
  DotSet context;                                // the union of the retained contexts of the key's rows
};

// Lists at most `items_max` items of each collection.
Inspection inspect(const Replica& replica, KeyView key, size_t items_max,
                   const InspectionBudget& budget = {});

}  // namespace atolldb::crdt
