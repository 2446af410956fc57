#include "tools/atoll/transfer/files/s3_settings.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <cstdlib>

#include "crdt/base/printable.h"

namespace atolldb::tools::backup {
namespace {

constexpr uint64_t kUploadPartMibMin = 5, kUploadPartMibMax = 1'024;

// A setting, and the name under which the operator has given it.
struct NamedSetting {
  std::string value, name;

  Error wrong(const std::string& expected) const {
    return {Errc::invalid, "found another form in " + name + ", expected " + expected};
  }
};

// The first name that has a value counts. A name in capitals is a variable. An endpoint that is set but empty
// is a mistake, which must not send the backup to Amazon.
NamedSetting find_store_setting(const AwsProfile& profile, std::initializer_list<const char*> names) {
  for (const std::string name : names) {
    if (std::isupper(static_cast<unsigned char>(name.front())) == 0) {
      if (profile.values.contains(name)) return {profile.value(name), name + " of " + profile.text()};
    } else if (const char* const text = std::getenv(name.c_str())) {
      if (*text != '\0' || name.starts_with("AWS_ENDPOINT_URL")) return {text, name};
    }
  }
  return {};
}

Result<std::string> checked_endpoint(NamedSetting endpoint) {
  if (endpoint.name.empty()) return std::string();
  if (const auto parts = UrlParts::parse(endpoint.value, endpoint.name); !parts) return parts.error();
  if (endpoint.value.contains('?')) return endpoint.wrong("an address without a query");
  return endpoint.value.erase(endpoint.value.find_last_not_of('/') + 1);
}

std::string amazon_host(const std::string& service, const std::string& region) {
  return service + "." + region + ".amazonaws.com" + (region.starts_with("cn-") ? ".cn" : "");
}

Status read_store_address(const AwsProfile& profile, StoreSettings& settings) {
  const NamedSetting region = find_store_setting(profile, {"AWS_REGION", "AWS_DEFAULT_REGION", "region"});
  if (!std::ranges::all_of(region.value,
                           [](unsigned char c) { return std::isalnum(c) != 0 || c == '-' || c == '_'; }))
    return region.wrong("a name such as eu-west-1");
  if (!region.value.empty()) settings.region = region.value;
  const auto endpoint = checked_endpoint(find_store_setting(
      profile, {"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "s3.endpoint_url", "endpoint_url"}));
  if (!endpoint) return endpoint.error();
  settings.endpoint = *endpoint;
  const NamedSetting style =
      find_store_setting(profile, {"ATOLL_S3_ADDRESSING_STYLE", "s3.addressing_style"});
  if (!std::ranges::contains(std::array{"", "auto", "path", "virtual"}, style.value))
    return style.wrong("auto, path or virtual");
  if (style.value == "virtual" && !endpoint->empty()) {
    const std::string host = UrlParts::parse(*endpoint, {})->host();
    if (host.starts_with('[') || host.find_first_not_of("0123456789.") == std::string::npos)
      return {Errc::invalid, "found an IP address as the store's endpoint, expected a host name, because " +
                                 style.name + " puts the bucket into that name"};
  }
  settings.addressing = style.value;
  return ok();
}

Status read_upload_options(StoreSettings& settings) {
  const NamedSetting kind = find_store_setting({}, {"ATOLL_S3_SSE"}),
                     key = find_store_setting({}, {"ATOLL_S3_SSE_KMS_KEY_ID"}),
                     part = find_store_setting({}, {"ATOLL_S3_PART_MIB"});
  if (!std::ranges::contains(std::array{"", "AES256", "aws:kms", "aws:kms:dsse"}, kind.value))
    return kind.wrong("AES256, aws:kms or aws:kms:dsse");
  if (has_control(key.value) || key.value.contains(' ')) return key.wrong("the id, alias or ARN of a key");
  if (!key.value.empty() && kind.value == "AES256")
    return {Errc::invalid, "found ATOLL_S3_SSE_KMS_KEY_ID with ATOLL_S3_SSE=AES256, expected aws:kms"};
  settings.encryption = kind.value.empty() && !key.value.empty() ? "aws:kms" : kind.value;
  settings.encryption_key = key.value;
  settings.part_mib = part.value;
  const uint64_t mib = std::strtoull(part.value.c_str(), nullptr, 10);
  if (!part.value.empty() &&
      (std::to_string(mib) != part.value || mib < kUploadPartMibMin || mib > kUploadPartMibMax))
    return part.wrong("a number from 5 to 1024");
  return ok();
}

}  // namespace

Result<StoreSettings> StoreSettings::read(const AwsProfile& profile) {
  StoreSettings settings;
  Status status = read_store_address(profile, settings);
  if (status) status = read_upload_options(settings);
  if (!status) return status.error();
  const NamedSetting bundle = find_store_setting(profile, {"AWS_CA_BUNDLE", "ca_bundle", "SSL_CERT_FILE"});
  if (has_control(bundle.value))
    return {Errc::invalid, "found a line break or control character in " + bundle.name};
  settings.authorities = bundle.value;
  // The libcurl of the release archive knows only Debian's path.
  for (const char* path : {"/etc/ssl/certs/ca-certificates.crt",
                           "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", "/etc/ssl/ca-bundle.pem"})
    if (settings.authorities.empty() && ::access(path, R_OK) == 0) settings.authorities = path;
  return settings;
}

// Amazon's certificates do not cover a bucket that has a dot in its name.
UrlParts StoreSettings::url_of(const std::string& bucket) const {
  UrlParts url =
      endpoint.empty() ? UrlParts{"https://", amazon_host("s3", region), ""} : *UrlParts::parse(endpoint, {});
  if (url.authority.ends_with(url.scheme == "http://" ? ":80" : ":443")) url.authority = url.host();
  if (addressing == "virtual" || (addressing != "path" && endpoint.empty() && !bucket.contains('.')))
    url.authority.insert(0, bucket + ".");
  else
    url.path += "/" + bucket;
  return url;
}

Result<std::string> StoreSettings::sts_url(const AwsProfile& profile) const {
  auto url = checked_endpoint(find_store_setting(
      profile, {"AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL", "sts.endpoint_url", "endpoint_url"}));
  if (!url) return url;
  return (url->empty() ? "https://" + amazon_host("sts", region) : *url) + "/";
}

uint64_t StoreSettings::part_bytes() const { return std::strtoull(part_mib.c_str(), nullptr, 10) << 20; }

}  // namespace atolldb::tools::backup
