#include "tools/atoll/base/remote_path.h"

#include <algorithm>
#include <cctype>

#include "crdt/base/printable.h"
#include "region/io/config/local_path.h"

namespace atolldb::tools {
namespace {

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

}  // namespace atolldb::tools
