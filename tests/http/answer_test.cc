#include <catch2/catch.hpp>
#include <deque>
#include <nlohmann/json.hpp>

#include "crdt/base/base64.h"
#include "crdt/deltas/context_codec.h"
#include "region/http/protocol/call.h"
#include "region/http/protocol/encoding.h"
#include "region/request/arguments.h"
#include "region/request/request_conflict.h"

namespace atolldb::http {
namespace {

using nlohmann::json;
using region::Condition;
using region::Op;
using region::Outcome;
using region::Request;
using region::Response;

// A node that answers what it was given, and remembers what it was asked.
struct Node {
  std::deque<Response> responses;
  std::vector<Request> asked;

  Answer call(const Call& call) {
    return answer(call, {[this](Request&& request) {
                           asked.push_back(std::move(request));
                           Response response;
                           if (responses.empty()) return response;
                           response = std::move(responses.front());
                           responses.pop_front();
                           return response;
                         },
                         [] { return std::string("metrics"); }, [](RegionId) { return std::string("eu"); },
                         [](NodeNumber node) { return std::string(raw(node) == 1 ? "eu" : "us"); }});
  }
  Answer call(const char* method, const char* target, Bytes body = {}) {
    Call one;
    one.method = method;
    one.target = target;
    one.body = std::move(body);
    return call(one);
  }
};

Response done(Bytes value = {}, int64_t number = 0) {
  Response out;
  out.found = true;
  out.value = std::move(value);
  out.number = number;
  return out;
}

Response failed(Outcome outcome, Errc code) {
  Response out;
  out.outcome = outcome;
  out.code = code;
  out.message = "a sentence";
  return out;
}

std::string header(const Answer& answer, const std::string& name) {
  for (const auto& [found, value] : answer.headers)
    if (found == name) return value;
  return "";
}

TEST_CASE("http answer: what was not done, has the status of its code") {
  const std::pair<Errc, int> kRejected[] = {
      {Errc::invalid, 400},   {Errc::corrupt, 400},   {Errc::version, 400}, {Errc::wrong_type, 409},
      {Errc::overflow, 409},  {Errc::too_large, 413}, {Errc::refused, 421}, {Errc::io, 500},
      {Errc::not_found, 404}, {Errc::full, 503},      {Errc::busy, 503},    {Errc::unavailable, 503},
      {Errc::behind, 503},    {Errc::timeout, 503}};
  for (const auto& [code, status] : kRejected) {
    Node node;
    node.responses = {failed(Outcome::rejected, code), failed(Outcome::unknown, code)};
    const Answer rejected = node.call("PUT", "/v1/kv/k", "v"), unknown = node.call("PUT", "/v1/kv/k", "v");
    CHECK(rejected.status == status);
    CHECK(header(rejected, "Retry-After") == (status == 503 ? "1" : ""));
    CHECK(json::parse(rejected.body)["error"] == "a sentence");
    CHECK(unknown.status == 504);
    CHECK(json::parse(unknown.body)["code"] == json::parse(rejected.body)["code"]);
    CHECK(unknown.body.find("may have happened") != Bytes::npos);
  }
}

TEST_CASE("http answer: a body has too many members or fields, 413 without parsing the rest") {
  const auto repeated = [](const char* item, size_t count) {
    Bytes out;
    for (size_t i = 0; i < count; ++i) out += item;
    return out;
  };
  Node node;
  const Bytes most = "[" + repeated("\",\",", region::kElementsMax - 1);
  CHECK(node.call("POST", "/v1/set/s", most + "\"a\"]").status == 200);
  CHECK(node.asked.size() == 1);
  // A parser would find that these bodies are not JSON, and the answer would be 400.
  CHECK(node.call("POST", "/v1/set/s", most + "\"a\",?").status == 413);
  CHECK(node.call("DELETE", "/v1/set/s", most + "\"a\",?").status == 413);
  CHECK(node.call("POST", "/v1/map/m", "{" + repeated("\"f\":\"v\",", region::kElementsMax) + "?").status ==
        413);
  CHECK(node.asked.size() == 1);
}

TEST_CASE("http answer: key, quorum and deadline, reach the node") {
  Node node;
  node.call("GET", "/v1/kv/a%2Fb?r=2&w=3&local=true&deadline_ms=70");
  REQUIRE(node.asked.size() == 1);
  const Request& request = node.asked[0];
  CHECK(request.op == Op::get);
  CHECK(request.key == "a/b");
  CHECK((request.r == 2 && request.w == 3 && request.local && request.deadline_ms == 70));
}

TEST_CASE("http answer: a value with siblings, comes with a context that is older than it") {
  Node node;
  Response shown = done("old"), siblings = done("context"), later = done("new");
  shown.hidden = later.hidden = 1;
  node.responses = {shown, siblings, later};
  const Answer out = node.call("GET", "/v1/kv/k");
  CHECK(out.body == "new");
  CHECK(header(out, "Atoll-Context") == base64("context"));
  CHECK(header(out, "Atoll-Siblings") == "1");
  REQUIRE(node.asked.size() == 3);
  CHECK((node.asked[0].op == Op::get && node.asked[1].op == Op::siblings && node.asked[2].op == Op::get));
}

TEST_CASE("http answer: a context for which a header has no room, is told in the body alone") {
  Node node;
  Response siblings = done(Bytes(7000, 'c'));
  siblings.values = {"=one", "+5", "?set"};
  node.responses = {siblings};
  const Answer out = node.call("GET", "/v1/kv/k?siblings=true");
  CHECK(header(out, "Atoll-Context").empty());
  const json said = json::parse(out.body);
  CHECK(said["context"] == base64(Bytes(7000, 'c')));
  CHECK((said["values"] == json{"one"} && said["added"] == "5" && said["behind"] == json{"set"}));
}

TEST_CASE("http answer: a set with a context or a condition, asks for exactly that") {
  Node node;
  Call call;
  call.method = "PUT";
  call.target = "/v1/kv/k";
  call.body = "v";
  call.context = base64("seen");
  CHECK(node.call(call).status == 204);
  CHECK((node.asked[0].op == Op::set_context && node.asked[0].args == std::vector<Bytes>{"seen"}));
  call.context.reset();
  call.if_none_match = "*";
  node.responses = {done({}, 0), done({}, 1)};
  CHECK(node.call(call).status == 412);
  CHECK(node.call(call).status == 204);
  CHECK(node.asked[1].condition == Condition::absent);
  call.context = base64("seen");
  CHECK(node.call(call).status == 400);
  CHECK(node.asked.size() == 3);
}

TEST_CASE("http answer: a context in the body, for what no header has room for") {
  Node node;
  const Bytes context(100'000, 'c');
  const auto put = [&](const json& body) {
    return node.call("PUT", "/v1/kv/a?context_in=body", body.dump());
  };
  CHECK(put({{"value", "new"}, {"context", base64(context)}}).status == 204);
  CHECK(put({{"value", {{"base64", base64(Bytes("\xff\0", 2))}}}, {"context", ""}}).status == 204);
  REQUIRE(node.asked.size() == 2);
  CHECK(node.asked[0].op == Op::set_context);
  CHECK(node.asked[0].value == "new");
  CHECK(node.asked[0].args == std::vector<Bytes>{context});
  CHECK(node.asked[1].value == Bytes("\xff\0", 2));
  for (const json& body :
       {json::array(), json::object(), json({{"value", "v"}}), json({{"value", 1}, {"context", ""}}),
        json({{"value", "v"}, {"context", "?"}}), json({{"value", "v"}, {"context", 1}}),
        json({{"value", "v"}, {"context", ""}, {"more", 1}})})
    CHECK(put(body).status == 400);
  CHECK(node.call("PUT", "/v1/kv/a?context_in=query", "v").status == 400);
  Call both;
  both.method = "PUT";
  both.target = "/v1/kv/a?context_in=body";
  both.body = json({{"value", "v"}, {"context", ""}}).dump();
  both.context = "";
  CHECK(node.call(both).status == 400);
  both.context.reset();
  both.if_match = "*";
  CHECK(node.call(both).status == 400);
  CHECK(node.asked.size() == 2);
}

TEST_CASE("http answer: calls that make no sense, ask the node nothing") {
  Node node;
  for (const char* target : {"/v1/kv", "/v1/kv/", "/", "/v1/set/a/b/c", "/v1/nothing/a"})
    CHECK(node.call("GET", target).status == 404);
  for (const char* target :
       {"/v1/kv/%z", "/v1/kv/a?r=300", "/v1/kv/a?local=1", "/v1/kv/a?other=1", "/v1/kv/a?r=1&r=1"})
    CHECK(node.call("GET", target).status == 400);
  const Answer other = node.call("PATCH", "/v1/kv/a");
  CHECK(other.status == 405);
  CHECK(header(other, "Allow") == "GET, HEAD, PUT, POST, DELETE");
  for (const char* body : {"", "{}", "[]", "[1]", "[", R"([{"base64":"?"}])"})
    CHECK(node.call("POST", "/v1/set/a", body).status == 400);
  for (const char* body : {"5", "{}", R"({"amount":1.5})", R"({"amount":9223372036854775808})"})
    CHECK(node.call("POST", "/v1/counter/a", body).status == 400);
  CHECK(node.asked.empty());
}

TEST_CASE("http answer: the node's own paths, whatever a query says") {
  Node node;
  for (const char* target : {"/healthz?x=1", "/healthz?r=1&r=x", "/metrics?x", "/v1/openapi.json?v=2"})
    CHECK(node.call("GET", target).status == 200);
}

TEST_CASE("http answer: options, with the methods of a path and none of them carried out") {
  Node node;
  for (const char* target : {"/", "*"}) CHECK(node.call("OPTIONS", target).status == 204);
  const Answer counter = node.call("OPTIONS", "/v1/counter/a");
  CHECK(counter.status == 204);
  CHECK(header(counter, "Allow") == "GET, HEAD, POST");
  CHECK(node.call("OPTIONS", "/nothing").status == 404);
  CHECK(node.asked.empty());
}

TEST_CASE("http answer: members and fields to remove, named where no proxy drops them") {
  Node node;
  for (const auto& [target, op] : {std::pair{"/v1/set/s?member=a%2Fb&member=c&w=2", Op::srem},
                                   {"/v1/map/m?field=a%2Fb&field=c&w=2", Op::hdel}}) {
    node.asked.clear();
    node.responses = {done({}, 2)};
    CHECK(node.call("DELETE", target).body == R"({"removed":2})");
    REQUIRE(node.asked.size() == 1);
    CHECK(node.asked[0].op == op);
    CHECK(node.asked[0].args == std::vector<Bytes>{"a/b", "c"});
    CHECK(node.asked[0].w == 2);
    CHECK(node.call("DELETE", target, R"(["d"])").status == 400);
  }
  node.asked.clear();
  CHECK(node.call("DELETE", "/v1/set/s?member=").status == 200);
  REQUIRE(node.asked.size() == 1);
  CHECK(node.asked[0].args == std::vector<Bytes>{""});
  CHECK(node.call("GET", "/v1/set/s?member=a").status == 400);
  node.call("DELETE", "/v1/set/s");
  CHECK(node.asked.back().op == Op::del);
  CHECK(region::arg::OnlyTypeOf::of(node.asked.back()) == Op::scard);
}

TEST_CASE("http answer: a condition, looked at or refused") {
  const auto status = [](const char* method, const char* target, std::optional<std::string> match,
                         std::optional<std::string> none_match, int64_t number) {
    Node node;
    node.responses = {done("7", number)};
    Call call;
    call.method = method;
    call.target = target;
    call.if_match = std::move(match);
    call.if_none_match = std::move(none_match);
    const Answer answer = node.call(call);
    CHECK(node.asked.empty() == (answer.status == 400));
    return answer.status;
  };
  CHECK(status("PUT", "/v1/map/m/f", {}, "*", 1) == 204);
  CHECK(status("PUT", "/v1/map/m/f", {}, "*", 0) == 412);
  CHECK(status("PUT", "/v1/zset/z/m?score=1", "*", {}, 1) == 400);
  CHECK(status("DELETE", "/v1/kv/a", "*", {}, 1) == 204);
  CHECK(status("DELETE", "/v1/kv/a", "*", {}, 0) == 412);
  CHECK(status("DELETE", "/v1/kv/a", "unquoted", {}, 1) == 400);
  CHECK(status("GET", "/v1/kv/a", {}, "\"tag\"", 1) == 200);
  for (const char* target : {"/v1/kv/a", "/v1/counter/a", "/v1/map/m/f"}) {
    CHECK(status("POST", target, {}, "*", 1) == 400);
    CHECK(status("GET", target, "*", {}, 1) == (target == BytesView("/v1/counter/a") ? 400 : 200));
  }
  CHECK(status("DELETE", "/v1/set/s", "*", {}, 1) == 400);
}

TEST_CASE("http answer: an increment that was counted before its sum was told, no sum is made up", "[G4]") {
  Node node;  // it answers done, and no value
  for (const char* target : {"/v1/counter/a", "/v1/map/a/field"}) {
    const Answer answer = node.call("POST", target);
    CHECK(answer.status == 200);
    CHECK(answer.body == R"({"value":null})");
  }
}

TEST_CASE("http answer: a session, its token goes in and comes back joined", "[G8]") {
  const Bytes eu = region::format_token({{{RegionId{0}, 5}, "0123456789abcdef"}});
  const Bytes us = region::format_token({{{RegionId{1}, 7}, "fedcba9876543210"}});
  Node node;
  Response answered = done("v");
  answered.token = us;
  node.responses = {answered, answered, answered};
  Call call;
  call.method = "GET";
  call.target = "/v1/kv/a?context=true&on_behind=stale";
  call.session = region::token_text(eu);
  const Answer answer = node.call(call);
  REQUIRE(node.asked.size() == 2);
  CHECK(node.asked[0].session);
  CHECK(node.asked[0].token == eu);
  CHECK(node.asked[0].on_behind == region::OnBehind::stale);
  const Bytes both = region::join_tokens(eu, us).value();
  CHECK(node.asked[1].token == both);
  CHECK(header(answer, "Atoll-Session") == region::token_text(both));
  for (const char* fresh : {"new", ""}) {
    call.session = fresh;
    node.responses = {answered, answered};
    CHECK(header(node.call(call), "Atoll-Session") == region::token_text(us));
  }
  CHECK(header(node.call("GET", "/v1/kv/a"), "Atoll-Session").empty());
  CHECK_FALSE(node.asked.back().session);
}

TEST_CASE("http answer: behind what a session has seen, which region and by how much", "[G8]") {
  Node node;
  Response behind;
  behind.outcome = Outcome::rejected;
  behind.code = Errc::behind;
  behind.message = "region us is 1200 ms behind";
  behind.behind = region::Behind{RegionId{0}, 1200};
  Response unknown = behind;
  unknown.behind->ms = 0;
  Response stale = done("v");
  stale.stale = true;
  stale.behind = behind.behind;
  node.responses = {behind, unknown, stale};
  Call call;
  call.method = "GET";
  call.target = "/v1/kv/a";
  call.session = "new";
  Answer answer = node.call(call);
  CHECK(answer.status == 503);
  CHECK(answer.body ==
        R"({"behind_ms":1200,"code":"behind","error":"region us is 1200 ms behind","region":"eu"})");
  CHECK(header(answer, "Atoll-Behind") == "eu;ms=1200");
  answer = node.call(call);
  CHECK(answer.body ==
        R"({"behind_ms":null,"code":"behind","error":"region us is 1200 ms behind","region":"eu"})");
  CHECK(header(answer, "Atoll-Behind") == "eu");
  answer = node.call(call);
  CHECK(answer.status == 200);
  CHECK(header(answer, "Atoll-Stale") == "true");
  CHECK(header(answer, "Atoll-Behind") == "eu;ms=1200");
}

TEST_CASE("http answer: a token that is none, refused", "[G8][G10]") {
  Node node;
  for (const char* text : {"abc", "A===", "no token", "Ag", "AQAA"}) {
    Call call;
    call.method = "GET";
    call.target = "/v1/kv/a";
    call.session = text;
    INFO(text);
    CHECK(node.call(call).status == 400);
  }
  CHECK(node.call("GET", "/v1/kv/a?on_behind=never").status == 400);
  CHECK(node.asked.empty());
}

TEST_CASE("http answer: a stale read, says so") {
  Node node;
  Response stale = done("v");
  stale.stale = true;
  node.responses = {stale, done("v")};
  CHECK(header(node.call("GET", "/v1/kv/k?local=true"), "Atoll-Stale") == "true");
  CHECK(header(node.call("GET", "/v1/kv/k"), "Atoll-Stale").empty());
}

Bytes conflict_in(uint8_t database, Bytes key) {
  region::ConflictEntry entry;
  entry.id = "0123456789ab";
  entry.key = Key(std::move(key), database);
  return region::encode(entry);
}

TEST_CASE("http answer: conflicts, those of the database that the query names, and whether they may be old") {
  Node node;
  Response page = done();
  page.values = {conflict_in(0, "zero"), conflict_in(3, "three")};
  page.stale = true;
  node.responses = {page, page, page};
  const auto keys = [&](const char* target) {
    const Answer answer = node.call("GET", target);
    CHECK(header(answer, "Atoll-Stale") == "true");
    std::vector<std::string> out;
    const json said = json::parse(answer.body);
    for (const json& one : said["conflicts"]) out.push_back(one["key"]);
    return out;
  };
  CHECK(keys("/v1/conflicts?local=true") == std::vector<std::string>{"zero", "three"});
  CHECK(keys("/v1/conflicts?local=true&database=3") == std::vector<std::string>{"three"});
  CHECK(keys("/v1/conflicts?local=true&database=0") == std::vector<std::string>{"zero"});
  page.values = {conflict_in(3, "three")};
  node.responses = {page, page};
  CHECK(header(node.call("GET", "/v1/conflicts/0123456789ab?database=3"), "Atoll-Stale") == "true");
  CHECK(node.call("GET", "/v1/conflicts/0123456789ab?database=1").status == 404);
}

TEST_CASE("http answer: a resolved conflict, keeps the key's deadline") {
  Node node;
  const Dot a{{NodeNumber{1}, 1, 1}, 1}, b{{NodeNumber{2}, 1, 1}, 1};
  Response found = done(), siblings = done(crdt::encode_context({{{a, {}, 0}, {b, {}, 0}}}, "k"));
  region::ConflictEntry entry;
  entry.key = Key("k", 0);
  entry.dot = b;
  found.values = {region::encode(entry)};
  siblings.values = {"=a", "=b", "?set"};
  node.responses = {found, siblings, done(), done()};
  Call call;
  call.method = "POST";
  call.target = "/v1/conflicts/0123456789ab/resolve";
  call.idempotency_key = "Some HTTP libraries send one with every POST.";
  const Answer resolved = node.call(call);
  CHECK(resolved.status == 204);
  CHECK(header(resolved, "Atoll-Idempotency") == "ignored");
  REQUIRE(node.asked.size() == 4);
  for (const size_t write : {2u, 3u}) CHECK(node.asked[write].expiry.kind == region::Expiry::Kind::keep);
  // The status 503 would deny the effect of the first write.
  node.responses = {found, siblings, done(), failed(Outcome::rejected, Errc::busy)};
  CHECK(node.call(call).status == 504);
}

TEST_CASE("http answer: a full disk, only a removal goes on without its reply record") {
  for (const bool deletes : {false, true}) {
    Node node;
    node.responses = {failed(Outcome::rejected, Errc::full)};
    Call call;
    call.method = "POST";
    call.target = deletes ? "/v1/pop/list/k?end=left" : "/v1/counter/k";
    call.idempotency_key = "once";
    CHECK(header(node.call(call), "Atoll-Idempotency") == (deletes ? "ignored" : ""));
    CHECK(node.asked.size() == (deletes ? 2U : 1U));
  }
}

TEST_CASE("http answer: values in no form that this version knows, are left out") {
  Node node;
  Response siblings = done("context");
  siblings.values = {"", "!later", "=a"};
  Response life = done("string");
  life.values = {"later"};
  node.responses = {siblings, life};
  CHECK(json::parse(node.call("GET", "/v1/kv/k?siblings=true").body)["values"] == json{"a"});
  CHECK(json::parse(node.call("GET", "/v1/expiry/k").body)["expires_ms"] == nullptr);
}

TEST_CASE("http answer: readiness, is what the status says") {
  constexpr const char* kServing = R"({"ready":true,"ready_with_any_lag":true,"health_lag_ms":700})";
  constexpr const char* kReturning = R"({"ready":false,"ready_with_any_lag":true,"health_lag_ms":null})";
  const std::tuple<const char*, const char*, int> kCases[] = {
      {kServing, "/readyz", 200},
      {kServing, "/readyz?lag=700", 200},
      {kServing, "/readyz?lag=699", 503},
      {kServing, "/readyz?lag=-1", 400},
      {R"({"ready":true,"health_lag_ms":null})", "/readyz?lag=9000", 503},
      {kReturning, "/readyz", 503},
      {kReturning, "/readyz?lag=any", 200},
      {R"({"ready":false,"ready_with_any_lag":false})", "/readyz?lag=any", 503},
      {"nonsense", "/readyz", 503}};
  for (const auto& [status, target, expected] : kCases) {
    INFO(status << " " << target);
    Node node;
    node.responses = {done(status)};
    CHECK(node.call("GET", target).status == expected);
  }
  Node older;
  older.responses = {done(R"({"ready":true,"awaits_upgrade_of":["eu-3","us-1"]})")};
  const auto upgrading = older.call("GET", "/readyz");  // an upgrade takes no node out of service
  CHECK(upgrading.status == 200);
  CHECK_THAT(upgrading.body, Catch::Contains(R"("refused":"TTLs)") && Catch::Contains("eu-3, us-1"));
  Node unserved;
  unserved.responses = {done(R"({"ready":false,"why_not_ready":"partition 7: eu-2 is down"})")};
  CHECK_THAT(unserved.call("GET", "/readyz").body, Catch::Contains("partition 7: eu-2 is down"));
  Node node;
  CHECK(node.call("GET", "/healthz").status == 200);
  CHECK(node.call("GET", "/metrics").body == "metrics");
  CHECK(node.asked.empty());
}

}  // namespace
}  // namespace atolldb::http
