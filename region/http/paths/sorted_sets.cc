// /v1/zset and /v1/pop/zset.

#include <algorithm>
#include <array>
#include <cmath>
#include <nlohmann/json.hpp>

#include "crdt/base/base64.h"
#include "region/http/paths/items.h"
#include "region/http/protocol/encoding.h"
#include "region/request/arguments.h"
#include "region/request/request_zset.h"

namespace atolldb::http {
namespace {

using nlohmann::json;
using region::Condition;

// JSON has no infinities, so these are the strings "inf" and "-inf". A reply without a score yields null.
json score_json(BytesView text) {
  const std::optional<double> score = parse_score(text);
  if (!score) return nullptr;
  if (std::isinf(*score)) return score_text(*score);
  const bool is_whole = std::abs(*score) <= 0x1p53 && std::trunc(*score) == *score;
  return is_whole ? json(static_cast<int64_t>(*score)) : json(*score);
}

json scored_json(const Response& response) {
  json out = json::array();
  for (size_t i = 0; i + 1 < response.values.size(); i += 2)
    out.push_back({{"member", json_of(response.values[i])}, {"score", score_json(response.values[i + 1])}});
  return out;
}

bool has_ranks(const Target& target) {
  return target.query.contains("start") || target.query.contains("stop");
}
bool has_bounds(const Target& target) { return target.query.contains("min") || target.query.contains("max"); }

// Returns the arguments of the range that ?start and ?stop, or ?min and ?max, select.
Result<std::vector<Bytes>> range_of(const Target& target) {
  if (!has_bounds(target)) {
    auto ranks = indexes_of(target);
    if (ranks) ranks->insert(ranks->begin(), region::kByRank);
    return ranks;
  }
  if (has_ranks(target))
    return {Errc::invalid, "found ranks and scores, expected start and stop, or min and max"};
  std::vector<Bytes> range{region::kByScore, "-inf", "inf"};
  if (const auto min = target.query.find("min"); min != target.query.end()) range[1] = min->second;
  if (const auto max = target.query.find("max"); max != target.query.end()) range[2] = max->second;
  return range;
}

Result<Request> range_request(const Exchange& exchange) {
  auto range = range_of(exchange.target);
  if (!range) return range.error();
  auto cursor = cursor_of(exchange.target);
  if (!cursor) return cursor.error();
  const auto reverse = flag(exchange.target, "reverse");
  if (!reverse) return reverse.error();
  const auto count = number(exchange.target, "count", 1, INT64_MAX, -1);
  if (!count) return count.error();
  Request request = exchange.request(Op::zrange);
  request.args = std::move(*range);
  request.args.insert(request.args.end(), {"0", std::to_string(*count)});
  request.value = std::move(*cursor);
  region::arg::Descending::set(request, *reverse);
  return request;
}

Answer read_scored(const Exchange& exchange) {
  auto request = range_request(exchange);
  if (!request) return invalid(request.error().message);
  const bool is_first = request->value.empty();
  Response page = exchange.door.ask(std::move(*request));
  if (failed(page)) return failure(page);
  const Response size = exchange.ask(Op::zcard);
  if (failed(size)) return failure(size);
  page.stale = page.stale || size.stale;
  if (is_first && page.values.empty() && size.number == 0) return marked(not_found("sorted set"), page);
  return marked(json_answer({{"members", scored_json(page)},
                             {"size", size.number},
                             {"cursor", page.value.empty() ? json() : json(base64(page.value))}}),
                page);
}

// The body is a JSON object whose names are members, and whose values are their scores.
Answer set_scores(const Exchange& exchange) {
  const char* const wrong =
      R"(found another body, expected a JSON object of members and scores, such as {"ada": 1.5})";
  return add_pairs(exchange, Op::zadd, number_text, wrong);
}

Answer remove_scored(const Exchange& exchange) {
  const Target& target = exchange.target;
  if (!has_ranks(target) && !has_bounds(target))
    return remove_some(exchange, Op::zrem, Op::zcard, "member", "sorted set");
  if (target.query.contains("member") || !exchange.call.body.empty())
    return invalid("found members and a range, expected one of them");
  auto range = range_of(target);
  if (!range) return invalid(range.error().message);
  return change(exchange, Op::zremrange, "removed", std::move(*range));
}

Answer pop_scored(const Exchange& exchange) {
  const auto lowest = is_at_end(exchange.target, "min", "max");
  const auto count = pop_count_of(exchange);
  if (!lowest || !count) return invalid((lowest ? count.error() : lowest.error()).message);
  Request request = exchange.request(Op::zpop);
  request.args = {*lowest ? "min" : "max"};
  region::arg::Count::set(request, *count);
  const Response response = exchange.door.ask(std::move(request));
  if (failed(response)) return failure(response);
  return json_answer({{"members", scored_json(response)}});
}

// A rank takes longer to find than a score, so it is read only on request.
Answer read_score(const Exchange& exchange) {
  const auto rank = flag(exchange.target, "rank"), reverse = flag(exchange.target, "reverse");
  if (!rank || !reverse) return invalid((rank ? reverse.error() : rank.error()).message);
  Request request = exchange.request(*rank ? Op::zrank : Op::zscore);
  request.args = {exchange.target.path[kMemberAt]};
  region::arg::Descending::set(request, *rank && *reverse);
  const Response response = exchange.door.ask(std::move(request));
  if (failed(response)) return failure(response);
  json out{{"score", score_json(response.values.empty() ? response.value : response.values.front())}};
  if (*rank ? !response.found : out["score"].is_null()) return marked(not_found("member"), response);
  if (*rank) out["rank"] = response.number;
  return marked(json_answer(out), response);
}

Answer set_score(const Exchange& exchange) {
  const auto condition = condition_of(exchange);
  auto score = number_text(exchange, "score");
  if (!condition || !score) return invalid((condition ? score.error() : condition.error()).message);
  if (*condition == Condition::present)
    return invalid("found If-Match, expected none: a member supports only the condition If-None-Match: *");
  const bool only_new = *condition == Condition::absent;
  Request request = exchange.request(only_new ? Op::zadd_if : Op::zadd);
  request.args = {exchange.target.path[kMemberAt], std::move(*score)};
  region::arg::ZaddOptions::set(request, only_new ? region::kOnlyNew : 0);
  const Response response = exchange.door.ask(std::move(request));
  if (failed(response)) return failure(response);
  if (only_new && response.number == 0) return not_met(*condition, "member");
  return json_answer({{"added", response.number}});
}

Answer add_to_score(const Exchange& exchange) {
  const bool is_given = !exchange.call.body.empty() || exchange.target.query.contains("amount");
  auto amount = is_given ? number_text(exchange, "amount") : Result<Bytes>(Bytes("1"));
  if (!amount) return invalid(amount.error().message);
  Request request = exchange.request(Op::zincrby);
  request.args = {exchange.target.path[kMemberAt]};
  request.value = std::move(*amount);
  const Response response = exchange.door.ask(std::move(request));
  if (failed(response)) return failure(response);
  return json_answer({{"score", score_json(response.value)}});
}

Answer remove_score(const Exchange& exchange) { return remove_one(exchange, Op::zrem, "member"); }

constexpr std::array kRangeParameters{"start", "stop", "min", "max", "reverse", "count", "cursor"};
constexpr std::array kRemovalParameters{"member", "start", "stop", "min", "max"};
constexpr std::array kRankParameters{"rank", "reverse"};
constexpr std::array kScoreParameters{"score"};
constexpr std::array kIncrementParameters{"amount"};
constexpr std::array kScoredPopParameters{"end", "count"};
constexpr auto kScored = std::to_array<Path::Method>({{"GET", read_scored, kRangeParameters},
                                                      {"POST", set_scores, {}},
                                                      {"DELETE", remove_scored, kRemovalParameters}});
constexpr auto kScore = std::to_array<Path::Method>({{"GET", read_score, kRankParameters},
                                                     {"PUT", set_score, kScoreParameters, true},
                                                     {"POST", add_to_score, kIncrementParameters},
                                                     {"DELETE", remove_score, {}}});
constexpr std::array kScoredPop{Path::Method{"POST", pop_scored, kScoredPopParameters}};
constexpr auto kSortedSetPaths = std::to_array<Path>(
    {{"/v1/zset/{key}", kScored}, {"/v1/zset/{key}/{member}", kScore}, {"/v1/pop/zset/{key}", kScoredPop}});

}  // namespace

std::span<const Path> sorted_set_paths() { return kSortedSetPaths; }

}  // namespace atolldb::http
