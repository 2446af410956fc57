#include "region/script/pattern.h"

#include <cctype>

namespace atolldb::script {

namespace {

constexpr int kDepthMax = 200;
constexpr uint64_t kItemSteps = 4;

// Whether the letter is of the class that follows a '%'. Capitals stand for the complement.
bool is_of_class(unsigned char letter, unsigned char name) {
  constexpr std::pair<int, int (*)(int)> kClasses[] = {
      {'a', std::isalpha},  {'c', std::iscntrl},
      {'d', std::isdigit},  {'l', std::islower},
      {'p', std::ispunct},  {'s', std::isspace},
      {'u', std::isupper},  {'w', std::isalnum},
      {'x', std::isxdigit}, {'z', [](int c) { return c == 0 ? 1 : 0; }}};
  for (const auto& [small, is_in] : kClasses)
    if (name == small || name == small - ('a' - 'A')) return (is_in(letter) != 0) == (name == small);
  return letter == name;
}

}  // namespace

std::optional<size_t> Pattern::match_at(size_t from) {
  count_ = 0;
  begin_ = from;
  end_ = match(from, 0);
  return end_ == kFailed ? std::nullopt : std::optional(end_);
}

std::optional<std::pair<size_t, size_t>> Pattern::search(size_t from, bool anchored) {
  for (size_t at = from; at <= (anchored ? from : subject_.size()); ++at)
    if (const auto end = match_at(at)) return std::pair(at, *end);
  return std::nullopt;
}

void Pattern::push_capture(size_t number) const {
  if (number == 0 && count_ == 0) return push(lua_, subject_.substr(begin_, end_ - begin_));
  if (number >= count_) fail(lua_, "invalid capture index", depth_);
  const Capture& capture = captures_[number];
  if (capture.kind == Capture::Kind::open) fail(lua_, "unfinished capture", depth_);
  if (capture.kind == Capture::Kind::position)
    return lua_pushnumber(lua_, static_cast<double>(capture.begin + 1));
  spend_bytes(lua_, capture.end - capture.begin);
  push(lua_, subject_.substr(capture.begin, capture.end - capture.begin));
}

int Pattern::push_captures() const {
  const size_t count = std::max<size_t>(count_, 1);
  luaL_checkstack(lua_, static_cast<int>(count), "too many captures");
  spend(lua_, count * kValueSteps);
  for (size_t i = 0; i < count; ++i) push_capture(i);
  return static_cast<int>(count);
}

// -- single characters

size_t Pattern::end_of_class(size_t item) const {
  if (pattern_[item] == '%') {
    if (item + 1 == pattern_.size()) fail(lua_, "malformed pattern (ends with '%')", depth_);
    return item + 2;
  }
  if (pattern_[item] != '[') return item + 1;
  const size_t first = item + (pattern_.substr(item + 1).starts_with('^') ? 2 : 1);
  for (size_t at = first; at < pattern_.size(); at += pattern_[at] == '%' ? 2 : 1)
    if (pattern_[at] == ']' && at > first) {
      spend(lua_, at - item);
      return at + 1;
    }
  fail(lua_, "malformed pattern (missing ']')", depth_);
}

bool Pattern::set_takes(unsigned char letter, size_t item, size_t item_end) const {
  spend(lua_, item_end - item);
  const bool complement = pattern_[item + 1] == '^';
  BytesView set = pattern_.substr(0, item_end - 1).substr(item + (complement ? 2 : 1));
  while (!set.empty()) {
    const auto low = static_cast<unsigned char>(set[0]);
    const size_t length = low == '%' && set.size() > 1 ? 2 : set.size() > 2 && set[1] == '-' ? 3 : 1;
    const auto last = static_cast<unsigned char>(set[length - 1]);
    if (length == 2 ? is_of_class(letter, last) : low <= letter && letter <= last) return !complement;
    set.remove_prefix(length);
  }
  return complement;
}

bool Pattern::takes(size_t at, size_t item, size_t item_end) const {
  spend(lua_, kItemSteps);
  if (at >= subject_.size()) return false;
  const auto letter = static_cast<unsigned char>(subject_[at]);
  if (pattern_[item] == '%') return is_of_class(letter, static_cast<unsigned char>(pattern_[item + 1]));
  if (pattern_[item] == '[') return set_takes(letter, item, item_end);
  return pattern_[item] == '.' || pattern_[item] == subject_[at];
}

// -- items that match in one way only

size_t Pattern::pass_balanced(size_t at, size_t& item) const {
  if (item + 4 > pattern_.size()) fail(lua_, "unbalanced pattern", depth_);
  const char opens = pattern_[item + 2], closes = pattern_[item + 3];
  item += 4;
  if (!subject_.substr(at).starts_with(opens)) return kFailed;
  for (size_t open = 1; ++at < subject_.size();) {
    spend(lua_, 2);
    if (subject_[at] == closes)
      --open;
    else if (subject_[at] == opens)
      ++open;
    if (open == 0) return at + 1;
  }
  return kFailed;
}

size_t Pattern::pass_frontier(size_t at, size_t& item) const {
  const size_t set = item + 2;
  if (!pattern_.substr(set).starts_with('[')) fail(lua_, "missing '[' after '%f' in pattern", depth_);
  item = end_of_class(set);
  const auto is_in = [&](size_t place) {  // the subject lies between two zeros
    return set_takes(place < subject_.size() ? static_cast<unsigned char>(subject_[place]) : 0, set, item);
  };
  return !is_in(at - 1) && is_in(at) ? at : kFailed;
}

size_t Pattern::pass_capture(size_t at, size_t& item) const {
  const auto number = static_cast<size_t>(pattern_[item + 1] - '1');
  item += 2;
  if (number >= count_ || captures_[number].kind == Capture::Kind::open)
    fail(lua_, "invalid capture index", depth_);
  const Capture& capture = captures_[number];
  const BytesView text = subject_.substr(capture.begin, capture.end - capture.begin);
  spend_bytes(lua_, text.size());
  return capture.kind == Capture::Kind::text && subject_.substr(at).starts_with(text) ? at + text.size()
                                                                                      : kFailed;
}

// -- backtracking

size_t Pattern::match(size_t at, size_t item) {
  spend(lua_, kItemSteps);
  if (++depth_ > kDepthMax) fail_unlike_redis(lua_, "pattern too complex", depth_);
  const size_t end = match_items(at, item);
  --depth_;
  return end;
}

size_t Pattern::match_items(size_t at, size_t item) {
  while (at != kFailed && item < pattern_.size()) {
    const BytesView rest = pattern_.substr(item);
    if (rest[0] == '(') return open_capture(at, item);
    if (rest[0] == ')') return close_capture(at, item);
    if (rest == "$") return at == subject_.size() ? at : kFailed;
    const char escaped = rest[0] == '%' && rest.size() > 1 ? rest[1] : '\0';
    if (escaped == 'b' || escaped == 'f' || (escaped >= '0' && escaped <= '9')) {
      spend(lua_, kItemSteps);
      at = escaped == 'b'   ? pass_balanced(at, item)
           : escaped == 'f' ? pass_frontier(at, item)
                            : pass_capture(at, item);
      continue;
    }
    const size_t item_end = end_of_class(item);
    if (item_end < pattern_.size() && BytesView("*+-?").find(pattern_[item_end]) != BytesView::npos)
      return repeat(at, item, item_end);
    at = takes(at, item, item_end) ? at + 1 : kFailed;
    item = item_end;
  }
  return at;
}

size_t Pattern::open_capture(size_t at, size_t item) {
  if (count_ == kCapturesMax) fail(lua_, "too many captures", depth_);
  const bool position = pattern_.substr(item).starts_with("()");
  captures_[count_++] = {position ? Capture::Kind::position : Capture::Kind::open, at, at};
  const size_t end = match(at, item + (position ? 2 : 1));
  if (end == kFailed) --count_;
  return end;
}

size_t Pattern::close_capture(size_t at, size_t item) {
  size_t behind = count_;
  while (behind > 0 && captures_[behind - 1].kind != Capture::Kind::open) --behind;
  if (behind == 0) fail(lua_, "invalid pattern capture", depth_);
  Capture& capture = captures_[behind - 1];
  capture = {Capture::Kind::text, capture.begin, at};
  const size_t end = match(at, item + 1);
  if (end == kFailed) capture.kind = Capture::Kind::open;
  return end;
}

// '-' tries the fewest repetitions first, and the others the most.
size_t Pattern::repeat(size_t at, size_t item, size_t item_end) {
  const char how = pattern_[item_end];
  if (how == '-') {
    for (;; ++at)
      if (const size_t end = match(at, item_end + 1); end != kFailed || !takes(at, item, item_end))
        return end;
  }
  const size_t least = how == '+' ? 1 : 0, most = how == '?' ? 1 : SIZE_MAX;
  size_t times = 0;
  while (times < most && takes(at + times, item, item_end)) ++times;
  for (size_t tried = times + 1; tried-- > least;)
    if (const size_t end = match(at + tried, item_end + 1); end != kFailed) return end;
  return kFailed;
}

}  // namespace atolldb::script
