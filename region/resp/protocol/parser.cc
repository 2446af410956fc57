#include "region/resp/protocol/parser.h"

#include <algorithm>
#include <charconv>
#include <utility>

namespace atolldb::resp {
namespace {

constexpr size_t kWordsReserved = 16;
constexpr int64_t kWordsUpToKey = 2;  // Most commands begin with their name and a key.

int hex_digit(char c) {
  if (c >= '0' && c <= '9') return c - '0';
  if (c >= 'a' && c <= 'f') return c - 'a' + 10;
  if (c >= 'A' && c <= 'F') return c - 'A' + 10;
  return -1;
}

bool is_space(char c) { return c == ' ' || (c >= '\t' && c <= '\r'); }

// Empty; a large command's memory does not stay with its connection.
template <typename Items>
void clear(Items& items) {
  constexpr size_t kBytesKept = 4096;
  items.clear();
  if (items.capacity() * sizeof(typename Items::value_type) > kBytesKept) Items().swap(items);
}

char unescaped(char c) {
  switch (c) {
    case 'n':
      return '\n';
    case 'r':
      return '\r';
    case 't':
      return '\t';
    case 'b':
      return '\b';
    case 'a':
      return '\a';
    default:
      return c;
  }
}

// One word of a line, from `at` on, appended to `out`. False: its quotes do not end, or do not end it.
bool take_word(BytesView line, size_t& at, Bytes& out) {
  char quote = 0;
  while (at < line.size()) {
    const char c = line[at];
    if (quote == 0) {
      if (is_space(c)) return true;
      ++at;
      if (c == '"' || c == '\'')
        quote = c;
      else
        out.push_back(c);
      continue;
    }
    ++at;
    if (c == quote) return at == line.size() || is_space(line[at]);
    if (c != '\\' || at == line.size()) {
      out.push_back(c);
      continue;
    }
    if (quote == '\'') {  // only the quote itself is escaped in here
      if (line[at] == '\'')
        out.push_back(line[at++]);
      else
        out.push_back('\\');
      continue;
    }
    if (line[at] == 'x' && at + 2 < line.size() && hex_digit(line[at + 1]) >= 0 &&
        hex_digit(line[at + 2]) >= 0) {
      out.push_back(static_cast<char>(hex_digit(line[at + 1]) * 16 + hex_digit(line[at + 2])));
      at += 3;
      continue;
    }
    out.push_back(unescaped(line[at++]));
  }
  return quote == 0;
}

}  // namespace

void CommandParser::next() {
  at_ = searched_ = wanted_ = 0;
  array_ = false;
  left_ = excess_ = 0;
  bulk_ = -1;
  over_ = {};
  passed_ = 0;
  clear(spans_);
  clear(words_);
  clear(line_);
}

[[gnu::noinline]] Parsed CommandParser::fail(std::string why) {
  error_ = "Protocol error: " + std::move(why);
  return Parsed::error;
}

// From here on nothing of the command is kept.
[[gnu::noinline]] void CommandParser::refuse(BytesView bytes, const Over& over) {
  if (passes_over()) return;
  over_ = over;
  std::vector<BytesView> words;
  for (const Span& span : std::exchange(spans_, {})) words.push_back(bytes.substr(span.at, span.size));
  error_ = key_note_ != nullptr ? key_note_(words) : std::string();
}

void CommandParser::refuse_line(BytesView bytes) {
  if (passes_over()) return;
  const BytesView line = bytes.substr(0, limits_.line_bytes_max);
  Bytes words;
  for (size_t at = 0; std::ssize(spans_) < kWordsUpToKey;) {
    while (at < line.size() && is_space(line[at])) ++at;
    const size_t begin = words.size();
    if (!take_word(line, at, words) || at == line.size()) break;
    spans_.push_back({static_cast<uint32_t>(begin), static_cast<uint32_t>(words.size() - begin)});
  }
  refuse(words, {"a line", "bytes", 0, limits_.line_bytes_max});
}

[[gnu::noinline]] Parsed CommandParser::refused() {
  const uint64_t found = over_.found != 0 ? over_.found : passed_ + at_;
  error_ = std::string(over_.subject) + " of " + std::to_string(found) + " " + over_.unit + ", at most " +
           std::to_string(over_.allowed) + " are allowed" + error_;
  return Parsed::refused;
}

size_t CommandParser::pass_over() {
  if (!passes_over()) return 0;
  const size_t passed = std::exchange(at_, 0);
  searched_ -= std::min(searched_, passed);
  wanted_ = 0;
  passed_ += passed;
  return passed;
}

Parsed CommandParser::parse(BytesView bytes) {
  if (array_) return parse_array(bytes);
  if (bytes.empty()) return Parsed::incomplete;
  // A line that is passed over may have any letter here.
  return bytes.front() == '*' && !passes_over() ? parse_array(bytes) : parse_line(bytes);
}

Parsed CommandParser::take_number(BytesView bytes, const char* what, int64_t& number) {
  // Most counts and lengths lie between 1 and 99, and need neither a search nor a general conversion.
  if (bytes.size() - at_ >= 5 && bytes[at_ + 1] >= '1' && bytes[at_ + 1] <= '9') {
    size_t next = at_ + 2;
    number = bytes[at_ + 1] - '0';
    if (bytes[next] >= '0' && bytes[next] <= '9') number = number * 10 + (bytes[next++] - '0');
    if (bytes[next] == '\r' && bytes[next + 1] == '\n') {
      at_ = next + 2;
      return Parsed::command;
    }
  }
  const size_t from = std::max(at_, searched_);
  const size_t end = bytes.find('\r', from);
  if (end == BytesView::npos || end + 1 >= bytes.size()) {
    searched_ = end == BytesView::npos ? bytes.size() : end;
    wanted_ = std::max(wanted_, bytes.size() + 1);
    if (bytes.size() - at_ > limits_.line_bytes_max) return fail(std::string("too big ") + what + " string");
    return Parsed::incomplete;
  }
  const char* first = bytes.data() + at_ + 1;
  const char* last = bytes.data() + end;
  const auto [stopped, error] = std::from_chars(first, last, number);
  const bool zeros = last - first > 1 && (*first == '0' || (*first == '-' && first[1] == '0'));
  if (error != std::errc() || stopped != last || first == last || zeros || bytes[end + 1] != '\n')
    number = INT64_MIN;
  at_ = end + 2;
  return Parsed::command;
}

Parsed CommandParser::take_count(BytesView bytes) {
  int64_t count = 0;
  if (const Parsed parsed = take_number(bytes, "mbulk count", count); parsed != Parsed::command)
    return parsed;
  if (count == INT64_MIN || count > limits_.words_believed) return fail("invalid multibulk length");
  array_ = true;
  left_ = std::max<int64_t>(count, 0);
  if (static_cast<uint64_t>(left_) > limits_.words_max) excess_ = std::max<int64_t>(left_ - kWordsUpToKey, 1);
  left_ -= excess_;
  spans_.reserve(std::min<size_t>(static_cast<size_t>(left_), kWordsReserved));
  return Parsed::command;
}

Parsed CommandParser::take_bulk_size(BytesView bytes) {
  if (at_ >= bytes.size()) {
    wanted_ = std::max(wanted_, at_ + 1);
    return Parsed::incomplete;
  }
  if (bytes[at_] != '$') return fail(std::string("expected '$', got '") + bytes[at_] + "'");
  int64_t size = 0;
  if (const Parsed parsed = take_number(bytes, "bulk count", size); parsed != Parsed::command) return parsed;
  if (size < 0 || size > limits_.bulk_bytes_believed) return fail("invalid bulk length");
  bulk_ = size;
  if (static_cast<uint64_t>(size) > limits_.bulk_bytes_max) {
    if (!passes_over()) spans_.push_back({0, 0});  // The key note sees an empty word in the value's place.
    refuse(bytes, {"a value", "bytes", static_cast<uint64_t>(size), limits_.bulk_bytes_max});
  } else if (at_ + static_cast<size_t>(size) > limits_.command_bytes_max) {
    refuse(bytes, {"a command", "bytes", 0, limits_.command_bytes_max});
  }
  return Parsed::command;
}

Parsed CommandParser::take_bulk(BytesView bytes) {
  if (bulk_ < 0)
    if (const Parsed parsed = take_bulk_size(bytes); parsed != Parsed::command) return parsed;
  if (passes_over()) {
    const auto there = std::min(bulk_, static_cast<int64_t>(bytes.size() - at_));
    at_ += static_cast<size_t>(there);
    bulk_ -= there;
  }
  const size_t end = at_ + static_cast<size_t>(bulk_) + 2;
  if (bytes.size() < end) {
    wanted_ = passes_over() ? bytes.size() + 1 : end;
    return Parsed::incomplete;
  }
  if (bytes[end - 2] != '\r' || bytes[end - 1] != '\n') return fail("invalid bulk length");
  if (!passes_over()) spans_.push_back({static_cast<uint32_t>(at_), static_cast<uint32_t>(bulk_)});
  at_ = end;
  bulk_ = -1;
  return Parsed::command;
}

[[gnu::flatten]] Parsed CommandParser::parse_array(BytesView bytes) {
  if (!array_)
    if (const Parsed parsed = take_count(bytes); parsed != Parsed::command) return parsed;
  while (true) {
    for (; left_ > 0; --left_)
      if (const Parsed parsed = take_bulk(bytes); parsed != Parsed::command) return parsed;
    if (excess_ == 0) break;
    left_ = std::exchange(excess_, 0);
    refuse(bytes, {"a command", "words", spans_.size() + static_cast<uint64_t>(left_), limits_.words_max});
  }
  if (passes_over()) return refused();
  words_.reserve(spans_.size());
  for (const Span& span : spans_) words_.push_back(bytes.substr(span.at, span.size));
  return Parsed::command;
}

Parsed CommandParser::parse_line(BytesView bytes) {
  const size_t found = bytes.find('\n', searched_);
  const size_t end = std::min(found, bytes.size());
  if (passed_ + end > limits_.line_bytes_believed) return fail("too big inline request");
  if (passed_ + end > limits_.line_bytes_max) refuse_line(bytes);
  if (found == BytesView::npos) {
    searched_ = end;
    wanted_ = end + 1;
    if (passes_over()) at_ = end;
    return Parsed::incomplete;
  }
  at_ = end + 1;
  if (passes_over()) return refused();
  BytesView line = bytes.substr(0, end);
  if (!line.empty() && line.back() == '\r') line.remove_suffix(1);
  return split_words(line) ? Parsed::command : fail("unbalanced quotes in request");
}

bool CommandParser::split_words(BytesView line) {
  std::vector<Span> words;
  size_t at = 0;
  while (true) {
    while (at < line.size() && is_space(line[at])) ++at;
    if (at == line.size()) break;
    const size_t begin = line_.size();
    if (!take_word(line, at, line_)) return false;
    words.push_back({static_cast<uint32_t>(begin), static_cast<uint32_t>(line_.size() - begin)});
  }
  for (const Span& span : words) words_.push_back(BytesView(line_).substr(span.at, span.size));
  return true;
}

}  // namespace atolldb::resp
