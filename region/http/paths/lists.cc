// /v1/list, /v1/pop/list and /v1/trim/list.

#include <array>
#include <nlohmann/json.hpp>

#include "crdt/base/base64.h"
#include "region/http/paths/items.h"
#include "region/http/protocol/encoding.h"
#include "region/request/arguments.h"

namespace atolldb::http {
namespace {

using nlohmann::json;

json items_json(const Response& response) {
  json out = json::array();
  for (const Bytes& item : response.values) out.push_back(json_of(item));
  return out;
}

Answer read_items(const Exchange& exchange) {
  auto indexes = indexes_of(exchange.target);
  auto cursor = cursor_of(exchange.target);
  if (!indexes || !cursor) return invalid((indexes ? cursor.error() : indexes.error()).message);
  const bool is_first = cursor->empty();
  Request request = exchange.request(Op::lrange);
  request.args = std::move(*indexes);
  request.value = std::move(*cursor);
  region::arg::PageSize::set(request, kPageItemsMax);
  const Response page = exchange.door.ask(std::move(request));
  if (failed(page)) return failure(page);
  if (page.number == 0 && is_first) return marked(not_found("list"), page);
  return marked(json_answer({{"items", items_json(page)},
                             {"length", page.number},
                             {"cursor", page.value.empty() ? json() : json(base64(page.value))}}),
                page);
}

Answer push_items(const Exchange& exchange) {
  const Result<bool> left = exchange.target.query.contains("end")
                                ? is_at_end(exchange.target, "left", "right")
                                : Result<bool>(false);
  if (!left) return invalid(left.error().message);
  auto items = members_of(exchange.call, "item");
  if (!items) return wrong_body(exchange.call, items.error().message);
  return change(exchange, *left ? Op::lpush : Op::rpush, "length", std::move(*items));
}

Answer pop_items(const Exchange& exchange) {
  const auto left = is_at_end(exchange.target, "left", "right");
  const auto count = pop_count_of(exchange);
  if (!left || !count) return invalid((left ? count.error() : left.error()).message);
  Request request = exchange.request(*left ? Op::lpop : Op::rpop);
  region::arg::Count::set(request, *count);
  const Response response = exchange.door.ask(std::move(request));
  if (failed(response)) return failure(response);
  return json_answer({{"items", items_json(response)}});
}

Answer trim_items(const Exchange& exchange) {
  if (!exchange.call.body.empty()) return invalid("found a body, expected start and stop in the query");
  auto indexes = indexes_of(exchange.target);
  if (!indexes) return invalid(indexes.error().message);
  return change(exchange, Op::ltrim, "removed", std::move(*indexes));
}

// Removes the items that equal ?item, or else the whole list.
Answer remove_items(const Exchange& exchange) {
  const auto& query = exchange.target.query;
  const auto item = query.find("item");
  if (!exchange.call.body.empty()) return invalid("found a body, expected ?item or nothing");
  if (item == query.end())
    return query.contains("count") ? invalid("found count without item, expected both")
                                   : remove_all(exchange, Op::llen, "list");
  const auto count = number(exchange.target, "count", -INT64_MAX, INT64_MAX, 0);
  if (!count) return invalid(count.error().message);
  Request request = exchange.request(Op::lrem);
  request.value = item->second;
  region::arg::RemovalLimit::set(request, *count);
  const Response response = exchange.door.ask(std::move(request));
  if (failed(response)) return failure(response);
  return json_answer({{"removed", response.number}});
}

// Reads the item at the path's index, or replaces it with the body.
Answer at_index(const Exchange& exchange, Op op) {
  const auto index = integer(exchange.target.path[kMemberAt]);
  if (!index)
    return invalid("found another index, expected a whole number; 0 is the first item, and -1 the last");
  Request request = exchange.request(op);
  request.args = {std::to_string(*index)};
  if (op == Op::lset) request.value = exchange.call.body;
  Response response = exchange.door.ask(std::move(request));
  if (failed(response)) return failure(response);
  if (op == Op::lset) return no_content();
  if (!response.found) return marked(not_found("item"), response);
  return marked(content("application/octet-stream", std::move(response.value)), response);
}

Answer read_item(const Exchange& exchange) { return at_index(exchange, Op::lindex); }
Answer replace_item(const Exchange& exchange) { return at_index(exchange, Op::lset); }

constexpr std::array kItemsParameters{"start", "stop", "cursor"};
constexpr std::array kPushParameters{"end"};
constexpr std::array kEqualItemsParameters{"item", "count"};
constexpr std::array kItemPopParameters{"end", "count"};
constexpr std::array kTrimParameters{"start", "stop"};
constexpr auto kItems = std::to_array<Path::Method>({{"GET", read_items, kItemsParameters},
                                                     {"POST", push_items, kPushParameters},
                                                     {"DELETE", remove_items, kEqualItemsParameters}});
constexpr auto kItem = std::to_array<Path::Method>({{"GET", read_item, {}}, {"PUT", replace_item, {}}});
constexpr std::array kItemPop{Path::Method{"POST", pop_items, kItemPopParameters}};
constexpr std::array kTrim{Path::Method{"POST", trim_items, kTrimParameters}};
constexpr auto kListPaths = std::to_array<Path>({{"/v1/list/{key}", kItems},
                                                 {"/v1/list/{key}/{index}", kItem},
                                                 {"/v1/pop/list/{key}", kItemPop},
                                                 {"/v1/trim/list/{key}", kTrim}});

}  // namespace

std::span<const Path> list_paths() { return kListPaths; }

}  // namespace atolldb::http
