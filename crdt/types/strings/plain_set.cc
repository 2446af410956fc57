#include "crdt/types/strings/plain_set.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/encoding/codec.h"
#include "crdt/encoding/packed_dots.h"
#include "crdt/replica/expiry_rules.h"
#include "crdt/rows/outline.h"
#include "crdt/rows/row_codec.h"

namespace atolldb::crdt::strings {

namespace {

// These constant bytes encode the delta's two parts (header row and string row), up to the string's value.
constexpr BytesView kParts("\x92\x93\x01\x01\x90\x94\x02\x01\x90", 9),
    kDatedParts("\x92\x93\x01\x01\x90\x95\x02\x01\x90", 9);

// Returns whether `encoded` is this version vector, in the plain or the packed encoding.
bool is_encoding_of(const DotSet& clock, BytesView encoded) {
  Bytes own;
  own.reserve(encoded.size() + 8);
  Writer writer(own);
  Reader(encoded).is_array() ? write(writer, clock) : write_packed(writer, clock);
  return own == encoded;
}

struct ReplacedString {
  Dot dot;
  uint64_t until_ms = kNever;
  RowDigest digest;
};

// Reads a string's row, or its summary.
std::optional<ReplacedString> read_replaced(BytesView row_key, BytesView stored) {
  if (is_summary(stored)) {
    Bytes unused;
    const std::optional<Outline> outline = outline_of(stored, unused);
    const std::optional<LoneString> lone = outline ? read_lone_string(outline->row) : std::nullopt;
    if (!outline || !lone) return std::nullopt;
    const auto bytes = static_cast<uint32_t>(row_key.size() + outline->value.offset + outline->value.length);
    return ReplacedString{lone->dot, lone->until_ms, {outline->digest, bytes}};
  }
  const std::optional<LoneString> old = read_lone_string(stored);
  if (!old) return std::nullopt;
  return ReplacedString{old->dot, old->until_ms, digest_of_plain(row_key, stored)};
}

// Reads the key. A value outside `seen` would remain as a sibling, which only the general path can write.
std::optional<PlainPlace> read_place(const Replica& replica, KeyView key, const DotSet* seen) {
  if (!replica.is_quiet(key) || is_long(key)) return std::nullopt;
  PlainPlace out{replica.placement().place_in(replica.partition(), key), {}, {}};
  out.prefix = key_prefix(out.key, key);
  bool plain = true;
  const auto visit = [&](BytesView row_key, BytesView row) {
    const bool is_string = row_key[out.prefix.size()] == static_cast<char>(RowTag::string);
    const std::optional<ReplacedString> old = is_string ? read_replaced(row_key, row) : std::nullopt;
    if (!old || (seen != nullptr && !seen->contains(old->dot))) return plain = false;
    out.before = old->digest;
    out.until_ms = old->until_ms;
    return true;
  };
  replica.rows().walk_summaries(out.prefix, KeyBounds(out.key, key).end(), std::cref(visit));
  return plain ? std::optional(std::move(out)) : std::nullopt;
}

bool has_empty_leaf(const Replica& replica, const KeyPlace& key) {
  return replica.digests().leaf(replica.placement().leaf_of(key.hash)) == Digest();
}

// A SET with a TTL needs the old expiry time, or each renewal would add an entry to the expiry index.
bool may_skip_read(const Replica& replica, const KeyPlace& key, const PlainDelta& delta,
                   const FoundRow& found) {
  return found.digest ? delta.until_ms == kNever && found.digest->bytes != 0
                      : found.is_own || has_empty_leaf(replica, key);
}

}  // namespace

Bytes summarize_row(BytesView row_key, BytesView row) {
  const std::optional<RowKeyParts> parts = parse_row_key(row_key);
  Bytes buffer;
  auto outline = parts && parts->name.tag == RowTag::string ? outline_of(row, buffer) : std::nullopt;
  if (!outline) return {};
  if (read_lone_string(row)) outline->digest = digest_of_plain(row_key, row);
  return encode_summary(*outline);
}

std::optional<PlainPlace> plain_place(const Replica& replica, KeyView key) {
  std::optional<PlainPlace> place = read_place(replica, key, nullptr);
  if (place && place->until_ms <= replica.time()) place.reset();
  return place;
}

BytesView encode_plain(const Replica& replica, const PlainHead& head, const PlainValue& value, Hlc hlc,
                       DotForm form, Bytes& delta) {
  const DotSet& clock = replica.clock();
  delta.reserve(96 + head.key.size() + value.bytes.size() + 24 * clock.entries().size());
  Writer writer(delta);
  const bool has_deadline = value.until_ms != kNever;
  write(writer, head, has_deadline);
  writer.array(1);
  form == DotForm::packed ? write_packed(writer, clock) : write(writer, clock);
  writer.raw(has_deadline ? kDatedParts : kParts);
  const size_t live = delta.size();
  writer.array(3);
  write(writer, head.dot);
  writer.uint(hlc.value);
  writer.bin(value.bytes);
  const size_t live_bytes = delta.size() - live;
  if (has_deadline) append_lone_deadline(delta, value.until_ms);
  return BytesView(delta).substr(live, live_bytes);
}

std::optional<PlainDelta> read_plain(BytesView delta) {
  Reader reader(delta);
  const bool has_deadline = delta.starts_with(kDatedUpdateHead);
  const std::optional<PlainHead> head = read_plain_head(reader, has_deadline);
  if (!head || reader.array() != 1) return std::nullopt;
  PlainDelta out{.key = head->key, .dot = head->dot};
  out.context = reader.value();
  if (!reader.try_raw(has_deadline ? kDatedParts : kParts)) return std::nullopt;
  out.live = reader.rest();
  if (has_deadline) {
    out.live.remove_suffix(std::min(out.live.size(), kLoneDeadlineBytes));
    out.until_ms = lone_deadline_in(reader.rest().substr(out.live.size()));
    if (out.until_ms == 0) return std::nullopt;
  }
  Reader value(out.live);
  if (value.array() != 3 || read_dot(value) != out.dot) return std::nullopt;
  value.uint();
  value.bin(kValueBytesMax);
  return value.done() ? std::optional(out) : std::nullopt;
}

// Both replicas have the same version vector, so a row that the coordinator has found exists here, too. If it
// has found no row, it may have lost the row unknowingly, while this replica's digest still counts the row.
// This replica then reads the key itself, unless the key's whole leaf of the Merkle tree is empty.
std::optional<PlainPlace> plain_place(const Replica& replica, const PlainDelta& delta,
                                      const std::optional<RowDigest>& before) {
  if (!replica.is_quiet(delta.key) ||
      (!is_encoding_of(replica.clock(), delta.context) && !canary("plain_set_on_another_clock")))
    return std::nullopt;
  const KeyPlace key = replica.placement().place(delta.key);
  if (key.partition != replica.partition()) return std::nullopt;
  if (!may_skip_read(replica, key, delta, {before})) return read_place(replica, delta.key, nullptr);
  return PlainPlace{key, key_prefix(key, delta.key), before};
}

std::optional<PlainDelta> check_plain(BytesView delta) {
  const std::optional<PlainDelta> set = read_plain(delta);
  if (!set) return std::nullopt;
  Reader context(set->context);
  read_any_form(context);
  return context.done() ? set : std::nullopt;
}

// The context lacks the coordinator's writes of other keys that were pending when it made the update. If only
// those have entered since, the key's row is still the one that the coordinator has found.
std::optional<PlainPlace> place_of_committed(const Replica& replica, const PlainDelta& delta,
                                             const std::optional<FoundRow>& found) {
  Reader reader(delta.context);
  const DotSet seen = read_any_form(reader);
  const KeyPlace key = replica.placement().place(delta.key);
  if (!replica.is_quiet(delta.key) || !replica.clock().covers(seen) || key.partition != replica.partition())
    return std::nullopt;
  const bool is_unchanged =
      has_only_earlier_unseen(replica.clock(), seen, delta.dot) || canary("pending_set_misses_arrival");
  if (found && is_unchanged && may_skip_read(replica, key, delta, *found))
    return PlainPlace{key, key_prefix(key, delta.key), found->digest};
  return read_place(replica, delta.key, &seen);
}

std::optional<ArrivalPlace> place_of_arrival(const Replica& replica, const PlainDelta& delta,
                                             const std::optional<FoundRow>& found) {
  Reader reader(delta.context);
  const DotSet seen = read_any_form(reader);
  const DotSet& clock = replica.clock();
  const KeyPlace key = replica.placement().place(delta.key);
  if (!reader.done() || !replica.is_quiet(delta.key) || !clock.covers(seen) ||
      key.partition != replica.partition())
    return std::nullopt;
  const DotSet::Entry* earlier = clock.find(delta.dot.actor);
  const bool is_in_step = (earlier != nullptr ? earlier->base : 0) + 1 == delta.dot.counter &&
                          has_only_earlier_unseen(clock, seen, delta.dot);
  if (found && is_in_step && may_skip_read(replica, key, delta, *found))
    return ArrivalPlace{{key, key_prefix(key, delta.key), found->digest}, true};
  auto place = read_place(replica, delta.key, canary("arriving_set_drops_sibling") ? nullptr : &seen);
  if (!place) return std::nullopt;
  return ArrivalPlace{std::move(*place), is_in_step};
}

PlainRow enter_plain(Replica& replica, PlainPlace&& at, BytesView live, const Dot& dot, uint64_t until_ms) {
  if (until_ms != kNever) replica.read_time().note_dated();
  if (until_ms < at.until_ms && deadlines_are_indexed()) replica.rows().note_deadline(at.prefix, until_ms);
  if (!at.before) replica.count_key(at.prefix, 1);  // The key has no other row with a value.
  at.prefix.push_back(static_cast<char>(RowTag::string));
  at.prefix.append(sizeof(RowId), '\0');
  return crdt::enter_plain(replica, at.key, std::move(at.prefix), at.before, live, dot, until_ms);
}

}  // namespace atolldb::crdt::strings
