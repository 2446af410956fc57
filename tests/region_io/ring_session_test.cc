// Who may speak inside a ring: both ends in one thread, without sockets.

#include "region/io/ring/ring_session.h"

#include <openssl/evp.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>

#include <catch2/catch.hpp>

#include "tests/wan/transport_rig.h"

namespace atolldb::region {
namespace {

using wan::Cluster;

RingKeys keys_of(const Cluster& cluster, uint16_t number) {
  return {cluster.topology, *cluster.topology.find(NodeNumber{number}),
          cluster.keys.at(NodeNumber{number}).secret_key};
}

// What one has said reaches the other; returns what that reads.
Bytes pass(RingSession& from, RingSession& to) {
  const Bytes wire = std::exchange(from.output(), {});
  to.receive(wire);
  Bytes out;
  char buffer[1000];
  while (const size_t got = to.read(buffer, sizeof buffer)) out.append(buffer, got);
  return out;
}

void shake(RingSession& a, RingSession& b) {
  for (int i = 0; i < 4; ++i) {
    CHECK(pass(a, b).empty());
    CHECK(pass(b, a).empty());
  }
}

TEST_CASE("ring session: two nodes of a region, each knows the other and hears it", "[region]") {
  const Cluster cluster({3});
  const RingKeys one = keys_of(cluster, 1), two = keys_of(cluster, 2);
  RingSession a(one, NodeNumber{2}), b(two);
  CHECK_FALSE(a.is_open());
  shake(a, b);
  REQUIRE(a.is_open());
  REQUIRE(b.is_open());
  CHECK(b.peer() == NodeNumber{1});
  const Bytes large(100'000, 'x');
  a.write("hello");
  a.write(large);
  CHECK(a.output().find("hello") == Bytes::npos);
  CHECK(pass(a, b) == "hello" + large);
  b.write("yes");
  CHECK(pass(b, a) == "yes");
  for (int i = 0; i < 3; ++i) {
    a.change_keys();
    a.write("with other keys");
    CHECK(pass(a, b) == "with other keys");
  }
  CHECK_FALSE(a.broken());
  CHECK_FALSE(b.broken());
}

void check_refused(const RingKeys& one, NodeNumber to, const RingKeys& two, const std::string& why,
                   bool unknown) {
  RingSession a(one, to), b(two);
  shake(a, b);
  CHECK_FALSE(a.is_open());
  CHECK_FALSE(b.is_open());
  CHECK_THAT(a.problem(), Catch::Contains("their topologies or keys differ"));
  CHECK_THAT(b.problem(), Catch::Contains(why));
  CHECK(a.is_unknown_there() == unknown);
}

TEST_CASE("ring session: other key, cluster, region or address, refused with the reason (hazard 32)",
          "[region]") {
  const Cluster cluster({3});
  const RingKeys one = keys_of(cluster, 1), two = keys_of(cluster, 2);
  Cluster changed = cluster;
  changed.keys[NodeNumber{1}] = wan::make_keys();
  check_refused(keys_of(changed, 1), NodeNumber{2}, two,
                "binder does not verify: their topologies or keys differ", false);
  changed = cluster;
  changed.topology.cluster = "another";
  check_refused(keys_of(changed, 1), NodeNumber{2}, two,
                "binder does not verify: their topologies or keys differ", false);
  check_refused(one, NodeNumber{3}, two, "it looks for node 3", true);
  changed = cluster;
  changed.topology.nodes.erase(changed.topology.nodes.begin());
  check_refused(one, NodeNumber{2}, keys_of(changed, 2), "the topology has no other node 1 in this region",
                true);
}

TEST_CASE("ring session: changed on its way, or said again, nothing of it is read", "[region]") {
  const Cluster cluster({2});
  const RingKeys one = keys_of(cluster, 1), two = keys_of(cluster, 2);
  for (const bool again : {false, true}) {
    RingSession a(one, NodeNumber{2}), b(two);
    shake(a, b);
    a.write("a frame");
    const Bytes wire = a.output();
    if (again) CHECK(pass(a, b) == "a frame");
    a.output() = wire;
    if (!again) a.output().back() = static_cast<char>(a.output().back() ^ 1);
    CHECK(pass(a, b).empty());
    CHECK(b.broken());
  }
}

// Somebody between the nodes who has no key of theirs could leave the shared key aside and show a
// certificate, as every server of the web does.
TEST_CASE("ring session: server with a certificate instead of the shared key, not believed (G11)",
          "[region]") {
  const Cluster cluster({2});
  const RingKeys one = keys_of(cluster, 1);
  const std::unique_ptr<EVP_PKEY, void (*)(EVP_PKEY*)> key(EVP_PKEY_Q_keygen(nullptr, nullptr, "ED25519"),
                                                           EVP_PKEY_free);
  const std::unique_ptr<X509, void (*)(X509*)> certificate(X509_new(), X509_free);
  X509_gmtime_adj(X509_getm_notBefore(certificate.get()), 0);
  X509_gmtime_adj(X509_getm_notAfter(certificate.get()), 3600);
  X509_set_pubkey(certificate.get(), key.get());
  REQUIRE(X509_sign(certificate.get(), key.get(), nullptr) > 0);
  const std::unique_ptr<SSL_CTX, void (*)(SSL_CTX*)> context(SSL_CTX_new(TLS_method()), SSL_CTX_free);
  REQUIRE(SSL_CTX_use_certificate(context.get(), certificate.get()) == 1);
  REQUIRE(SSL_CTX_use_PrivateKey(context.get(), key.get()) == 1);
  const std::unique_ptr<SSL, void (*)(SSL*)> server(SSL_new(context.get()), SSL_free);
  BIO *const in = BIO_new(BIO_s_mem()), *const out = BIO_new(BIO_s_mem());
  SSL_set_bio(server.get(), in, out);
  SSL_set_accept_state(server.get());

  RingSession a(one, NodeNumber{2});
  const Bytes hello = std::exchange(a.output(), {});
  BIO_write(in, hello.data(), static_cast<int>(hello.size()));
  SSL_do_handshake(server.get());
  char* bytes = nullptr;
  const long size = BIO_get_mem_data(out, &bytes);
  REQUIRE(size > 500);  // it has shown its certificate
  a.receive({bytes, static_cast<size_t>(size)});
  char nothing = 0;
  CHECK(a.read(&nothing, 1) == 0);
  CHECK_FALSE(a.is_open());
  CHECK_THAT(a.problem(), Catch::Contains("certificate verify failed"));
}

}  // namespace
}  // namespace atolldb::region
