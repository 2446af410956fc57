#pragma once
// How a node tells a C++ client which region a `Behind` means. A client numbers the regions by its own
// topology file, which may be older or newer than the cluster's, so only the region's name is unambiguous.
// Released clients refuse responses with new fields. The name therefore travels at the end of the message.

#include <optional>
#include <string>
#include <string_view>

#include "region/request/request.h"

namespace atolldb::region {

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
