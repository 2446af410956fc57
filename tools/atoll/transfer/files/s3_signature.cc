#include "tools/atoll/transfer/files/s3_signature.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <algorithm>
#include <array>

#include "crdt/base/printable.h"
#include "tools/atoll/base/times.h"

namespace atolldb::tools::backup {
namespace {

Bytes openssl_digest(BytesView body, const EVP_MD* algorithm) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
  unsigned bytes = 0;
  if (EVP_Digest(body.data(), body.size(), digest.data(), &bytes, algorithm, nullptr) != 1) return {};
  return {digest.begin(), digest.begin() + bytes};
}

std::string sha256_in_hex(BytesView text) { return hex_digits_of(openssl_digest(text, EVP_sha256())); }

Bytes signature_hmac(BytesView key, BytesView text) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
  unsigned bytes = 0;
  HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
       reinterpret_cast<const unsigned char*>(text.data()), text.size(), digest.data(), &bytes);
  return {digest.begin(), digest.begin() + bytes};
}

}  // namespace

void sign_for_s3(HttpRequest& request, const AwsCredentials& credentials, const std::string& region,
                 uint64_t now_ms) {
  const std::string_view url = request.url;
  const size_t host_at = url.find("://") + 3, path_at = url.find('/', host_at),
               query_at = std::min(url.find('?'), url.size());
  std::string time = time_of(now_ms);
  std::erase_if(time, [](char c) { return c == '-' || c == ':'; });
  const std::string day = time.substr(0, time.find('T')), scope = day + "/" + region + "/s3/aws4_request",
                    body_hash = sha256_in_hex(request.body);
  request.headers["host"] = url.substr(host_at, path_at - host_at);
  request.headers["x-amz-date"] = time;
  request.headers["x-amz-content-sha256"] = body_hash;
  if (!credentials.token.empty()) request.headers["x-amz-security-token"] = credentials.token;

  std::string canonical = std::string(request.method) + "\n", names;
  canonical.append(url.substr(path_at, query_at - path_at)).append("\n");
  canonical.append(url.substr(std::min(query_at + 1, url.size()))).append("\n");
  for (const auto& [name, value] : request.headers) {
    canonical += name + ":" + value + "\n";
    names += (names.empty() ? "" : ";") + name;
  }
  canonical += "\n" + names + "\n" + body_hash;

  Bytes key = "AWS4" + credentials.secret;
  for (const std::string& step : {day, region, std::string("s3"), std::string("aws4_request")})
    key = signature_hmac(key, step);
  const Bytes signature =
      signature_hmac(key, "AWS4-HMAC-SHA256\n" + time + "\n" + scope + "\n" + sha256_in_hex(canonical));
  request.headers["authorization"] = "AWS4-HMAC-SHA256 Credential=" + credentials.key_id + "/" + scope +
                                     ", SignedHeaders=" + names + ", Signature=" + hex_digits_of(signature);
}

Bytes md5_of_body(BytesView body) { return openssl_digest(body, EVP_md5()); }

}  // namespace atolldb::tools::backup
