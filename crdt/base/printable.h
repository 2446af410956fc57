#pragma once
// Escapes untrusted bytes, so that a terminal displays them and does not interpret them.

#include <algorithm>
#include <string>

#include "crdt/base/big_endian.h"
#include "crdt/base/bytes.h"
#include "crdt/base/utf8.h"

namespace atolldb {

// Whether the character at the beginning, of `length` bytes, is a control character: C0, DEL, or C1, whose
// U+009B begins a terminal's command as ESC [ does.
inline bool is_control(BytesView text, size_t length) {
  const auto first = static_cast<uint8_t>(text[0]);
  if (length == 1) return first < 0x20 || first == 0x7f;
  return length == 2 && first == 0xc2 && static_cast<uint8_t>(text[1]) < 0xa0;
}

inline bool has_control(BytesView text) {
  while (!text.empty()) {
    const size_t length = std::max<size_t>(1, utf8_length(text));
    if (is_control(text, length)) return true;
    text.remove_prefix(length);
  }
  return false;
}

// Whether the text begins with what printable() writes for a byte: \x and two digits.
inline bool is_escape(BytesView text) {
  const auto is_digit = [&](size_t at) {
    return BytesView("0123456789abcdefABCDEF").find(text[at]) != BytesView::npos;
  };
  return text.size() >= 4 && text.starts_with("\\x") && is_digit(2) && is_digit(3);
}

// Returns two lowercase hexadecimal digits for each byte.
template <typename Octets>
std::string hex_digits_of(const Octets& bytes) {
  std::string out;
  for (const auto byte : bytes)
    for (const int half : {(byte >> 4) & 15, byte & 15}) out += "0123456789abcdef"[half];
  return out;
}

// Returns a number as 16 hexadecimal digits.
inline std::string hex_word(uint64_t number) {
  Bytes bytes;
  append_big_endian(bytes, number);
  return hex_digits_of(bytes);
}

inline void append_escape(std::string& out, char byte) { out += "\\x" + hex_digits_of(BytesView(&byte, 1)); }

// Keeps printable UTF-8 and the control characters in `kept`, and writes \xNN for every other byte. A
// backslash that would look like the start of an escape is escaped too, so the output is unambiguous.
inline std::string printable(BytesView bytes, BytesView kept = {}) {
  std::string out;
  while (!bytes.empty()) {
    const size_t length = utf8_length(bytes);
    const bool shown = length > 0 && !is_escape(bytes) &&
                       (!is_control(bytes, length) || kept.find(bytes[0]) != BytesView::npos);
    if (shown)
      out.append(bytes.substr(0, length));
    else
      for (size_t i = 0; i < std::max<size_t>(1, length); ++i) append_escape(out, bytes[i]);
    bytes.remove_prefix(std::max<size_t>(1, length));
  }
  return out;
}

// Like printable(), but shows only both ends and the size of a name that is too long for a message.
inline std::string printable_name(BytesView name) {
  constexpr size_t kWholeBytesMax = 480, kEndBytes = 60;
  if (name.size() <= kWholeBytesMax) return printable(name);
  return printable(utf8_beginning(name, kEndBytes)) + "...(" + std::to_string(name.size()) + " bytes)..." +
         printable(name.substr(name.size() - kEndBytes));
}

}  // namespace atolldb
