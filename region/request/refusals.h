#pragma once
// Builds and classifies refusals. A refusal that a caller must recognize needs a code or a cause. No code may
// examine a message, except that the codec restores the causes that older versions do not send.

#include "crdt/base/causes.h"
#include "region/request/request.h"

namespace atolldb::region {

// Returns a response which says that the request was rejected and had no effect. `code` may be a cause.
inline Response rejected(Errc code, std::string message) {
  return {.outcome = Outcome::rejected,
          .code = general_code(code),
          .message = std::move(message),
          .cause = is_cause(code) ? code : cause::kNone};
}
inline Response rejected(const Error& error) { return rejected(error.code, error.message); }
// This is the inverse of rejected(). The result may have a cause as its code, so it is not for applications.
inline Error error_with_cause(const Response& response) {
  return {is_cause(response.cause) && general_code(response.cause) == response.code ? response.cause
                                                                                    : response.code,
          response.message};
}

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

// Versions before 0.6 recognize refusals by these phrases, so the phrases must not change.
inline constexpr const char* kTooManyLargeReplies =
    "this node has too many large replies in flight; try again soon";
// In the error message, this text follows the number of the operation.
inline constexpr const char* kUnknownOperation = " is not one that this node knows";
inline constexpr const char* kUnknownRight = "this node does not know who may do that";
inline constexpr const char* kOnceAllSupport =
    " once every node of all regions runs a version that supports them";
inline constexpr const char* kRefusesClients = "this node refuses clients, because ";

// A client port may retry this read, unlike a read that is refused because the node is overloaded.
inline bool is_refused_for_large_replies(const Response& response) {
  return response.outcome == Outcome::rejected && response.cause == cause::kLargeReplies;
}

// Returns whether the request has failed because nodes are down, slow or stopping.
inline bool is_outage(const Response& response) {
  return response.outcome != Outcome::done &&
         (response.code == Errc::unavailable || response.code == Errc::timeout) &&
         !is_lasting(response.cause);
}

inline bool is_unknown_operation(const Response& response) {
  return response.outcome == Outcome::rejected &&
         (response.cause == cause::kUnknownOperation || response.cause == cause::kUnknownRight);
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
