#include "tools/atoll/transfer/files/aws_roles.h"

#include <arpa/inet.h>
#include <strings.h>

#include <algorithm>
#include <array>

#include "crdt/base/printable.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/transfer/files/http_exchange.h"
#include "tools/atoll/transfer/files/s3_xml.h"

namespace atolldb::tools::backup {
namespace {

// A machine without a metadata service must get its error soon.
constexpr Duration kMetadataAnswersWithin = Duration::seconds(2);

Result<Bytes> ask_role_server(const HttpRequest& request, const std::string& server,
                              const std::string& secret = {}) {
  HttpReply reply = exchange_http(request);
  if (!reply.transfer)
    return {reply.transfer.error().code,
            "cannot reach " + server + " (" + reply.transfer.error().message + ")"};
  if (reply.status == 200) return std::move(reply.body);
  const std::string code = element_text(reply.body, "Code");
  const bool may_pass =
      reply.status >= 500 || reply.status == 429 || code == "Throttling" || code == "IDPCommunicationError";
  return {may_pass ? Errc::unavailable : Errc::forbidden,
          server + " gives no credentials" + quoted_aws_error(reply.status, reply.body, secret)};
}

// Without TLS, the container's token may go only to this machine, or to the agent of ECS or EKS.
bool is_container_agent(const std::string& host) {
  constexpr std::array kAgents{"localhost", "[::1]", "169.254.170.2", "169.254.170.23", "[fd00:ec2::23]"};
  in_addr address{};
  return std::ranges::contains(kAgents, host) ||
         (host.starts_with("127.") && ::inet_pton(AF_INET, host.c_str(), &address) == 1);
}

Result<std::string> container_role_url() {
  const std::string relative = variable_text("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
  if (relative.starts_with('/')) return "http://169.254.170.2" + relative;
  if (!relative.empty())
    return {Errc::invalid, "found another form in AWS_CONTAINER_CREDENTIALS_RELATIVE_URI, expected /PATH"};
  const std::string name = "AWS_CONTAINER_CREDENTIALS_FULL_URI", url = variable_text(name.c_str());
  const auto parts = UrlParts::parse(url, name);
  if (!parts) return parts.error();
  if (parts->scheme == "https://" || is_container_agent(parts->host())) return url;
  return {Errc::invalid, "found http:// and another machine in " + name +
                             ", expected https://, a loopback address, or the agent of ECS or EKS"};
}

Result<std::string> metadata_url(const AwsProfile& profile) {
  std::string url = profile.value("AWS_EC2_METADATA_SERVICE_ENDPOINT", "ec2_metadata_service_endpoint");
  const std::string mode =
      profile.value("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE", "ec2_metadata_service_endpoint_mode");
  if (url.empty())
    url = ::strcasecmp(mode.c_str(), "IPv6") == 0 ? "http://[fd00:ec2::254]" : "http://169.254.169.254";
  if (const auto parts = UrlParts::parse(url, "AWS_EC2_METADATA_SERVICE_ENDPOINT"); !parts)
    return parts.error();
  return url.erase(url.find_last_not_of('/') + 1) + "/latest/";
}

}  // namespace

Result<AwsCredentials> assume_web_identity(const AwsProfile& profile, const StoreSettings& settings) {
  const bool is_of_profile = !profile.value("web_identity_token_file").empty();
  const auto setting = [&](const char* variable, const char* key) {
    return is_of_profile ? profile.value(key) : variable_text(variable);
  };
  const std::string role = setting("AWS_ROLE_ARN", "role_arn");
  if (role.empty())
    return {Errc::invalid, "found a web identity without a role; set " +
                               (is_of_profile ? "role_arn in " + profile.text() : "AWS_ROLE_ARN")};
  std::string session = setting("AWS_ROLE_SESSION_NAME", "role_session_name");
  if (session.empty()) session = "atoll-" + std::to_string(wall_now_ms());
  const auto token = read_aws_file(setting("AWS_WEB_IDENTITY_TOKEN_FILE", "web_identity_token_file"));
  const auto url = token ? settings.sts_url(profile) : token.error();
  if (!url) return url.error();
  const std::string form =
      "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=" + uri_encoded(role) +
      "&RoleSessionName=" + uri_encoded(session) + "&WebIdentityToken=" + uri_encoded(*token);
  const auto xml = ask_role_server({.method = "POST",
                                    .url = *url,
                                    .headers = {{"content-type", "application/x-www-form-urlencoded"}},
                                    .body = form,
                                    .authorities = settings.authorities},
                                   "STS for the role " + printable(role), *token);
  if (!xml) return xml.error();
  return AwsCredentials::checked({element_text(*xml, "AccessKeyId"), element_text(*xml, "SecretAccessKey"),
                                  element_text(*xml, "SessionToken"), 0, "the role " + printable(role)},
                                 element_text(*xml, "Expiration"));
}

bool has_container_role() {
  return !variable_text("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI").empty() ||
         !variable_text("AWS_CONTAINER_CREDENTIALS_FULL_URI").empty();
}

Result<AwsCredentials> fetch_container_role(const StoreSettings& settings) {
  const auto url = container_role_url();
  if (!url) return url.error();
  const std::string file = variable_text("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
  const Result<std::string> token =
      file.empty() ? variable_text("AWS_CONTAINER_AUTHORIZATION_TOKEN") : read_aws_file(file);
  if (!token) return token.error();
  if (has_control(*token))
    return {Errc::invalid, "found a line break or control character in the container's authorization token"};
  HttpRequest request{
      .url = *url, .authorities = settings.authorities, .may_use_proxy = url->starts_with("https://")};
  if (!token->empty()) request.headers["authorization"] = *token;
  const auto json = ask_role_server(request, "the container's credentials endpoint", *token);
  return json ? AwsCredentials::parse_json(*json, "the container's role") : json.error();
}

Result<AwsCredentials> fetch_machine_role(const AwsProfile& profile) {
  const std::string server = "the machine's metadata service";
  if (::strcasecmp(variable_text("AWS_EC2_METADATA_DISABLED").c_str(), "true") == 0)
    return {Errc::not_found, "AWS_EC2_METADATA_DISABLED turns " + server + " off"};
  const auto url = metadata_url(profile);
  if (!url) return url.error();
  HttpRequest request{.method = "PUT",
                      .url = *url + "api/token",
                      .headers = {{"x-aws-ec2-metadata-token-ttl-seconds", "60"}},
                      .silence_max = kMetadataAnswersWithin,
                      .may_use_proxy = false};
  const HttpReply session = exchange_http(request);
  if (!session.transfer && session.transfer.error().code != Errc::unavailable)
    return session.transfer.error();
  if (!session.transfer) return {Errc::not_found, server + " does not answer"};
  // Services that imitate version 1 of the protocol give no token.
  const std::string token = session.status == 200 && !has_control(session.body) ? session.body : "";
  request.method = "GET";
  request.url = *url + "meta-data/iam/security-credentials/";
  request.headers.clear();
  if (!token.empty()) request.headers["x-aws-ec2-metadata-token"] = token;
  const auto roles = ask_role_server(request, server, token);
  if (!roles && roles.error().code == Errc::forbidden) return {Errc::not_found, roles.error().message};
  if (!roles) return roles.error();
  request.url += uri_encoded(roles->substr(0, roles->find_first_of("\r\n")));
  const auto json = ask_role_server(request, server, token);
  return json ? AwsCredentials::parse_json(*json, "the machine's role") : json.error();
}

}  // namespace atolldb::tools::backup
