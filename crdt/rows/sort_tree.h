#pragma once
// An ordered set of byte strings in a B+-tree whose inner nodes count their entries, so that finding a rank
// costs as much as finding a string (Knuth, section 6.2.3). The nodes are values in `Rows`, so they reach the
// disk in the same checkpoint as the rows, and drafts overlay them. docs/internals/formats/row.md gives the
// bytes of a node.
//
// A very long string is stored in an overflow entry of its own, so that a change of its neighbours does not
// rewrite it. Each overflow entry belongs to exactly one entry of one node.
//
// A node is split when it is too large, and is freed only when it is empty (Johnson and Shasha, 1993).
// Invariants: all leaves have the same depth, no node is empty, and each count equals the strings below it.
// Every function checks these invariants in the nodes that it reads, and reports a broken tree by returning
// false or nothing. Only assign() makes a broken tree whole.

#include <functional>
#include <optional>
#include <vector>

#include "crdt/rows/rows.h"

namespace atolldb::crdt {

class SortTree {
 public:
  static constexpr size_t kNodeBytes = 1024;
  using Visitor = std::function<bool(BytesView)>;
  struct Change {
    Bytes text;
    bool inserts = false;  // Otherwise, the change erases the string.
    friend auto operator<=>(const Change&, const Change&) = default;  // NOLINT(modernize-use-nullptr)
  };

  // The keys of the nodes begin with `prefix`, and no other keys do. `rows` outlives the tree.
  SortTree(Rows& rows, Bytes prefix, size_t node_bytes = kNodeBytes)
      : rows_(&rows), prefix_(std::move(prefix)), node_bytes_(node_bytes) {}

  std::optional<uint64_t> size() const;
  // Returns how many strings are less than `text`.
  std::optional<uint64_t> rank(BytesView text) const;
  // Skips `skip` strings from one end, and visits the following ones until the visitor returns false.
  bool walk(uint64_t skip, bool descending, const Visitor& visit) const;

  // These also return false, and change nothing, if the tree has the string already, or lacks it.
  bool insert(BytesView text);
  bool erase(BytesView text);
  // Makes the changes in the order of their strings, so that they share the reads and writes of nodes. An
  // erasure and an insertion of the same string cancel out. If a change fails, the tree counts as broken.
  bool apply(std::vector<Change> changes);
  // Replaces the tree's content. Requires: `sorted` ascends strictly.
  void assign(const std::vector<Bytes>& sorted);

 private:
  class Node;
  struct Link;
  struct Path;
  enum class Walked : uint8_t { to_the_end, stopped, broken };

  Bytes key_of(uint64_t id) const;
  std::optional<Node> root() const;
  std::optional<Node> child(const Node& parent, size_t index) const;
  bool seek(Path& path, BytesView text) const;
  void shorten(Path& path, size_t levels) const;
  bool insert(Path& path, BytesView text);
  bool erase(Path& path, BytesView text);
  void store(Path& path);
  Walked walk(const Node& node, uint64_t skip, bool descending, const Visitor& visit) const;
  std::optional<BytesView> text_of(const Node& node, size_t index, Bytes& buffer) const;
  void add_entry(Node& node, size_t index, const Link& link, uint64_t& last_id);
  void remove_entry(Node& node, size_t index);
  void store(Node&& node) const;
  void store_root(Node&& node);

  Rows* rows_;
  Bytes prefix_;
  size_t node_bytes_;
};

}  // namespace atolldb::crdt
