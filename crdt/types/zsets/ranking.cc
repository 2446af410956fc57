#include "crdt/types/zsets/ranking.h"

#include <algorithm>
#include <bit>

#include "crdt/base/big_endian.h"
#include "crdt/base/score.h"
#include "crdt/types/registers/register.h"

namespace atolldb::crdt::zsets {

namespace {

constexpr uint64_t kScoreSignBit = uint64_t{1} << 63;

// The bits of a double, changed so that they compare as the doubles do.
uint64_t ordered_bits(double score) {
  const auto bits = std::bit_cast<uint64_t>(score == 0 ? 0.0 : score);
  return (bits & kScoreSignBit) != 0 ? ~bits : bits | kScoreSignBit;
}

Member member_in(BytesView sort_key) {
  const uint64_t bits = read_big_endian(sort_key.substr(0, sizeof bits));
  return {Bytes(sort_key.substr(sizeof bits)),
          std::bit_cast<double>((bits & kScoreSignBit) != 0 ? bits ^ kScoreSignBit : ~bits)};
}

// Finds the place of a name among members with different scores. As in Redis, the result is right if their
// names ascend with their scores.
uint64_t bisect_names(Ranking& ranking, BytesView name, bool lies_behind) {
  uint64_t first = 0;
  for (uint64_t end = ranking.size(); first < end;) {
    const uint64_t middle = first + (end - first) / 2;
    const std::vector<Member> found = ranking.take({middle, middle + 1}, false, 0);
    if (!found.empty() && (lies_behind ? found.front().name <= name : found.front().name < name))
      first = middle + 1;
    else
      end = middle;
  }
  return first;
}

}  // namespace

double score_in(BytesView shown) {
  if (const std::optional<double> score = parse_score(shown)) return *score;
  return Decimal::parse(shown).value_or(Decimal()).to_double();
}

// An infinite score is no decimal number, so it hides the increments.
double score_of(const Row& row) {
  const Register shown = register_of(row);
  return shown.is_sum() ? shown.exact_sum().to_double() : score_in(shown.winner->value);
}

Bytes sort_key_of(double score, BytesView member) {
  Bytes out;
  out.reserve(sizeof(uint64_t) + member.size());
  append_big_endian(out, ordered_bits(score));
  return out.append(member);
}

Ranking::Ranking(const KeyState& key) : key_(key) {
  if (key.type() != Type::zset) return;
  if (std::optional<KeyRows::SortIndex> index = key.sort_index(RowTag::scored)) {
    index_ = std::move(index->tree);
    index_owner_ = std::move(index->owner);
    size_ = index->size;
  } else {
    sort_rows();
  }
}

void Ranking::sort_rows() {
  const auto visit = [this](BytesView row_key, BytesView bytes) {
    if (!holds_live(bytes)) return true;
    const Row row = decode_stored(name_in(row_key), bytes);
    sorted_.push_back(sort_key_of(score_of(row), row.subject));
    return true;
  };
  key_.walk_items(RowTag::scored, {}, std::cref(visit));
  std::ranges::sort(sorted_);
  size_ = sorted_.size();
}

void Ranking::give_up_index() {
  key_.note_broken_index();
  index_.reset();
  sort_rows();
}

uint64_t Ranking::rank_of(BytesView sort_key) {
  if (index_) {
    if (const std::optional<uint64_t> rank = index_->rank(sort_key)) return *rank;
    give_up_index();
  }
  return static_cast<uint64_t>(std::lower_bound(sorted_.begin(), sorted_.end(), sort_key) - sorted_.begin());
}

// Returns the rank of the first member behind the bound's place. A lower bound lies before what it includes,
// and an upper bound lies behind what it includes.
uint64_t Ranking::rank_at(Range::By by, const Range::Bound& bound, bool is_high) {
  const bool lies_behind = is_high != bound.excluded;
  if (by == Range::By::score) {
    Bytes place;
    append_big_endian(place, ordered_bits(bound.score) + (lies_behind ? 1 : 0));
    return rank_of(place);
  }
  double score = bound.score;
  if (by == Range::By::lex) {
    if (bound.beyond != 0) return bound.beyond < 0 ? 0 : size_;
    const std::vector<Member> lowest = take({0, size_}, false, 0), highest = take({0, size_}, true, 0);
    if (lowest.empty() || highest.empty()) return 0;
    score = lowest.front().score;
    if (highest.front().score != score) return bisect_names(*this, bound.member, lies_behind);
  }
  Bytes place = sort_key_of(score, bound.member);
  if (lies_behind) place.push_back('\0');
  return rank_of(place);
}

Ranking::Span Ranking::span_of(const Range& range) {
  if (range.by != Range::By::rank) {
    const uint64_t first = rank_at(range.by, range.low, false);
    return {first, std::max(first, rank_at(range.by, range.high, true))};
  }
  const auto all = static_cast<int64_t>(size_);
  const auto from_start = [all](int64_t rank) { return rank < 0 ? rank + all : rank; };
  const int64_t low = std::max<int64_t>(from_start(range.low.rank), 0);
  const int64_t high = std::min(from_start(range.high.rank), all - 1);
  if (low > high) return {};
  const Span span{static_cast<uint64_t>(low), static_cast<uint64_t>(high) + 1};
  return range.descending ? Span{size_ - span.end, size_ - span.first} : span;
}

std::vector<Member> Ranking::take(Span span, bool descending, size_t bytes_max) {
  std::vector<Member> out;
  span.end = std::min(span.end, size_);
  if (span.size() == 0) return out;
  size_t bytes = 0;
  const auto visit = [&](BytesView sort_key) {
    out.push_back(member_in(sort_key));
    bytes += sort_key.size();
    return out.size() < span.size() && bytes < bytes_max;
  };
  if (index_) {
    if (index_->walk(descending ? size_ - span.end : span.first, descending, std::cref(visit))) return out;
    give_up_index();
    return take(span, descending, bytes_max);
  }
  for (uint64_t i = 0; visit(sorted_[descending ? span.end - 1 - i : span.first + i]);) ++i;
  return out;
}

}  // namespace atolldb::crdt::zsets
