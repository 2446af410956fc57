// GET /v1/events returns the audit trail, and GET /v1/slowlog the slow requests of all nodes.

#include <algorithm>
#include <nlohmann/json.hpp>

#include "region/http/paths/console.h"
#include "region/request/arguments.h"
#include "region/services/audit/event.h"
#include "topology/wording.h"

namespace atolldb::http {
namespace {

constexpr int64_t kLogEntriesDefault = 100, kLogEntriesMax = 1000;

// Checks the names of the parameters, and returns the value of `count`.
Result<int64_t> count_among(const Target& target, const std::vector<std::string>& names) {
  for (const auto& [name, value] : target.query)
    if (std::ranges::count(names, name) == 0 || target.query.count(name) > 1)
      return {Errc::invalid, "found the parameter \"" + name.substr(0, 80) + "\", expected " + joined(names) +
                                 ", each at most once"};
  return number(target, "count", 1, kLogEntriesMax, kLogEntriesDefault);
}

Result<audit::Query> query_for_events(const Target& target) {
  const auto text = [&](const char* name) {
    const auto given = target.query.find(name);
    return given == target.query.end() ? Bytes() : given->second;
  };
  const auto count = count_among(target, {"count", "kind", "region", "since_ms", "user"});
  const auto since = number(target, "since_ms", 0, INT64_MAX, 0);
  if (!count || !since) return (count ? since : count).error();
  const auto kinds = audit::parse_kinds(text("kind"));
  if (!kinds) return kinds.error();
  return audit::Query{static_cast<uint64_t>(*since), *kinds, text("user"), text("region"),
                      static_cast<uint32_t>(*count)};
}

}  // namespace

Answer get_events(const Exchange& exchange) {
  const auto query = query_for_events(exchange.target);
  if (!query) return invalid(query.error().message);
  const Response response = exchange.door.ask(request_for(*query));
  if (failed(response)) return failure(response);
  const auto page = audit::decode_page(response.value);
  if (!page) return failure(500, "io", page.error().message);
  nlohmann::json events = nlohmann::json::array(), dropped = nlohmann::json::array();
  for (const audit::Event& event : page->events)
    events.push_back(nlohmann::json::parse(audit::json_of(event), nullptr, false));
  for (const auto& [kind, until_ms] : page->dropped)
    dropped.push_back({{"kind", audit::name_of(kind)}, {"until_ms", until_ms}});
  return json_answer({{"events", events},
                      {"has_earlier", page->has_earlier},
                      {"dropped", dropped},
                      {"unheard", page->unheard}});
}

Answer get_slow_log(const Exchange& exchange) {
  const auto count = count_among(exchange.target, {"count"});
  if (!count) return invalid(count.error().message);
  Request request = exchange.request(Op::slow_log);
  region::arg::LatestEntries::set(request, *count);
  Response response = exchange.door.ask(std::move(request));
  return failed(response) ? failure(response) : content("application/json", std::move(response.value));
}

}  // namespace atolldb::http
