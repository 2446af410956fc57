#include <algorithm>
#include <string>

#include "crdt/base/size_limits.h"
#include "crdt/replica/journal.h"
#include "crdt/replica/list_versions.h"
#include "crdt/replica/replica.h"
#include "crdt/types/lists/hidden_versions.h"
#include "crdt/types/lists/list_rows.h"
#include "crdt/types/lists/positions.h"

namespace atolldb::crdt::lists {

namespace {

// Collects the parts of one update of a list.
class ListUpdate {
 public:
  // Requires: check_key() accepts the key.
  ListUpdate(Replica& replica, const Writing& by)
      : replica_(replica),
        by_(by),
        key_(replica, by.key, KeyState::to_write),
        delta_(key_.begin_delta(by.dot)) {
    if (!by.is_whole || !replica.origin().versions_lists) return;
    if (const std::optional<RowName> first = row_at(key_, 0))
      version_ = ListVersion::of(*first);
    else
      version_ = ListVersion::next(key_, by.hlc, replica.origin().region);
  }

  const KeyState& key() const { return key_; }
  bool exists() const { return key_.type() == Type::list; }
  uint64_t length() const { return exists() ? key_.count_items(RowTag::item) : 0; }

  void add(ListPosition position, BytesView value) {
    const RowName name = version_ && version_->contains(position)
                             ? version_->row_at(position)
                             : RowName{RowTag::item, list_id(position, by_.dot.actor.node)};
    delta_.parts.push_back(new_item(name, by_, value));
  }

  // Returns the position of the first of `items` items that are added at this end.
  Result<ListPosition> position_at(End end, size_t items) const {
    return version_ ? position_in_version(key_, *version_, end, items)
                    : position_to_push(key_, by_, end, items);
  }

  Status push(End end, const std::vector<BytesView>& values) {
    Result<ListPosition> position = position_at(end, values.size());
    if (!position) return position.error();
    if (version_ && !exists())
      if (Status journalled = journal_expired_list(key_, delta_); !journalled) return journalled;
    const ListPosition gap = version_ ? kVersionGap : kListGap;
    for (const BytesView value : values) {
      add(*position, value);
      *position = end == End::right ? *position + gap : *position - gap;
    }
    return ok();
  }

  void remove(const Item& item) {
    Part part = remove_item(key_, item.name, decode_stored(item.name, item.row), by_.dot, delta_.parts);
    delta_.parts.push_back(std::move(part));
  }

  void remove_from(End end, uint64_t items) {
    if (items == 0) return;
    walk(key_, end, [&](const Item& item) {
      remove(item);
      return --items > 0;
    });
  }

  // A clear would also remove the items of an expired life, whose TTL may have been extended elsewhere.
  void remove_all() {
    if (key_.lifetimes().items_ended_at() != 0 && length() <= kChangedMax)
      remove_from(End::left, length());
    else
      key_.clear_items(by_.dot, delta_);
  }

  // Adds the update to `result`, unless it changes nothing.
  Mutation finish(Mutation&& result) {
    if (delta_.parts.empty()) return std::move(result);
    delta_.contexts.push_back(key_.clock());
    if (!version_) remove_hidden_versions(key_, delta_);
    sort_parts(delta_.parts);
    result.delta = std::move(delta_);
    replica_.remember(std::move(key_));
    return std::move(result);
  }

