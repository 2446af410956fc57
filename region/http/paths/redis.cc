// POST /v1/redis runs any Redis command that needs no connection of its own.

#include <nlohmann/json.hpp>

#include "crdt/base/redis_reply.h"
#include "region/http/paths/items.h"
#include "region/http/protocol/encoding.h"

namespace atolldb::http {
namespace {

Answer run_redis_command(const Exchange& exchange) {
  constexpr const char* kExpected =
      R"(found another body, expected a JSON array such as ["LRANGE", "jobs", 0, -1], )"
      R"(in which each item is a string, a number or {"base64": ...})";
  const nlohmann::json body = parse_body(exchange.call.body);
  if (!body.is_array() || body.empty()) return wrong_body(exchange.call, kExpected);
  std::vector<Bytes> words;
  for (const nlohmann::json& item : body) {
    auto word = item.is_number() ? number_text(item) : bytes_of(item);
    if (!word) return invalid(kExpected);
    words.push_back(std::move(*word));
  }
  const Response response = exchange.ask(Op::command, std::move(words));
  if (failed(response)) return failure(response);
  if (response.value.starts_with('-'))
    return failure(422, "error_reply", parse_redis_reply(response.value).text);
  return marked(content("application/json", redis_reply_as_json(response.value)), response);
}

constexpr Path::Method kRedisMethods[] = {{"POST", run_redis_command, {}}};
constexpr Path kRedisPaths[] = {{"/v1/redis", kRedisMethods}};

}  // namespace

std::span<const Path> redis_paths() { return kRedisPaths; }

}  // namespace atolldb::http
