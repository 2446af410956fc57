#pragma once
// Builds refusals, and reads what released nodes can say only in a response's message. Versions 0.3 and 0.4
// send some refusals with a general code, so only their messages tell them apart. No other file may examine
// the message of a response, and a new refusal that a caller must recognize needs a code.

#include "region/request/request.h"

namespace atolldb::region {

// Returns a response which says that the request was rejected and had no effect.
inline Response rejected(Errc code, std::string message) {
  return {.outcome = Outcome::rejected, .code = code, .message = std::move(message)};
}
inline Response rejected(const Error& error) { return rejected(error.code, error.message); }

// Returns a response which says that the request may have taken effect, or may do so later.
inline Response uncertain(Errc code, std::string message) {
  return {.outcome = Outcome::unknown, .code = code, .message = std::move(message)};
}

// The outcome is unknown, because the write would be lost if its region were destroyed.
inline Response unreplicated(uint32_t reached, uint32_t required) {
  return uncertain(Errc::unreplicated,
                   "the write has happened in this region, but only " + std::to_string(reached) + " of the " +
                       std::to_string(required) +
                       " required regions have confirmed it in time; its replication continues");
}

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

inline constexpr const char* kOnceAllSupport =
    " once every node of all regions runs a version that supports them";
inline constexpr const char* kRefusesClients = "this node refuses clients, because ";

// These two refusals have the code of an outage, but last until an operator acts on their messages.
inline bool is_lasting_refusal(BytesView message) {
  return message.find(kOnceAllSupport) != BytesView::npos || message.find(kRefusesClients) != BytesView::npos;
}

// Returns whether the request has failed because nodes are down, slow or stopping.
inline bool is_outage(const Response& response) {
  return response.outcome != Outcome::done &&
         (response.code == Errc::unavailable || response.code == Errc::timeout) &&
         !is_lasting_refusal(response.message);
}

// Returns whether the node does not know the operation. A node with a users file says so with kUnknownRight.
inline bool is_unknown_operation(const Response& response) {
  return response.outcome == Outcome::rejected &&
         (response.message.find(kUnknownOperation) != std::string::npos ||
          response.message.find(kUnknownRight) != std::string::npos);
}

// How a node tells a C++ client which region a `Behind` means. A client numbers the regions by its own
// topology file, which may be older or newer than the cluster's, so only the region's name is unambiguous.
// Released clients refuse responses with new fields. The name therefore travels at the end of the message.
inline constexpr std::string_view kBehindNameOpening = " [behind region ";

inline void put_behind_name(Response& response, const std::string& region_name) {
  response.message.append(kBehindNameOpening).append(region_name).push_back(']');
}

// Removes the name from the message. Returns nothing for the response of a node that sends no names.
inline std::optional<std::string> take_behind_name(Response& response) {
  std::string& message = response.message;
  const size_t opening = message.rfind(kBehindNameOpening);
  if (opening == std::string::npos || message.back() != ']') return std::nullopt;
  std::string name = message.substr(opening + kBehindNameOpening.size());
  name.pop_back();
  message.resize(opening);
  return name;
}

}  // namespace atolldb::region
