#pragma once
// Reads a part of a string, and the string's length. Coordinators before format 15 can only send the whole
// string.

#include <string>

#include "crdt/bits/bitmap.h"
#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

// The default range is empty.
struct StringRange {
  int64_t first = 1, last = 0;
  bool is_whole = false;

  region::Request request(const Node& node, BytesView key) {
    is_whole = !node.cluster_has(Ability::format_15);
    if (is_whole) return {.op = region::Op::get, .key = Key(key)};
    return {
        .op = region::Op::getrange, .key = Key(key), .args = {std::to_string(first), std::to_string(last)}};
  }
  int64_t length_in(const region::Response& answer) const {
    return is_whole ? std::ssize(answer.value) : answer.number;
  }
  BytesView bytes_in(const region::Response& answer) const {
    const auto [offset, count] = crdt::byte_range(answer.value.size(), first, last);
    return is_whole ? BytesView(answer.value).substr(offset, count) : BytesView(answer.value);
  }
};

}  // namespace atolldb::resp
