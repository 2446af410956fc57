#pragma once
// The words of a command, as its handler reads them. Behind them in memory lie words of other clients, so a
// word that is not there reads as an empty one. A handler asks for none: its arity promises what it reads.
// Tests and fuzz targets that are built with slow checks end where one does.

#include <algorithm>
#include <span>

#include "crdt/base/ensure.h"

namespace atolldb::resp {

template <typename Word>
class Words {
 public:
  Words(std::span<const Word> words) : words_(words) {}

  size_t size() const { return words_.size(); }
  auto begin() const { return words_.begin(); }
  auto end() const { return words_.end(); }
  const Word& operator[](size_t i) const {
    ensure_slow(i < words_.size(), "a handler reads no more words than its command has");
    return i < words_.size() ? words_[i] : kNone;
  }
  const Word& front() const { return (*this)[0]; }
  const Word& back() const { return (*this)[words_.size() - 1]; }
  // Those from this one on.
  Words from(size_t first) const { return words_.subspan(std::min(first, words_.size())); }

 private:
  static inline const Word kNone{};

  std::span<const Word> words_;
};

}  // namespace atolldb::resp
