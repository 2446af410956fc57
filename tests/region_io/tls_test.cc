// Encrypted connections without sockets, and the files that they need.

#include <openssl/pem.h>
#include <openssl/rsa.h>
#include <openssl/ssl.h>
#include <sys/stat.h>

#include <catch2/catch.hpp>
#include <cstdio>
#include <ctime>
#include <filesystem>
#include <fstream>

#include "region/io/security/certificate.h"
#include "region/io/security/tls_stream.h"
#include "tools/atoll/base/new_certificate.h"

namespace atolldb::region {
namespace {

class CertificateFiles {
 public:
  CertificateFiles() {
    REQUIRE(mkdtemp(folder_) != nullptr);
    const auto made = tools::make_local_certificate();
    REQUIRE(made);
    write("tls.pem", made->certificate);
    write("tls.key", made->key);
  }
  ~CertificateFiles() { std::filesystem::remove_all(folder_); }
  CertificateFiles(const CertificateFiles&) = delete;
  CertificateFiles& operator=(const CertificateFiles&) = delete;

  std::string path(const std::string& name) const { return std::string(folder_) + "/" + name; }
  void write(const std::string& name, const std::string& text) const { std::ofstream(path(name)) << text; }
  Result<Certificate> read() const { return read_certificate(path("tls.pem"), path("tls.key")); }

 private:
  char folder_[32] = "/tmp/atoll-tls-XXXXXX";
};

// Two ends that have agreed on keys.
struct Agreed {
  explicit Agreed(const Certificate& certificate)
      : client(context.get(), TlsStream::Part::connects),
        server(certificate.of(TlsDoor::http).get(), TlsStream::Part::listens) {
    bool agreed = false;
    for (int i = 0; i < 10 && !agreed; ++i) {
      const bool one = client.shake(), other = carry(client, server) && server.shake();
      agreed = one && other;
      carry(server, client);
    }
    REQUIRE(agreed);
  }
  // All that `from` has to send, at once.
  static bool carry(TlsStream& from, TlsStream& to) {
    carried = std::exchange(from.output(), {});
    to.receive(carried);
    return true;
  }

  static inline Bytes carried;
  std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)> context{SSL_CTX_new(TLS_client_method()), SSL_CTX_free};
  TlsStream client, server;
};

TEST_CASE("TLS: however what was said is cut up, it is heard whole", "[region]") {
  const CertificateFiles files;
  const auto certificate = files.read();
  REQUIRE(certificate);
  const Bytes said(100'000, 'x');
  for (const size_t piece : {size_t{1}, size_t{1000}, size_t{20'000}}) {
    INFO(piece);
    Agreed pair(*certificate);
    pair.client.write("first");
    pair.client.change_keys();
    pair.client.write(said);
    const Bytes whole = std::exchange(pair.client.output(), {});
    Bytes heard;
    for (size_t at = 0; at < whole.size(); at += piece) {
      pair.server.receive(BytesView(whole).substr(at, piece));
      heard += pair.server.read_all();
    }
    CHECK(heard == "first" + said);
  }
}

TEST_CASE("TLS: the other end has said all, is told from a connection that broke", "[region]") {
  const CertificateFiles files;
  const auto certificate = files.read();
  REQUIRE(certificate);
  Agreed pair(*certificate);
  pair.client.end();
  Agreed::carry(pair.client, pair.server);
  CHECK(pair.server.read_all().empty());
  CHECK(pair.server.has_ended());
  pair.server.write("answers may follow");
  Agreed::carry(pair.server, pair.client);
  CHECK(pair.client.read_all() == "answers may follow");

  Agreed changed(*certificate);
  changed.client.write("changed on its way");
  Bytes bytes = changed.client.output();
  bytes.back() = static_cast<char>(bytes.back() ^ 1);
  changed.server.receive(bytes);
  CHECK(changed.server.read_all().empty());
  CHECK(changed.server.has_failed());
}

TEST_CASE("certificate: files that do not belong together or hold something else, told which and why",
          "[region]") {
  const CertificateFiles files, others;
  CHECK(files.read()->validity.ends_s > std::time(nullptr));
  const auto told = [&](const std::string& chain, const std::string& key) {
    const auto read = read_certificate(chain, key);
    return read ? std::string() : read.error().message;
  };
  CHECK_THAT(told(files.path("tls.pem"), others.path("tls.key")),
             Catch::Contains("another certificate's key"));
  const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> rsa(EVP_RSA_gen(2048), EVP_PKEY_free);
  const std::unique_ptr<std::FILE, int (*)(std::FILE*)> other_type(
      std::fopen(files.path("rsa.key").c_str(), "w"), std::fclose);
  REQUIRE(PEM_write_PrivateKey(other_type.get(), rsa.get(), nullptr, nullptr, 0, nullptr, nullptr) == 1);
  std::fflush(other_type.get());
  CHECK_THAT(told(files.path("tls.pem"), files.path("rsa.key")),
             Catch::Contains("another certificate's key"));
  REQUIRE(::mkfifo(files.path("pipe").c_str(), 0600) == 0);
  CHECK_THAT(told(files.path("tls.pem"), files.path("pipe")), Catch::Contains("found no regular file"));
  CHECK_THAT(told(files.path("tls.key"), files.path("tls.key")),
             Catch::Contains("tls.key: found no certificate"));
  CHECK_THAT(told(files.path("tls.pem"), files.path("tls.pem")), Catch::Contains("no private key"));
  CHECK_THAT(told(files.path("none.pem"), files.path("tls.key")),
             Catch::Contains("none.pem: the certificate cannot"));
  CHECK_THAT(told(files.path("tls.pem"), files.path("none")),
             Catch::Contains("none: the certificate's key cannot"));
}

}  // namespace
}  // namespace atolldb::region
