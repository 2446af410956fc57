#pragma once
// An index of the rows that retain a causal context, which is trimmed as the version vector catches up. Each
// row waits for one dot of its context that the version vector lacks. When that dot arrives, the context is
// trimmed, and the row waits for a remaining dot, if any. SAT solvers use watched literals in the same way.

#include <map>
#include <set>
#include <utility>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/causality/dot_set.h"

namespace atolldb::crdt {

class WaitingRows {
 public:
  bool empty() const { return rows_.empty(); }
  void wait(const Bytes& row_key, const Dot& dot);
  // Makes the row wait for the last dot of its context. Requires: `context` is not empty.
  void wait_for_last(const Bytes& row_key, const DotSet& context) {
    wait(row_key, {context.entries().back().actor, context.entries().back().last()});
  }
  void remove(const Bytes& row_key);
  // Removes and returns up to `rows_max` rows that wait for one of these dots.
  std::vector<Bytes> take(const DotSet& dots, size_t rows_max = SIZE_MAX);
  bool any_of(const DotSet& dots) const;
  // Removes and returns up to `rows_max` rows that wait for any dot of this node.
  std::vector<Bytes> take(NodeNumber node, size_t rows_max);
  bool any_of(NodeNumber node) const;
  const std::map<Bytes, Dot>& rows() const { return rows_; }

 private:
  std::map<Bytes, Dot> rows_;
  std::set<std::pair<Dot, Bytes>> by_dot_;
};

}  // namespace atolldb::crdt
