#pragma once
// Refusals that have no error code of their own. Nodes of versions 0.3 and 0.4 send them with a general code,
// so only their messages tell them apart. No other file may examine the message of a response, and a new
// refusal that a caller must recognize needs a code.

#include "region/request/request.h"

namespace atolldb::region {

inline constexpr const char* kTooManyLargeReplies =
    "this node has too many large replies in flight; try again soon";
// In the error message, this text follows the number of the operation.
inline constexpr const char* kUnknownOperation = " is not one that this node knows";
inline constexpr const char* kUnknownRight = "this node does not know who may do that";

// Returns whether a coordinator refused a read because too many other large replies stayed in flight. A
// client port may retry such a read, unlike a read that is refused because the node is overloaded with
// requests. Version 0.3 words the refusal differently, but also says "too many large".
inline bool is_refused_for_large_replies(const Response& response) {
  return response.outcome == Outcome::rejected && response.code == Errc::busy &&
         response.message.find("too many large") != std::string::npos;
}

// Returns whether the node does not know the operation. A node with a users file says so with kUnknownRight.
inline bool is_unknown_operation(const Response& response) {
  return response.outcome == Outcome::rejected &&
         (response.message.find(kUnknownOperation) != std::string::npos ||
          response.message.find(kUnknownRight) != std::string::npos);
}

}  // namespace atolldb::region
