#include "tools/atoll/transfer/files/aws_credentials.h"

#include <utility>

#include "crdt/base/printable.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/transfer/files/http_exchange.h"
#include "tools/atoll/transfer/files/json_members.h"
#include "tools/atoll/transfer/files/s3_xml.h"

namespace atolldb::tools::backup {

Result<AwsCredentials> AwsCredentials::checked(AwsCredentials found, const std::string& expiration) {
  const auto refused = [&](const std::string& what, const std::string& advice = {}) {
    return Error{Errc::invalid, "found " + what + " in the credentials from " + found.origin + advice};
  };
  if (found.key_id.empty()) return refused("no access key id");
  if (found.secret.empty()) return refused("no secret access key");
  if (has_control(found.key_id + found.secret + found.token))
    return refused("a line break or control character");
  if (expiration.empty()) return found;
  found.expires_ms = parse_time(expiration).value_or(0);
  if (found.expires_ms != 0) return found;
  return refused("an invalid Expiration", ", expected a time such as 2027-01-09T12:00:00Z");
}

Result<AwsCredentials> AwsCredentials::parse_json(std::string_view json, std::string origin) {
  JsonMembers members(json);
  const auto optional = [&](const char* name) { return members.has(name) ? members.text(name) : ""; };
  AwsCredentials found{members.text("AccessKeyId"), members.text("SecretAccessKey"),
                       optional(members.has("Token") ? "Token" : "SessionToken"), 0, std::move(origin)};
  const std::string expiration = optional("Expiration");
  if (members.valid()) return checked(std::move(found), expiration);
  return {Errc::invalid, "found another form in the reply of " + found.origin +
                             ", expected a JSON object with the strings AccessKeyId and SecretAccessKey"};
}

std::string quoted_aws_error(long status, std::string_view xml, const std::string& secret,
                             const std::string& token) {
  constexpr size_t kQuotedBytesMax = 300;
  const std::string code = element_text(xml, "Code");
  std::string text = code.empty() ? "" : " " + code + ": " + element_text(xml, "Message");
  for (const std::string& hidden : {secret, token, uri_encoded(secret), uri_encoded(token)})
    for (size_t at = 0; !hidden.empty() && (at = text.find(hidden, at)) != std::string::npos; at += 3)
      text.replace(at, hidden.size(), "***");
  return " (HTTP " + std::to_string(status) + printable(text.substr(0, kQuotedBytesMax)) + ")";
}

}  // namespace atolldb::tools::backup
