#include "region/node/events/key_change.h"

#include <algorithm>

#include "crdt/replica/list_versions.h"
#include "crdt/replica/replica.h"
#include "crdt/types/lists/positions.h"
#include "crdt/types/streams/stream_items.h"

namespace atolldb::node {

namespace {

pubsub::KeyEvent removal_event(crdt::Type type) {
  using enum pubsub::KeyEvent;
  switch (type) {
    case crdt::Type::set:
      return srem;
    case crdt::Type::map:
      return hdel;
    case crdt::Type::zset:
      return zrem;
    case crdt::Type::list:
      return lrem;
    default:
      return xdel;
  }
}

uint64_t visible_items(const crdt::KeyState& key) {
  const auto* collection = crdt::find_collection(&crdt::Collection::type, key.type());
  return collection != nullptr ? key.count_items(collection->tag) : 0;
}

std::optional<crdt::Live> visible_item(const crdt::KeyState& key, const crdt::RowName& name) {
  std::optional<crdt::Row> row = key.type() == type_of(name.tag) ? key.get(name) : std::nullopt;
  if (!row || row->live.empty()) return std::nullopt;
  return std::move(*std::ranges::max_element(row->live, {}, &crdt::Live::hlc));
}

auto keep_first_item(std::optional<crdt::RowName>& found) {
  return [&found](BytesView row_key, BytesView row) {
    if (crdt::holds_live(row)) found = crdt::name_in(row_key);
    return !found;
  };
}

}  // namespace

KeyChange::KeyChange(const crdt::KeyState& before, const crdt::Delta& delta,
                     const std::vector<crdt::Part>& parts, pubsub::KeyEvents list_removals)
    : type_(before.type()),
      until_ms_(before.deadline()),
      siblings_(before.string().live.size()),
      is_concurrent_(delta.contexts.empty() || !delta.contexts.front().covers(before.clock())),
      list_removals_(list_removals) {
  if (type_ == crdt::Type::list) {
    before.walk_items(crdt::RowTag::item, {}, keep_first_item(first_));
    before.walk_items_back(crdt::RowTag::item, keep_first_item(last_));
  }
  const Dot dot = delta.dot();
  bool removes_items = false;
  for (const crdt::Part& part : parts) {
    clears_ = clears_ || part.name.tag == crdt::RowTag::header;
    has_timer_ = has_timer_ || crdt::find(part.timers, dot) != nullptr;
    if (key_type_of(part.name.tag) == crdt::Type::none) continue;
    bool adds = false;
    for (const crdt::Live& live : part.live) {
      if (!live.is_added() || live.dot != dot) continue;
      adds = true;
      note_write(before, part.name, live);
    }
    if (adds || !crdt::is_item(part.name.tag)) continue;
    removes_items = true;
    if (part.name.tag == crdt::RowTag::stream_state)
      note_stream_state(before, part.name, nullptr);
    else
      note_removal(before, part.name, removal_event(type_));
  }
  // A clear leaves the items that its writer has not seen.
  if (delta.omitted > 0 || (clears_ && is_concurrent_) || (removes_items && reads_left_ == 0))
    items_ = visible_items(before);
}

// Once the reads are used up, every further item counts as absent.
std::optional<crdt::Live> KeyChange::read_item(const crdt::KeyState& before, const crdt::RowName& name) {
  if (reads_left_ == 0) return std::nullopt;
  --reads_left_;
  return visible_item(before, name);
}

void KeyChange::note_write(const crdt::KeyState& before, const crdt::RowName& name, const crdt::Live& added) {
  written_type_ = type_of(name.tag);
  // As in Redis, adding a member again changes nothing, although Atoll replicates it.
  const auto add_unless_equal = [&](Event event) {
    if (written_.has(event)) return;
    const auto old = clears_ ? std::nullopt : read_item(before, name);
    if (!old || old->value != added.value) written_.add(event);
  };
  switch (name.tag) {
    case crdt::RowTag::element:
      return add_unless_equal(Event::sadd);
    case crdt::RowTag::scored:
      return added.is_total() ? written_.add(Event::zincr) : add_unless_equal(Event::zadd);
    case crdt::RowTag::field:
      if (!added.is_field_timer) return written_.add(added.is_total() ? Event::hincrby : Event::hset);
      return written_.add(added.field_until_ms == crdt::kNever ? Event::hpersist : Event::hexpire);
    case crdt::RowTag::item:
      return note_list_write(before, name, added.hlc);
    case crdt::RowTag::entry:
      return written_.add(Event::xadd);
    case crdt::RowTag::stream_state:
      return note_stream_state(before, name, &added);
    default:
      return written_.add(added.is_total() ? Event::incrby : Event::set);
  }
}

// A push lies on its side of the middle, even if the list was empty. A concurrent push may lie further out.
void KeyChange::note_list_write(const crdt::KeyState& before, const crdt::RowName& name, crdt::Hlc hlc) {
  const bool is_inside = !clears_ && first_ && last_ && *first_ <= name && name <= *last_;
  const crdt::ListPosition position = crdt::list_position(name.id);
  if (is_inside && read_item(before, name)) return written_.add(Event::lset);
  if (const auto version = crdt::ListVersion::of(name))
    return written_.add(position < version->middle() ? Event::lpush : Event::rpush);
  if (is_inside && !(is_concurrent_ && crdt::lists::may_be_pushed(position, hlc)))
    return written_.add(Event::linsert);
  written_.add(position < crdt::kListMiddle ? Event::lpush : Event::rpush);
}

// Deliveries also rewrite the rows of groups and consumers, and have no events.
void KeyChange::note_stream_state(const crdt::KeyState& before, const crdt::RowName& name,
                                  const crdt::Live* added) {
  namespace streams = crdt::streams;
  const bool is_pending_entry = streams::lane_or_group_in(name.id) > streams::kLastLane + 1;
  if (is_pending_entry || reads_left_ == 0) return;
  const std::optional<crdt::Live> old = read_item(before, name);
  if (!old && added == nullptr) return;
  const BytesView id(name.id.data(), name.id.size());
  const auto item = streams::decode_item(id, old ? old->value : added->value);
  if (!item || std::holds_alternative<streams::Top>(*item)) return;
  const auto* group = std::get_if<streams::Group>(&*item);
  if (added == nullptr) {
    removed_.emplace_back(name, group != nullptr ? Event::group_destroy : Event::delete_consumer);
  } else if (!old) {
    written_.add(group != nullptr ? Event::group_create : Event::create_consumer);
  } else if (group != nullptr) {
    const auto next = streams::decode_item(id, added->value);
    if (next && std::get<streams::Group>(*next).generation > group->generation)
      written_.add(Event::group_setid);
  }
}

void KeyChange::note_removal(const crdt::KeyState& before, const crdt::RowName& name, Event event) {
  if (read_item(before, name)) removed_.emplace_back(name, event);
}

void KeyChange::add_removals(const crdt::KeyState& after, pubsub::KeyEvents& out) const {
  for (const auto& [name, event] : removed_)
    if (!out.has(event) && !visible_item(after, name)) out.add(event);
  if (items_ && visible_items(after) < *items_) out.add(removal_event(type_));
  if (out.has(Event::group_destroy)) out.remove(Event::delete_consumer);
  if (!out.has(Event::lrem)) return;
  out.remove(Event::lrem);
  out.add(name_list_removals(after));
}

// The rows do not show from which end the last items of a list were taken.
pubsub::KeyEvents KeyChange::name_list_removals(const crdt::KeyState& after) const {
  if (!list_removals_.empty()) return list_removals_;
  pubsub::KeyEvents out;
  if (first_ && last_ && !visible_item(after, *first_)) out.add(Event::lpop);
  if (first_ && last_ && !visible_item(after, *last_)) out.add(Event::rpop);
  return out.has(Event::lpop) == out.has(Event::rpop) ? pubsub::KeyEvents(Event::lrem) : out;
}

pubsub::KeyEvents KeyChange::events(const crdt::KeyState& after) const {
  const crdt::Type type = after.type();
  pubsub::KeyEvents out = type == written_type_ ? written_ : pubsub::KeyEvents();
  if (!clears_ || (type == type_ && !writes())) add_removals(after, out);
  if (type == crdt::Type::none) {
    if (was_present()) out.add(Event::del);
    return out;
  }
  if (!was_present()) out.add(Event::created);
  // A delete has left a concurrent value, which reads now return.
  if (!writes() && was_present() && type != type_) out.add(Event::del);
  if (!writes() && type == crdt::Type::string && after.string().live.size() < siblings_) out.add(Event::set);
  const uint64_t until_ms = after.deadline();
  if (until_ms != crdt::kNever && (has_timer_ || (writes() && until_ms != until_ms_))) out.add(Event::expire);
  if (until_ms == crdt::kNever && has_timer_ && (until_ms_ != crdt::kNever || !was_present()))
    out.add(Event::persist);
  return out;
}

pubsub::KeyEvents KeyChange::events_if_expired() const {
  pubsub::KeyEvents out = written_;
  if (!was_present()) out.add(Event::created);
  out.add(Event::expire);
  out.add(Event::expired);
  return out;
}

}  // namespace atolldb::node
