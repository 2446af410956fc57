#include "crdt/rows/sort_tree.h"

#include <algorithm>
#include <utility>

#include "crdt/base/big_endian.h"

namespace atolldb::crdt {

namespace {

constexpr int kTextSizeBytes = 3, kNodeNumberBytes = 6;
constexpr size_t kNodeHeadBytes = 1 + kNodeNumberBytes, kLinkBytes = size_t{2} * kNodeNumberBytes;
constexpr size_t kEntriesToSplit = 4;
constexpr uint64_t kRootId = 0;

// An inner node's entry for one of its children. No string of the child is less than `bound`, unless the
// child is the first. The entries of a leaf have the bound alone.
struct TreeLink {
  Bytes bound;
  uint64_t id = 0, count = 0;
};

// The shortest string that is above `below` and not above `text`.
BytesView separator(BytesView below, BytesView text) {
  return text.substr(0, static_cast<size_t>(std::ranges::mismatch(below, text).in2 - text.begin()) + 1);
}

}  // namespace

// A node is changed in its encoded form, because most changes touch one entry.
class SortTree::Node {
 public:
  Node(uint64_t node_id, uint8_t node_height) : id(node_id), bytes(kNodeHeadBytes, '\0') {
    bytes[0] = static_cast<char>(node_height);
  }

  static std::optional<Node> parse(uint64_t node_id, Bytes&& stored) {
    if (stored.size() <= kNodeHeadBytes) return std::nullopt;
    Node out(node_id, 0);
    out.bytes = std::move(stored);
    out.starts_.reserve(64);
    size_t at = kNodeHeadBytes;
    for (; at + kTextSizeBytes <= out.bytes.size(); at = out.end_of_text(at) + out.link_bytes())
      out.starts_.push_back(at);
    return at == out.bytes.size() ? std::optional(std::move(out)) : std::nullopt;
  }

  uint8_t height() const { return static_cast<uint8_t>(bytes[0]); }
  bool is_leaf() const { return height() == 0; }
  size_t entries() const { return starts_.size(); }
  BytesView text(size_t i) const {
    return BytesView(bytes).substr(starts_[i] + kTextSizeBytes, number_at(starts_[i], kTextSizeBytes));
  }
  uint64_t child_id(size_t i) const { return number_at(end_of(i) - kLinkBytes, kNodeNumberBytes); }
  uint64_t count(size_t i) const {
    return is_leaf() ? 1 : number_at(end_of(i) - kNodeNumberBytes, kNodeNumberBytes);
  }
  // The strings below the first `end` entries.
  uint64_t count_before(size_t end) const {
    if (is_leaf()) return end;
    uint64_t sum = 0;
    for (size_t i = 0; i < end; ++i) sum += count(i);
    return sum;
  }
  uint64_t total() const { return count_before(entries()); }
  // In a leaf, the first entry that is not less than `wanted`. Otherwise, the child in which it belongs.
  size_t place_of(BytesView wanted) const {
    size_t low = is_leaf() ? 0 : 1, high = entries();
    while (low < high) {
      const size_t middle = (low + high) / 2;
      if (is_leaf() ? text(middle) < wanted : text(middle) <= wanted)
        low = middle + 1;
      else
        high = middle;
    }
    return is_leaf() ? low : low - 1;
  }

  // Only the root knows the highest id that a node has had.
  uint64_t last_id() const { return number_at(1, kNodeNumberBytes); }
  void set_last_id(uint64_t last) { set_number(1, last); }
  void set_count(size_t i, uint64_t strings) { set_number(end_of(i) - kNodeNumberBytes, strings); }

