#pragma once
// Reads parts of the value that a KeyState has omitted. The store verifies only the chunks that are read, and
// each of them once. The object is valid until the replica changes.

#include <algorithm>
#include <map>

#include "crdt/replica/key_state.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {

class OmittedValue {
 public:
  OmittedValue(const KeyState& key, ValueSpan span)
      : rows_(key.replica().rows()), row_key_(row_key(key.prefix(), string_row())), span_(span) {}
  OmittedValue(const OmittedValue&) = delete;
  OmittedValue& operator=(const OmittedValue&) = delete;

  size_t length() const { return span_.length; }
  // If this is true, the caller must discard all that it has read.
  bool is_damaged() const { return is_damaged_; }

  // Calls `visit(part, offset)` for the bytes from <= offset < to of the value, until it returns false.
  template <typename Visit>
  void walk(size_t from, size_t to, const Visit& visit) {
    for (to = std::min(to, length()); from < to && !is_damaged_;) {
      const BytesView part = row_from(span_.offset + from).substr(0, to - from);
      is_damaged_ = part.empty();
      if (is_damaged_ || !visit(part, from)) return;
      from += part.size();
    }
  }

 private:
  // Returns the row's bytes from `offset` to the end of their chunk, or empty bytes if they are damaged.
  BytesView row_from(size_t offset) {
    if (!whole_.empty()) return BytesView(whole_).substr(std::min(offset, whole_.size()));
    auto at = chunks_.upper_bound(offset);
    if (at == chunks_.end() || at->first - at->second.size() > offset) {
      size_t begin = offset;
      const BytesView chunk = rows_.view_chunk(row_key_, begin);
      if (begin + chunk.size() <= offset) return rows_.get(row_key_, whole_) ? row_from(offset) : BytesView();
      at = chunks_.emplace(begin + chunk.size(), chunk).first;
    }
    return at->second.substr(at->second.size() - (at->first - offset));
  }

  Rows& rows_;
  const Bytes row_key_;
  const ValueSpan span_;
  std::map<size_t, BytesView> chunks_;  // by the offset of their end
  Bytes whole_;                         // the row, if `rows_` offers no chunks
  bool is_damaged_ = false;
};

}  // namespace atolldb::crdt
