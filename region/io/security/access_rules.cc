#include "region/io/security/access_rules.h"

#include <openssl/evp.h>

#include <algorithm>
#include <array>
#include <ctime>
#include <map>
#include <optional>
#include <set>
#include <span>

#include "crdt/base/printable.h"
#include "region/resp/dispatch/command_rules.h"
#include "topology/section.h"

namespace atolldb::region {
namespace {

using topology::Section;

constexpr size_t kShortDigest = 12;
constexpr const char* kUtcFormat = "%Y-%m-%dT%H:%M:%SZ";

// Accepts only what utc_text() writes, so that 31 February is an error.
std::optional<int64_t> parse_utc(const std::string& text) {
  std::tm parts{};
  if (::strptime(text.c_str(), kUtcFormat, &parts) == nullptr) return std::nullopt;
  const int64_t seconds = ::timegm(&parts);
  return utc_text(seconds) == text ? std::optional(seconds) : std::nullopt;
}

bool is_secret(const std::string& text) {
  const std::string_view bare = without_expiry(text);
  return is_bare_secret(bare) && (bare == text || expiry_of(text) != INT64_MAX);
}

// An empty list is accepted, because a person who removes a user's last right leaves `[]` behind.
std::vector<std::string> read_rights(const Section& section, std::string_view key, std::string_view form) {
  const topology::Value* found = section.find(key);
  if (found != nullptr && found->kind == topology::Value::Kind::array && found->items.empty()) return {};
  return section.texts(key, form);
}

std::vector<KeyPattern> read_patterns(const Section& section, std::string_view key) {
  const bool of_keys = key == "write" || key == "read";
  const std::string form = std::string(of_keys ? "keys, or key" : "channels, or channel") +
                           " prefixes followed by a star: \"shop:*\"; a star is allowed only at the end";
  std::vector<KeyPattern> out;
  for (std::string& text : read_rights(section, key, form)) {
    const bool open = text.ends_with('*');
    if (open) text.pop_back();
    if (text.size() > kKeyBytesMax || text.find('*') != std::string::npos) section.fail_value(key, form);
    out.push_back({std::move(text), open});
  }
  return out;
}

// This function avoids fail_value(), because that would quote the secret in the error message.
void read_secrets(const Section& section, User& user) {
  constexpr std::string_view kForm =
      "\"password:\" or \"certificate:\" and 64 lower-case hexadecimal digits, or \"curve:\" and a public "
      "key of 40 "
      "characters; a certificate may end in \" until 2027-01-31T12:00:00Z\"; `atoll access add` writes them";
  const topology::Value* found = section.find("secrets");
  if (found == nullptr) return;
  if (found->kind != topology::Value::Kind::array)
    section.fail(found->place, "secrets that are no list", "secrets = [...]");
  for (const topology::Value& item : found->items) {
    if (item.kind != topology::Value::Kind::text || !is_secret(item.text))
      section.fail(item.place, "a secret of another form", kForm);
    if (item.text == kNoSecret && user.name != kDefaultUser)
      section.fail(item.place, "the secret \"none\"",
                   "it with the user \"default\" only, which stands for all unauthenticated clients");
    user.secrets.push_back(item.text);
  }
}

User read_user(Section section) {
  section.allow({"name", "write", "read", "publish", "subscribe", "may", "secrets", "requests_per_second_max",
                 "bytes_per_second_max", "connections_max", "regions", "disabled", "commands"});
  User user;
  constexpr std::string_view kName = "a name without blanks and colons, of at most 128 characters";
  user.name = section.required_text("name", kName);
  if (!is_user_name(user.name)) section.fail_value("name", kName);
  section.rename("[[user]] \"" + user.name + "\"");
  user.write = read_patterns(section, "write");
  user.read = read_patterns(section, "read");
  if (section.find("publish") != nullptr || section.find("subscribe") != nullptr)
    user.channels = ChannelRights{read_patterns(section, "publish"), read_patterns(section, "subscribe")};
  constexpr std::string_view kMay = R"("status", "operate", "users" or "backup-users")";
  for (const std::string& name : read_rights(section, "may", kMay)) {
    const auto* right =
        std::ranges::find_if(kUserRights, [&](const UserRight& one) { return name == one.name; });
    if (right == kUserRights.end()) section.fail_value("may", kMay);
    user.*right->member = true;
  }
  if (section.find("commands") != nullptr) {
    auto rules = resp::parse_command_rules(section.required_text("commands", "ACL rules in one string"));
    if (!rules) section.fail_value("commands", rules.error().message);
    user.commands = *std::move(rules);
  }
  user.disabled = section.flag("disabled").value_or(false);
  read_secrets(section, user);
  user.regions = static_cast<uint8_t>(section.number("regions", {1, UINT8_MAX}).value_or(0));
  for (const LimitInfo& info : kUserLimits)
    user.limits[info.limit] = section.number(info.key, {1, info.max}).value_or(0);
  return user;
}

AccessRules read_rules(const Section& document) {
  document.allow({"plain", "user"});
  constexpr std::string_view kPlain =
      "\"any\", or \"local\" where connections without encryption are to come from this machine only";
  const std::string plain = document.required_text("plain", kPlain);
  if (plain != "any" && plain != "local") document.fail_value("plain", kPlain);
  AccessRules out;
  out.far_plain = plain == "any";
  std::set<std::string> names;
  std::map<std::string, std::string> owners;  // the user of each public key or certificate
  for (const Section& section : document.tables("user")) {
    out.users.push_back(read_user(section));
    const User& user = out.users.back();
    if (!names.insert(user.name).second)
      section.fail(section.at("name"), "a second user \"" + user.name + "\"", "each name once");
    for (const std::string& secret : user.secrets)
      if (identifies_user(secret) &&
          owners.try_emplace(std::string(without_expiry(secret)), user.name).first->second != user.name)
        section.fail(section.at("secrets"), "a key that another user has, too", "each key once");
  }
  if (out.users.empty())
    document.fail(document.at(), "no user",
                  "a [[user]] at least; without [access] everybody may do everything");
  return out;
}

}  // namespace

Result<AccessRules> parse_access(std::string_view toml, std::string_view file_name) {
  const auto document = topology::read_document(toml, file_name);
  if (!document) return document.error();
  try {
    return read_rules(Section(file_name, *document, "the file of users"));
  } catch (const topology::Invalid& invalid) {
    return invalid.error;
  }
}

std::string certificate_secret(BytesView public_key_der, int64_t ends_s) {
  return std::string(kCertificateSecret) + sha256_of(public_key_der) + std::string(kSecretUntil) +
         utc_text(ends_s);
}

int64_t expiry_of(std::string_view secret) {
  const size_t size = without_expiry(secret).size();
  if (size == secret.size()) return INT64_MAX;
  return parse_utc(std::string(secret.substr(size + kSecretUntil.size()))).value_or(INT64_MAX);
}

std::string utc_text(int64_t seconds) {
  const std::time_t time = seconds;
  std::tm parts{};
  std::array<char, 32> text{};
  if (::gmtime_r(&time, &parts) == nullptr) return "";
  return {text.data(), std::strftime(text.data(), text.size(), kUtcFormat, &parts)};
}

std::string sha256_of(BytesView text) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> hash{};
  unsigned int size = 0;
  ensure(EVP_Digest(text.data(), text.size(), hash.data(), &size, EVP_sha256(), nullptr) == 1,
         "OpenSSL has SHA-256");
  return hex_digits_of(std::span(hash.data(), size));
}

std::string password_secret(BytesView password) { return std::string(kPasswordSecret) + sha256_of(password); }
std::string access_digest(BytesView file) { return sha256_of(file).substr(0, kShortDigest); }

}  // namespace atolldb::region
