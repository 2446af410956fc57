#include "crdt/types/lists/hidden_versions.h"

#include <algorithm>
#include <span>
#include <string>

#include "crdt/base/big_endian.h"
#include "crdt/base/canary.h"
#include "crdt/base/printable.h"
#include "crdt/replica/journal.h"
#include "crdt/replica/list_versions.h"
#include "crdt/replica/replica.h"
#include "crdt/types/registers/register_conflicts.h"

namespace atolldb::crdt::lists {

namespace {

// No push or insertion chooses a position that begins with these hexadecimal digits.
constexpr BytesView kFieldOfVersion = "000000006c697374";

void append_netstring(Bytes& text, BytesView value) {
  text.append(std::to_string(value.size())).append(":").append(value).append(",");
}

Bytes field_of_text(BytesView text) {
  Bytes hash;
  atolldb::append_big_endian(hash, hash_of(kFieldOfVersion, text).low);
  return Bytes(kFieldOfVersion) + hex_digits_of(hash);
}

Bytes text_of_version(const KeyRows& key, const ListVersion& version) {
  Bytes text;
  walk_version(key, version, [&](BytesView, BytesView row) {
    append_netstring(text, winner_in(row).value_or(Winner()).value);
    return true;
  });
  return text;
}

// Returns no items if the text is malformed.
std::vector<BytesView> items_in_text(BytesView text) {
  std::vector<BytesView> items;
  while (!text.empty()) {
    const size_t colon = text.find(':');
    const auto size = static_cast<size_t>(parse_integer(text.substr(0, colon)).value_or(-1));
    if (colon == BytesView::npos || size >= text.size() - colon - 1) return {};
    items.push_back(text.substr(colon + 1, size));
    text.remove_prefix(colon + size + 2);
  }
  return items;
}

// Unlike a walk, get() always applies the key's timers to the item's expiry time.
JournalRecord record_of_item(const KeyRows& key, BytesView at, BytesView bytes) {
  const Row row = key.get(name_in(at)).value_or(decode_stored(name_in(at), bytes));
  return kType.record(row, *register_of(row).winner);
}

// The record has the dot, the timestamp and the expiry time of the version's first item.
JournalRecord record_of_version(const KeyRows& key, const ListVersion& version) {
  JournalRecord record;
  walk_version(key, version, [&](BytesView at, BytesView row) {
    record = record_of_item(key, at, row);
    return false;
  });
  record.value = text_of_version(key, version);
  record.field = field_of_text(record.value);
  return record;
}

// Journals those of the versions whose items differ from `kept`.
void journal_versions(const KeyRows& key, std::span<const ListVersion> versions, BytesView kept,
                      const Dot& dot, std::vector<Part>& journal) {
  for (const ListVersion& version : versions) {
    const JournalRecord record = record_of_version(key, version);
    if (record.value == kept || canary("losing_list_not_journalled")) continue;
    if (record.value.size() <= kValueBytesMax) {
      journal.push_back(journal_part(dot, record));
      continue;
    }
    walk_version(key, version, [&](BytesView at, BytesView row) {
      journal.push_back(journal_part(dot, record_of_item(key, at, row)));
      return true;
    });
  }
}

void remove_versions(const KeyState& key, std::span<const ListVersion> versions, Delta& delta) {
  const Dot dot = delta.dot();
  for (const ListVersion& version : versions)
    walk_version(key, version, [&](BytesView at, BytesView row) {
      Part part = remove_item(key, name_in(at), decode_stored(name_in(at), row), dot, delta.parts);
      delta.parts.push_back(std::move(part));
      return true;
    });
}

}  // namespace

bool names_version(const std::optional<Bytes>& field) { return field && field->starts_with(kFieldOfVersion); }

// This runs for each concurrent update of the list, so the order is compared only if the values are equal.
bool may_have_losing_version(const KeyState& key) {
  const std::vector<ListVersion> versions = versions_of(key);
  if (versions.size() < 2) return false;
  const ListVersion& shown = versions.front();
  return std::any_of(versions.begin() + 1, versions.end(), [&](const ListVersion& hidden) {
    return summarize(key, hidden).values != summarize(key, shown).values ||
           summarize(key, hidden, true).sequence != summarize(key, shown, true).sequence;
  });
}

// Equal hidden versions are one conflict.
std::vector<Conflict> losing_versions(const KeyState& key) {
  std::vector<Conflict> out;
  const std::vector<ListVersion> versions = versions_of(key);
  if (versions.size() < 2) return out;
  const JournalRecord shown = record_of_version(key, versions.front());
  for (const ListVersion& hidden : std::span(versions).subspan(1)) {
    JournalRecord record = record_of_version(key, hidden);
    if (record.value == shown.value || std::ranges::count(out, record.value, &Conflict::value) > 0) continue;
    Conflict& conflict = out.emplace_back(conflict_of(record));
    conflict.what = Hidden::list;
    conflict.value = std::move(record.value);
    conflict.shown = shown.value;
    conflict.shown_dot = shown.loser;
    conflict.shown_hlc = shown.hlc;
  }
  return out;
}

void journal_losing_versions(const KeyState& key, const Dot& dot, std::vector<Part>& journal) {
  if (const std::vector<ListVersion> versions = versions_of(key); versions.size() > 1)
    journal_versions(key, std::span(versions).subspan(1), record_of_version(key, versions.front()).value, dot,
                     journal);
}

void remove_hidden_versions(const KeyState& key, Delta& delta) {
  const auto has_version = [](const Part& part) { return ListVersion::of(part.name).has_value(); };
  if (!delta.any_part(has_version) || find_part(delta, header_row()) != nullptr) return;
  const std::vector<ListVersion> versions = versions_of(key);
  if (versions.size() < 2 || canary("pop_uncovers_losing_list")) return;
  journal_losing_versions(key, delta.dot(), delta.parts);
  remove_versions(key, std::span(versions).subspan(1), delta);
}

// The records never expire, because this region cannot know how far the TTL has been extended.
Status journal_expired_list(const KeyState& key, Delta& delta) {
  if (!key.has_item_rows() || !key.replica().dated() || key.replica().origin().regions < 2) return ok();
  const ReadTime::Rewound any(key.replica().read_time());
  bool has_pushed_item = false;
  walk(key, End::left, [&](const Item& item) { return !(has_pushed_item = !ListVersion::of(item.name)); });
  if (!has_pushed_item) return ok();

  std::optional<JournalRecord> whole;
  Bytes text;
  const auto fits = [&] { return text.size() <= kValueBytesMax && delta.parts.size() <= kChangedMax; };
  walk(key, End::left, [&](const Item& item) {
    Row row = decode_stored(item.name, item.row);
    std::erase_if(row.live, [](const Live& l) { return l.superseded; });
    if (row.live.empty()) return true;
    const Live& winner = *register_of(row).winner;
    Part removal{.name = item.name};  // The part names single values, so spare_expired() leaves it alone.
    for (Live& l : row.live) {
      l.until_ms = kNever;
      removal.extra.insert(l.dot);
      if (&l != &winner) delta.parts.push_back(journal_part(delta.dot(), kType.record(row, l)));
    }
    delta.parts.push_back(std::move(removal));
    if (!whole) whole = kType.record(row, winner);
    append_netstring(text, winner.value);
    return fits();
  });
  if (!fits())
    return {
        Errc::too_large,
        "the destination stores an expired list whose TTL another region may have extended, and that list "
        "is too large for the conflict journal; delete the destination first"};
  if (!whole) return ok();
  whole->field = field_of_text(text);
  whole->value = std::move(text);
  delta.parts.push_back(journal_part(delta.dot(), *whole));
  return ok();
}

// The old rows of the version cannot stay, because a concurrent pop in another region removes them.
Result<Mutation> write_back_version(const KeyState& key, const WriteBack& request) {
  const std::vector<BytesView> items = items_in_text(request.conflict.value);
  if (items.empty())
    return {Errc::corrupt, "found other bytes, expected the items of a list in the conflict"};
  Delta delta = key.begin_delta(request.dot);
  delta.contexts.push_back(key.clock());
  const std::vector<ListVersion> versions = versions_of(key);
  const bool has_seen_shown = !request.conflict.lost && !versions.empty() &&
                              (request.shown.counter == 0 || request.shown == request.conflict.shown_dot);
  journal_versions(key, std::span(versions).subspan(has_seen_shown ? 1 : 0), request.conflict.value,
                   request.dot, delta.parts);
  remove_versions(key, versions, delta);
  const ListVersion version = ListVersion::next(key, request.hlc, key.replica().origin().region);
  for (size_t i = 0; i < items.size(); ++i)
    delta.parts.push_back(new_item(version.row_at(version.middle() + i * kVersionGap),
                                   {request.key, request.dot, request.hlc}, items[i]));
  Mutation out{std::move(delta)};
  finish_write_back(key, request, {}, out);
  if (key.type() == Type::none) out.until_ms = request.conflict.until_ms;
  return out;
}

}  // namespace atolldb::crdt::lists
