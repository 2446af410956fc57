#pragma once
// Writes UTF-8 text as a JSON string. Backups are compared by their text, so the choice of escapes must not
// change.

#include <array>
#include <string>

#include "crdt/base/printable.h"

namespace atolldb {

inline constexpr std::array<bool, 256> kIsPlainJson = [] {
  std::array<bool, 256> plain{};
  for (size_t c = ' '; c <= '~'; ++c) plain[c] = c != '"' && c != '\\';
  return plain;
}();

inline size_t plain_json_length(BytesView bytes) {
  const char* const end = bytes.data() + bytes.size();
  const char* at = bytes.data();
  while (at != end && kIsPlainJson[static_cast<uint8_t>(*at)]) ++at;
  return static_cast<size_t>(at - bytes.data());
}

inline void append_json_escape(std::string& out, char c) {
  constexpr std::string_view kEscaped = "\"\\\t\n\r", kLetters = "\"\\tnr";
  if (const size_t at = kEscaped.find(c); at != std::string_view::npos)
    (out += '\\') += kLetters[at];
  else if (static_cast<uint8_t>(c) < ' ')
    out.append("\\u00").append(hex_digits_of(BytesView(&c, 1)));
  else
    out += c;
}

inline void append_json_string(std::string& out, std::string_view text) {
  out += '"';
  for (;;) {
    const size_t plain = plain_json_length(text);
    out.append(text.substr(0, plain));
    if (plain == text.size()) break;
    append_json_escape(out, text[plain]);
    text.remove_prefix(plain + 1);
  }
  out += '"';
}

}  // namespace atolldb
