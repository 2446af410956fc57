#include "crdt/types/maps/maps.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/base/printable.h"
#include "crdt/base/score.h"
#include "crdt/replica/expiry_rules.h"
#include "crdt/replica/journal.h"
#include "crdt/replica/replica.h"
#include "crdt/rows/field_ttls.h"
#include "crdt/types/maps/field.h"
#include "crdt/types/maps/map_type.h"
#include "crdt/types/registers/folded_totals.h"
#include "crdt/types/registers/plain_rows.h"

namespace atolldb::crdt {

RowName field_row(BytesView field, RowTag tag) { return {tag, hashed_id(field)}; }

namespace maps {

namespace {

constexpr size_t kExpiredFieldsOfPage = 10'000;

struct NamedField {
  RowName name;
  BytesView field;
  BytesView value;
};

// Sorts the fields into row order. Of several fields with one name, it keeps the last.
std::vector<NamedField> in_row_order(std::vector<NamedField> named) {
  if (named.size() < 2) return named;
  std::stable_sort(named.begin(), named.end(),
                   [](const NamedField& a, const NamedField& b) { return a.name < b.name; });
  const auto same = [](const NamedField& a, const NamedField& b) { return a.name == b.name; };
  named.erase(named.begin(), std::unique(named.rbegin(), named.rend(), same).base());
  return named;
}

// Checks the fields, and returns them in row order.
Result<std::vector<NamedField>> named_fields(const std::vector<FieldValue>& values, RowTag tag) {
  std::vector<NamedField> named;
  named.reserve(values.size());
  for (const auto& [field, value] : values) {
    if (field.size() > kElementBytesMax) return check_fields({field}, tag).error();
    if (Status checked = map_type(tag).check_field_value(value); !checked) return checked.error();
    if (counted_name_bytes(field.size()) + value.size() > kValueBytesMax)
      return {Errc::too_large, "a field's name and value have " +
                                   std::to_string(field.size() + value.size()) + " bytes together, at most " +
                                   std::to_string(kValueBytesMax + kShortElementBytesMax) + " are allowed"};
    named.push_back({field_row(field, tag), field, value});
  }
  return in_row_order(std::move(named));
}

// Lets concurrent timers reach a `value` that replaces the values in `shown` and keeps their TTL.
void mark_kept_field_ttl(const KeyState& key, const RowName& name, const Row& shown, Live& value) {
  if (name.tag != RowTag::field) return;
  const Row stored = shown.live.empty() ? Row() : key.stored(name);
  value.since_ms = since_of_sibling(stored, key.replica().time());
  give_basis_to_field(key, stored, shown, value);
}

bool has_score(const Row& row, BytesView score) {
  if (row.live.empty()) return false;
  const Result<Bytes> shown = register_of(row).value();
  return shown && parse_score(*shown) == parse_score(score);
}

// Reads the fields that a write replaces. A *plain* field has one value that this replica has seen, and no
// TTL. Such a field is replaced like an absent field, so its row is not decoded.
class ReplacedFields {
 public:
  ReplacedFields(const KeyState& key, size_t count, bool decodes_all)
      : key_(key),
        decodes_all_(decodes_all || !key.replica().sweeps().empty() ||
                     (key.replica().dated() && !key.lifetimes().timers().empty())),
        digests_max_(key.replica().digests().is_off() ? 0 : std::min(count, kDigestsMax)) {}

  // Returns the value of a plain field, which lasts until the next call. Any other field is put into `row`.
  std::optional<BytesView> read(const RowName& name, Row& row) {
    if (!key_.has_item_rows()) return std::nullopt;
    const Bytes place = row_key(key_.prefix(), name);
    if (!key_.replica().rows().get(place, stored_)) return std::nullopt;
    const auto item = decodes_all_ || is_dated(stored_) ? std::nullopt : read_lone_item(name.tag, stored_);
    if (!item || !key_.clock().contains(item->dot)) {
      key_.strip(name, row = decode_stored(name, stored_));
      return std::nullopt;
    }
    if (name.tag == RowTag::field && digests_.size() < digests_max_) {
      digests_.reserve(digests_max_);
      digests_.emplace_back(name, digest_of_plain(place, stored_));
    }
    return item->value;
  }
  Replica::PlainFields take_digests() { return std::move(digests_); }

