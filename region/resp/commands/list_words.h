#pragma once
// Argument parsing shared by the blocking and non-blocking list commands.

#include <optional>

#include "region/request/arguments.h"
#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

// Reads LEFT or RIGHT.
inline std::optional<bool> is_right(BytesView word) {
  if (!equals(word, "left") && !equals(word, "right")) return std::nullopt;
  return equals(word, "right");
}

// Returns the request of LMOVE, or nothing if `from` or `to` is neither LEFT nor RIGHT.
inline std::optional<region::Request> move_request(BytesView key, BytesView from, BytesView to) {
  const std::optional<bool> from_right = is_right(from), to_right = is_right(to);
  if (!from_right || !to_right) return std::nullopt;
  region::Request request = request_of(region::Op::lmove, key);
  region::arg::FromRight::set(request, *from_right);
  region::arg::ToRight::set(request, *to_right);
  return request;
}

}  // namespace atolldb::resp
