#include "crdt/types/strings/plain_set.h"

#include "crdt/base/canary.h"
#include "crdt/encoding/codec.h"
#include "crdt/encoding/packed_dots.h"

namespace atolldb::crdt::strings {

namespace {

// A row of version 1 without deadlines begins so; behind its value it has neither baseline nor context.
constexpr BytesView kRowHead("\x95\x01\x00", 3), kRowTail("\xc0\x90", 2);
// The parts of the delta, header and string, up to the string's value.
constexpr BytesView kParts("\x92\x93\x01\x01\x90\x94\x02\x01\x90", 9);

bool is_plain_string(BytesView row) {
  if (!row.starts_with(kRowHead)) return false;
  Reader reader(row.substr(kRowHead.size()));
  const bool one = reader.array() == 3;
  reader.bin();
  reader.uint();
  reader.bin();
  return one && reader.ok() && reader.rest() == kRowTail;
}

// As a dot set with this dot alone.
void write_alone(Writer& writer, const Dot& dot) {
  writer.array(3);
  write(writer, dot.actor);
  writer.uint(dot.counter == 1 ? 1 : 0);
  writer.array(dot.counter == 1 ? 0 : 2);
  for (int i = 0; dot.counter > 1 && i < 2; ++i) writer.uint(dot.counter);
}

Dot read_alone(Reader& reader) {
  if (reader.array() != 3) return {};
  const Actor actor = read_actor(reader);
  const uint64_t base = reader.uint();
  if (reader.array() == 0) return {actor, base == 1 ? 1u : 0u};
  const uint64_t first = reader.uint();
  return {actor, base == 0 && reader.uint() == first ? first : 0};
}

// Whether `encoded` is this version vector, in either form.
bool is_encoding_of(const DotSet& clock, BytesView encoded) {
  Bytes own;
  own.reserve(encoded.size() + 8);
  Writer writer(own);
  Reader(encoded).is_array() ? write(writer, clock) : write_packed(writer, clock);
  return own == encoded;
}

}  // namespace

std::optional<PlainPlace> plain_place(const Replica& replica, KeyView key) {
  if (!replica.is_quiet() || !check_key(key)) return std::nullopt;
  PlainPlace out{replica.place_of(key), {}, {}};
  out.prefix = key_prefix(out.key, key);
  bool plain = true;
  const auto visit = [&](BytesView row_key, BytesView row) {
    plain = row_key[out.prefix.size()] == static_cast<char>(RowTag::string) && is_plain_string(row);
    if (plain) out.before = hash_of(row_key, row.substr(0, row.size() - kRowTail.size()));
    return plain;
  };
  replica.walk_stored(out.prefix, key_end(out.prefix), std::cref(visit));
  return plain ? std::optional(std::move(out)) : std::nullopt;
}

Bytes set_plain(Replica& replica, PlainPlace&& at, KeyView key, BytesView value, const Dot& dot, Hlc hlc,
                DotForm form, PlainRow& row) {
  const DotSet& clock = replica.clock();
  Bytes delta;
  delta.reserve(96 + key.size() + value.size() + 24 * clock.entries().size());
  Writer writer(delta);
  const bool named = key.database() != 0;
  writer.array(named ? 6 : 5);
  writer.uint(named ? 2 : 1);
  writer.bin(key.bytes());
  if (named) writer.uint(key.database());
  write_alone(writer, dot);
  writer.array(1);
  form == DotForm::packed ? write_packed(writer, clock) : write(writer, clock);
  writer.raw(kParts);
  const size_t live = delta.size();
  writer.array(3);
  write(writer, dot);
  writer.uint(hlc.value);
  writer.bin(value);
  row = enter_plain(replica, std::move(at), BytesView(delta).substr(live), dot);
  return delta;
}

std::optional<PlainDelta> read_plain(BytesView delta) {
  Reader reader(delta);
  PlainDelta out;
  const size_t fields = reader.array();
  if (fields != 5 && fields != 6) return std::nullopt;
  if (reader.uint() != fields - 4) return std::nullopt;
  const BytesView key = reader.bin();
  out.key = KeyView(key, fields == 6 ? static_cast<uint8_t>(reader.uint(kDatabases - 1)) : 0);
  out.dot = read_alone(reader);
  if (out.dot.counter == 0 || reader.array() != 1) return std::nullopt;
  out.context = reader.value();
  if (!reader.ok() || !reader.rest().starts_with(kParts)) return std::nullopt;
  out.live = reader.rest().substr(kParts.size());
  Reader value(out.live);
  if (value.array() != 3 || read_dot(value) != out.dot) return std::nullopt;
  value.uint();
  value.bin(kValueBytesMax);
  return value.done() && key.size() <= kKeyBytesMax ? std::optional(out) : std::nullopt;
}

// The row that the other replica has found is here, too, for both have the same clock. But where it has found
// none, it may have lost one without knowing it, which this replica's digest still counts: so this one looks
// for itself, unless a whole leaf has nothing.
std::optional<PlainPlace> plain_place(const Replica& replica, const PlainDelta& delta,
                                      const std::optional<Digest>& before) {
  if (!replica.is_quiet() ||
      (!is_encoding_of(replica.clock(), delta.context) && !canary(Canary::plain_set_on_another_clock)))
    return std::nullopt;
  const KeyPlace key = replica.placement().place(delta.key);
  if (key.partition != replica.partition()) return std::nullopt;
  if (!before && replica.leaf(replica.placement().leaf_of(key.hash)) != Digest())
    return plain_place(replica, delta.key);
  return PlainPlace{key, key_prefix(key, delta.key), before};
}

PlainRow enter_plain(Replica& replica, PlainPlace&& at, BytesView live, const Dot& dot) {
  PlainRow out{std::move(at.prefix), {}};
  out.key.push_back(static_cast<char>(RowTag::string));
  out.key.append(sizeof(RowId), '\0');
  out.row.reserve(kRowHead.size() + live.size() + kRowTail.size());
  out.row.append(kRowHead).append(live);
  replica.apply_row(at.key, out.key, at.before, hash_of(out.key, out.row), dot);
  out.row.append(kRowTail);
  return out;
}

}  // namespace atolldb::crdt::strings
