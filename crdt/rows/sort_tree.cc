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
// Strings up to this size stay in their nodes, where programs before format 9 expect them.
constexpr size_t kInlineTextBytesMax = sizeof(double) + kShortElementBytesMax;
// This bit of an entry's size says that the entry has only its string's head, and the id of an overflow
// entry.
constexpr uint64_t kOverflowBit = 1U << 23;
constexpr size_t kOverflowHeadBytes = 64;

// The shortest string that is above `below` and not above `text`.
BytesView separator(BytesView below, BytesView text) {
  return text.substr(0, static_cast<size_t>(std::ranges::mismatch(below, text).in2 - text.begin()) + 1);
}

}  // namespace

// An inner node's entry for one of its children. No string of the child is less than `bound`, unless the
// child is the first. The entries of a leaf have the bound alone.
struct SortTree::Link {
  Bytes bound;
  uint64_t id = 0, count = 0;
};

// A node is changed in its encoded form, because most changes touch one entry.
class SortTree::Node {
 public:
  Node(uint64_t node_id, uint8_t node_height) : id(node_id), bytes(kNodeHeadBytes, '\0') {
    bytes[0] = static_cast<char>(node_height);
  }

  [[gnu::flatten]] static std::optional<Node> parse(uint64_t node_id, Bytes&& stored) {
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
  bool overflows(size_t i) const {
    return (static_cast<uint8_t>(bytes[starts_[i]]) & kOverflowBit >> 16) != 0;
  }
  uint64_t overflow_id(size_t i) const {
    return number_at(end_of_text(starts_[i]) - kNodeNumberBytes, kNodeNumberBytes);
  }
  // Returns only the head of a string that overflows.
  BytesView text(size_t i) const {
    return BytesView(bytes).substr(starts_[i] + kTextSizeBytes,
                                   overflows(i) ? kOverflowHeadBytes : number_at(starts_[i], kTextSizeBytes));
  }
  uint64_t child_id(size_t i) const { return number_at(end_of(i) - kLinkBytes, kNodeNumberBytes); }
  uint64_t count(size_t i) const {
    return is_leaf() ? 1 : number_at(end_of(i) - kNodeNumberBytes, kNodeNumberBytes);
  }
  // The strings below the first `end` entries.
  [[gnu::flatten]] uint64_t count_before(size_t end) const {
    if (is_leaf()) return end;
    uint64_t sum = 0;
    for (size_t i = 0; i < end; ++i) sum += count(i);
    return sum;
  }
  uint64_t total() const { return count_before(entries()); }
  // In a leaf, the first entry that is not less than `wanted`. Otherwise, the child in which it belongs.
  template <typename TextAt>
  size_t place_of(BytesView wanted, const TextAt& text_at) const {
    size_t low = is_leaf() ? 0 : 1, high = entries();
    while (low < high) {
      const size_t middle = (low + high) / 2;
      if (is_leaf() ? text_at(middle) < wanted : text_at(middle) <= wanted)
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

  void insert(size_t i, const Link& link, uint64_t size_flags = 0) {
    Bytes entry;
    append_big_endian(entry, link.bound.size() | size_flags, kTextSizeBytes);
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
  // The parent's entry for this node, which begins with `first`, and whose left neighbour ends with `before`.
  Link link(BytesView before, BytesView first) const {
    return {Bytes(is_leaf() ? separator(before, first) : first), id, total()};
  }

  uint64_t id;
  Bytes bytes;

 private:
  size_t link_bytes() const { return is_leaf() ? 0 : kLinkBytes; }
  size_t end_of_text(size_t start) const {
    return start + kTextSizeBytes + (number_at(start, kTextSizeBytes) & ~kOverflowBit);
  }
  size_t end_of(size_t i) const { return i + 1 < entries() ? starts_[i + 1] : bytes.size(); }
  uint64_t number_at(size_t at, size_t width) const {
    if (at + sizeof(uint64_t) > bytes.size()) return read_big_endian({bytes.data() + at, width});
    return read_big_endian({bytes.data() + at, sizeof(uint64_t)}) >> (64 - 8 * width);  // This is one load.
  }
  void set_number(size_t at, uint64_t number) {
    for (size_t i = kNodeNumberBytes; i-- > 0; number >>= 8) bytes[at + i] = static_cast<char>(number);
  }

  std::vector<size_t> starts_;  // of the entries in `bytes`
};

// The nodes from the root to the leaf in which a string belongs. A change alters all of them, and each
// node is stored only when it leaves the path.
struct SortTree::Path {
  struct Step {
    Node node;
    size_t place;
  };
  std::vector<Step> steps;
  bool found = false;
};

// -- Nodes

Bytes SortTree::key_of(uint64_t id) const {
  Bytes key;
  key.reserve(prefix_.size() + kNodeNumberBytes);
  key += prefix_;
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

// Returns the whole string of an entry. The result may refer to `buffer`.
std::optional<BytesView> SortTree::text_of(const Node& node, size_t index, Bytes& buffer) const {
  if (!node.overflows(index)) return node.text(index);
  if (!rows_->get(key_of(node.overflow_id(index)), buffer) || !buffer.starts_with(node.text(index)))
    return std::nullopt;
  return buffer;
}

void SortTree::add_entry(Node& node, size_t index, const Link& link, uint64_t& last_id) {
  if (link.bound.size() <= kInlineTextBytesMax) return node.insert(index, link);
  rows_->put(key_of(++last_id), Bytes(link.bound), false);
  Link shortened{link.bound.substr(0, kOverflowHeadBytes), link.id, link.count};
  append_big_endian(shortened.bound, last_id, kNodeNumberBytes);
  node.insert(index, shortened, kOverflowBit);
}

void SortTree::remove_entry(Node& node, size_t index) {
  if (node.overflows(index)) rows_->erase(key_of(node.overflow_id(index)));
  node.remove(index);
}

void SortTree::store(Node&& node) const { rows_->put(key_of(node.id), std::move(node.bytes), false); }

// A root with one child is replaced by that child.
void SortTree::store_root(Node&& node) {
  while (!node.is_leaf() && node.entries() == 1) {
    std::optional<Node> only = child(node, 0);
    if (!only) break;  // The next reader reports the broken tree.
    remove_entry(node, 0);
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

// Stores and drops the nodes below the first `levels` nodes of the path.
void SortTree::shorten(Path& path, size_t levels) const {
  for (; path.steps.size() > levels; path.steps.pop_back()) store(std::move(path.steps.back().node));
}

void SortTree::store(Path& path) {
  shorten(path, 1);
  if (!path.steps.empty()) store_root(std::move(path.steps.front().node));
}

// -- Reading

// Moves the path to `text`, and reads only the nodes that the path lacks. An empty path causes no write.
bool SortTree::seek(Path& path, BytesView text) const {
  constexpr size_t kUsualHeight = 4;
  std::vector<Path::Step>& steps = path.steps;
  steps.reserve(kUsualHeight);
  Bytes buffer;
  bool is_broken = false;
  // A head compares with `text` as its whole string does, unless `text` begins with that head.
  const auto comparable = [&](const Node& node, size_t i) {
    if (!node.overflows(i) || !text.starts_with(node.text(i))) return node.text(i);
    const std::optional<BytesView> whole = text_of(node, i, buffer);
    is_broken = is_broken || !whole;
    return whole.value_or(BytesView());
  };
  for (size_t level = 0;; ++level) {
    if (level == steps.size()) {
      std::optional<Node> next = level == 0 ? root() : child(steps.back().node, steps.back().place);
      if (!next) return false;
      steps.push_back({std::move(*next), 0});
    }
    const Node& node = steps[level].node;
    const size_t place = node.place_of(text, [&](size_t i) { return comparable(node, i); });
    steps[level].place = place;
    if (node.is_leaf()) {
      path.found = place < node.entries() && comparable(node, place) == text;
      return !is_broken;
    }
    if (level + 1 < steps.size() && steps[level + 1].node.id != node.child_id(place))
      shorten(path, level + 1);
  }
}

std::optional<uint64_t> SortTree::size() const {
  const std::optional<Node> node = root();
  return node ? std::optional(node->total()) : std::nullopt;
}

std::optional<uint64_t> SortTree::rank(BytesView text) const {
  Path path;
  if (!seek(path, text)) return std::nullopt;
  uint64_t before = 0;
  for (const Path::Step& step : path.steps) before += step.node.count_before(step.place);
  return before;
}

bool SortTree::walk(uint64_t skip, bool descending, const Visitor& visit) const {
  const std::optional<Node> node = root();
  return node && walk(*node, skip, descending, visit) != Walked::broken;
}

SortTree::Walked SortTree::walk(const Node& node, uint64_t skip, bool descending,
                                const Visitor& visit) const {
  Bytes buffer;
  for (size_t step = 0; step < node.entries(); ++step) {
    const size_t i = descending ? node.entries() - 1 - step : step;
    if (skip >= node.count(i)) {
      skip -= node.count(i);
    } else if (node.is_leaf()) {
      const std::optional<BytesView> text = text_of(node, i, buffer);
      if (!text) return Walked::broken;
      if (!visit(*text)) return Walked::stopped;
    } else {
      const std::optional<Node> below = child(node, i);
      const Walked walked = below ? walk(*below, std::exchange(skip, 0), descending, visit) : Walked::broken;
      if (walked != Walked::to_the_end) return walked;
    }
  }
  return Walked::to_the_end;
}

// -- Writing

bool SortTree::insert(BytesView text) { return apply({{Bytes(text), true}}); }
bool SortTree::erase(BytesView text) { return apply({{Bytes(text), false}}); }

bool SortTree::apply(std::vector<Change> changes) {
  std::ranges::sort(changes);
  Path path;
  for (size_t i = 0; i < changes.size(); ++i) {
    const auto& [text, inserts] = changes[i];
    if (!inserts && i + 1 < changes.size() && changes[i + 1].inserts && changes[i + 1].text == text)
      ++i;
    else if (!(inserts ? insert(path, text) : erase(path, text)))
      return false;
  }
  store(path);
  return true;
}

bool SortTree::insert(Path& path, BytesView text) {
  if (!seek(path, text) || path.found) return false;
  uint64_t last_id = path.steps.front().node.last_id();
  std::optional<Link> added = Link{Bytes(text)};  // the entry that the next node upwards gains
  for (size_t level = path.steps.size(); level-- > 0;) {
    Node& node = path.steps[level].node;
    const size_t place = path.steps[level].place;
    if (!node.is_leaf()) node.set_count(place, node.count(place) + 1 - (added ? added->count : 0));
    if (added) add_entry(node, node.is_leaf() ? place : place + 1, *added, last_id);
    added.reset();
    if (node.bytes.size() > node_bytes_ && node.entries() >= kEntriesToSplit) {
      Node upper = node.split(++last_id);
      Bytes lower_buffer, upper_buffer;
      const auto before = text_of(node, node.entries() - 1, lower_buffer),
                 first = text_of(upper, 0, upper_buffer);
      if (!before || !first) return false;
      added = upper.link(*before, *first);
      store(std::move(upper));
    }
    // The rest of the path may have moved to the upper half.
    if (added) shorten(path, level + 1);
  }
  Node& top = path.steps.front().node;
  if (added) {
    Node lower = std::exchange(top, Node(kRootId, static_cast<uint8_t>(top.height() + 1)));
    lower.id = ++last_id;
    top.insert(0, {{}, lower.id, lower.total()});
    add_entry(top, 1, *added, last_id);
    store(std::move(lower));
  }
  top.set_last_id(last_id);
  return true;
}

bool SortTree::erase(Path& path, BytesView text) {
  if (!seek(path, text) || !path.found) return false;
  bool is_gone = true;  // whether the next node upwards loses its entry
  for (size_t level = path.steps.size(); level-- > 0;) {
    Node& node = path.steps[level].node;
    const size_t place = path.steps[level].place;
    if (is_gone)
      remove_entry(node, place);
    else
      node.set_count(place, node.count(place) - 1);
    is_gone = node.entries() == 0;
    if (!is_gone) continue;
    rows_->erase(key_of(node.id));
    path.steps.pop_back();
  }
  return true;
}

// Builds the tree level by level, from the leaves upwards.
void SortTree::assign(const std::vector<Bytes>& sorted) {
  erase_rows(*rows_, prefix_, prefix_ + '\xff');
  std::vector<Link> links;
  links.reserve(sorted.size());
  for (const Bytes& text : sorted) links.push_back({text});
  uint64_t last_id = 0;
  for (uint8_t height = 0; !links.empty(); ++height) {
    std::vector<Link> above;
    for (size_t first = 0, next = 0; first < links.size(); first = next) {
      Node node(kRootId, height);
      for (; next < links.size() && (node.entries() < 2 || node.bytes.size() < node_bytes_ / 2); ++next)
        add_entry(node, node.entries(), links[next], last_id);
      if (node.entries() == links.size()) {
        node.set_last_id(last_id);
      } else {
        node.id = ++last_id;
        above.push_back(
            node.link(first == 0 ? BytesView() : BytesView(links[first - 1].bound), links[first].bound));
      }
      store(std::move(node));
    }
    links = std::move(above);
  }
}

}  // namespace atolldb::crdt
