#pragma once
// Reads the members of a JSON object, and remembers whether one of them was missing or had another type.

#include <cstdint>
#include <map>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>

#include "crdt/base/bytes.h"

namespace atolldb::tools::backup {

class JsonMembers {
 public:
  explicit JsonMembers(std::string_view text)
      : object_(nlohmann::json::parse(text.data(), text.data() + text.size(), nullptr, false)) {}

  bool has(const char* name) const { return !at(name).is_null(); }
  uint64_t number(const char* name) {
    valid_ = valid_ && at(name).is_number_unsigned();
    return valid_ ? at(name).get<uint64_t>() : 0;
  }
  std::string text(const char* name) {
    valid_ = valid_ && at(name).is_string();
    return valid_ ? at(name).get<std::string>() : "";
  }
  Bytes decoded(const char* name, std::optional<Bytes> (*decode)(BytesView)) {
    std::optional<Bytes> bytes = decode(text(name));
    valid_ = valid_ && bytes;
    return bytes.value_or("");
  }
  // Reads an object whose values are numbers. An absent member counts as an empty object.
  std::map<std::string, uint64_t> numbers(const char* name) {
    std::map<std::string, uint64_t> found;
    valid_ = valid_ && (!has(name) || at(name).is_object());
    for (const auto& [key, value] : at(name).items()) {
      valid_ = valid_ && value.is_number_unsigned();
      if (valid_) found[key] = value.get<uint64_t>();
    }
    return found;
  }
  bool valid() const { return valid_; }

 private:
  const nlohmann::json& at(const char* name) const {
    static const nlohmann::json kNull;
    const auto found = object_.find(name);
    return found == object_.end() ? kNull : *found;
  }

  const nlohmann::json object_;
  bool valid_ = true;
};

}  // namespace atolldb::tools::backup
