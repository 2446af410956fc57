#pragma once
// Sends one request to the S3 store that the AWS_* variables name. libcurl signs and transfers it. That
// library is loaded at the first request, because its thirty dependencies would slow the start of every
// command. Any thread may send requests. No error contains a secret.

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/result.h"

namespace atolldb::tools::backup {

struct S3Request {
  const char* method = "GET";
  std::string path;  // This is s3://BUCKET/KEY.
  std::map<std::string, std::string> query = {};
  BytesView body = {};
  std::string range = {};      // An example is "0-99".
  std::string_view root = {};  // The reply must be a whole XML document with this root.
  bool is_listing = false;     // The request goes to the bucket, and the key appears only in errors.
  bool is_retried = true;
};

struct S3Reply {
  Bytes body;
  std::string etag;
  uint64_t object_bytes = 0;
};

// Repeats the request while its failure may pass. Errc::not_found: the bucket lacks the object or upload.
// Errc::unavailable: the store does not answer. Errc::forbidden, Errc::full, Errc::invalid, Errc::io.
Result<S3Reply> send_to_store(const S3Request& request);
void set_store_retry_limit(uint32_t seconds);
// Returns the names and values of the variables with which another machine reaches the same store. They name
// no file or program, and leave out temporary credentials. backups::is_store_variable() accepts each name.
Result<std::vector<std::pair<std::string, std::string>>> portable_store_variables();

// Returns the content of the next element of that name, or nothing, and removes all up to its end from `xml`.
std::string_view take_element(std::string_view& xml, std::string_view name);
// Returns the text of the first element of that name.
std::string element_text(std::string_view xml, std::string_view name);

}  // namespace atolldb::tools::backup
