#pragma once
// The members of one sorted set in their order: by score, and then by their bytes. A member's *sort key* is a
// byte string that compares in this order, and its *rank* is the number of members before it.
//
// A Ranking normally reads the key's index, so that each call costs the logarithm of the set's size, plus
// what it returns. If the index does not describe what a read may show (KeyRows::sort_index()), the Ranking
// reads and sorts all members instead. It is valid until the replica changes.

#include <memory>
#include <optional>
#include <vector>

#include "crdt/replica/data_type.h"
#include "crdt/rows/sort_tree.h"

namespace atolldb::crdt::zsets {

struct Member {
  Bytes name;
  double score = 0;
  friend bool operator==(const Member&, const Member&) = default;
};

// Requires: the row is a member's, and has a live dot.
double score_of(const Row& row);
// The score for a text that a member's register shows. A sum may exceed the range of a double.
double score_in(BytesView shown);
Bytes sort_key_of(double score, BytesView member);

// Some consecutive members. The default is all of them.
struct Range {
  enum class By : uint8_t {
    rank,      // both bounds are included; negative ranks count from the far end
    score,     //
    lex,       // by the members' bytes, provided that all scores are equal
    position,  // by score, and then by the member's bytes
  };
  struct Bound {
    int64_t rank = 0;
    double score = 0;
    Bytes member = {};
    bool excluded = false;
    int8_t beyond = 0;  // By::lex: -1 is before all members, and 1 is behind all members
  };

  By by = By::rank;
  Bound low = {}, high = {.rank = -1};
  bool descending = false;  // Ranks count from the highest member, and reads begin at the upper bound.
};

class Ranking {
 public:
  // The ranks `first` <= rank < `end`, counted from the lowest member.
  struct Span {
    uint64_t first = 0, end = 0;
    uint64_t size() const { return end > first ? end - first : 0; }
  };

  // `key` outlives the object, and is a sorted set or absent.
  explicit Ranking(const KeyState& key);

  uint64_t size() const { return size_; }
  // Returns the number of members whose sort keys are less.
  uint64_t rank_of(BytesView sort_key);
  Span span_of(const Range& range);
  // Returns the members of the span from one of its ends on, until they have `bytes_max` bytes together.
  std::vector<Member> take(Span span, bool descending, size_t bytes_max = SIZE_MAX);

 private:
  void sort_rows();
  void give_up_index();
  uint64_t rank_at(Range::By by, const Range::Bound& bound, bool is_high);

  const KeyState& key_;
  std::optional<SortTree> index_;
  std::shared_ptr<const void> index_owner_;
  std::vector<Bytes> sorted_;  // the sort keys, if there is no index
  uint64_t size_ = 0;
};

}  // namespace atolldb::crdt::zsets