 private:
  static constexpr size_t kDigestsMax = 64;

  const KeyState& key_;
  const bool decodes_all_;
  const size_t digests_max_;
  Bytes stored_;
  Replica::PlainFields digests_;
};

}  // namespace

// -- Reading

Result<std::optional<Bytes>> get(Replica& replica, KeyView name, BytesView field, RowTag tag) {
  if (Status checked = check_key(name); !checked) return checked.error();
  const KeyState key(replica, name, KeyState::to_read);
  if (key.is_other_than(type_of(tag))) return wrong_type();
  const std::optional<Row> row = key.get(field_row(field, tag));
  if (!row || row->live.empty()) return std::optional<Bytes>();
  Result<Bytes> value = register_of(*row).value();
  if (!value) return value.error();
  return std::optional<Bytes>(std::move(value).value());
}

Result<Siblings> siblings(Replica& replica, KeyView name, BytesView field, RowTag tag) {
  if (Status checked = check_key(name); !checked) return checked.error();
  const KeyState key(replica, name, KeyState::to_read);
  if (key.is_other_than(type_of(tag))) return wrong_type();
  Row row = key.get(field_row(field, tag)).value_or(Row{});
  std::optional<Bytes> added = added_to(register_of(row));
  return siblings_of(std::move(row.live), std::move(added), std::move(row.baselines));
}

Result<uint64_t> count(Replica& replica, KeyView name, RowTag tag) {
  if (Status checked = check_key(name); !checked) return checked.error();
  const KeyState key(replica, name, KeyState::to_read);
  if (key.is_other_than(type_of(tag))) return wrong_type();
  return key.count_items(tag);
}

Result<Fields> fields(Replica& replica, KeyView name, BytesView after, size_t limit, size_t bytes_max,
                      RowTag tag) {
  if (Status checked = check_key(name); !checked) return checked.error();
  if (Status checked = check_position(type_of(tag), after); !checked) return checked.error();
  const KeyState key(replica, name, KeyState::to_read);
  if (key.is_other_than(type_of(tag))) return wrong_type();
  Fields out;
  constexpr size_t kUsualFields = 8;
  out.fields.reserve(kUsualFields);
  Bytes last;
  size_t size = 0, expired = 0;
  std::optional<Error> failed;
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    const bool is_live = holds_live(bytes);
    if (!is_live && (bytes != kExpiredField || ++expired < kExpiredFieldsOfPage)) return true;
    const RowName item = name_in(row_key);
    if ((out.fields.size() >= limit || size >= bytes_max || expired > kExpiredFieldsOfPage) &&
        may_end_page(last, item)) {
      out.next = last;
      return false;
    }
    last.assign(item.id.data(), item.id.size());
    if (!is_live) return true;
    if (const auto plain = read_plain_field(bytes)) {
      size += plain->first.size() + plain->second.size();
      out.fields.emplace_back(plain->first, plain->second);
      return true;
    }
    Row row = decode_stored(item, bytes);
    Result<Bytes> value = register_of(row).value();
    if (!value) {
      failed = value.error();
      failed->message += ", in field \"" + printable_name(row.subject) + "\"";
      return false;
    }
    size += row.subject.size() + value->size();
    out.fields.emplace_back(std::move(row.subject), std::move(value).value());
    return true;
  };
  key.walk_items(tag, after, std::cref(visit));
  if (failed) return *failed;
  return out;
}

// -- Writing

Result<Mutation> set(Replica& replica, KeyView name, const std::vector<FieldValue>& values, const Dot& dot,
                     Hlc hlc, RowTag tag, std::optional<uint64_t> field_until_ms) {
  if (Status checked = check_key(name); !checked) return checked.error();
  const Result<std::vector<NamedField>> named = named_fields(values, tag);
  if (!named) return named.error();
  KeyState key(replica, name, KeyState::to_write);
  if (key.is_other_than(type_of(tag))) return wrong_type();
  if (values.empty()) return Mutation{};
  Delta delta = key.begin_delta(dot);
  delta.contexts.push_back(key.clock());
  int64_t added = 0;
  bool is_change = !is_sorted_item(tag) || named->size() != values.size();
  delta.parts.reserve(named->size());
  ReplacedFields replaced(key, named->size(), !field_until_ms);
  for (const NamedField& item : *named) {
    Row row;
    const std::optional<BytesView> plain = replaced.read(item.name, row);
    if (!plain && row.live.empty()) ++added;
    is_change =
        is_change || !(plain ? parse_score(*plain) == parse_score(item.value) : has_score(row, item.value));
    Part part = row.empty() ? key.seen_item(item.name, row)
                            : remove_field(key, item.name, row, true, dot, delta.parts);
    if (canary("field_keeps_totals")) part.baselines.clear();
    part.live.push_back(sibling(dot, hlc, item.value));
    part.live.back().field_until_ms = field_until_ms ? *field_until_ms : own_deadline(row);
    if (!field_until_ms) mark_kept_field_ttl(key, item.name, row, part.live.back());
    part.subject = item.field;
    delta.parts.push_back(std::move(part));
  }
  sort_parts(delta.parts);
  replica.remember(std::move(key), replaced.take_digests());
  return Mutation{.delta = std::move(delta), .count = added, .is_change = is_change};
}

Result<Mutation> replace(Replica& replica, KeyView name, const std::vector<FieldValue>& values,
                         const Dot& dot, Hlc hlc, RowTag tag) {
  if (values.empty()) return replica.del(name, dot, hlc);
  if (Status checked = check_key(name); !checked) return checked.error();
  const Result<std::vector<NamedField>> named = named_fields(values, tag);
  if (!named) return named.error();
  KeyState key(replica, name, KeyState::to_write);
  Delta delta = key.remove_value(dot);
  if (!key.clear_within_limit(dot, delta)) return needs_portions();
  std::erase_if(delta.parts, [&](const Part& part) {
    return std::ranges::binary_search(*named, part.name, {}, &NamedField::name);
  });
  std::vector<Part> journalled_already;
  for (const NamedField& item : *named) {
    const Row row = key.get(item.name).value_or(Row{});
    Part& part = delta.parts.emplace_back(remove_field(key, item.name, row, true, dot, journalled_already));
    part.live.push_back(sibling(dot, hlc, item.value));
    part.subject = item.field;
  }
  sort_parts(delta.parts);
  replica.remember(std::move(key));
  return Mutation{std::move(delta), static_cast<int64_t>(named->size()), {}};
}

Result<Mutation> set_with_context(Replica& replica, KeyView name, const FieldValue& value,
                                  const NamedContext& named, const Dot& dot, Hlc hlc, RowTag tag) {
  if (Status checked = check_key(name); !checked) return checked.error();
  if (Status checked = check_fields({value.first}, tag); !checked) return checked.error();
  if (Status checked = map_type(tag).check_field_value(value.second); !checked) return checked.error();
  KeyState key(replica, name, KeyState::to_write);
  if (key.is_other_than(type_of(tag))) return wrong_type();
  const RowName item = field_row(value.first, tag);
  const Row row = key.get(item).value_or(Row{});
  if (Status whole = check_folded_totals(row, named, key.clock()); !whole) return whole.error();
  Part part = remove_siblings(key, item, row);
  part.live.push_back(sibling(dot, hlc, value.second));
  part.live.back().field_until_ms = own_deadline(row);
  if (!row.live.empty()) mark_kept_field_ttl(key, item, row, part.live.back());
  // The client has not been shown the increments that the winning score includes.
  if (const Live* winner = tag == RowTag::scored ? register_of(row).winner : nullptr;
      winner != nullptr && std::ranges::count(named.dots, winner->dot, &NamedContext::Named::dot) > 0)
    part.live.back().basis = winner->basis;
  part.subject = value.first;
  if (Status few = leave_standing(row.live, named, part); !few) return few.error();
  for (const Live& l : row.live)
    if (const auto seen = l.is_total() ? named_baseline(l, named) : std::nullopt)
      join_baseline(part.baselines, l.dot.actor, *seen);
  Delta delta = key.begin_delta(dot);
  delta.contexts.push_back(key.clock());
  delta.parts.push_back(std::move(part));
  for (const Live& l : row.live)
    if (goes_to_journal(l, named)) delta.parts.push_back(field_journal_part(dot, tag, l, row));
  sort_parts(delta.parts);
  replica.remember(std::move(key));
  return Mutation{std::move(delta), row.live.empty() ? 1 : 0, {}};
}

Result<Mutation> remove(Replica& replica, KeyView name, const std::vector<BytesView>& field_names,
                        const Dot& dot, Hlc, RowTag tag) {
  if (Status checked = check_key(name); !checked) return checked.error();
  if (Status checked = check_fields(field_names, tag); !checked) return checked.error();
  std::vector<NamedField> named;
  named.reserve(field_names.size());
  for (const BytesView field : field_names) named.push_back({field_row(field, tag), field, {}});
  KeyState key(replica, name, KeyState::to_write);
  if (key.is_other_than(type_of(tag))) return wrong_type();
  Delta delta = key.begin_delta(dot);
  int64_t removed = 0;
  for (const NamedField& item : in_row_order(std::move(named))) {
    const std::optional<Row> row = key.get(item.name);
    // An expired field is removed, too, because another region may have extended its TTL.
    if (!row || (row->live.empty() && !key.has_item_at_any_time(item.name))) continue;
    removed += row->live.empty() ? 0 : 1;
    delta.parts.push_back(remove_field(key, item.name, *row, true, dot, delta.parts));
  }
  if (delta.parts.empty()) return Mutation{};
  delta.contexts.push_back(key.clock());
  sort_parts(delta.parts);
  replica.remember(std::move(key));
  return Mutation{.delta = std::move(delta), .count = removed, .is_change = removed > 0};
}

// An increment says nothing about the field's siblings, so it has no context.
Result<Mutation> add(Replica& replica, KeyView name, BytesView field, const Amount& amount, const Dot& dot,
                     Hlc, RowTag tag) {
  if (Status checked = check_key(name); !checked) return checked.error();
  if (Status checked = check_fields({field}, tag); !checked) return checked.error();
  KeyState key(replica, name, KeyState::to_write);
  if (key.is_other_than(type_of(tag))) return wrong_type();
  Part part;
  part.name = field_row(field, tag);
  Row row = key.stored(part.name);
  const uint64_t since_ms = since_of_total(row, replica.time());
  if (!row.empty()) key.strip(part.name, row);
  Delta delta = key.begin_delta(dot);
  const Live* previous = nullptr;
  for (const Live& l : row.live)
    if (l.is_total() && l.dot.actor == dot.actor) previous = &l;
  if (previous != nullptr) part.after.push_back(previous->dot);
  if (const auto held = baseline_of(row.baselines, dot.actor)) part.baselines.push_back({dot.actor, *held});
  Result<Incremented> next = increment(register_of(row), previous, dot, amount, true);
  if (!next) return next.error();
  if (row.live.size() > 1 && !replica.stable_floors().empty() && !key.altered()) {
    const Baselines folded = fold_totals(row, replica.stable_floors());
    if (!folded.empty() && !any_field_ttl(key.stored(part.name).live)) join_baselines(part.baselines, folded);
  }
  next->total.field_until_ms = own_deadline(row);
  next->total.since_ms = next->total.field_until_ms == kNever ? since_ms : 0;
  part.live.push_back(std::move(next->total));
  part.subject = field;
  delta.parts.push_back(std::move(part));
  replica.remember(std::move(key));
  return Mutation{std::move(delta), row.live.empty() ? 1 : 0, std::move(next->value)};
}

}  // namespace maps

}  // namespace atolldb::crdt
