#include "tests/sim/commit/serial_order.h"

#include <algorithm>
#include <set>

#include "tests/sim/stage.h"

namespace atolldb::sim {
namespace {

class DependencyGraph {
 public:
  explicit DependencyGraph(std::span<const ListTransaction> history)
      : history_(history), edges_(history.size()), has_happened_(history.size()), visits_(history.size()) {
    for (size_t i = 0; i < history.size(); ++i) {
      index_[history[i].name] = i;
      has_happened_[i] = history[i].outcome == region::Outcome::done;
      for (const auto& [list, names] : history[i].reads) note_version(list, names, history[i]);
    }
    for (const auto& [list, names] : orders_) add_write_edges(list, names);
    for (size_t i = 0; i < history.size(); ++i) {
      for (const auto& [list, names] : history[i].reads) add_read_edges(i, list, names.size());
      if (history[i].outcome == region::Outcome::done) add_real_time_edges(i);
    }
  }

  void expect_no_cycle() {
    for (size_t i = 0; i < history_.size(); ++i) visit(i, 0);
  }

 private:
  enum class Visit : uint8_t { none, open, ended };

  bool appends_to(size_t writer, const Bytes& list) const {
    return std::ranges::count(history_[writer].appended_to, list) > 0;
  }

  void note_version(const Bytes& list, const std::vector<Bytes>& names, const ListTransaction& reader) {
    std::vector<Bytes>& order = orders_[list];
    const auto [known, read] = std::ranges::mismatch(order, names);
    if (known != order.end() && read != names.end())
      expect(false, reader.name + " reads " + *read + " in " + list + ", where another read has " + *known);
    order.insert(order.end(), read, names.end());
  }

  void add_write_edges(const Bytes& list, const std::vector<Bytes>& names) {
    expect(std::set(names.begin(), names.end()).size() == names.size(), list + " has a name twice");
    for (size_t at = 0; at < names.size(); ++at) {
      const auto writer = index_.find(names[at]);
      expect(writer != index_.end() && appends_to(writer->second, list) &&
                 history_[writer->second].outcome != region::Outcome::rejected,
             list + " has " + names[at] + ", which was refused or never sent");
      has_happened_[writer->second] = true;
      if (at > 0) edges_[index_.at(names[at - 1])].emplace(writer->second, "writes " + list + " before");
    }
  }

  // The reader follows the last writer that it has seen, and precedes all writers that it has missed.
  void add_read_edges(size_t reader, const Bytes& list, size_t length) {
    const std::span<const Bytes> seen(orders_.at(list).data(), length);
    if (length > 0) edges_[index_.at(seen.back())].emplace(reader, "is seen in " + list + " by");
    for (size_t writer = 0; writer < history_.size(); ++writer)
      if (has_happened_[writer] && appends_to(writer, list) &&
          std::ranges::count(seen, history_[writer].name) == 0)
        edges_[reader].emplace(writer, "misses in " + list);
  }

  void add_real_time_edges(size_t earlier) {
    for (size_t later = 0; later < history_.size(); ++later)
      if (has_happened_[later] && history_[earlier].returned < history_[later].invoked)
        edges_[earlier].emplace(later, "ends before");
  }

  // Requires: the first `depth` entries of path_ lead to the transaction.
  void visit(size_t transaction, size_t depth) {
    path_.resize(depth);
    if (visits_[transaction] == Visit::open) expect(false, describe_cycle_at(transaction));
    if (visits_[transaction] == Visit::ended) return;
    visits_[transaction] = Visit::open;
    path_.push_back(transaction);
    for (const auto& [next, reason] : edges_[transaction])
      if (next != transaction) visit(next, depth + 1);
    visits_[transaction] = Visit::ended;
  }

  // Each step takes the longest shortcut along the path.
  std::string describe_cycle_at(size_t first) {
    auto at = static_cast<size_t>(std::ranges::find(path_, first) - path_.begin());
    path_.push_back(first);
    std::string text = "no serial order exists: " + history_[first].name;
    while (at + 1 < path_.size()) {
      const auto& edges = edges_[path_[at]];
      size_t next = path_.size() - 1;
      while (path_[next] == path_[at] || !edges.contains(path_[next])) --next;
      text += " " + edges.at(path_[next]) + " " + history_[path_[next]].name;
      if (at = next; at + 1 < path_.size()) text += ", which";
    }
    return text;
  }

  std::span<const ListTransaction> history_;
  std::map<Bytes, size_t> index_;
  std::map<Bytes, std::vector<Bytes>> orders_;
  std::vector<std::map<size_t, std::string>> edges_;  // Each edge has its reason.
  std::vector<bool> has_happened_;
  std::vector<Visit> visits_;
  std::vector<size_t> path_;
};

}  // namespace

std::optional<std::string> find_anomaly(std::span<const ListTransaction> history) {
  return what_fails([history] { DependencyGraph(history).expect_no_cycle(); });
}

}  // namespace atolldb::sim
