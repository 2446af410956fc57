// Certificate files and users files that change while a node runs, and files as people save them.

#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <sys/resource.h>

#include <array>
#include <catch2/catch.hpp>
#include <chrono>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <functional>
#include <thread>

#include "region/io/net/tls_files.h"
#include "region/io/security/access_source.h"
#include "tests/wan/transport_rig.h"
#include "tools/atoll/base/new_certificate.h"

namespace atolldb::region {
namespace {

constexpr long kOneDayS = 86'400;

// A certificate that is valid between these seconds from now. Nodes do not verify its signature.
tools::CertificateText valid_between(long begins_s, long ends_s) {
  auto made = tools::make_local_certificate();
  REQUIRE(made);
  const auto chain = parse_chain({"", made->certificate});
  X509* const certificate = chain->certificates.front().get();
  X509_gmtime_adj(X509_getm_notBefore(certificate), begins_s);
  X509_gmtime_adj(X509_getm_notAfter(certificate), ends_s);
  REQUIRE(X509_sign(certificate, parse_private_key({"", made->key})->get(), EVP_sha256()) > 0);
  const std::unique_ptr<BIO, decltype(&BIO_free)> memory(BIO_new(BIO_s_mem()), BIO_free);
  REQUIRE(PEM_write_bio_X509(memory.get(), certificate) == 1);
  char* text = nullptr;
  const long size = BIO_get_mem_data(memory.get(), &text);
  return {std::string(text, static_cast<size_t>(size)), made->key};
}

std::string base64_lines(const std::string& bytes) {
  std::string out;
  for (size_t at = 0; at < bytes.size(); at += 48) {
    const std::string piece = bytes.substr(at, 48);
    std::array<unsigned char, 65> line{};
    EVP_EncodeBlock(line.data(), reinterpret_cast<const unsigned char*>(piece.data()),
                    static_cast<int>(piece.size()));
    out += reinterpret_cast<const char*>(line.data()) + std::string("\n");
  }
  return out;
}

std::string with_month_13(const std::string& pem) {
  const auto chain = parse_chain({"", pem});
  unsigned char* der = nullptr;
  const int size = i2d_X509(chain->certificates.front().get(), &der);
  std::string bytes(reinterpret_cast<const char*>(der), static_cast<size_t>(size));
  OPENSSL_free(der);
  bytes.replace(bytes.find("Z\x17\x0d") + 5, 2, "13");
  return "-----BEGIN CERTIFICATE-----\n" + base64_lines(bytes) + "-----END CERTIFICATE-----\n";
}

bool soon(const std::function<bool()>& holds) {
  for (int i = 0; i < 1200 && !holds(); ++i) std::this_thread::sleep_for(std::chrono::milliseconds(50));
  return holds();
}

class WatchedFolder {
 public:
  WatchedFolder() { REQUIRE(mkdtemp(folder_.data()) != nullptr); }
  ~WatchedFolder() { std::filesystem::remove_all(folder_); }
  WatchedFolder(const WatchedFolder&) = delete;
  WatchedFolder& operator=(const WatchedFolder&) = delete;

  std::string path(const std::string& name) const { return folder_ + "/" + name; }
  void write(const std::string& name, const std::string& text) const { std::ofstream(path(name)) << text; }
  void install(const tools::CertificateText& pair, const std::string& authorities = "") const {
    write("tls.pem", pair.certificate + authorities);
    write("tls.key", pair.key);
  }

