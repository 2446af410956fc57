#include "region/http/protocol/sites.h"

#include <catch2/catch.hpp>
#include <map>

namespace atolldb::http {
namespace {

int status(const Sites& sites, const Call& call) {
  const auto refused = sites.refuse(call);
  return refused ? refused->status : 0;
}

Call call_of(const char* method, const char* host, std::optional<std::string> origin = {},
             std::optional<std::string> fetch_site = {}) {
  Call call;
  call.method = method;
  call.target = "/v1/kv/a";
  call.host = host;
  call.origin = std::move(origin);
  call.fetch_site = std::move(fetch_site);
  return call;
}

TEST_CASE("http sites: a name that a foreign page may have pointed here, refused where names are known") {
  Sites sites;
  CHECK(status(sites, call_of("GET", "other.example:8001")) == 0);
  sites.hosts = {"atoll.example.com"};
  for (const char* host : {"other.example", "other.example:8001", "example.com", "xatoll.example.com",
                           "127.0.0.1.other.example", "localhost.other.example"}) {
    INFO(host);
    CHECK(status(sites, call_of("GET", host)) == 421);
    CHECK(status(sites, call_of("POST", host, std::string("http://") + host)) == 421);
  }
  for (const char* host :
       {"", "127.0.0.1:8001", "10.0.0.7", "[::1]:8001", "[fe80::1]", "localhost:8001", "LOCALHOST", "eu-1",
        "atoll_1:8000", "atoll.default.svc.cluster.local", "host.docker.internal:8001", "atoll.localhost",
        "Atoll.Example.com", "atoll.example.com.:80"}) {
    INFO(host);
    CHECK(status(sites, call_of("GET", host)) == 0);
  }
}

TEST_CASE("http sites: a page of another site, reads and does not write") {
  const Sites sites;
  for (const char* method : {"POST", "PUT", "DELETE", "PATCH"}) {
    CHECK(status(sites, call_of(method, "127.0.0.1:8001", "http://other.example")) == 403);
    CHECK(status(sites, call_of(method, "127.0.0.1:8001", "null")) == 403);
    CHECK(status(sites, call_of(method, "127.0.0.1:8001", "http://127.0.0.1:8001", "cross-site")) == 403);
    CHECK(status(sites, call_of(method, "127.0.0.1:8001", {}, "cross-site")) == 403);
    CHECK(status(sites, call_of(method, "127.0.0.1:8001")) == 0);
    CHECK(status(sites, call_of(method, "127.0.0.1:8001", "http://127.0.0.1:8001")) == 0);
    CHECK(status(sites, call_of(method, "localhost:8001", "http://localhost:3000", "same-site")) == 0);
  }
  for (const char* method : {"GET", "HEAD", "OPTIONS"})
    CHECK(status(sites, call_of(method, "127.0.0.1:8001", "http://other.example", "cross-site")) == 0);
}

TEST_CASE(
    "http sites: a page behind a proxy that has changed the host, writes where the browser vouches for it") {
  CHECK(status({}, call_of("PUT", "10.0.0.7:8000", "https://app.example.com", "same-origin")) == 0);
}

TEST_CASE("http sites: an origin that the settings name, writes") {
  Sites sites;
  sites.origins = {"https://App.example.com"};
  CHECK(status(sites, call_of("PUT", "10.0.0.7:8000", "https://app.example.com", "cross-site")) == 0);
  CHECK(status(sites, call_of("PUT", "10.0.0.7:8000", "http://app.example.com", "cross-site")) == 403);
  CHECK(status(sites, call_of("PUT", "10.0.0.7:8000", "https://app.example.com:444")) == 403);
}

TEST_CASE(
    "http sites: answers are shared with pages of the sites that the settings name, and with no others") {
  Sites sites;
  sites.origins = {"https://app.example.com"};
  const auto headers = [&](const char* method, const char* origin) {
    Answer answer;
    sites.share(call_of(method, "10.0.0.7:8000", origin), answer);
    return std::map<std::string, std::string>(answer.headers.begin(), answer.headers.end());
  };
  CHECK(headers("GET", "https://other.example").empty());
  CHECK(headers("GET", "https://app.example.com")["Access-Control-Allow-Origin"] ==
        "https://app.example.com");
  CHECK(headers("OPTIONS", "https://app.example.com")["Access-Control-Allow-Methods"] ==
        "GET, HEAD, PUT, POST, DELETE");
  // Each header that a call may have, and the one that tells a deadline in an answer.
  const std::string allowed = headers("OPTIONS", "https://app.example.com")["Access-Control-Allow-Headers"];
  for (const char* name : kCallHeaders) CHECK_THAT(allowed, Catch::Contains(name));
  CHECK_THAT(headers("GET", "https://app.example.com")["Access-Control-Expose-Headers"],
             Catch::Contains("Atoll-Expires-In"));
}

}  // namespace
}  // namespace atolldb::http
