#pragma once
// What a node might answer to a request, drawn from the input: values of the form that its operation has, of
// another version's, or of none.

#include <string>

#include "region/request/request_conflict.h"
#include "region/request/request_list.h"
#include "tests/fuzz/input.h"

namespace atolldb::fuzz {

inline Bytes some_conflict(Input& input) {
  region::ConflictEntry entry;
  entry.id = input.text(12);
  entry.key = input.text(8);
  entry.key.move_to(static_cast<uint8_t>(input.below(kDatabases)));
  entry.lost = input.below(2) == 1;
  entry.what = static_cast<crdt::Hidden>(input.below(5));
  entry.in_field = input.below(2) == 1;
  entry.value = input.text(8);
  entry.dot.counter = input.below(3);
  entry.shown_dot.counter = input.below(3);
  return region::encode(entry);
}

inline Bytes some_value(Input& input, region::Op op) {
  constexpr char kLetters[] = {region::kSibling, region::kAdded, region::kTypeBehind, '!'};
  if (input.below(8) == 0) return input.text(10);
  switch (op) {
    case region::Op::siblings:
    case region::Op::hmget:
      return kLetters[input.below(sizeof kLetters)] + input.text(10);
    case region::Op::conflicts:
      return some_conflict(input);
    case region::Op::type:
      return std::to_string(input.below(1 << 16));
    default:
      return input.text(10);
  }
}

inline region::Response some_response(Input& input, const region::Request& request) {
  constexpr const char* kTypes[] = {"string", "set", "map"};
  region::Response response;
  if (input.below(4) == 1) response.outcome = static_cast<region::Outcome>(input.below(3));
  response.code = static_cast<Errc>(input.below(12));
  response.found = input.below(4) != 1;
  response.number = static_cast<int64_t>(input.below(1 << 16));
  // Time does not pass here, so a blocking pop that is woken in vain again and again would never end.
  if (request.op == region::Op::await_items && input.at_end())
    response.number = static_cast<int64_t>(region::WaitEnd::timed_out);
  response.seen = static_cast<uint64_t>(response.number);
  response.hidden = static_cast<uint32_t>(input.below(3));
  response.value = request.op == region::Op::type ? kTypes[input.below(3)] : input.text(20);
  // Nodes answer a script with one whole reply, which the door passes on unread.
  if (region::runs_script(request.op) || request.op == region::Op::script_alone)
    response.value = input.below(2) == 1 ? ":1\r\n" : "-ERR wrong\r\n";
  response.message = input.text(20);
  for (size_t i = input.below(6); i > 0; --i) response.values.push_back(some_value(input, request.op));
  return response;
}

}  // namespace atolldb::fuzz
