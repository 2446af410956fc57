#pragma once
// The verbs of `atoll access`, without their option parsing. Each verb returns its exit status.

#include <algorithm>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "tools/atoll/access/access_limits.h"
#include "tools/atoll/connect/connect.h"

namespace atolldb::tools {

inline constexpr const char* kKeyBeside = "NAME.key";  // This is the value of --key without a file.

struct AccessOptions {
  std::string verb;  // This is the name for messages, such as "access add".
  std::string file = "access.toml";
  bool names_file = false, on_cluster = false, force = false, only_reads = false;
  Whom whom;

  std::string name, plain;
  std::vector<std::string> write, read, publish, subscribe, may;
  std::optional<std::string> commands;
  std::string key_file, public_key, certificate, password_from, redis_file;
  size_t secret = 0;  // The first secret has the number 1.
  bool open = false, credential = false, no_secret = false, replace = false;
  GivenLimits limits;

  // Returns the lists of rights with their keys in a users file.
  std::vector<std::pair<const char*, const std::vector<std::string>*>> rights() const {
    return {
        {"write", &write}, {"read", &read}, {"publish", &publish}, {"subscribe", &subscribe}, {"may", &may}};
  }
  bool has_rights() const {
    return std::ranges::any_of(rights(), [](const auto& one) { return !one.second->empty(); });
  }
  std::string beside_file(const std::string& other) const {
    return std::filesystem::path(file).parent_path() / other;
  }
};

int run_access_init(const AccessOptions& options, const Globals& globals);
int run_access_adopt(const AccessOptions& options, const Globals& globals);
int run_access_add(const AccessOptions& options, const Globals& globals);
int run_access_remove(const AccessOptions& options, const Globals& globals);
int run_access_limit(const AccessOptions& options, const Globals& globals);
int run_access_plain(const AccessOptions& options, const Globals& globals);
int run_access_import(const AccessOptions& options, const Globals& globals);
int run_access_list(const AccessOptions& options, const Globals& globals);
int run_access_check(const AccessOptions& options, const Globals& globals);

// Prints what an operator may not have meant.
void warn_of_users(const region::AccessRules& rules, bool are_of_file);
std::string list_of_names(const std::vector<std::string>& names);
std::string_view kind_of_secret(const std::string& secret);

// A pattern that ACL SETUSER has given a user need not be UTF-8.
inline std::string json_text_of_users(const nlohmann::ordered_json& json) {
  return json.dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace);
}

}  // namespace atolldb::tools
