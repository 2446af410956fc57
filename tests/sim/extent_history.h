#pragma once
// Runs operations on a string in extents (rule 84) in three regions that consist of one replica each. The
// first seeds tell fixed stories, and the others draw random histories.

#include <cstdint>
#include <optional>
#include <string>

#include "crdt/bits/bitmap.h"
#include "crdt/rows/row_key.h"
#include "region/request/request.h"

namespace atolldb::sim {

inline region::Request bit_request(const Bytes& key, uint32_t bit, std::optional<bool> value) {
  using Action = crdt::BitField::Action;
  region::Request request{.op = value ? region::Op::bitfield : region::Op::bitfield_read, .key = Key(key)};
  crdt::BitField{
      .action = value ? Action::set : Action::get, .offset = bit, .operand = value.value_or(false) ? 1 : 0}
      .append_to(request.value);
  return request;
}

inline bool is_extent_row(BytesView row_key) {
  const auto parts = crdt::parse_row_key(row_key);
  return parts && parts->name.tag == crdt::RowTag::extent;
}

// Throws if an expectation does not hold.
void run_random_extent_history(uint64_t seed);
// Returns the expectation that did not hold, or nothing.
std::optional<std::string> run_extent_history(uint64_t seed);

}  // namespace atolldb::sim
