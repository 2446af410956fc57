#include "region/rdb/stream_reader.h"

#include <algorithm>
#include <deque>
#include <map>

#include "crdt/base/printable.h"
#include "crdt/replica/piece_type.h"
#include "crdt/types/streams/stream_items.h"
#include "region/rdb/codes.h"
#include "region/rdb/packed.h"

namespace atolldb::rdb {
namespace {

namespace streams = crdt::streams;

class StreamReader {
 public:
  StreamReader(Input& in, int layout, PieceBuilder& out) : in_(in), layout_(layout), out_(out) {}

  Steps read() {
    for (uint64_t left = in_.number(); left > 0 && in_.is_ok(); --left) co_yield read_node();
    read_top();
    for (uint64_t left = in_.number(); left > 0 && in_.is_ok(); --left) co_yield read_group();
    if (layout_ >= 4) co_yield skip_idempotent_producers();
  }

 private:
  // No command has room for more fields.
  static constexpr uint64_t kFieldsMax = 1U << 19;

  struct Delivery {
    streams::Id id;
    uint64_t ms = 0, count = 0;
    bool has_owner = false;
  };

  static streams::Id raw_id(Input& in) { return {in.big_endian(8), in.big_endian(8)}; }
  streams::Id numeric_id() { return {in_.number(), in_.number()}; }
  // Redis treats times and counts as signed numbers.
  static uint64_t not_negative(uint64_t number) { return number > INT64_MAX ? 0 : number; }
  uint64_t time() { return not_negative(in_.little_endian(8)); }
  void expect(bool holds, const char* otherwise) {
    if (!holds) in_.fail_as_damaged(std::string("found a stream with ") + otherwise);
  }

  void add(const streams::Item& item, const streams::Id& id = {}) {
    if (!in_.is_ok()) return;
    if (!streams::check_id(id)) return out_.reject(Obstacle::stream, "the id " + text_of(id));
    crdt::PieceItem packed = streams::piece_item(item);
    if (const Status fits = crdt::piece_type(crdt::Type::stream).check(packed); !fits)
      return out_.reject(Obstacle::stream, fits.error().message);
    out_.add_of_stream(std::move(packed));
  }

  Bytes text(Unpacker& node) {
    Bytes element;
    expect(node.next(element), "a malformed listpack");
    return element;
  }
  uint64_t integer(BytesView element) {
    const std::optional<int64_t> number = integer_in(element);
    expect(number.has_value(), "a text in place of a number");
    return static_cast<uint64_t>(number.value_or(0));
  }
  bool fits(uint64_t fields) {
    if (fields > kFieldsMax)
      out_.reject(Obstacle::stream, "an entry of " + std::to_string(fields) + " fields");
    return fields <= kFieldsMax;
  }

  // A node has a base id and a listpack. The listpack begins with two counts, and with field names that the
  // node's entries may share.
  Steps read_node() {
    Bytes key;
    expect(in_.string(key, sizeof(streams::Id)) == sizeof(streams::Id), "a node without an id");
    Input of_key(key);
    const streams::Id base = raw_id(of_key);
    const Bytes bytes = out_.read_packed();
    if (out_.has_rejected()) co_return;
    Unpacker node(Packing::listpack, bytes);
    integer(text(node));
    integer(text(node));
    const uint64_t names = integer(text(node));
    if (!fits(names)) co_return;
    for (shared_names_.clear(); shared_names_.size() < names && in_.is_ok();) {
      shared_names_.push_back(text(node));
      co_yield shared_names_.back().size();
    }
    expect(text(node) == "0", "a malformed node");
    for (Bytes flags; in_.is_ok() && !out_.has_rejected() && node.next(flags);)
      co_yield read_entry(node, base, integer(flags));
    expect(out_.has_rejected() || node.is_whole(), "a malformed listpack");
  }

  // An entry has flags, its distance from the base id, its fields, and the number of these elements.
  Steps read_entry(Unpacker& node, streams::Id id, uint64_t flags) {
    id.ms += integer(text(node));
    id.seq += integer(text(node));
    const bool shares = (flags & kSharesFieldNames) != 0, is_deleted = (flags & kDeletedEntry) != 0;
    const uint64_t count = shares ? shared_names_.size() : integer(text(node));
    if (!fits(count)) co_return;
    std::vector<Bytes> fields;
    for (size_t i = 0; i < count && in_.is_ok(); ++i) {
      fields.push_back(!shares ? text(node) : is_deleted ? Bytes() : shared_names_[i]);
      fields.push_back(text(node));
      co_yield 0;
    }
    expect(count > 0 && integer(text(node)) == (shares ? 3 + count : 4 + 2 * count), "a malformed entry");
    if (!is_deleted) add_entry(id, fields);
  }

