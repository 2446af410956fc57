#include "tools/atoll/base/new_certificate.h"

#include <openssl/ec.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>

#include <array>
#include <ctime>
#include <memory>

#include "region/io/security/access_rules.h"
#include "region/io/security/pem.h"

namespace atolldb::tools {
namespace {

constexpr long kTenYears = 3650L * 86'400;

using PrivateKey = std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)>;
using Signed = std::unique_ptr<X509, decltype(&X509_free)>;
using Memory = std::unique_ptr<BIO, decltype(&BIO_free)>;

bool add_extension(X509* certificate, int what, const char* value) {
  X509V3_CTX context;
  X509V3_set_ctx(&context, certificate, certificate, nullptr, nullptr, 0);
  const std::unique_ptr<X509_EXTENSION, decltype(&X509_EXTENSION_free)> extension(
      X509V3_EXT_conf_nid(nullptr, &context, what, value), X509_EXTENSION_free);
  return extension && X509_add_ext(certificate, extension.get(), -1) == 1;
}

bool fill(X509* certificate, EVP_PKEY* key) {
  std::array<unsigned char, 16> serial{};
  X509_NAME* const name = X509_get_subject_name(certificate);
  return RAND_bytes(serial.data(), serial.size()) == 1 && (serial[0] &= 0x7f, serial[0] |= 0x40, true) &&
         BN_to_ASN1_INTEGER(std::unique_ptr<BIGNUM, decltype(&BN_free)>(
                                BN_bin2bn(serial.data(), serial.size(), nullptr), BN_free)
                                .get(),
                            X509_get_serialNumber(certificate)) != nullptr &&
         X509_set_version(certificate, X509_VERSION_3) == 1 &&
         X509_gmtime_adj(X509_getm_notBefore(certificate), -3600) != nullptr &&
         X509_gmtime_adj(X509_getm_notAfter(certificate), kTenYears) != nullptr &&
         X509_set_pubkey(certificate, key) == 1 &&
         X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC,
                                    reinterpret_cast<const unsigned char*>("localhost"), -1, -1, 0) == 1 &&
         X509_set_issuer_name(certificate, name) == 1 &&
         add_extension(certificate, NID_subject_alt_name, "DNS:localhost,IP:127.0.0.1,IP:::1") &&
         add_extension(certificate, NID_basic_constraints, "critical,CA:TRUE") &&
         X509_sign(certificate, key, EVP_sha256()) > 0;
}

std::string text_of(BIO* memory) {
  char* text = nullptr;
  const long size = BIO_get_mem_data(memory, &text);
  return {text, static_cast<size_t>(size)};
}

}  // namespace

Result<CertificateText> make_local_certificate() {
  const PrivateKey key(EVP_EC_gen("P-256"), EVP_PKEY_free);
  const Signed certificate(X509_new(), X509_free);
  const Memory first(BIO_new(BIO_s_mem()), BIO_free), second(BIO_new(BIO_s_mem()), BIO_free);
  const bool made =
      key && certificate && first && second && fill(certificate.get(), key.get()) &&
      PEM_write_bio_X509(first.get(), certificate.get()) == 1 &&
      PEM_write_bio_PrivateKey(second.get(), key.get(), nullptr, nullptr, 0, nullptr, nullptr) == 1;
  if (!made) return {Errc::io, "OpenSSL makes no certificate"};
  return CertificateText{text_of(first.get()), text_of(second.get())};
}

Result<std::string> secret_of_certificate(const std::string& path) {
  const auto file = region::read_pem(path, "certificate");
  if (!file) return file.error();
  const auto chain = region::parse_chain(*file);
  if (!chain) return chain.error();
  const X509* const certificate = chain->certificates.front().get();
  const int64_t ends_s = region::validity_of(certificate)->ends_s;
  if (ends_s <= std::time(nullptr))
    return {Errc::invalid, path + ": found a certificate that expired at " + region::utc_text(ends_s) +
                               ", expected one that is still valid"};
  return region::certificate_secret(region::public_key_der(certificate), ends_s);
}

}  // namespace atolldb::tools
