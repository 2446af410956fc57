#include "region/resp/protocol/script_digest.h"

#include <openssl/sha.h>

#include <array>

#include "crdt/base/ensure.h"

namespace atolldb::resp {

Bytes script_digest(BytesView text) {
  std::array<unsigned char, SHA_DIGEST_LENGTH> digest{};
  const bool made =
      SHA1(reinterpret_cast<const unsigned char*>(text.data()), text.size(), digest.data()) != nullptr;
  ensure(made, "OpenSSL offers SHA-1");
  constexpr BytesView kDigits = "0123456789abcdef";
  Bytes out;
  out.reserve(2 * digest.size());
  for (const unsigned char byte : digest) out.append({kDigits[byte >> 4], kDigits[byte & 15]});
  return out;
}

}  // namespace atolldb::resp
