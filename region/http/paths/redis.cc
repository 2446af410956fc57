// POST /v1/redis runs any Redis command that needs no connection of its own.

#include <nlohmann/json.hpp>

#include "crdt/base/redis_reply.h"
#include "region/http/paths/items.h"
#include "region/http/protocol/encoding.h"

namespace atolldb::http {
namespace {

// Returns the next number as it is written, because the parser rounds long numbers. Requires: `rest` is the
// remainder of valid JSON, begins outside a string, and has a number.
Bytes take_number_text(BytesView& rest) {
  size_t at = 0;
  for (; rest[at] != '-' && (rest[at] < '0' || rest[at] > '9'); ++at)
    if (rest[at] == '"')
      for (++at; rest[at] != '"'; ++at) at += rest[at] == '\\' ? 1 : 0;
  const BytesView text = rest.substr(at, rest.find_first_not_of("0123456789+-.eE", at) - at);
  rest.remove_prefix(at + text.size());
  return Bytes(text);
}

Answer run_redis_command(const Exchange& exchange) {
  constexpr const char* kExpected =
      R"(found another body, expected a JSON array such as ["LRANGE", "jobs", 0, -1], )"
      R"(in which each item is a string, a number or {"base64": ...})";
  const nlohmann::json body = parse_body(exchange.call.body);
  if (!body.is_array() || body.empty()) return wrong_body(exchange.call, kExpected);
  std::vector<Bytes> words;
  BytesView rest = exchange.call.body;
  for (const nlohmann::json& item : body) {
    auto word = item.is_number() ? take_number_text(rest) : bytes_of(item);
    if (!word) return invalid(kExpected);
    words.push_back(std::move(*word));
  }
  const Response response = exchange.ask(Op::command, std::move(words));
  if (failed(response)) {
    Answer out = failure(response);
    if (response.code == Errc::unreplicated && !response.value.empty())
      out.body.insert(out.body.rfind('}'), R"(,"result":)" + redis_reply_as_json(response.value));
    return out;
  }
  if (response.value.starts_with('-'))
    return failure(422, "error_reply", parse_redis_reply(response.value).text);
  return marked(content("application/json", redis_reply_as_json(response.value)), response);
}

constexpr Path::Method kRedisMethods[] = {{"POST", run_redis_command, {}}};
constexpr Path kRedisPaths[] = {{"/v1/redis", kRedisMethods}};

}  // namespace

std::span<const Path> redis_paths() { return kRedisPaths; }

}  // namespace atolldb::http
