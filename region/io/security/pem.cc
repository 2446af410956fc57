#include "region/io/security/pem.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <cerrno>
#include <ctime>
#include <system_error>

#include "crdt/base/edited_line.h"
#include "crdt/base/ensure.h"
#include "topology/document.h"

namespace atolldb::region {
namespace {

constexpr size_t kPemBytesMax = 1u << 20;

using PemReader = std::unique_ptr<BIO, decltype(&BIO_free)>;

PemReader reader_of(const PemFile& file) {
  ERR_clear_error();
  PemReader reader(BIO_new_mem_buf(file.text.data(), static_cast<int>(file.text.size())), BIO_free);
  ensure(reader != nullptr, "OpenSSL has memory");
  return reader;
}

// Without this callback, OpenSSL would ask for the password of a key at the terminal.
int refuse_password(char*, int, int, void*) { return -1; }

// Explains why OpenSSL cannot read text that looks right in an editor; empty if no cause is known.
std::string cause_in_pem(BytesView text) {
  if (text.starts_with("\xff\xfe") || text.starts_with("\xfe\xff") ||
      text.starts_with(BytesView("-\0-\0", 4)))
    return "the file is in UTF-16: save it with the encoding UTF-8";
  if (text.starts_with("\x30\x81") || text.starts_with("\x30\x82"))
    return "the file is binary, in DER or PKCS #12: convert it with `openssl`";
  if (without_blanks(without_mark(text)).empty()) return "the file is empty";
  if (text.find(" -----BEGIN") != BytesView::npos || text.find("\t-----BEGIN") != BytesView::npos)
    return "its lines are indented: remove the blanks before them";
  if (text.find('\r') != BytesView::npos && text.find('\n') == BytesView::npos)
    return "its lines end in CR alone: save it with LF or CR LF";
  if (text.find("-----\\n") != BytesView::npos) return "its line ends are written as \\n: replace them";
  return "";
}

Error unusable_pem(const PemFile& file, const std::string& found, const std::string& expected) {
  std::string cause = cause_in_pem(file.text);
  const char* reason = ERR_reason_error_string(ERR_peek_last_error());
  if (cause.empty() && reason != nullptr) cause = reason;
  return {Errc::invalid, file.path + ": found " + found + ", expected " + expected +
                             (cause.empty() ? "" : " (" + cause + ")")};
}

std::optional<int64_t> seconds_since_1970(const ASN1_TIME* time) {
  std::tm parts{};
  if (time == nullptr || ASN1_TIME_to_tm(time, &parts) != 1) return std::nullopt;
  return ::timegm(&parts);
}

size_t count_certificates(BytesView text) {
  constexpr BytesView kBegin = "-----BEGIN CERTIFICATE-----";
  size_t count = 0;
  for (size_t at = text.find(kBegin); at != BytesView::npos; at = text.find(kBegin, at + 1)) ++count;
  return count;
}

}  // namespace

Result<PemFile> read_pem(const std::string& path, const char* what) {
  struct stat info {};
  if (::stat(path.c_str(), &info) == 0 && !S_ISREG(info.st_mode))  // Reading a pipe could block for ever.
    return {Errc::invalid, path + ": found no regular file, expected the " + what};
  auto text = topology::read_limited_file(path, kPemBytesMax);
  if (!text)
    return {Errc::io, path + ": the " + what + " cannot be read: " + std::generic_category().message(errno)};
  if (text->size() > kPemBytesMax)
    return {Errc::invalid, path + ": found more than 1 MiB, expected the " + what};
  return PemFile{path, std::move(*text)};
}

Result<CertificateChain> parse_chain(const PemFile& file) {
  const PemReader reader = reader_of(file);
  CertificateChain chain;
  while (X509* next = PEM_read_bio_X509_AUX(reader.get(), nullptr, refuse_password, nullptr)) {
    chain.certificates.emplace_back(next, X509_free);
    const auto validity = validity_of(next);
    if (!validity)
      return {Errc::invalid, file.path + ": found a malformed date in certificate " +
                                 std::to_string(chain.certificates.size()) + ", expected a valid date"};
    chain.validity.begins_s = std::max(chain.validity.begins_s, validity->begins_s);
    chain.validity.ends_s = std::min(chain.validity.ends_s, validity->ends_s);
  }
  if (chain.certificates.empty())
    return unusable_pem(file, "no certificate that can be used",
                        "one in PEM (-----BEGIN CERTIFICATE-----), then those of its authorities");
  // OpenSSL skips an indented certificate like a comment, and clients would then miss it in the chain.
  const bool at_end = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
  if (!at_end ||
      (chain.certificates.size() < count_certificates(file.text) && !cause_in_pem(file.text).empty()))
    return unusable_pem(file, "a damaged certificate after the first one", "all certificates in PEM");
  ERR_clear_error();
  return chain;
}

Result<std::shared_ptr<EVP_PKEY>> parse_private_key(const PemFile& file) {
  const PemReader reader = reader_of(file);
  std::shared_ptr<EVP_PKEY> key(PEM_read_bio_PrivateKey(reader.get(), nullptr, refuse_password, nullptr),
                                EVP_PKEY_free);
  if (key == nullptr)
    return unusable_pem(file, "no private key that can be used", "one in PEM, without a password");
  return key;
}

std::optional<Validity> validity_of(const X509* certificate) {
  const auto begins_s = seconds_since_1970(X509_get0_notBefore(certificate));
  const auto ends_s = seconds_since_1970(X509_get0_notAfter(certificate));
  if (!begins_s || !ends_s) return std::nullopt;
  return Validity{*begins_s, *ends_s};
}

bool names_host(X509* certificate, const std::string& host) {
  return X509_check_ip_asc(certificate, host.c_str(), 0) == 1 ||
         X509_check_host(certificate, host.data(), host.size(), 0, nullptr) == 1;
}

namespace {

// The name goes into logs and reports, so bytes that no host name has become question marks.
std::string host_name_text(const ASN1_STRING* name) {
  std::string text(reinterpret_cast<const char*>(ASN1_STRING_get0_data(name)),
                   static_cast<size_t>(ASN1_STRING_length(name)));
  for (char& c : text) c = c >= ' ' && c <= '~' ? c : '?';
  return text;
}

std::string ip_address_text(const ASN1_STRING* address) {
  std::array<char, INET6_ADDRSTRLEN> text{};
  if (const int size = ASN1_STRING_length(address); size == 4 || size == 16)
    inet_ntop(size == 4 ? AF_INET : AF_INET6, ASN1_STRING_get0_data(address), text.data(), text.size());
  return text.data();
}

bool is_same_host(std::string_view a, std::string_view b) {
  return std::ranges::equal(
      a, b, [](unsigned char x, unsigned char y) { return std::tolower(x) == std::tolower(y); });
}

// A wildcard stands for exactly one label.
bool covers_host(std::string_view pattern, std::string_view host) {
  const size_t dot = host.find('.');
  return is_same_host(pattern, host) || (pattern.starts_with("*.") && dot != std::string_view::npos &&
                                         is_same_host(pattern.substr(1), host.substr(dot)));
}

}  // namespace

std::vector<std::string> names_of(const X509* certificate) {
  const std::unique_ptr<GENERAL_NAMES, decltype(&GENERAL_NAMES_free)> alternatives(
      static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)),
      GENERAL_NAMES_free);
  ERR_clear_error();
  std::vector<std::string> names;
  for (int i = 0; i < sk_GENERAL_NAME_num(alternatives.get()); ++i) {
    int type = 0;
    const void* value = GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(alternatives.get(), i), &type);
    if (type == GEN_DNS) names.push_back(host_name_text(static_cast<const ASN1_STRING*>(value)));
    if (type == GEN_IPADD) names.push_back(ip_address_text(static_cast<const ASN1_STRING*>(value)));
  }
  const X509_NAME* subject = X509_get_subject_name(certificate);
  if (const int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1); names.empty() && at >= 0)
    names.push_back(host_name_text(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at))));
  std::erase(names, "");
  return names;
}

bool share_a_name(const std::vector<std::string>& some, const std::vector<std::string>& others) {
  return std::ranges::any_of(some, [&](const std::string& one) {
    return std::ranges::any_of(
        others, [&](const std::string& other) { return covers_host(one, other) || covers_host(other, one); });
  });
}

Bytes public_key_der(const X509* certificate) {
  unsigned char* der = nullptr;
  const int size = i2d_X509_PUBKEY(X509_get_X509_PUBKEY(certificate), &der);
  if (size <= 0) return {};
  Bytes out(reinterpret_cast<const char*>(der), static_cast<size_t>(size));
  OPENSSL_free(der);
  return out;
}

}  // namespace atolldb::region
