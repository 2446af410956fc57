#pragma once
// Changes the text of a file of users (region/io/security/access_rules.h) in place: comments, order and line
// ends stay as people wrote them. Each change is parsed before it counts, and must mean what was asked for
// and nothing else.

#include <string>
#include <string_view>
#include <vector>

#include "crdt/base/result.h"
#include "region/io/security/access_rules.h"
#include "topology/document.h"

namespace atolldb::tools {

class AccessText {
 public:
  // Errc::invalid, with line and column.
  static Result<AccessText> read(std::string text, std::string file);

  const std::string& text() const { return text_; }
  const region::AccessRules& rules() const { return rules_; }
  const region::User* find(std::string_view name) const;

  // All of these leave the meaning of the text alone when they fail.
  Status add_user(const region::User& user) { return add_users({user}); }
  Status add_users(const std::vector<region::User>& users);
  Status remove_user(const std::string& name);
  // `key`: "write", "read", "publish", "subscribe", "may" or "secrets"; `value` as the file has it.
  Status add_value(const std::string& name, std::string_view key, const std::string& value);
  Status remove_value(const std::string& name, std::string_view key, const std::string& value);
  // The value 0 removes the limit.
  Status set_limit(const std::string& name, const region::LimitInfo& limit, uint64_t value);
  // The value 1 removes the entry.
  Status set_regions(const std::string& name, uint8_t regions);

 private:
  // Requires: the user exists. The value 0 removes the entry.
  Status set_number(const std::string& name, const char* key, uint64_t value,
                    const std::vector<region::User>& expected);
  AccessText(std::string text, std::string file) : text_(std::move(text)), file_(std::move(file)) {}
  // Writes the rights to channels into the file, if they follow from the user's keys so far.
  Status name_channels(const std::string& name);
  Status accept(const std::string& changed, const std::vector<region::User>& expected);

  std::string text_, file_;
  topology::Value document_;
  region::AccessRules rules_;
};

// The values of `key` as the file has them. Those of channels may follow from the user's keys instead.
std::vector<std::string> values_of(const region::User& user, std::string_view key);

// As a text of TOML, with its quotes.
std::string toml_text(std::string_view text);

}  // namespace atolldb::tools
