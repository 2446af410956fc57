#pragma once
// Glob patterns as Redis has them: * ? [a-z] [^a] and \ before what is meant literally.

#include <algorithm>
#include <cstring>

#include "crdt/base/bytes.h"

namespace atolldb {

namespace glob {

// Redis compares letters as its machine's C does, mostly with a sign.
inline int signed_letter(char c) { return static_cast<signed char>(c); }

// One character class, `at` behind its bracket. Leaves `at` behind its end, which may be missing. As in
// Redis, a range takes any letter for its end, and a bracket is one: "[a-]" is from "]" to "a".
inline bool class_takes(BytesView pattern, size_t& at, char c) {
  const bool negated = at < pattern.size() && pattern[at] == '^';
  if (negated) ++at;
  bool taken = false;
  while (at < pattern.size() && pattern[at] != ']') {
    const size_t left = pattern.size() - at;
    if (left >= 3 && pattern[at] != '\\' && pattern[at + 1] == '-') {
      const auto [low, high] = std::minmax({signed_letter(pattern[at]), signed_letter(pattern[at + 2])});
      taken |= low <= signed_letter(c) && signed_letter(c) <= high;
      at += 3;
      continue;
    }
    if (left >= 2 && pattern[at] == '\\') ++at;
    taken |= pattern[at] == c;
    ++at;
  }
  if (at < pattern.size()) ++at;
  return taken != negated;
}

// Matches one byte against the element at `at`, which is not a star. Leaves `at` behind that element.
inline bool element_takes(BytesView pattern, size_t& at, char c) {
  const char first = pattern[at++];
  if (first == '[') return class_takes(pattern, at, c);
  return first == '?' || (first == '\\' && at < pattern.size() ? pattern[at++] : first) == c;
}

// If the pattern up to its first star matches the beginning of the text, removes both and returns true.
inline bool take_segment(BytesView& pattern, BytesView& text) {
  size_t at = 0, taken = 0;
  while (at < pattern.size() && pattern[at] != '*')
    if (taken == text.size() || !element_takes(pattern, at, text[taken++])) return false;
  pattern.remove_prefix(at);
  text.remove_prefix(taken);
  return true;
}

// A segment is the part of a pattern before its first star. It matches exactly `width` bytes.
struct Segment {
  size_t width = 0;
  bool is_last = false;
  BytesView literal;  // This is the longest run of plain bytes, which follows `literal_at` other elements.
  size_t literal_at = 0;
};

// Stops early once the segment is wider than `width_max`.
inline Segment first_segment(BytesView pattern, size_t width_max) {
  Segment out;
  size_t at = 0, run = 0;
  while (at < pattern.size() && pattern[at] != '*' && out.width <= width_max) {
    run = pattern[at] == '?' || pattern[at] == '[' || pattern[at] == '\\' ? 0 : run + 1;
    element_takes(pattern, at, '\0');
    ++out.width;
    if (run <= out.literal.size()) continue;
    out.literal = pattern.substr(at - run, run);
    out.literal_at = out.width - run;
  }
  out.is_last = at == pattern.size();
  return out;
}

// Like take_segment(), for a segment that follows a star. The last segment must match the end of the text.
// Any other takes its first match, because the next star can take whatever a later match would skip.
inline bool seek_segment(BytesView& pattern, BytesView& text) {
  const Segment segment = first_segment(pattern, text.size());
  if (segment.is_last && text.size() > segment.width) text.remove_prefix(text.size() - segment.width);
  for (; text.size() >= segment.width; text.remove_prefix(1)) {
    if (!segment.literal.empty()) {
      // Unlike BytesView::find(), memmem() takes linear time.
      const BytesView rest = text.substr(segment.literal_at);
      const void* found = memmem(rest.data(), rest.size(), segment.literal.data(), segment.literal.size());
      if (found == nullptr) return false;
      text.remove_prefix(static_cast<size_t>(static_cast<const char*>(found) - rest.data()));
    }
    if (take_segment(pattern, text)) return true;
  }
  return false;
}

}  // namespace glob

// Takes linear time, unless a segment between two stars has a `?`, a class or an escape.
inline bool matches(BytesView pattern, BytesView text) {
  if (text.empty()) return pattern.empty() || pattern == "*";  // and not "**", as in Redis
  if (!glob::take_segment(pattern, text)) return false;
  while (!pattern.empty()) {
    pattern.remove_prefix(1);
    if (!glob::seek_segment(pattern, text)) return false;
  }
  return text.empty();
}

}  // namespace atolldb
