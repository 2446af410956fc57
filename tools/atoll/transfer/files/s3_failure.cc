#include "tools/atoll/transfer/files/s3_failure.h"

#include "crdt/base/printable.h"
#include "tools/atoll/transfer/files/s3_xml.h"

namespace atolldb::tools::backup {
namespace {

// The stores use many codes for their locks and policies, so the request tells more than the code.
StoreFailure denial_by_store(const S3Request& request, long status) {
  const std::string_view method = request.method;
  if (method == "DELETE")
    return {Errc::refused, "access is denied; the bucket is locked, or the credentials may not delete there"};
  if (method == "GET" && !request.is_listing)
    return {Errc::refused,
            "access is denied; check that the credentials may read the object, and may use its KMS key"};
  if (status != 403) return {Errc::invalid, "the store refuses it"};
  if (request.is_listing)
    return {Errc::forbidden,
            "access is denied; check the bucket's name, and that the credentials may list it"};
  return {Errc::forbidden,
          "access is denied; check the bucket's quota, that the credentials may write there, and whether the "
          "bucket demands ATOLL_S3_SSE"};
}

StoreFailure store_refusal(const S3Request& request, const HttpReply& reply, const std::string& origin) {
  const std::string code = element_text(reply.body, "Code"), region = reply.header("x-amz-bucket-region");
  const long status = reply.status;
  const auto has = [&code](const char* word) { return code.contains(word); };
  if (code == "NoSuchBucket") return {Errc::invalid, "the bucket does not exist; create it first"};
  if (code == "NoSuchKey" || code == "NoSuchUpload") return {Errc::not_found, "the store does not have it"};
  if (status == 412) return {Errc::busy, "another program has written that object"};
  if (status == 507 || has("Quota") || has("StorageFull") || has("InsufficientCapacity"))
    return {Errc::full, "the store is full; free some space, or raise its quota"};
  if (code == "RequestTimeTooSkewed")
    return {Errc::forbidden, "the clocks of this machine and of the store differ; run NTP on both"};
  if (status / 100 == 3 || code == "AuthorizationHeaderMalformed")
    return {Errc::invalid, region.empty()
                               ? "the bucket is in another place; check AWS_REGION and AWS_ENDPOINT_URL"
                               : "the bucket is in another region; set AWS_REGION=" + printable(region)};
  if (has("DomainForbidden") || has("VirtualHost"))
    return {Errc::invalid,
            "the store wants the bucket in the host name; set ATOLL_S3_ADDRESSING_STYLE=virtual"};
  if (has("AccessKey") || has("Signature") || has("Token") || status == 401) {
    const bool has_expired = code == "ExpiredToken" || code == "TokenRefreshRequired";
    return {.code = Errc::forbidden,
            .cause = "the store refuses the credentials from " + origin +
                     (has_expired ? ", which have expired" : "; check the key, its secret and its token"),
            .blames_credentials = true,
            .blames_expiry = has_expired};
  }
  if (code == "InvalidObjectState") return {Errc::io, "the object is archived; have the store bring it back"};
  if (status == 500 || code == "InternalError")
    return {Errc::io,
            request.body.empty() ? "the store has failed; see its log"
                                 : "the store has failed or is full; check its free space and its log",
            true};
  if (status > 501 || status == 408 || status == 429 || code == "RequestTimeout" || code == "SlowDown" ||
      code == "OperationAborted" || code == "ConditionalRequestConflict" || has("Throttling"))
    return {Errc::unavailable, "the store is unavailable or overloaded", true};
  if (code == "BadDigest" || has("SHA256Mismatch"))
    return {Errc::io, "the data was damaged on its way", true};
  if (code.empty() && status != 403 && status != 405)
    return {Errc::invalid, "found no S3 reply; check AWS_ENDPOINT_URL"};
  return denial_by_store(request, status);
}

}  // namespace

StoreFailure store_failure_of(const S3Request& request, const HttpReply& reply,
                              const AwsCredentials& credentials) {
  if (!reply.transfer) {
    const auto& [code, trouble] = reply.transfer.error();
    if (code == Errc::unavailable) return {code, "the store does not answer (" + trouble + ")", true};
    if (code != Errc::forbidden) return {code, trouble};
    return {code,
            "the store's certificate is not trusted; AWS_CA_BUNDLE names its authority (" + trouble + ")"};
  }
  StoreFailure failure = store_refusal(request, reply, credentials.origin);
  failure.cause += quoted_aws_error(reply.status, reply.body, credentials.secret, credentials.token);
  return failure;
}

}  // namespace atolldb::tools::backup
