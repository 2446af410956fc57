#pragma once
// Signs a request to S3 with AWS Signature Version 4. libcurl can sign too, but some of its versions sign
// certain characters wrongly.

#include <cstdint>
#include <string>

#include "tools/atoll/transfer/files/aws_credentials.h"
#include "tools/atoll/transfer/files/http_exchange.h"

namespace atolldb::tools::backup {

// Adds the headers of a signature that covers the body and all earlier headers. Requires: the URL is
// canonical, which means that it is encoded by uri_encoded(), and that its query is sorted and has every "=".
void sign_for_s3(HttpRequest& request, const AwsCredentials& credentials, const std::string& region,
                 uint64_t now_ms);

// The result is empty if the system forbids MD5.
Bytes md5_of_body(BytesView body);

}  // namespace atolldb::tools::backup
