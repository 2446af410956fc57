#include "tools/atoll/transfer/files/whole_strings.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "crdt/deltas/extent_items.h"
#include "crdt/encoding/sizes.h"

namespace atolldb::tools::backup {
namespace {

constexpr uint64_t kLongAgoMs = 1;

void copy_extents(const crdt::Piece& piece, Bytes& value) {
  for (const crdt::PieceItem& item : piece.items) {
    if (crdt::is_length_item(item)) continue;
    const uint64_t offset = crdt::offset_of_slot(crdt::slot_of_item(item));
    if (offset < value.size()) crdt::plane_in(item).bytes().copy(&value[offset], value.size() - offset);
  }
}

// Turns each hidden string in pieces that fits into one value into a hidden plain string.
class HiddenStringJoiner {
 public:
  explicit HiddenStringJoiner(LineVisitor visit) : visit_(std::move(visit)) {}

  Status operator()(Line&& line) {
    const crdt::Piece& piece = line.piece;
    const bool is_part = !line.is_shown() && piece.kind == crdt::Piece::Kind::extents;
    const bool begins = is_part && crdt::is_length_item(piece.items.front());
    if (begins || !is_part)
      if (Status released = release(true); !released) return released;
    if (begins && crdt::length_in(piece.items.front()) <= crdt::kValueBytesMax) {
      whole_ = {.key = piece.key, .hash = piece.hash, .state = piece.state, .until_ms = piece.until_ms};
      whole_.items.emplace_back().values.push_back(
          {Bytes(crdt::length_in(piece.items.front()), '\0'), piece.items.front().values.front().stamp});
    }
    if (whole_.items.empty()) return visit_(std::move(line));
    copy_extents(piece, whole_.items.front().values.front().value);
    return line.more ? ok() : release(false);
  }

 private:
  Status release(bool more) {
    return whole_.items.empty() ? ok() : visit_({std::exchange(whole_, {}), more});
  }

  LineVisitor visit_;
  crdt::Piece whole_;
};

class WholeStringJoiner {
 public:
  WholeStringJoiner(LineVisitor visit, size_t bytes_max, uint64_t now_ms, bool needs_siblings)
      : visit_(std::move(visit)), bytes_max_(bytes_max), now_ms_(now_ms), needs_siblings_(needs_siblings) {}

  Status operator()(Line&& line) {
    const bool more = line.more;
    if (line.is_shown() && line.piece.kind == crdt::Piece::Kind::extents &&
        (!held_.empty() || try_begin(line.piece))) {
      if (held_.empty() || !is_expired_) held_.push_back(std::move(line));
    } else if (held_.empty() && !needs_siblings_ && more && line.is_shown() &&
               line.piece.kind == crdt::Piece::Kind::string) {
      bytes_ = value_bytes(line.piece.items.front());
      held_.push_back(std::move(line));
    } else if (held_.empty()) {
      return visit_(std::move(line));
    } else if (!try_add_sibling(line.piece)) {
      const Status released = release(true);
      return released ? visit_(std::move(line)) : released;
    }
    return more ? ok() : release(false);
  }

 private:
  // Only the first line of a string has its length. An expired string becomes an empty one that has expired
  // by any clock, so that its size cannot hold back its siblings.
  bool try_begin(crdt::Piece& piece) {
    if (piece.items.empty() || !crdt::is_length_item(piece.items.front())) return false;
    is_expired_ = is_past(piece.until_ms, now_ms_);
    if (is_expired_) {
      piece.until_ms = kLongAgoMs;
      piece.items.resize(1);
      piece.items.front().values.front().value = "0";
    }
    bytes_ = crdt::length_in(piece.items.front());
    return bytes_ <= bytes_max_;
  }

  // A plain string stores its zeros, so such a string would grow more than eightfold.
  bool is_large_and_sparse() const {
    constexpr uint64_t kSmallBytesMax = 1U << 20, kGrowthMax = 8;
    uint64_t extents = 0;
    for (const Line& line : held_) extents += line.piece.items.size();
    return bytes_ > std::max(kSmallBytesMax, kGrowthMax * extents * crdt::kExtentBytes);
  }

  // Returns false if the piece stays hidden.
  bool try_add_sibling(crdt::Piece& piece) {
    if (!is_hidden_sibling(piece) || (needs_siblings_ && piece.has_own_times)) return false;
    if (is_past(piece.until_ms, now_ms_)) return true;
    if (needs_siblings_ && siblings_.empty() && is_large_and_sparse()) return false;
    crdt::PieceValue& sibling = piece.items.front().values.front();
    if (held_.front().piece.items.front().values.size() + siblings_.size() > crdt::kSiblingsMax ||
        bytes_ + sibling.value.size() > bytes_max_)
      return false;
    bytes_ += sibling.value.size();
    siblings_.push_back({std::move(sibling.value), sibling.stamp, piece.until_ms});
    return true;
  }

  Status release(bool more) {
    std::vector<Line> lines = std::exchange(held_, {});
    if (!needs_siblings_ || is_expired_ || !siblings_.empty()) return visit_({join(lines), more});
    lines.back().more = more;
    for (Line& line : lines)
      if (Status visited = visit_(std::move(line)); !visited) return visited;
    return ok();
  }

  crdt::Piece join(std::vector<Line>& lines) {
    crdt::Piece& first = lines.front().piece;
    if (first.kind == crdt::Piece::Kind::string) {
      for (crdt::PieceValue& sibling : std::exchange(siblings_, {}))
        first.items.front().values.push_back(std::move(sibling));
      return std::move(first);
    }
    Bytes value(crdt::length_in(first.items.front()), '\0');
    for (const Line& line : lines) copy_extents(line.piece, value);
    crdt::Piece whole{.key = first.key, .hash = first.hash, .until_ms = first.until_ms};
    std::vector<crdt::PieceValue>& values = whole.items.emplace_back().values;
    values = std::exchange(siblings_, {});
    values.insert(values.begin(), {std::move(value), first.items.front().values.front().stamp});
    return whole;
  }

  LineVisitor visit_;
  size_t bytes_max_;
  uint64_t now_ms_;
  bool needs_siblings_;
  // These fields describe the string that is being read.
  std::vector<Line> held_;
  std::vector<crdt::PieceValue> siblings_;
  uint64_t bytes_ = 0;
  bool is_expired_ = false;
};

}  // namespace

LineVisitor join_strings(LineVisitor visit) {
  return HiddenStringJoiner(WholeStringJoiner(std::move(visit), crdt::kSiblingsBytesMax, 0, false));
}

LineVisitor join_strings_with_siblings(LineVisitor visit, size_t bytes_max, uint64_t now_ms) {
  return WholeStringJoiner(std::move(visit), bytes_max, now_ms, true);
}

}  // namespace atolldb::tools::backup
