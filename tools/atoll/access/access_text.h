#pragma once
// Changes the text of a file of users (region/io/security/access_rules.h) in place: comments, order and line
// ends stay as people wrote them. Each change is parsed before it counts, and must mean what was asked for
// and nothing else.

#include <string>
#include <string_view>
#include <vector>

#include "crdt/base/result.h"
#include "tools/atoll/access/user_edits.h"
#include "topology/document.h"

namespace atolldb::tools {

class AccessText final : public UserEdits {
 public:
  // Errc::invalid, with line and column.
  static Result<AccessText> read(std::string text, std::string file);

  const std::string& text() const { return text_; }

  Status add_users(const std::vector<region::User>& users) override;
  Status remove_user(const std::string& name) override;
  Status add_value(const std::string& name, std::string_view key, const std::string& value) override;
  Status remove_value(const std::string& name, std::string_view key, const std::string& value) override;
  Status set_limit(const std::string& name, const region::LimitInfo& limit, uint64_t value) override;
  Status set_regions(const std::string& name, uint8_t regions) override;
  Status set_far_plain(bool is_allowed) override;
  Status add_comment(std::string_view line);

 private:
  // Requires: the user exists. The value 0 removes the entry.
  Status set_number(const std::string& name, const char* key, uint64_t value, const UserEdits& expected);
  AccessText(region::AccessRules parsed, std::string text, std::string file)
      : UserEdits(std::move(parsed)), text_(std::move(text)), file_(std::move(file)) {}
  // Writes the rights to channels into the file, if they follow from the user's keys so far.
  Status name_channels(const std::string& name);
  Status accept(const std::string& changed, const UserEdits& expected);

  std::string text_, file_;
  topology::Value document_;
};

// As a text of TOML, with its quotes.
std::string toml_text(std::string_view text);

}  // namespace atolldb::tools
