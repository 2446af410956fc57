#include "crdt/rows/waiting_rows.h"

namespace atolldb::crdt {

namespace {
template <typename Visit>
void each_span(const DotSet& dots, const Visit& visit) {
  for (const DotSet::Entry& entry : dots.entries()) {
    if (entry.base > 0) visit(Dot{entry.first_actor(), 1}, Dot{entry.actor, entry.base});
    for (const DotSet::Interval& i : entry.above) visit(Dot{entry.actor, i.first}, Dot{entry.actor, i.last});
  }
}
}  // namespace

void WaitingRows::wait(const Bytes& row_key, const Dot& dot) {
  const auto [it, fresh] = rows_.try_emplace(row_key, dot);
  if (!fresh) {
    if (it->second == dot) return;
    by_dot_.erase({it->second, row_key});
    it->second = dot;
  }
  by_dot_.emplace(dot, row_key);
}

void WaitingRows::remove(const Bytes& row_key) {
  const auto it = rows_.find(row_key);
  if (it == rows_.end()) return;
  by_dot_.erase({it->second, row_key});
  rows_.erase(it);
}

std::vector<Bytes> WaitingRows::take(const DotSet& dots, size_t rows_max) {
  std::vector<Bytes> out;
  if (rows_.empty()) return out;
  each_span(dots, [&](const Dot& first, const Dot& last) {
    auto it = by_dot_.lower_bound({first, Bytes()});
    while (it != by_dot_.end() && it->first <= last && out.size() < rows_max) {
      out.push_back(it->second);
      rows_.erase(it->second);
      it = by_dot_.erase(it);
    }
  });
  return out;
}

bool WaitingRows::any_of(const DotSet& dots) const {
  bool found = false;
  each_span(dots, [&](const Dot& first, const Dot& last) {
    const auto it = by_dot_.lower_bound({first, Bytes()});
    found = found || (it != by_dot_.end() && it->first <= last);
  });
  return found;
}

std::vector<Bytes> WaitingRows::take(NodeNumber node, size_t rows_max) {
  std::vector<Bytes> out;
  auto it = by_dot_.lower_bound({Dot{Actor{node}}, Bytes()});
  while (it != by_dot_.end() && it->first.actor.node == node && out.size() < rows_max) {
    out.push_back(it->second);
    rows_.erase(it->second);
    it = by_dot_.erase(it);
  }
  return out;
}

bool WaitingRows::any_of(NodeNumber node) const {
  const auto it = by_dot_.lower_bound({Dot{Actor{node}}, Bytes()});
  return it != by_dot_.end() && it->first.actor.node == node;
}

}  // namespace atolldb::crdt