 private:
  Replica& replica_;
  const Writing& by_;
  KeyState key_;
  Delta delta_;
  std::optional<ListVersion> version_;  // The new items belong to this version.
};

// Calls `write` with an empty update of a key that is a list or does not exist.
template <typename Write>
Result<Mutation> write_list(Replica& replica, const Writing& by, const Write& write) {
  if (Status checked = check_key(by.key); !checked) return checked.error();
  ListUpdate update(replica, by);
  if (update.key().is_other_than(Type::list)) return wrong_type();
  Result<Mutation> result = write(update);
  return result ? update.finish(std::move(*result)) : result;
}

Error too_many_items(const char* verb, size_t at_most) {
  return {Errc::too_large, "one command can " + std::string(verb) + " at most " + std::to_string(at_most) +
                               " items of a list, and nothing was done; " + verb + " them in several steps"};
}

// The items around the place of an insertion, the nearest first.
struct ListPlace {
  bool found = false;
  std::vector<Neighbour> left, right;
};

ListPlace place_beside(const KeyRows& key, End side, BytesView pivot) {
  ListPlace place;
  walk(key, End::left, [&](const Item& item) {
    const bool is_pivot = !place.found && item.value == pivot;
    place.found = place.found || is_pivot;
    const Neighbour neighbour{list_position(item.name.id), {item.hlc, item.dot}};
    if (place.found && !(is_pivot && side == End::right)) {
      place.right.push_back(neighbour);
    } else {
      if (place.left.size() == kNeighbours) place.left.pop_back();
      place.left.insert(place.left.begin(), neighbour);
    }
    return place.right.size() < kNeighbours;
  });
  return place;
}

}  // namespace

Result<Mutation> push(Replica& replica, const Writing& by, End end, const std::vector<BytesView>& values,
                      bool only_if_exists) {
  if (values.size() > limit_of(SizeLimit::changed_list_items, kChangedMax))
    return too_many_items("push", kChangedMax);
  for (const BytesView value : values)
    if (Status checked = check_value(value); !checked) return checked.error();
  return write_list(replica, by, [&](ListUpdate& update) -> Result<Mutation> {
    if (only_if_exists && !update.exists()) return Mutation{};
    if (Status pushed = update.push(end, values); !pushed) return pushed.error();
    return Mutation{.count = static_cast<int64_t>(update.length() + values.size())};
  });
}

Result<Mutation> pop(Replica& replica, const Writing& by, End end, uint64_t wanted) {
  return write_list(replica, by, [&](ListUpdate& update) -> Result<Mutation> {
    Mutation out{.found = update.exists()};
    if (!out.found || wanted == 0) return out;
    size_t bytes = 0;
    walk(update.key(), end, [&](const Item& item) {
      update.remove(item);
      bytes += out.values.emplace_back(item.value).size();
      return out.values.size() < wanted && out.values.size() <= kReturnedMax && bytes <= kPoppedBytesMax;
    });
    if (out.values.size() > limit_of(SizeLimit::taken_items, kReturnedMax))
      return too_many_items("pop", kReturnedMax);
    if (bytes <= limit_of(SizeLimit::taken_bytes, kPoppedBytesMax)) return out;
    return {Errc::too_large, "so many items have more than " + std::to_string(kPoppedBytesMax >> 20) +
                                 " MiB together, and nothing was done; pop fewer at once"};
  });
}

Result<Mutation> move(Replica& replica, const Writing& by, End from, End to) {
  return write_list(replica, by, [&](ListUpdate& update) -> Result<Mutation> {
    Mutation out{.found = update.exists()};
    walk(update.key(), from, [&](const Item& item) {
      out.value = item.value;
      if (from != to) update.remove(item);
      return false;
    });
    if (!out.found || from == to) return out;
    if (Status pushed = update.push(to, {out.value}); !pushed) return pushed.error();
    return out;
  });
}

Result<Mutation> set(Replica& replica, const Writing& by, int64_t index, BytesView value) {
  if (Status checked = check_key(by.key); !checked) return checked.error();
  if (Status checked = check_value(value); !checked) return checked.error();
  const KeyState key(replica, by.key, KeyState::to_read);
  if (key.is_other_than(Type::list)) return wrong_type();
  if (key.type() == Type::none) return {Errc::not_found, "no such key"};
  const std::optional<RowName> item = row_at(key, index);
  if (!item) return {Errc::not_found, "index out of range"};
  Delta delta = overwrite_item(key, by, *item, value);
  remove_hidden_versions(key, delta);
  sort_parts(delta.parts);
  return Mutation{std::move(delta), 1};
}

// As in a map, the part names no context. That tells the index of conflicts that siblings may remain.
Result<Mutation> set_with_context(Replica& replica, const Writing& by, BytesView field, BytesView value,
                                  const NamedContext& named) {
  if (Status checked = check_key(by.key); !checked) return checked.error();
  if (Status checked = check_value(value); !checked) return checked.error();
  const KeyState key(replica, by.key, KeyState::to_read);
  if (key.is_other_than(Type::list)) return wrong_type();
  const std::optional<RowName> item = row_of_field(field);
  const Row row = item ? key.get(*item).value_or(Row()) : Row();
  if (!item || row.live.empty()) return {Errc::not_found, "the list has no item with this id any more"};
  Part part = key.seen_item(*item, row);
  part.context = Part::kNoContext;
  part.extra.join(key.clock());
  part.live.push_back(sibling(by.dot, by.hlc, value));
  part.subject = row.subject;
  if (Status few = leave_standing(row.live, named, part); !few) return few.error();
  Delta delta = key.begin_delta(by.dot);
  delta.contexts.push_back(key.clock());
  delta.parts.push_back(std::move(part));
  for (const Live& l : row.live)
    if (goes_to_journal(l, named)) delta.parts.push_back(journal_part(by.dot, kType.record(row, l)));
  sort_parts(delta.parts);
  return Mutation{std::move(delta)};
}

Result<Mutation> insert(Replica& replica, const Writing& by, End side, BytesView pivot, BytesView value) {
  if (Status checked = check_value(value); !checked) return checked.error();
  return write_list(replica, by, [&](ListUpdate& update) -> Result<Mutation> {
    const ListPlace place = place_beside(update.key(), side, pivot);
    if (!place.found) return Mutation{.count = update.exists() ? -1 : 0};
    const Result<ListPosition> position = place.left.empty() || place.right.empty()
                                              ? update.position_at(side, 1)
                                              : position_between(place.left, place.right, by);
    if (!position) return position.error();
    update.add(*position, value);
    return Mutation{.count = static_cast<int64_t>(update.length() + 1)};
  });
}

Result<Mutation> remove(Replica& replica, const Writing& by, End from, uint64_t wanted, BytesView value,
                        std::optional<BytesView> cursor) {
  constexpr size_t kExaminedInPortion = 1'024;
  if (Status checked = check_position(Type::list, cursor.value_or("")); !checked) return checked.error();
  return write_list(replica, by, [&](ListUpdate& update) -> Result<Mutation> {
    const size_t removed_max = std::min(replica.removal_limit(), kChangedMax);
    uint64_t removed = 0, examined = 0;
    Bytes next;
    const auto visit = [&](const Item& item) {
      if (item.value == value) {
        update.remove(item);
        if (++removed >= wanted || removed > removed_max) return false;
      }
      if (cursor && ++examined == kExaminedInPortion) next = subject_of(item.name);
      return next.empty();
    };
    walk(update.key(), from, std::cref(visit), cursor.value_or(""));
    if (removed > replica.removal_limit()) return needs_portions();
    if (removed > limit_of(SizeLimit::changed_list_items, kChangedMax))
      return too_many_items("remove", kChangedMax);
    return Mutation{.count = static_cast<int64_t>(removed), .value = std::move(next)};
  });
}

Result<Mutation> trim(Replica& replica, const Writing& by, const Range& kept) {
  return write_list(replica, by, [&](ListUpdate& update) -> Result<Mutation> {
    const uint64_t length = update.length();
    const Span span = span_of(kept, length);
    if (span.size == 0) {
      if (length > 0) update.remove_all();
    } else if (length - span.size > replica.removal_limit()) {
      return needs_portions();
    } else if (length - span.size > limit_of(SizeLimit::changed_list_items, kChangedMax)) {
      return too_many_items("remove", kChangedMax);
    } else {
      update.remove_from(End::left, span.first);
      update.remove_from(End::right, length - span.first - span.size);
    }
    return Mutation{.count = static_cast<int64_t>(length - span.size), .is_change = span.size < length};
  });
}

}  // namespace atolldb::crdt::lists