 private:
  std::string folder_ = "/tmp/atoll-renewal-XXXXXX";
};

long days_left(const TlsFiles& files) {
  return (files.ends_s() - std::time(nullptr) + kOneDayS / 2) / kOneDayS;
}

TEST_CASE("renewal: a pair is used once its whole chain is valid, and the fault is reported until then",
          "[region]") {
  const WatchedFolder folder;
  wan::CapturingLog log;
  folder.install(valid_between(-60, 90 * kOneDayS), valid_between(-60, 30 * kOneDayS).certificate);
  const auto opened = TlsFiles::open(folder.path("tls.pem"), folder.path("tls.key"), TlsVersion::v1_3,
                                     {"eu-1", "127.0.0.1"}, log);
  REQUIRE(opened);
  const TlsFiles& files = **opened;
  const auto reports = [&](const char* words) { return files.fault().find(words) != std::string::npos; };
  CHECK(days_left(files) == 30);  // The intermediate certificate expires first.
  CHECK(files.fault().empty());

  folder.install(valid_between(-60, 91 * kOneDayS), valid_between(-9 * kOneDayS, -kOneDayS).certificate);
  CHECK(soon([&] { return reports("that expired at"); }));
  const auto next = valid_between(-60, 92 * kOneDayS);
  folder.install({with_month_13(next.certificate), next.key});
  CHECK(soon([&] { return reports("malformed date"); }));
  CHECK(days_left(files) == 30);
  CHECK((files.is_valid() && !files.has_expired()));

  folder.install(valid_between(4, 7 * kOneDayS));  // It is not valid yet, and expires before the one in use.
  CHECK(soon([&] { return days_left(files) == 7; }));
  CHECK(files.fault().empty());
}

TEST_CASE("renewal: the names of two certificates are compared as clients match them", "[region]") {
  const auto chain = parse_chain({"", valid_between(-60, kOneDayS).certificate});
  CHECK_THAT(names_of(chain->certificates.front().get()),
             Catch::UnorderedEquals(std::vector<std::string>{"localhost", "127.0.0.1", "::1"}));
  CHECK(share_a_name({"a.test", "EU-1.shop.test"}, {"eu-1.shop.test", "b.test"}));
  CHECK(share_a_name({"*.shop.test"}, {"eu-1.shop.test"}));
  CHECK(share_a_name({"eu-1.shop.test"}, {"*.shop.test"}));
  CHECK_FALSE(share_a_name({"*.shop.test"}, {"shop.test", "a.eu-1.shop.test", "*.bank.test"}));
  CHECK_FALSE(share_a_name({}, {"shop.test"}));
}

TEST_CASE("renewal: PEM files as people save them work, or the message names the cause", "[region]") {
  const auto pair = valid_between(-60, kOneDayS);
  const auto changed = [](const std::string& text, char from, const std::string& to) {
    std::string out;
    for (const char c : text) out += c == from ? to : std::string(1, c);
    return out;
  };
  const auto refusal = [&](const std::string& chain, const std::string& key) {
    const auto read = parse_certificate({"tls.pem", chain}, {"tls.key", key}, TlsVersion::v1_3);
    return read ? std::string() : read.error().message;
  };
  CHECK(refusal("\xef\xbb\xbf" + changed(pair.certificate, '\n', "\r\n"), pair.key).empty());
  CHECK(refusal(pair.key + pair.certificate, pair.certificate + pair.key).empty());
  const std::string indented = "  " + changed(pair.certificate, '\n', "\n  ");
  CHECK_THAT(refusal(indented, pair.key), Catch::Contains("indented"));
  CHECK_THAT(refusal(pair.certificate + indented, pair.key), Catch::Contains("indented"));
  CHECK_THAT(refusal(changed(pair.certificate, '\n', "\r"), pair.key), Catch::Contains("CR alone"));
  std::string wide = "\xff\xfe";
  for (const char c : pair.key) wide += {c, '\0'};
  CHECK_THAT(refusal(pair.certificate, wide), Catch::StartsWith("tls.key") && Catch::Contains("UTF-16"));
  CHECK_THAT(refusal(pair.certificate + pair.certificate.substr(0, 200), pair.key),
             Catch::Contains("damaged"));
}

std::string users_with(const std::string& secrets) {
  return "plain = \"any\"\n[[user]]\nname = \"shop\"\nsecrets = [" + secrets + "]\n";
}

TEST_CASE("renewal: a users file could not be read, it is read as soon as it can be", "[region]") {
  const WatchedFolder folder;
  wan::CapturingLog log;
  folder.write("access.toml", users_with('"' + password_secret("old") + '"'));
  const auto opened = AccessSource::open({folder.path("access.toml")}, "eu-1", log);
  REQUIRE(opened);
  AccessSource& file = **opened;
  // Root reads a file whatever its mode is. Without a free descriptor nobody can, and the file does not
  // change. The new file is longer, because both files may get the same timestamp.
  folder.write("access.toml", users_with('"' + password_secret("new") + '"') + "\n");
  rlimit usual{};
  REQUIRE(::getrlimit(RLIMIT_NOFILE, &usual) == 0);
  const rlimit none{0, usual.rlim_max};
  REQUIRE(::setrlimit(RLIMIT_NOFILE, &none) == 0);
  const bool failed = soon([&] { return !file.fault().empty(); });
  REQUIRE(::setrlimit(RLIMIT_NOFILE, &usual) == 0);
  CHECK(failed);
  CHECK(soon([&] { return file.fault().empty(); }));
  CHECK_FALSE(file.latest()->sign_in("shop", password_secret("old")));
  CHECK(file.latest()->sign_in("shop", password_secret("new")));
}

TEST_CASE("renewal: a registered certificate expires, its key works only if it was registered again",
          "[region]") {
  const WatchedFolder folder;
  wan::CapturingLog log;
  const int64_t now_s = std::time(nullptr);
  folder.write("access.toml", users_with('"' + certificate_secret("ending", now_s + 2) + "\", \"" +
                                         certificate_secret("renewed", now_s + 2) + "\", \"" +
                                         certificate_secret("renewed", now_s + kOneDayS) +
                                         "\", \"certificate:" + sha256_of("undated") + '"'));
  const auto opened = AccessSource::open({folder.path("access.toml")}, "eu-1", log);
  REQUIRE(opened);
  const auto who_has = [&](const char* key) {
    return (*opened)->latest()->who_has(kCertificateSecret, sha256_of(key));
  };
  const auto renewed = who_has("renewed");
  REQUIRE(renewed);
  CHECK(soon([&] { return !who_has("ending"); }));
  CHECK(std::time(nullptr) >= now_s + 2);
  CHECK((*opened)->latest()->knows(*renewed));  // Its open connections stay.
  CHECK(who_has("undated"));
  CHECK_FALSE(
      parse_access(users_with("\"certificate:" + sha256_of("k") + " until 2027-02-31T00:00:00Z\""), "file"));
}

}  // namespace
}  // namespace atolldb::region
