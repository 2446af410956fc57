// Any bytes as a certificate file and its key file are either accepted or refused with a message that names
// the file. The bytes are also tried as the DER inside a PEM block, where changes reach dates and keys.

#include <openssl/pem.h>

#include <memory>

#include "region/io/security/certificate.h"
#include "tests/fuzz/input.h"

namespace {

using namespace atolldb;

Bytes as_pem(const uint8_t* der, size_t size) {
  const std::unique_ptr<BIO, decltype(&BIO_free)> memory(BIO_new(BIO_s_mem()), BIO_free);
  PEM_write_bio(memory.get(), "CERTIFICATE", "", der, static_cast<long>(size));
  char* text = nullptr;
  const long length = BIO_get_mem_data(memory.get(), &text);
  return {text, static_cast<size_t>(length)};
}

void try_as_files(const Bytes& text) {
  const region::PemFile file{"tls.pem", text};
  if (const auto chain = region::parse_chain(file))
    for (const auto& certificate : chain->certificates) {
      const auto validity = region::validity_of(certificate.get());
      fuzz::check(validity && chain->validity.ends_s <= validity->ends_s,
                  "a chain expires with its first certificate");
    }
  const auto pair = region::parse_certificate(file, file, region::TlsVersion::v1_2);
  fuzz::check(pair ? pair->resp && pair->http : pair.error().message.starts_with("tls.pem: found "),
              "a pair can be used, or the refusal names the file");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  try_as_files(Bytes(reinterpret_cast<const char*>(data), size));
  if (size > 0) try_as_files(as_pem(data, size));
  return 0;
}
