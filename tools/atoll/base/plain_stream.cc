#include "tools/atoll/base/plain_stream.h"

#include <algorithm>
#include <cstdio>
#include <string>

#include "crdt/base/printable.h"

namespace atolldb::tools {
namespace {

bool is_kept(char byte) { return byte == '\n' || byte == '\t'; }

// What a character is written as, or nothing if it stays.
std::string instead_of(BytesView text, size_t length) {
  const auto first = static_cast<uint8_t>(text[0]);
  const bool alone = length == 0 && first >= 0x80 && first < 0xa0;  // C1 where the terminal takes bytes
  length = std::max<size_t>(1, length);
  if (!alone && (!alters_display(text, length) || is_kept(text[0]))) return "";
  const bool is_ascii = first < 0x20;
  const uint32_t code = code_point_of(text, length);
  char out[24];
  if (code > 0xffff)  // JSON needs a surrogate pair.
    std::snprintf(out, sizeof out, "\\u%04x\\u%04x", 0xd7c0 + (code >> 10), 0xdc00 + (code & 0x3ff));
  else
    std::snprintf(out, sizeof out, is_ascii || alone ? "\\x%02x" : "\\u%04x", code);
  return out;
}

}  // namespace

std::streamsize PlainStream::xsputn(const char* bytes, std::streamsize size) {
  const BytesView all(bytes, static_cast<size_t>(size));
  std::string out;
  for (BytesView rest = all; !rest.empty();) {
    const size_t length = utf8_length(rest);
    const std::string instead = instead_of(rest, length);
    const size_t taken = std::max<size_t>(1, length);
    out += instead.empty() ? rest.substr(0, taken) : BytesView(instead);
    rest.remove_prefix(taken);
  }
  const auto written = below_->sputn(out.data(), static_cast<std::streamsize>(out.size()));
  return written == static_cast<std::streamsize>(out.size()) ? size : 0;
}

PlainStream::int_type PlainStream::overflow(int_type byte) {
  if (traits_type::eq_int_type(byte, traits_type::eof())) return traits_type::not_eof(byte);
  const char one = traits_type::to_char_type(byte);
  return xsputn(&one, 1) == 1 ? byte : traits_type::eof();
}

}  // namespace atolldb::tools
