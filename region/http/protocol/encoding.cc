#include "region/http/protocol/encoding.h"

#include <array>
#include <nlohmann/json.hpp>

#include "crdt/base/base64.h"
#include "crdt/base/utf8.h"
#include "region/request/request.h"

namespace atolldb::http {
namespace {

using nlohmann::json;

int hex_value(char c) {
  if (c >= '0' && c <= '9') return c - '0';
  if (c >= 'a' && c <= 'f') return c - 'a' + 10;
  if (c >= 'A' && c <= 'F') return c - 'A' + 10;
  return -1;
}

constexpr int kLevelsMax = 3;
constexpr size_t kBytesOfAContainer = 16;  // of {"base64":""}, at least: more than so many are no values

enum class Excess : uint8_t { none, containers, items };

// A parsed value takes up to a hundred times its bytes. So what no call has is found before it is parsed.
Excess find_excess(BytesView text) {
  int levels = 0;
  size_t containers = 0, items = 1;
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '"') {
      for (++i; i < text.size() && text[i] != '"'; ++i)
        if (text[i] == '\\') ++i;
    } else if (text[i] == '[' || text[i] == '{') {
      if (++levels > kLevelsMax || ++containers > text.size() / kBytesOfAContainer + kLevelsMax)
        return Excess::containers;
    } else if (text[i] == ']' || text[i] == '}') {
      --levels;
    } else if (text[i] == ',' && ++items > region::kElementsMax) {
      return Excess::items;
    }
  }
  return Excess::none;
}

}  // namespace

bool has_too_many_items(BytesView text) { return find_excess(text) == Excess::items; }

json parse_body(BytesView text) {
  if (find_excess(text) != Excess::none) return json(json::value_t::discarded);
  return json::parse(text, nullptr, false);
}

std::optional<Bytes> percent_decoded(BytesView text) {
  Bytes out;
  out.reserve(text.size());
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '%') {
      out.push_back(text[i]);
      continue;
    }
    if (i + 2 >= text.size()) return std::nullopt;
    const int high = hex_value(text[i + 1]), low = hex_value(text[i + 2]);
    if (high < 0 || low < 0) return std::nullopt;
    out.push_back(static_cast<char>(high << 4 | low));
    i += 2;
  }
  return out;
}

json json_of(BytesView bytes) {
  if (is_utf8(bytes)) return std::string(bytes);
  return json{{"base64", base64(bytes)}};
}

std::optional<Bytes> bytes_of(const json& value) {
  if (value.is_string()) return value.get<std::string>();
  if (!value.is_object() || value.size() != 1) return std::nullopt;
  const auto coded = value.find("base64");
  if (coded == value.end() || !coded->is_string()) return std::nullopt;
  return base64_decoded(coded->get_ref<const std::string&>());
}

}  // namespace atolldb::http
