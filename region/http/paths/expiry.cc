// Atoll-Expires-In, and /v1/expiry: when a key of any type expires.

#include <array>
#include <charconv>
#include <nlohmann/json.hpp>

#include "region/http/paths/items.h"
#include "region/http/protocol/exchange.h"

namespace atolldb::http {
namespace {

using nlohmann::json;
using region::Expiry;

constexpr uint64_t kSecondsMax = region::kExpiryMsMax / 1000;

// Converts seconds with up to three decimals, such as "30" or "0.25", to milliseconds.
std::optional<uint64_t> milliseconds_of(BytesView text) {
  const size_t point = text.find('.');
  const BytesView whole = text.substr(0, point);
  uint64_t seconds = 0, fraction = 0;
  const auto parse = [](BytesView digits, uint64_t& out) {
    const char* end = digits.data() + digits.size();
    const auto [stop, error] = std::from_chars(digits.data(), end, out);
    return !digits.empty() && error == std::errc() && stop == end;
  };
  if (!parse(whole, seconds) || seconds > kSecondsMax) return std::nullopt;
  if (point == BytesView::npos) return seconds * 1000;
  std::string digits(text.substr(point + 1));
  if (digits.empty() || digits.size() > 3) return std::nullopt;
  digits.resize(3, '0');
  if (!parse(digits, fraction)) return std::nullopt;
  return seconds * 1000 + fraction;
}

Answer get_expiry(const Exchange& exchange) {
  const Response response = exchange.ask(Op::type);
  if (failed(response)) return failure(response);
  if (!response.found) return marked(not_found("key"), response);
  const auto until_ms = response.values.empty() ? std::nullopt : integer(response.values[0]);
  return marked(json_answer({{"expires_in_ms", until_ms ? json(response.number) : json()},
                             {"expires_ms", until_ms ? json(*until_ms) : json()}}),
                response);
}

Answer change_expiry(const Exchange& exchange, const Expiry& expiry) {
  Request request = exchange.request(Op::expire);
  request.expiry = expiry;
  return change_existing(exchange, std::move(request), expiry.gives_deadline() ? "key" : "deadline");
}

Answer put_expiry(const Exchange& exchange) {
  const auto expiry = expiry_of(exchange.call);
  if (!expiry) return invalid(expiry.error().message);
  if (!expiry->gives_deadline()) return invalid("found no Atoll-Expires-In, expected seconds to live");
  return change_expiry(exchange, *expiry);
}

Answer remove_expiry(const Exchange& exchange) { return change_expiry(exchange, {}); }

constexpr Path::Method kExpiryMethods[] = {
    {"GET", get_expiry, {}}, {"PUT", put_expiry, {}, false, true}, {"DELETE", remove_expiry, {}}};
constexpr Path kExpiryPaths[] = {{"/v1/expiry/{key}", kExpiryMethods}};

}  // namespace

Result<Expiry> expiry_of(const Call& call) {
  if (!call.expires_in) return Expiry();
  if (*call.expires_in == "keep") return Expiry{Expiry::Kind::keep, 0};
  const auto ms = milliseconds_of(*call.expires_in);
  if (!ms || *ms == 0)
    return {Errc::invalid, "found Atoll-Expires-In: " + *call.expires_in +
                               ", expected seconds above 0, as 30 or 1.5, or keep"};
  return Expiry{Expiry::Kind::in, *ms};
}

std::string expires_in(int64_t ms) {
  std::string fraction = std::to_string(1000 + ms % 1000).substr(1);
  return std::to_string(ms / 1000) + "." + fraction;
}

std::span<const Path> expiry_paths() { return kExpiryPaths; }

}  // namespace atolldb::http