  void insert(size_t i, const TreeLink& link) {
    Bytes entry;
    append_big_endian(entry, link.bound.size(), kTextSizeBytes);
    entry += link.bound;
    if (!is_leaf()) {
      append_big_endian(entry, link.id, kNodeNumberBytes);
      append_big_endian(entry, link.count, kNodeNumberBytes);
    }
    const size_t at = i < entries() ? starts_[i] : bytes.size();
    bytes.insert(at, entry);
    for (size_t later = i; later < entries(); ++later) starts_[later] += entry.size();
    starts_.insert(starts_.begin() + static_cast<ptrdiff_t>(i), at);
  }
  void remove(size_t i) {
    const size_t removed = end_of(i) - starts_[i];
    bytes.erase(starts_[i], removed);
    starts_.erase(starts_.begin() + static_cast<ptrdiff_t>(i));
    for (size_t later = i; later < entries(); ++later) starts_[later] -= removed;
  }
  // Moves the upper half of the entries into a new node.
  Node split(uint64_t new_id) {
    const size_t kept = entries() / 2, at = starts_[kept];
    Node upper(new_id, height());
    upper.bytes.append(bytes, at);
    for (size_t i = kept; i < entries(); ++i) upper.starts_.push_back(starts_[i] - at + kNodeHeadBytes);
    bytes.resize(at);
    starts_.resize(kept);
    return upper;
  }
  // The parent's entry for this node, whose left neighbour ends with the entry `before`.
  TreeLink link(BytesView before) const {
    return {Bytes(is_leaf() ? separator(before, text(0)) : text(0)), id, total()};
  }

  uint64_t id;
  Bytes bytes;

 private:
  size_t link_bytes() const { return is_leaf() ? 0 : kLinkBytes; }
  size_t end_of_text(size_t start) const { return start + kTextSizeBytes + number_at(start, kTextSizeBytes); }
  size_t end_of(size_t i) const { return i + 1 < entries() ? starts_[i + 1] : bytes.size(); }
  uint64_t number_at(size_t at, size_t width) const { return read_big_endian({bytes.data() + at, width}); }
  void set_number(size_t at, uint64_t number) {
    for (size_t i = kNodeNumberBytes; i-- > 0; number >>= 8) bytes[at + i] = static_cast<char>(number);
  }

