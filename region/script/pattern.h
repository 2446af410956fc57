#pragma once
// Lua's patterns (reference manual 5.1, section 5.4.1), matched by backtracking that pays for each step.
// Lua's own matcher cannot be interrupted, and takes minutes for some short patterns.

#include <array>
#include <optional>

#include "region/script/run.h"

namespace atolldb::script {

class Pattern {
 public:
  // Both texts outlive the object. Faults of the pattern raise errors when the match comes to them.
  Pattern(lua_State* lua, BytesView pattern, BytesView subject)
      : lua_(lua), pattern_(pattern), subject_(subject) {}

  // Returns where the match ends that begins at `from`. Nothing: none does.
  std::optional<size_t> match_at(size_t from);
  // The first match from there on, as its beginning and end.
  std::optional<std::pair<size_t, size_t>> search(size_t from, bool anchored);

  // -- of the last match
  size_t captures() const { return count_; }
  // Pushes a capture. Without captures, number 0 is the whole match.
  void push_capture(size_t number) const;
  // Pushes all captures, or else the whole match, and says how many.
  int push_captures() const;

 private:
  static constexpr size_t kCapturesMax = 32;
  static constexpr size_t kFailed = SIZE_MAX;

  struct Capture {
    enum class Kind : uint8_t { open, text, position };
    Kind kind = Kind::open;
    size_t begin = 0, end = 0;
  };

  // Each takes a place in the subject and one in the pattern, and returns where the match ends, or kFailed.
  size_t match(size_t at, size_t item);
  size_t match_items(size_t at, size_t item);
  size_t open_capture(size_t at, size_t item);
  size_t close_capture(size_t at, size_t item);
  size_t repeat(size_t at, size_t item, size_t item_end);
  // These return the place in the subject behind the one item, and move `item` behind it.
  size_t pass_balanced(size_t at, size_t& item) const;
  size_t pass_frontier(size_t at, size_t& item) const;
  size_t pass_capture(size_t at, size_t& item) const;

  size_t end_of_class(size_t item) const;
  bool takes(size_t at, size_t item, size_t item_end) const;
  bool set_takes(unsigned char letter, size_t item, size_t item_end) const;

  lua_State* const lua_;
  const BytesView pattern_, subject_;
  std::array<Capture, kCapturesMax> captures_;
  size_t count_ = 0;
  size_t begin_ = 0, end_ = 0;
  int depth_ = 0;
};

}  // namespace atolldb::script
