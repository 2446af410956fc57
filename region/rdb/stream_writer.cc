#include "region/rdb/stream_writer.h"

#include <algorithm>

#include "crdt/base/big_endian.h"
#include "region/rdb/codes.h"
#include "region/rdb/output.h"

namespace atolldb::rdb {
namespace {

namespace streams = crdt::streams;

// These are the default limits of Redis.
constexpr size_t kNodeEntriesMax = 100, kNodeBytes = 4096;

void append_raw_id(Bytes& out, const streams::Id& id) {
  append_big_endian(out, id.ms);
  append_big_endian(out, id.seq);
}

void append_numeric_id(Bytes& out, const streams::Id& id) {
  append_number(out, id.ms);
  append_number(out, id.seq);
}

void pack_entry(Listpack& node, const streams::Entry& entry, const streams::Id& base,
                const std::vector<BytesView>& base_fields) {
  const std::vector<BytesView> fields = streams::unpack_fields(entry.fields);
  bool shares = fields.size() == base_fields.size();
  for (size_t i = 0; shares && i < fields.size(); i += 2) shares = fields[i] == base_fields[i];
  node.add_integer(shares ? kSharesFieldNames : 0);
  node.add_integer(entry.id.ms - base.ms);
  node.add_integer(entry.id.seq - base.seq);
  if (!shares) node.add_integer(fields.size() / 2);
  for (size_t i = 0; i < fields.size(); ++i)
    if (!shares || i % 2 == 1) node.add_text(fields[i]);
  node.add_integer(shares ? 3 + fields.size() / 2 : 4 + fields.size());
}

}  // namespace

Status StreamWriter::add(const crdt::PieceItem& item) {
  std::optional<streams::Item> decoded = streams::decode_item(item.name, item.values.front().value);
  if (!decoded) return {Errc::corrupt, "the stream has a row that this node cannot read"};
  std::visit([this]<typename One>(One&& one) { this->take(std::forward<One>(one)); }, std::move(*decoded));
  return ok();
}

void StreamWriter::take(streams::Entry&& entry) {
  ++length_;
  top_.last = std::max(top_.last, entry.id);
  std::deque<streams::Entry>& lane = lanes_[entry.lane];
  lane.push_back(std::move(entry));
}

void StreamWriter::take(const streams::Top& top) { top_.include(top); }

void StreamWriter::take(const streams::Group& group) {
  Id last = group.last;
  for (const auto& [lane, entries] : lanes_) {
    const auto unread = std::ranges::upper_bound(entries, group.cursor(lane).to, {}, &streams::Entry::id);
    if (unread != entries.end()) last = std::min(last, predecessor(unread->id).value_or(Id()));
  }
  Bytes& head = groups_[streams::group_number(group.name)].head;
  append_string(head, group.name);
  append_numeric_id(head, last);
  append_number(head, last == group.last ? group.entries_read.value_or(UINT64_MAX) : UINT64_MAX);
}

void StreamWriter::take(const streams::Consumer& consumer) {
  if (const auto group = groups_.find(consumer.group); group != groups_.end())
    group->second.consumers[consumer.name].seen_ms = consumer.seen_ms;
}

void StreamWriter::take(const streams::Pending& pending) {
  const auto found = groups_.find(pending.group);
  if (found == groups_.end()) return;
  Group& group = found->second;
  ++group.pending_count;
  append_raw_id(group.pending, pending.id);
  append_little_endian(group.pending, pending.delivered_ms);
  append_number(group.pending, pending.deliveries);
  const auto owner = group.consumers.try_emplace(pending.consumer, Consumer{pending.delivered_ms, {}}).first;
  append_raw_id(owner->second.ids, pending.id);
}

void StreamWriter::note_head(streams::Lane lane, Status& status) {
  const std::deque<streams::Entry>& entries = lanes_[lane];
  if (entries.empty() || heads_.emplace(entries.front().id, lane).second) return;
  status = {Errc::invalid,
            "two regions have added an entry with the id " + text_of(entries.front().id) +
                ", and a payload can hold only one; COPY and the JSON lines of 'atoll export' keep both"};
}

streams::Entry StreamWriter::pop_lowest(Status& status) {
  const streams::Lane lane = heads_.extract(heads_.begin()).mapped();
  streams::Entry entry = std::move(lanes_[lane].front());
  lanes_[lane].pop_front();
  note_head(lane, status);
  return entry;
}

void StreamWriter::write_node(Bytes& out, Status& status) {
  const streams::Entry first = pop_lowest(status);
  const std::vector<BytesView> fields = streams::unpack_fields(first.fields);
  Listpack entries(form_), node(form_);
  pack_entry(entries, first, first.id, fields);
  size_t count = 1;
  for (; !heads_.empty() && count < kNodeEntriesMax && entries.bytes() < kNodeBytes; ++count)
    pack_entry(entries, pop_lowest(status), first.id, fields);
  node.add_integer(count);
  node.add_integer(0);  // the number of deleted entries
  node.add_integer(fields.size() / 2);
  for (size_t i = 0; i < fields.size(); i += 2) node.add_text(fields[i]);
  node.add_integer(0);
  node.add_all(entries);
  append_number(out, sizeof(Id));
  append_raw_id(out, first.id);
  node.append_to(out);
}

Steps StreamWriter::write(Bytes& out, Status& status) {
  for (const auto& lane : lanes_) note_head(lane.first, status);
  const Id first = heads_.empty() ? Id() : heads_.begin()->first;
  Bytes nodes;
  size_t count = 0;
  for (; !heads_.empty() && status; ++count) {
    const size_t before = nodes.size();
    write_node(nodes, status);
    co_yield nodes.size() - before + kNodeEntriesMax* Steps::kBytesOfStep;
  }
  append_number(out, count);
  out += nodes;
  append_number(out, length_);
  append_numeric_id(out, top_.last);
  append_numeric_id(out, first);
  append_numeric_id(out, top_.max_deleted);
  append_number(out, std::max(top_.added, length_));
  append_number(out, groups_.size());
  for (; !groups_.empty(); groups_.erase(groups_.begin())) {
    Group& group = groups_.begin()->second;
    append_number(out += group.head, group.pending_count);
    append_number(out += group.pending, group.consumers.size());
    co_yield group.pending.size();
    while (!group.consumers.empty()) {
      const auto consumer = group.consumers.extract(group.consumers.begin());
      append_string(out, consumer.key());
      append_little_endian(out, consumer.mapped().seen_ms);
      append_number(out, consumer.mapped().ids.size() / sizeof(Id));
      out += consumer.mapped().ids;
      co_yield 0;
    }
  }
}

}  // namespace atolldb::rdb
