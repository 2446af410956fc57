#pragma once
// Rows over std::map: what the data types are tested on.

#include <map>
#include <set>

#include "crdt/base/ensure.h"
#include "crdt/replica/indexed_rows.h"

namespace atolldb::crdt {

class MapRows : public IndexedRows {
 public:
  using IndexedRows::IndexedRows;

  bool get(BytesView row_key, Bytes& row) override {
    const auto it = rows.find(row_key);
    if (it == rows.end()) return false;
    ++found;
    row = it->second;
    return true;
  }
  void put(BytesView row_key, Bytes&& row, bool is_new) override {
    ++puts;
    const auto it = rows.find(row_key);
    ensure(!is_new || it == rows.end(), "a row that is said to be new was not there");
    if (it == rows.end())
      rows.emplace(row_key, std::move(row));
    else
      it->second = std::move(row);
  }
  void erase(BytesView row_key) override {
    const auto it = rows.find(row_key);
    if (it != rows.end()) rows.erase(it);
  }
  void walk(BytesView from, BytesView to,
            const std::function<bool(BytesView key, BytesView row)>& visit) override {
    for (auto it = rows.lower_bound(from); it != rows.end() && BytesView(it->first) < to; ++it) {
      ++visited;
      if (!visit(it->first, it->second)) return;
    }
  }
  void skim(BytesView from, BytesView to, const Visitor& visit) override {
    walk(from, to, [&visit](BytesView key, BytesView row) {
      return visit(key, is_in_journal(key) ? BytesView() : row);
    });
  }
  void walk_back(BytesView from, BytesView to, const Visitor& visit) override {
    for (auto it = std::make_reverse_iterator(rows.lower_bound(to)); it != rows.rend() && it->first >= from;
         ++it) {
      ++visited;
      if (!visit(it->first, it->second)) return;
    }
  }
  void note_deadline(BytesView prefix, uint64_t at_ms) override { deadlines.emplace(prefix, at_ms); }

  std::set<std::pair<Bytes, uint64_t>> deadlines;
  std::map<Bytes, Bytes, std::less<>> rows;
  uint64_t puts = 0, visited = 0, found = 0;
};

}  // namespace atolldb::crdt