  void add_entry(const streams::Id& id, const std::vector<Bytes>& fields) {
    expect(std::exchange(last_, id) < id, "ids that do not ascend");
    if (entries_++ == 0) first_ = id;
    add(streams::Entry{.id = id, .fields = streams::pack_fields(fields)}, id);
  }

  void read_top() {
    expect(in_.number() == entries_ || out_.has_rejected(), "a wrong length");
    streams::Top top{.last = std::max(last_, numeric_id()), .added = entries_};
    if (layout_ >= 2) {
      numeric_id();  // that of the first entry
      top.max_deleted = numeric_id();
      top.added = std::max(entries_, not_negative(in_.number()));
    }
    top_ = top.last;
    add(top);
  }

  // A group lists its pending entries, and each consumer then names those that it owns.
  Steps read_group() {
    const streams::GroupNumber group = read_position_of_group();
    deliveries_.clear();
    for (uint64_t left = in_.number(); left > 0 && in_.is_ok(); --left) {
      read_delivery();
      co_yield 0;
    }
    unowned_ = deliveries_.size();
    for (uint64_t left = in_.number(); left > 0 && in_.is_ok(); --left) {
      read_consumer(group);
      co_yield read_owned();
    }
    consumer_ = {group, {}};
    if (layout_ >= 5) co_yield read_owned();  // Consumers have given these entries back.
    expect(unowned_ == 0, "a pending entry without a consumer");
  }

  streams::GroupNumber read_position_of_group() {
    streams::Group group{.name = out_.read_name()};
    group.start = group.last = numeric_id();
    if (const uint64_t count = layout_ >= 2 ? in_.number() : entries_up_to(group.last); count <= INT64_MAX)
      group.entries_read = count;
    const auto [known, is_new] = groups_.try_emplace(streams::group_number(group.name), group.name);
    expect(is_new || known->second != group.name || out_.has_rejected(), "the same group twice");
    if (!is_new)
      out_.reject(Obstacle::stream,
                  "the group \"" + printable_name(group.name) + "\" has the hash of another");
    add(group);
    return known->first;
  }

  // The first layout does not count what a group has read. The count is known only at the stream's ends.
  uint64_t entries_up_to(const streams::Id& id) const {
    if (entries_ == 0 || id < first_) return 0;
    return id == top_ ? entries_ : id == first_ ? 1 : UINT64_MAX;
  }

  void read_delivery() {
    const Delivery next{raw_id(in_), time(), not_negative(in_.number())};
    expect((deliveries_.empty() ? streams::Id() : deliveries_.back().id) < next.id,
           "pending ids that do not ascend");
    deliveries_.push_back(next);
  }

  void read_consumer(streams::GroupNumber group) {
    consumer_ = {group, out_.read_name(), time()};
    if (layout_ >= 3) time();  // that of its latest delivery
    add(consumer_);
  }

  Steps read_owned() {
    for (uint64_t left = in_.number(); left > 0 && in_.is_ok(); --left) {
      add_pending(raw_id(in_));
      co_yield 0;
    }
  }

  void add_pending(const streams::Id& id) {
    const auto found = std::ranges::lower_bound(deliveries_, id, {}, &Delivery::id);
    if (found == deliveries_.end() || found->id != id || std::exchange(found->has_owner, true))
      return expect(false, "a consumer whose entry is not pending for it");
    --unowned_;
    add(streams::Pending{consumer_.group, id, consumer_.name, found->ms, found->count}, id);
  }

  // Redis remembers these ids for a short time, for the option IDMP of XADD, which Atoll lacks.
  Steps skip_idempotent_producers() {
    numeric_id();  // two settings
    for (uint64_t producers = in_.number(); producers > 0 && in_.is_ok(); --producers) {
      in_.skip_string();
      co_yield 0;
      for (uint64_t ids = in_.number(); ids > 0 && in_.is_ok(); --ids) {
        in_.skip_string();
        numeric_id();
        co_yield 0;
      }
    }
    numeric_id();  // two statistics
  }

  Input& in_;
  const int layout_;
  PieceBuilder& out_;
  std::vector<Bytes> shared_names_;  // of the current node
  streams::Id first_, last_, top_;
  uint64_t entries_ = 0;
  std::map<streams::GroupNumber, Bytes> groups_;
  std::deque<Delivery> deliveries_;  // of the current group
  size_t unowned_ = 0;
  streams::Consumer consumer_;
};

}  // namespace

Steps read_stream(Input& in, int layout, PieceBuilder& builder) {
  StreamReader reader(in, layout, builder);
  co_yield reader.read();
}

}  // namespace atolldb::rdb
