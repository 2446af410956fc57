#include "region/io/config/hmac.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "crdt/base/ensure.h"

namespace atolldb::region {

std::array<unsigned char, 32> hmac(BytesView key, BytesView message) {
  std::array<unsigned char, 32> out{};
  unsigned int size = 0;
  const auto* made =
      HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
           reinterpret_cast<const unsigned char*>(message.data()), message.size(), out.data(), &size);
  ensure(made != nullptr && size == out.size(), "OpenSSL has HMAC-SHA-256");
  return out;
}

}  // namespace atolldb::region
