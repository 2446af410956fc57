#include "tools/atoll/base/remote_path.h"

#include <algorithm>
#include <array>
#include <cctype>

#include "crdt/base/printable.h"
#include "region/io/config/local_path.h"

namespace atolldb::tools {
namespace {

constexpr std::array<std::string_view, 14> kUrlSchemes{"s3",   "s3a",   "gs",  "gcs",  "r2",  "b2",  "az",
                                                       "http", "https", "ftp", "sftp", "ssh", "nfs", "file"};

bool is_bucket_character(unsigned char c) { return std::isalnum(c) != 0 || c == '-' || c == '.' || c == '_'; }

}  // namespace

Result<BucketPath> parse_bucket_path(const std::string& path) {
  const auto refused = [](const std::string& found, const std::string& advice = {}) {
    return Error{Errc::invalid, "found " + found + ", expected s3://BUCKET/FOLDER" + advice};
  };
  if (!is_in_bucket(path)) return refused("another kind of location");
  std::string rest = path.substr(kS3Scheme.size());
  if (!rest.ends_with('/')) rest += '/';
  const std::string bucket = rest.substr(0, rest.find('/'));
  if (bucket.find_first_of(":@") != std::string::npos || rest.find('?') != std::string::npos)
    return refused("credentials, a port or options in an S3 location",
                   "; set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_ENDPOINT_URL instead");
  if (bucket.empty() || bucket.starts_with('.') || !std::ranges::all_of(bucket, is_bucket_character))
    return refused("no valid name of a bucket");
  for (const char* step : {"//", "/./", "/../"})
    if (rest.find(step) != std::string::npos) return refused(std::string(step) + " within an S3 location");
  if (has_control(rest)) return refused("a control character in an S3 location");
  rest.pop_back();
  return BucketPath{bucket, rest.substr(std::min(rest.size(), bucket.size() + 1))};
}

Status check_path_spelling(const std::string& path, bool takes_bucket) {
  if (takes_bucket && is_in_bucket(path)) {
    const auto parsed = parse_bucket_path(path);
    return parsed ? ok() : parsed.error();
  }
  return region::check_local_spelling(path, takes_bucket ? " or s3://BUCKET/FOLDER" : "");
}

Status check_path_is_meant(const std::string& path) {
  const auto refused = [](const std::string& found, const std::string& expected) {
    return Error{Errc::invalid, "found a path that begins with " + found + ", expected " + expected +
                                    "; if a local name is meant, put ./ before it"};
  };
  if (path.starts_with('~'))
    return refused("a ~ that no shell has expanded", "the full path of the home folder");
  if (path.starts_with('$')) return refused("a variable that no shell has expanded", "the variable's value");
  if (path.starts_with('"') || path.starts_with('\'')) return refused("a quote", "the path without quotes");
  const size_t slash = path.find_first_of("/\\");
  if (slash == std::string::npos) return ok();
  std::string scheme = path.substr(0, slash);
  for (char& letter : scheme) letter = static_cast<char>(std::tolower(static_cast<unsigned char>(letter)));
  const bool has_wrong_colon = scheme.ends_with(';') || scheme.ends_with('.') || scheme.ends_with(' ');
  if (has_wrong_colon) scheme.pop_back();
  const bool has_two_slashes = path.find_first_of("/\\", slash + 1) == slash + 1;
  if (!std::ranges::contains(kUrlSchemes, scheme) || !(has_two_slashes || has_wrong_colon)) return ok();
  return refused("\"" + printable(path.substr(0, slash + (has_two_slashes ? 2 : 1))) + "\"",
                 "a local path, or s3://BUCKET/FOLDER for backups");
}

}  // namespace atolldb::tools