  std::vector<size_t> starts_;  // of the entries in `bytes`
};

// The nodes from the root to the leaf in which a string belongs.
struct SortTree::Path {
  struct Step {
    Node node;
    size_t place;
  };
  std::vector<Step> steps;
  uint64_t rank = 0;
  bool found = false;
};

// -- Nodes

Bytes SortTree::key_of(uint64_t id) const {
  Bytes key = prefix_;
  append_big_endian(key, id, kNodeNumberBytes);
  return key;
}

// An empty tree stores nothing, and its root is an empty leaf.
std::optional<SortTree::Node> SortTree::root() const {
  Bytes bytes;
  if (!rows_->get(key_of(kRootId), bytes)) return Node(kRootId, 0);
  return Node::parse(kRootId, std::move(bytes));
}

std::optional<SortTree::Node> SortTree::child(const Node& parent, size_t index) const {
  Bytes bytes;
  if (!rows_->get(key_of(parent.child_id(index)), bytes)) return std::nullopt;
  std::optional<Node> node = Node::parse(parent.child_id(index), std::move(bytes));
  if (!node || node->height() + 1 != parent.height() || node->total() != parent.count(index))
    return std::nullopt;
  return std::move(*node);
}

void SortTree::store(Node&& node) { rows_->put(key_of(node.id), std::move(node.bytes), false); }

// A root with one child is replaced by that child.
void SortTree::store_root(Node&& node) {
  while (!node.is_leaf() && node.entries() == 1) {
    std::optional<Node> only = child(node, 0);
    if (!only) break;  // The next reader reports the broken tree.
    rows_->erase(key_of(only->id));
    only->id = kRootId;
    only->set_last_id(node.last_id());
    node = std::move(*only);
  }
  if (node.entries() == 0)
    rows_->erase(key_of(kRootId));
  else
    store(std::move(node));
}

// -- Reading

std::optional<SortTree::Path> SortTree::find(BytesView text) const {
  Path path;
  for (std::optional<Node> node = root(); node;) {
    const size_t place = node->place_of(text);
    path.rank += node->count_before(place);
    const Node& last = path.steps.emplace_back(Path::Step{std::move(*node), place}).node;
    if (last.is_leaf()) {
      path.found = place < last.entries() && last.text(place) == text;
      return path;
    }
    node = child(last, place);
  }
  return std::nullopt;
}

std::optional<uint64_t> SortTree::size() const {
  const std::optional<Node> node = root();
  return node ? std::optional(node->total()) : std::nullopt;
}

std::optional<uint64_t> SortTree::rank(BytesView text) const {
  const std::optional<Path> path = find(text);
  return path ? std::optional(path->rank) : std::nullopt;
}

bool SortTree::walk(uint64_t skip, bool descending, const Visitor& visit) const {
  const std::optional<Node> node = root();
  return node && walk(*node, skip, descending, visit) != Walked::broken;
}

SortTree::Walked SortTree::walk(const Node& node, uint64_t skip, bool descending,
                                const Visitor& visit) const {
  for (size_t step = 0; step < node.entries(); ++step) {
    const size_t i = descending ? node.entries() - 1 - step : step;
    if (skip >= node.count(i)) {
      skip -= node.count(i);
    } else if (node.is_leaf()) {
      if (!visit(node.text(i))) return Walked::stopped;
    } else {
      const std::optional<Node> below = child(node, i);
      const Walked walked = below ? walk(*below, std::exchange(skip, 0), descending, visit) : Walked::broken;
      if (walked != Walked::to_the_end) return walked;
    }
  }
  return Walked::to_the_end;
}

// -- Writing

bool SortTree::insert(BytesView text) {
  std::optional<Path> path = find(text);
  if (!path || path->found) return false;
  uint64_t last_id = path->steps.front().node.last_id();
  std::optional<TreeLink> added = TreeLink{Bytes(text)};  // the entry that the next node upwards gains
  for (size_t level = path->steps.size(); level-- > 0;) {
    Node& node = path->steps[level].node;
    const size_t place = path->steps[level].place;
    if (!node.is_leaf()) node.set_count(place, node.count(place) + 1 - (added ? added->count : 0));
    if (added) node.insert(node.is_leaf() ? place : place + 1, *added);
    added.reset();
    if (node.bytes.size() > node_bytes_ && node.entries() >= kEntriesToSplit) {
      Node upper = node.split(++last_id);
      added = upper.link(node.text(node.entries() - 1));
      store(std::move(upper));
    }
    if (level > 0) store(std::move(node));
  }
  Node top = std::move(path->steps.front().node);
  if (added) {
    Node lower = std::exchange(top, Node(kRootId, static_cast<uint8_t>(top.height() + 1)));
    lower.id = ++last_id;
    top.insert(0, {{}, lower.id, lower.total()});
    top.insert(1, *added);
    store(std::move(lower));
  }
  top.set_last_id(last_id);
  store(std::move(top));
  return true;
}

bool SortTree::erase(BytesView text) {
  std::optional<Path> path = find(text);
  if (!path || !path->found) return false;
  bool is_gone = true;  // whether the next node upwards loses its entry
  for (size_t level = path->steps.size(); level-- > 0;) {
    Node& node = path->steps[level].node;
    const size_t place = path->steps[level].place;
    if (is_gone)
      node.remove(place);
    else
      node.set_count(place, node.count(place) - 1);
    is_gone = node.entries() == 0;
    if (level == 0)
      store_root(std::move(node));
    else if (is_gone)
      rows_->erase(key_of(node.id));
    else
      store(std::move(node));
  }
  return true;
}

// Builds the tree level by level, from the leaves upwards.
void SortTree::assign(const std::vector<Bytes>& sorted) {
  erase_rows(*rows_, prefix_, prefix_ + '\xff');
  std::vector<TreeLink> links;
  links.reserve(sorted.size());
  for (const Bytes& text : sorted) links.push_back({text});
  uint64_t last_id = 0;
  for (uint8_t height = 0; !links.empty(); ++height) {
    std::vector<TreeLink> above;
    for (size_t first = 0, next = 0; first < links.size(); first = next) {
      Node node(kRootId, height);
      for (; next < links.size() && (node.entries() < 2 || node.bytes.size() < node_bytes_ / 2); ++next)
        node.insert(node.entries(), links[next]);
      if (node.entries() == links.size()) {
        node.set_last_id(last_id);
      } else {
        node.id = ++last_id;
        above.push_back(node.link(first == 0 ? BytesView() : BytesView(links[first - 1].bound)));
      }
      store(std::move(node));
    }
    links = std::move(above);
  }
}

}  // namespace atolldb::crdt
