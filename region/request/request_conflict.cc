#include "region/request/request_conflict.h"

#include <algorithm>
#include <charconv>
#include <string>

#include "crdt/base/big_endian.h"
#include "crdt/base/decimal.h"
#include "crdt/encoding/codec.h"
#include "crdt/encoding/digest.h"

namespace atolldb::region {

namespace {
constexpr BytesView kIdLetters = "0123456789abcdefghjkmnpqrstvwxyz";  // none that looks like another
constexpr int kBitsALetter = 5;
constexpr size_t kPlaceLetters = kIdHashBits / kBitsALetter, kOwnLetters = 7;
constexpr size_t kFoundBy = kPlaceLetters + 1;  // so many letters name a conflict among a few others

// The highest bits first.
void append_letters(uint64_t hash, size_t letters, Bytes& out) {
  for (size_t i = 0; i < letters; ++i, hash <<= kBitsALetter) out += kIdLetters[hash >> (64 - kBitsALetter)];
}

// A sum grows, and a set or map has many updates: while they stand, they are named by what they are.
Bytes own_name(const crdt::Conflict& conflict) {
  if (!conflict.lost && conflict.what != crdt::Hidden::value) return {static_cast<char>(conflict.what)};
  const auto dot = crdt::pack(conflict.dot);
  Bytes out(dot.data(), dot.size());
  if (conflict.what == crdt::Hidden::element) out += conflict.value;
  return out;
}
}  // namespace

Bytes conflict_id(uint64_t key_hash, KeyView key, const crdt::Conflict& conflict) {
  Bytes out;
  append_letters(key_hash, kPlaceLetters, out);
  const Bytes field = conflict.field ? '=' + *conflict.field : Bytes();
  const Bytes database(key.database(), '\0');  // none of database 0
  const Bytes name =
      database + Bytes(key.bytes()) + '\0' + std::to_string(field.size()) + field + own_name(conflict);
  append_letters(crdt::hash_of("conflict", name).low, kOwnLetters, out);
  return out;
}

std::optional<uint64_t> first_hash_of(BytesView id) {
  if (id.size() < kFoundBy || id.size() > kPlaceLetters + kOwnLetters) return std::nullopt;
  uint64_t hash = 0;
  for (const char letter : id) {
    if (kIdLetters.find(letter) == BytesView::npos) return std::nullopt;
  }
  for (const char letter : id.substr(0, kPlaceLetters)) hash = hash << kBitsALetter | kIdLetters.find(letter);
  return hash << (64 - kIdHashBits);
}

Result<Request> find_conflict(BytesView id) {
  const auto hash = first_hash_of(id);
  if (!hash)
    return {Errc::invalid, "found \"" + std::string(id.substr(0, 40)) + "\", expected a conflict's id of " +
                               std::to_string(kPlaceLetters + kOwnLetters) +
                               " letters and digits, or its first " + std::to_string(kFoundBy) + " at least"};
  Request request;
  request.op = Op::conflicts;
  Bytes place;
  append_big_endian(place, *hash);
  request.args = {std::move(place), Bytes(id)};
  return request;
}

Result<ConflictEntry> decode_conflict(BytesView bytes) {
  crdt::Reader reader(bytes);
  const size_t elements = reader.array();
  const uint64_t version = reader.uint(255);
  if (reader.ok() && version != kConflictEntryVersion)
    return {Errc::version, "a conflict has version " + std::to_string(version) + "; this program reads " +
                               std::to_string(kConflictEntryVersion)};
  ConflictEntry entry;
  if (!crdt::decode_typed(reader, elements, entry) || !reader.done()) return reader.error("conflict");
  return entry;
}

Bytes with_added(const Bytes& value, const std::optional<Bytes>& added) {
  if (is_decimal_text(added)) {
    const std::optional<Decimal> base = Decimal::parse(value), sum = Decimal::parse(added.value_or(Bytes()));
    return base && sum ? (*base + *sum).text() : value;
  }
  const auto number = [](const Bytes& text) -> std::optional<int64_t> {
    int64_t out = 0;
    std::from_chars(text.data(), text.data() + text.size(), out);
    return std::to_string(out) == text ? std::optional(out) : std::nullopt;
  };
  const auto base = number(value), sum = added ? number(*added) : std::nullopt;
  int64_t out = 0;
  if (!base || !sum || __builtin_add_overflow(*base, *sum, &out)) return value;
  return std::to_string(out);
}

Request restore(const ConflictEntry& conflict, bool told) {
  Request request;
  request.op = Op::restore;
  request.key = conflict.key;
  request.args = {conflict.id};
  if (told && conflict.shown_dot.counter == 0) return request;
  const auto dot = crdt::pack(told ? conflict.shown_dot : conflict.dot);  // its own is never the shown one's
  request.args.emplace_back(dot.data(), dot.size());
  return request;
}

const char* kind_of(crdt::Hidden what, bool in_field) {
  if (what == crdt::Hidden::value) return in_field ? "field" : "string";
  if (what == crdt::Hidden::added) return in_field ? "field sum" : "sum";
  if (what == crdt::Hidden::element) return "element";
  const crdt::Collection* whole = crdt::find_collection(&crdt::Collection::hidden, what);
  return whole != nullptr ? whole->name : "?";
}

const char* kind_of(const ConflictEntry& entry) {
  if (entry.item_of == crdt::Type::zset) return entry.what == crdt::Hidden::added ? "score sum" : "score";
  if (entry.item_of == crdt::Type::extents) return "pieces";
  if (entry.item_of == crdt::Type::stream) return "item";
  return entry.item_of == crdt::Type::list ? "item" : kind_of(entry.what, entry.in_field);
}

// Only a string or a set can hide a map, and a string has a value or a time.
crdt::Type shown_collection(const ConflictEntry& entry) {
  if (entry.what == crdt::Hidden::map && entry.shown_bytes == 0 && entry.shown_ms == 0)
    return crdt::Type::set;
  return entry.shown_type == crdt::Type::string ? crdt::Type::none : entry.shown_type;
}

std::set<std::string> regions_of(const ConflictEntry& entry,
                                 const std::function<std::string(NodeNumber)>& region_of) {
  std::set<std::string> out;
  out.insert(region_of(entry.dot.actor.node));
  if (!entry.lost && entry.shown_dot.counter > 0) out.insert(region_of(entry.shown_dot.actor.node));
  for (const Dot& dot : entry.by) out.insert(region_of(dot.actor.node));
  return out;
}

}  // namespace atolldb::region
