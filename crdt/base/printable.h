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

// Requires: the text begins with a valid character of `length` bytes.
inline uint32_t code_point_of(BytesView text, size_t length) {
  uint32_t code = static_cast<uint8_t>(text[0]) & (length == 1 ? 0xffU : 0x7fU >> length);
  for (size_t i = 1; i < length; ++i) code = code << 6 | (static_cast<uint8_t>(text[i]) & 0x3fU);
  return code;
}

// Returns whether the first character is a control character, changes the direction of text, breaks a line,
// or is invisible. The joiners U+200C and U+200D do not count, because scripts and emoji need them.
inline bool alters_display(BytesView text, size_t length) {
  if (is_control(text, length)) return true;
  if (length == 1) return false;
  const uint32_t code = code_point_of(text, length);
  const auto is_in = [code](uint32_t first, uint32_t last) { return code >= first && code <= last; };
  return code == 0xad || code == 0x61c || code == 0x180e || code == 0x200b || is_in(0x200e, 0x200f) ||
         is_in(0x2028, 0x202e) || is_in(0x2060, 0x206f) || code == 0xfeff || is_in(0xfff9, 0xfffb) ||
         is_in(0xe0000, 0xe007f);
}

inline bool has_character(BytesView text, bool (*matches)(BytesView, size_t)) {
  while (!text.empty()) {
    const size_t length = std::max<size_t>(1, utf8_length(text));
    if (matches(text, length)) return true;
    text.remove_prefix(length);
  }
  return false;
}

inline bool has_control(BytesView text) { return has_character(text, is_control); }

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
                       (!alters_display(bytes, length) || kept.find(bytes[0]) != BytesView::npos);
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
