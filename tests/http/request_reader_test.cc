#include "region/http/protocol/request_reader.h"

#include <catch2/catch.hpp>

namespace atolldb::http {
namespace {

using State = RequestReader::State;

constexpr size_t kHeadMax = 2000, kBodyMax = 1000;
const Bytes kPut = "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\n";

struct Requests {
  std::vector<Call> calls;
  int refused = 0;  // its status
  State state = State::idle;
};

// In pieces of `step` bytes.
Requests requests_of(BytesView bytes, size_t step) {
  RequestReader reader(kHeadMax, kBodyMax);
  Requests out;
  while (!bytes.empty() && reader.state() != State::refused) {
    for (auto state = reader.take(bytes.substr(0, step)); state == State::whole; state = reader.take({}))
      out.calls.push_back(reader.take_call());
    bytes.remove_prefix(std::min(step, bytes.size()));
  }
  out.state = reader.state();
  if (out.state == State::refused) out.refused = reader.refusal().status;
  return out;
}

// However it arrives.
int refused(BytesView bytes) {
  const Requests at_once = requests_of(bytes, bytes.size()), one_by_one = requests_of(bytes, 1);
  CHECK(at_once.refused == one_by_one.refused);
  CHECK(at_once.calls.size() == one_by_one.calls.size());
  return at_once.calls.empty() ? at_once.refused : 0;
}

Call only(BytesView bytes) {
  Requests out = requests_of(bytes, bytes.size());
  REQUIRE(out.calls.size() == 1);
  CHECK(out.state == State::idle);
  return out.calls[0];
}

TEST_CASE("http requests: one after the other, in pieces of any size") {
  const Bytes bytes = kPut + "Content-Length: 5\r\nAtoll-Session: new\r\n\r\nhello" +
                      "GET /b?r=1 HTTP/1.1\r\nhost:y:80 \r\n\r\n" + kPut +
                      "Transfer-Encoding: Chunked\r\n\r\n3;a=b\r\nhel\r\n2\r\nlo\r\n0\r\nHost: z\r\n\r\n";
  for (const size_t step : {size_t{1}, size_t{2}, size_t{3}, size_t{50}, bytes.size()}) {
    const Requests out = requests_of(bytes, step);
    REQUIRE(out.calls.size() == 3);
    CHECK(out.state == State::idle);
    CHECK(
        (out.calls[0].method == "PUT" && out.calls[0].target == "/v1/kv/a" && out.calls[0].session == "new"));
    CHECK((out.calls[0].host == "x" && out.calls[0].body == "hello" && out.calls[0].keep_alive));
    CHECK((out.calls[1].method == "GET" && out.calls[1].target == "/b?r=1" && out.calls[1].host == "y:80"));
    CHECK((!out.calls[1].session && out.calls[1].body.empty()));
    CHECK((out.calls[2].host == "x" && out.calls[2].body == "hello"));
  }
}

TEST_CASE("http requests: a head that two servers could read in two ways, refused with all that follows it") {
  const Bytes hidden = "DELETE /v1/kv/b HTTP/1.1\r\nHost: x\r\n\r\n";
  const Bytes length = "Content-Length: " + std::to_string(hidden.size()) + "\r\n";
  for (const Bytes& lines : {
           "Content-Length : " + std::to_string(hidden.size()) + "\r\n",
           "Content-Length:\r\n " + std::to_string(hidden.size()) + "\r\n",
           "X: y\r\n\t" + length,
           "X: y\n" + length,
           " X: y\r\n" + length,
           "X\r\n" + length,
           ": y\r\n" + length,
           "X: a\rb\r\n" + length,
           Bytes("X: \0\r\n", 6) + length,
           length + length,
           length + "Transfer-Encoding: chunked\r\n",
           "Transfer-Encoding: chunked\r\n" + length,
           length + "Transfer-Encoding: identity\r\n",
           Bytes("Transfer-Encoding: gzip\r\n"),
           Bytes("Transfer-Encoding: chunked, gzip\r\n"),
           Bytes("Transfer-Encoding: gzip, chunked\r\n"),
           Bytes("Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n"),
           Bytes("Transfer-Encoding: \x0b"
                 "chunked\r\n"),
           Bytes("Content-Length: 37, 37\r\n"),
           Bytes("Content-Length: %33%37\r\n"),
           Bytes("Content-Length: +37\r\n"),
           Bytes("Content-Length: -1\r\n"),
           Bytes("Content-Length: 0x25\r\n"),
           Bytes("Content-Length: 3 7\r\n"),
           Bytes("Content-Length:\r\n"),
           Bytes("Content-Length: 18446744073709551617\r\n"),
           Bytes("Host: y\r\n"),
       }) {
    INFO(lines);
    CHECK(refused(kPut + lines + "\r\n" + hidden) == 400);
  }
  CHECK(refused("PUT /v1/kv/a HTTP/1.1\nHost: x\nContent-Length: 5\n\nhello") == 400);
  CHECK(refused("PUT /v1/kv/a HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n") == 400);
}

TEST_CASE("http requests: lines that begin none, refused") {
  for (const char* line : {"", "nonsense", "GET /a", "GET  /a HTTP/1.1", "GET /a HTTP/9.9", "GET /a HTTP/2.0",
                           "GET /a HTTP/1.1 ", "GET /a b HTTP/1.1", "GET /a http/1.1", " GET /a HTTP/1.1",
                           "G{T /a HTTP/1.1", "PUT /v1/kv/a#b HTTP/1.1", "\x16\x03\x01"}) {
    INFO(line);
    CHECK(refused(line + Bytes("\r\nHost: x\r\n\r\n")) == 400);
  }
}

TEST_CASE("http requests: chunks that two servers could read in two ways, refused") {
  const Bytes chunked = kPut + "Transfer-Encoding: chunked\r\n\r\n";
  for (const char* body : {"zz\r\nhello\r\n0\r\n\r\n", "5\nhello\n0\n\n", "5\r\nhelloo\r\n0\r\n\r\n",
                           "0x5\r\nhello\r\n0\r\n\r\n", "5;\nx\r\nhello\r\n0\r\n\r\n"})
    CHECK(refused(chunked + body) == 400);
  CHECK(refused(chunked + "3e9\r\n") == 413);
  CHECK(only(chunked + "0\r\n\r\n").body.empty());
}

TEST_CASE("http requests: over a limit, refused before they have come") {
  CHECK(requests_of("GET /" + Bytes(kTargetBytesMax + kHeadMax, 'a'), 1000).refused == 431);
  CHECK(refused(kPut + "X: " + Bytes(kHeadMax, 'a') + "\r\n\r\n") == 431);
  CHECK(refused(kPut + "Content-Length: 1001\r\n\r\n") == 413);
  CHECK(only(kPut + "Content-Length: 1000\r\n\r\n" + Bytes(1000, 'x')).body.size() == 1000);
  RequestReader roomy(1 << 20, kBodyMax);
  CHECK(roomy.take("GET /" + Bytes(kTargetBytesMax, 'a') + " HTTP/1.1\r\nHost: x\r\n\r\n") == State::refused);
  CHECK(roomy.refusal().status == 414);
}

TEST_CASE("http requests: no host, only where the version has none") {
  CHECK(refused("GET /a HTTP/1.1\r\n\r\n") == 400);
  CHECK(only("GET /a HTTP/1.1\r\nHost:\r\n\r\n").host.empty());
  CHECK(only("GET /a HTTP/1.0\r\n\r\n").http_1_0);
}

TEST_CASE("http requests: a target that names the host, as proxies are asked") {
  for (const auto& [target, host, path] : {std::tuple{"http://y:8001/healthz?x=1", "y:8001", "/healthz?x=1"},
                                           {"HTTPS://y", "y", "/"},
                                           {"http://y?x=1", "y", "/?x=1"},
                                           {"*", "x", "*"}}) {
    const Call call = only(Bytes("GET ") + target + " HTTP/1.1\r\nHost: x\r\n\r\n");
    CHECK((call.host == host && call.target == path));
  }
}

TEST_CASE("http requests: the connection lives on, unless version or client end it") {
  const auto lives = [](const char* version, const char* connection) {
    return only(Bytes("GET /a HTTP/") + version + "\r\nHost: x\r\n" + connection + "\r\n").keep_alive;
  };
  CHECK(lives("1.1", ""));
  CHECK(lives("1.1", "Connection: TE\r\n"));
  CHECK(lives("1.0", "Connection: Keep-Alive\r\n"));
  CHECK_FALSE(lives("1.0", ""));
  CHECK_FALSE(lives("1.1", "Connection: TE, Close\r\n"));
  CHECK_FALSE(lives("1.1", "Connection: TE\r\nConnection: close\r\n"));
}

TEST_CASE("http requests: a client that waits to be told to go on, told once") {
  for (const char* expects : {"100-continue", "100-Continue"}) {
    RequestReader reader(kHeadMax, kBodyMax);
    CHECK(reader.take(kPut + "Content-Length: 5\r\nExpect: " + expects + "\r\n\r\n") == State::body);
    CHECK(reader.body_bytes() == 5);
    CHECK(reader.is_waited_for());
    CHECK_FALSE(reader.is_waited_for());
    CHECK(reader.take("hello") == State::whole);
    CHECK_FALSE(reader.is_waited_for());
  }
  RequestReader large(kHeadMax, kBodyMax);
  CHECK(large.take(kPut + "Content-Length: 5000\r\nExpect: 100-continue\r\n\r\n") == State::refused);
  RequestReader old(kHeadMax, kBodyMax);
  old.take("PUT /a HTTP/1.0\r\nContent-Length: 5\r\nExpect: 100-continue\r\n\r\n");
  CHECK_FALSE(old.is_waited_for());
}

TEST_CASE("http requests: empty lines before a request, passed over") {
  const Bytes two = "\r\n\r\nGET /a HTTP/1.1\r\nHost: x\r\n\r\n\r\nGET /b HTTP/1.1\r\nHost: x\r\n\r\n\r\n";
  for (const size_t step : {size_t{1}, size_t{3}, two.size()}) {
    const Requests out = requests_of(two, step);
    REQUIRE(out.calls.size() == 2);
    CHECK((out.calls[0].target == "/a" && out.calls[1].target == "/b" && out.state == State::idle));
  }
  CHECK(refused("\nGET /a HTTP/1.1\r\nHost: x\r\n\r\n") == 400);
}

TEST_CASE("http requests: a header that is read, refused where it comes twice") {
  for (const char* name : kCallHeaders)
    if (!BytesView(name).starts_with("If-"))
      CHECK(refused(kPut + name + ": 1\r\n" + name + ": 2\r\n\r\n") == 400);
  CHECK(refused(kPut + "Sec-Fetch-Site: none\r\nSec-Fetch-Site: cross-site\r\n\r\n") == 400);
}

TEST_CASE("http requests: parts of a value and encoded ones, refused") {
  CHECK(refused(kPut + "Content-Range: bytes 5-9/10\r\nContent-Length: 5\r\n\r\n56789") == 400);
  CHECK(refused(kPut + "Content-Encoding: gzip\r\nContent-Length: 5\r\n\r\nhello") == 415);
  CHECK(only(kPut + "Content-Encoding: identity\r\nContent-Length: 5\r\n\r\nhello").body == "hello");
}

TEST_CASE("http answers: as they are sent") {
  Answer answer;
  answer.type = "text/plain";
  answer.body = "ok";
  answer.headers = {{"Atoll-Stale", "true"}};
  Call call;
  constexpr uint64_t kWallMs = 784'111'777'999;  // the example of RFC 9110, 5.6.7
  const Bytes common =
      "Date: Sun, 06 Nov 1994 08:49:37 GMT\r\nCache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\n";
  const Bytes head = "HTTP/1.1 200 OK\r\n" + common + "Atoll-Stale: true\r\nContent-Type: text/plain\r\n";
  CHECK(answer_bytes(answer, call, false, kWallMs) == head + "Content-Length: 2\r\n\r\nok");
  CHECK(answer_bytes(answer, call, true, kWallMs) ==
        head + "Connection: close\r\nContent-Length: 2\r\n\r\nok");
  call.method = "HEAD";
  call.http_1_0 = true;
  CHECK(answer_bytes(answer, call, false, kWallMs) ==
        head + "Connection: keep-alive\r\nContent-Length: 2\r\n\r\n");
  Answer nothing;
  nothing.status = 204;
  CHECK_THAT(answer_bytes(nothing, {}, false, 1'709'164'800'000),
             Catch::Contains("Thu, 29 Feb 2024 00:00:00 GMT"));
  CHECK_THAT(answer_bytes(nothing, {}, false, 4'102'444'799'999),
             Catch::Contains("Thu, 31 Dec 2099 23:59:59 GMT"));
  CHECK(answer_bytes(nothing, {}, false, kWallMs) == "HTTP/1.1 204 No Content\r\n" + common + "\r\n");
}

}  // namespace
}  // namespace atolldb::http
