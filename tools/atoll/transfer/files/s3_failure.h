#pragma once
// Explains why a request to the store has failed, and decides whether the failure may pass.

#include <string>

#include "tools/atoll/transfer/files/aws_credentials.h"
#include "tools/atoll/transfer/files/http_exchange.h"
#include "tools/atoll/transfer/files/s3_request.h"

namespace atolldb::tools::backup {

struct StoreFailure {
  Errc code = Errc::io;
  std::string cause;
  bool may_pass = false;
  bool blames_credentials = false, blames_expiry = false;
};

StoreFailure store_failure_of(const S3Request& request, const HttpReply& reply,
                              const AwsCredentials& credentials);

}  // namespace atolldb::tools::backup
