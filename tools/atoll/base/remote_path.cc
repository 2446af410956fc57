#include "tools/atoll/base/remote_path.h"

#include <fnmatch.h>

#include <algorithm>
#include <cctype>
#include <filesystem>

#include "crdt/base/printable.h"

namespace atolldb::tools {
namespace {

bool is_bucket_character(unsigned char c) { return std::isalnum(c) != 0 || c == '-' || c == '.' || c == '_'; }

// A colon also occurs in the names of local files, such as dump-2026-12-25T21:40.rdb.
bool has_remote_spelling(const std::string& path) {
  if (path.starts_with("\\\\")) return true;
  const size_t colon = path.find(':');
  if (colon == std::string::npos || path.find('/') < colon) return false;
  if (path.find("://") != std::string::npos) return true;
  const std::string beginning = (path + "/").substr(0, colon + 4);
  std::error_code ignored;
  return ::fnmatch("*[!.][0-2][0-9]:[0-5][0-9][!0-9]", ("/" + beginning).c_str(), 0) != 0 &&
         !std::filesystem::is_regular_file(path, ignored);
}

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
  if (rest.find('+') != std::string::npos)
    return refused("a + in an S3 location",
                   " without it, because some versions of libcurl cannot list such a folder");
  rest.pop_back();
  return BucketPath{bucket, rest.substr(std::min(rest.size(), bucket.size() + 1))};
}

Status check_path_spelling(const std::string& path, bool takes_bucket) {
  if (takes_bucket && is_in_bucket(path)) {
    const auto parsed = parse_bucket_path(path);
    return parsed ? ok() : parsed.error();
  }
  if (!has_remote_spelling(path)) return ok();
  const std::string beginning = path.substr(0, path.starts_with('\\') ? 2 : path.find(':') + 1);
  return {Errc::invalid, "found a remote location that begins with \"" + printable(beginning) +
                             "\", expected a local path" + (takes_bucket ? " or s3://BUCKET/FOLDER" : "") +
                             "; if a local name is meant, put ./ before it"};
}

}  // namespace atolldb::tools
