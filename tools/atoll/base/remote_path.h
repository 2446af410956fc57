#pragma once
// Tells local paths from the spellings of remote places. No error quotes a part that could hold a password.

#include <string>
#include <string_view>

#include "crdt/base/result.h"

namespace atolldb::tools {

inline constexpr std::string_view kS3Scheme = "s3://";
inline bool is_in_bucket(std::string_view path) { return path.starts_with(kS3Scheme); }

struct BucketPath {
  std::string bucket, key;  // The key may be empty, and has no slash at either end.
};
// Parses s3://BUCKET[/KEY].
Result<BucketPath> parse_bucket_path(const std::string& path);

// Refuses URLs, and the spellings of scp, rclone and Windows, such as HOST:PATH. With `takes_bucket`, a valid
// S3 location passes.
Status check_path_spelling(const std::string& path, bool takes_bucket);

// Refuses a relative path that is probably a mistyped URL, such as s3//BUCKET, or that begins with a ~ or a
// variable which no shell has expanded.
Status check_path_is_meant(const std::string& path);

}  // namespace atolldb::tools
