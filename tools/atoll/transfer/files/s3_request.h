#pragma once
// Sends one request to the S3 store that the variables or the profile name. Any thread may send requests. No
// error contains a secret, and no request replaces an object unless the store lacks conditional writes.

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
  bool is_probe = false;  // Every failure that may pass yields Errc::unavailable.
};

struct S3Reply {
  Bytes body;
  std::string etag;
  uint64_t object_bytes = 0;
};

// Repeats the request while its failure may pass. Errc::not_found: the bucket lacks the object or upload.
// Errc::unavailable: the store does not answer. Errc::refused: this object may not be read or removed.
// Errc::busy: the object exists with another content. Errc::forbidden, Errc::full, Errc::invalid, Errc::io.
Result<S3Reply> send_to_store(const S3Request& request);
void set_store_retry_limit(uint32_t seconds);
// Returns the names and values of the variables with which another machine reaches the same store. They name
// no file or program, and leave out temporary credentials. backups::is_store_variable() accepts each name.
Result<std::vector<std::pair<std::string, std::string>>> portable_store_variables();
// Returns whether the store keeps refusing the credentials of the variables, which only a restart replaces.
bool store_needs_restart();
// Returns the size that the operator has chosen for the parts of an upload, or 0.
uint64_t chosen_upload_part_bytes();

}  // namespace atolldb::tools::backup
