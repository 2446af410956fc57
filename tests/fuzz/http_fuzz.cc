// Whatever an HTTP client may ask for: paths, queries, headers and bodies, one on each line, are answered
// with a status that HTTP knows and, where something is wrong, with a sentence in JSON. The body is also read
// as the bytes of a connection: they are the same requests in whatever pieces they arrive.

#include <nlohmann/json.hpp>

#include "region/http/protocol/call.h"
#include "region/http/protocol/encoding.h"
#include "region/http/protocol/request_reader.h"
#include "tests/fuzz/answers.h"

using namespace atolldb;
using fuzz::check;

namespace {

// With a token in sessions, whose texts are JSON where the operation answers that.
region::Response answer_to(fuzz::Input& input, const region::Request& request) {
  region::Response response = fuzz::some_response(input, request);
  if (request.op == region::Op::status || request.op == region::Op::inspect) response.value = "{}";
  if (request.session && input.below(2) == 1) {
    response.token = region::format_token({{{RegionId{1}, 7}, "0123456789abcdef"}});
    response.behind = region::Behind{RegionId{0}, input.below(256)};
  }
  return response;
}

std::optional<std::string> header(BytesView line) {
  if (line.empty()) return std::nullopt;
  return std::string(line);
}

// The requests as text, and how it ends.
Bytes requests_of(BytesView bytes, size_t step) {
  using State = http::RequestReader::State;
  http::RequestReader reader(500, 100);
  Bytes out;
  while (!bytes.empty() && reader.state() != State::refused) {
    for (State state = reader.take(bytes.substr(0, step)); state == State::whole; state = reader.take({})) {
      const http::Call call = reader.take_call();
      out += call.method + "\n" + call.target + "\n" + call.host + "\n" + call.body + "\n";
    }
    bytes.remove_prefix(std::min(step, bytes.size()));
  }
  return out + std::to_string(static_cast<int>(reader.state()));
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  fuzz::Input input(data, size);
  const size_t drawn = input.below(256);
  http::Call call;
  call.method = input.until('\n');
  call.target = input.until('\n');
  call.context = header(input.until('\n'));
  call.session = header(input.until('\n'));
  call.if_match = header(input.until('\n'));
  call.idempotency_key = call.context;
  call.if_none_match = header(input.until('\n'));
  call.expires_in = header(input.until('\n'));
  call.body = input.rest();

  check(requests_of(call.body, size) == requests_of(call.body, 1 + drawn % 16),
        "requests that depend on their pieces");

  const auto decoded = http::percent_decoded(call.target);
  check(!decoded || decoded->size() <= call.target.size(), "a text that grows when it is decoded");

  fuzz::Input answers(data, size);
  const http::Door door{[&](region::Request&& request) { return answer_to(answers, request); },
                        [] { return std::string("atoll_up 1\n"); },
                        [](RegionId) { return std::string("eu"); },
                        [](NodeNumber) { return std::string("eu"); }};
  const http::Answer answer = http::answer(call, door);
  check(answer.status >= 200 && answer.status < 600, "a status that HTTP does not know");
  if (answer.status >= 400) {
    check(!answer.body.empty() || call.method == "HEAD", "an error without a body");
    check(call.method == "HEAD" || nlohmann::json::accept(answer.body), "an error that is no JSON");
  }
  for (const auto& [name, value] : answer.headers)
    check(value.find_first_of("\r\n") == std::string::npos, "a header of two lines");
  return 0;
}
