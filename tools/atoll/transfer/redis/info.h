#pragma once
// The fields of a reply to INFO.

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>

#include "tools/atoll/transfer/redis/address.h"

namespace atolldb::tools::migration {

class Info {
 public:
  explicit Info(std::string_view text) {
    while (!text.empty()) {
      const std::string_view line = text.substr(0, text.find_first_of("\r\n"));
      text.remove_prefix(std::min(text.size(), line.size() + 1));
      if (const size_t colon = line.find(':'); colon != std::string_view::npos)
        fields_.emplace(line.substr(0, colon), line.substr(colon + 1));
    }
  }

  // Returns an empty text for a field that the server lacks.
  std::string text(const std::string& name) const {
    const auto found = fields_.find(name);
    return found == fields_.end() ? std::string() : found->second;
  }
  // Returns the first number in a field, such as 7 of "7.0.15" or 12 of "keys=12,expires=0", or else 0.
  uint64_t number(const std::string& name) const {
    constexpr const char* kDigits = "0123456789";
    std::string value = text(name);
    value.erase(0, value.find_first_of(kDigits));
    return parse_integer(value.substr(0, value.find_first_not_of(kDigits))).value_or(0);
  }
  // Returns one part of a field, such as "0" for the part "expires" of "keys=12,expires=0".
  std::string part(const std::string& name, const std::string& part_name) const {
    const std::string value = "," + text(name), head = "," + part_name + "=";
    const size_t found = value.find(head), begin = found + head.size();
    return found == std::string::npos ? std::string() : value.substr(begin, value.find(',', begin) - begin);
  }
  // Atoll shows the field "ready" even to a user who may see no other field of its own.
  bool is_of_atoll() const { return !text("atoll_version").empty() || !text("ready").empty(); }
  bool is_replica() const { return text("role") == "slave"; }
  // Returns the first numbers of all fields that begin with the prefix, by the rest of their names.
  std::map<std::string, uint64_t> numbers(const std::string& prefix) const {
    std::map<std::string, uint64_t> found;
    for (const auto& field : fields_)
      if (field.first.starts_with(prefix)) found[field.first.substr(prefix.size())] = number(field.first);
    return found;
  }

 private:
  std::map<std::string, std::string> fields_;
};

}  // namespace atolldb::tools::migration
