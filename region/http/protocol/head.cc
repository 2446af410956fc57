#include "region/http/protocol/head.h"

#include <algorithm>
#include <boost/version.hpp>
#include <cstdio>
#include <span>

#if BOOST_VERSION < 108100  // In later versions, Beast's own views convert to std::string_view.
#define BOOST_BEAST_USE_STD_STRING_VIEW
#endif
#include <boost/beast/http/empty_body.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/status.hpp>
#include <string>
#include <utility>

#include "region/http/protocol/exchange.h"

namespace atolldb::http {
namespace {

namespace beast = boost::beast;
using Fields = beast::http::fields;

// Headers that say one thing. Two of a name are two opinions, and the next reader may share the other one.
constexpr const char* kSingle[] = {"Host",
                                   "Origin",
                                   "Sec-Fetch-Site",
                                   "Authorization",
                                   "Content-Length",
                                   "Transfer-Encoding",
                                   "Content-Encoding"};

std::optional<std::string> header(const Fields& fields, const char* name) {
  const auto at = fields.find(name);
  if (at == fields.end()) return std::nullopt;
  return std::string(at->value());
}

// A list of entity tags may be split over several lines (RFC 9110, 5.3).
bool is_list_header(BytesView name) { return name == "If-Match" || name == "If-None-Match"; }

std::optional<std::string> joined_header(const Fields& fields, const char* name) {
  std::optional<std::string> all;
  for (auto [line, end] = fields.equal_range(name); line != end; ++line)
    (all ? all->append(", ") : all.emplace()).append(std::string_view(line->value()));
  return all;
}

// Lines that go on in the next one (RFC 9112, 5.2). Beast joins them; others see another header.
bool is_folded(BytesView text) {
  return text.find("\r\n ") != BytesView::npos || text.find("\r\n\t") != BytesView::npos;
}

// How the body is told apart from what follows it (RFC 9112, 6.3). Beast takes lists of lengths, and reads a
// request of another encoding as one without a body.
std::optional<Answer> parse_framing(const Fields& fields, Head& head) {
  const auto length = header(fields, "Content-Length"), encoding = header(fields, "Transfer-Encoding");
  if (length && encoding) return invalid("found Content-Length and Transfer-Encoding, expected one of them");
  if (encoding && (head.call.http_1_0 || !beast::iequals(*encoding, "chunked")))
    return invalid("found another Transfer-Encoding, expected chunked, in HTTP/1.1");
  head.chunked = encoding.has_value();
  if (!length) return std::nullopt;
  if (length->find_first_not_of("0123456789") != std::string::npos)
    return invalid("found a Content-Length that is not a number");
  head.length = std::stoull(*length);  // it fits, or Beast had refused it
  return std::nullopt;
}

// http://host/path, as proxies are asked (RFC 9112, 3.2.2). Its host counts, and not the header's.
void take_host_of_target(Call& call) {
  for (const std::string_view scheme : {"http://", "https://"}) {
    if (!beast::iequals(std::string_view(call.target).substr(0, scheme.size()), scheme)) continue;
    const size_t path = std::min(call.target.size(), call.target.find_first_of("/?", scheme.size()));
    call.host = call.target.substr(scheme.size(), path - scheme.size());
    call.target.erase(0, path);
    if (!call.target.starts_with('/')) call.target.insert(0, "/");
  }
}

std::optional<Answer> refuse(const Fields& fields, const Call& call) {
  const auto twice = [&](const char* name) { return fields.count(name) > 1 && !is_list_header(name); };
  for (const std::span<const char* const> names :
       std::initializer_list<std::span<const char* const>>{kSingle, kCallHeaders})
    if (const auto name = std::ranges::find_if(names, twice); name != names.end())
      return invalid(std::string("found ") + *name + " twice, expected it once");
  if (call.target.size() > kTargetBytesMax)
    return failure(414, "invalid", "the target is longer than " + std::to_string(kTargetBytesMax) + " bytes");
  if (call.target.find('#') != std::string::npos)
    return invalid("found a # in the target, expected %23 where it is part of a key");
  if (!call.http_1_0 && fields.count("Host") == 0)
    return invalid("found no Host, expected one in each request of HTTP/1.1");
  if (fields.count("Content-Range") > 0)
    return invalid("found a Content-Range, expected a whole body: no part of a value can be replaced");
  if (!beast::iequals(header(fields, "Content-Encoding").value_or("identity"), "identity"))
    return failure(415, "invalid", "found a Content-Encoding, expected the bytes as they are");
  return std::nullopt;
}

// "Sun, 06 Nov 1994 08:49:37 GMT" (RFC 9110, 5.6.7). Years begin in March here, so that the day that some of
// them have more is their last one.
std::string date_of(uint64_t wall_ms) {
  constexpr const char* kDays[]{"Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"};
  constexpr const char* kMonths[]{"Mar", "Apr", "May", "Jun", "Jul", "Aug",
                                  "Sep", "Oct", "Nov", "Dec", "Jan", "Feb"};
  constexpr uint64_t kDaysTo1970 = 719'468, kDaysOf400Years = 146'097;
  const uint64_t second = wall_ms / 1000 % 86'400, since_1970 = wall_ms / 86'400'000;
  const uint64_t all = since_1970 + kDaysTo1970, left = all % kDaysOf400Years;
  const uint64_t years = (left - left / 1460 + left / 36'524 - left / 146'096) / 365;
  const uint64_t day = left - (365 * years + years / 4 - years / 100), month = (5 * day + 2) / 153;
  const uint64_t year = all / kDaysOf400Years * 400 + years + (month >= 10 ? 1 : 0);
  char out[80];
  std::snprintf(out, sizeof out, "%s, %02u %s %04u %02u:%02u:%02u GMT", kDays[(since_1970 + 4) % 7],
                static_cast<unsigned>(day - (153 * month + 2) / 5 + 1), kMonths[month],
                static_cast<unsigned>(year), static_cast<unsigned>(second / 3600),
                static_cast<unsigned>(second / 60 % 60), static_cast<unsigned>(second % 60));
  return out;
}

}  // namespace

std::optional<Answer> parse_head(BytesView text, Head& head) {
  beast::http::request_parser<beast::http::empty_body> parser;
  // BodyReader reads bodies: the chunks of Boost 1.74 end the process where the last one arrives in pieces.
  parser.skip(true);
  parser.header_limit(static_cast<uint32_t>(text.size() + 1));
  beast::error_code wrong;
  parser.put(boost::asio::const_buffer(text.data(), text.size()), wrong);
  if (wrong || is_folded(text))
    return invalid("found an invalid HTTP/1.1 request (" + (wrong ? wrong.message() : "a folded line") +
                   "), expected METHOD TARGET HTTP/1.1 and lines of NAME: VALUE, each with CR LF at its end");
  const auto& fields = parser.get();
  Call& call = head.call;
  call.method = fields.method_string();
  call.target = fields.target();
  call.http_1_0 = fields.version() < 11;
  call.keep_alive = parser.keep_alive();
  call.host = header(fields, "Host").value_or("");
  call.origin = header(fields, "Origin");
  call.fetch_site = header(fields, "Sec-Fetch-Site");
  call.authorization = header(fields, "Authorization");
  call.by_script = fields.count("X-Requested-With") > 0;
  call.context = header(fields, "Atoll-Context");
  call.session = header(fields, "Atoll-Session");
  call.expires_in = header(fields, "Atoll-Expires-In");
  call.idempotency_key = header(fields, "Idempotency-Key");
  call.if_match = joined_header(fields, "If-Match");
  call.if_none_match = joined_header(fields, "If-None-Match");
  head.expects_continue =
      !call.http_1_0 && beast::iequals(header(fields, "Expect").value_or(""), "100-continue");
  if (auto refused = refuse(fields, call)) return refused;
  take_host_of_target(call);
  return parse_framing(fields, head);
}

Bytes answer_bytes(const Answer& answer, const Call& call, bool close, uint64_t wall_ms) {
  const auto status = beast::http::int_to_status(static_cast<unsigned>(answer.status));
  Bytes out = "HTTP/1.1 " + std::to_string(answer.status) + " ";
  out.append(beast::http::obsolete_reason(status)).append("\r\n");
  const auto add = [&out](BytesView name, BytesView value) {
    out.append(name).append(": ").append(value).append("\r\n");
  };
  add("Date", date_of(wall_ms));
  add("Cache-Control", "no-store");          // the next read may find another value
  add("X-Content-Type-Options", "nosniff");  // A browser must not run a value as a page or a script.
  for (const auto& [name, value] : answer.headers) {
    // A browser would answer the challenge Basic with a prompt of its own.
    const bool would_prompt = call.by_script && name == "WWW-Authenticate";
    add(name, would_prompt ? BytesView("Form realm=\"atoll\"") : BytesView(value));
  }
  if (!answer.type.empty()) add("Content-Type", answer.type);
  if (close || call.http_1_0) add("Connection", close ? "close" : "keep-alive");
  if (answer.status != 204 && answer.status != 304) add("Content-Length", std::to_string(answer.body.size()));
  out.append("\r\n");
  return call.method == "HEAD" ? out : out.append(answer.body);
}

}  // namespace atolldb::http
