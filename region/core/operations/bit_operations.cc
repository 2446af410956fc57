#include "region/core/operations/bit_operations.h"

#include <algorithm>

#include "crdt/base/size_limits.h"
#include "crdt/bits/bitmap.h"
#include "crdt/bits/sketch.h"
#include "crdt/deltas/extent_items.h"
#include "crdt/encoding/sizes.h"
#include "crdt/replica/extent_writer.h"
#include "crdt/replica/omitted_value.h"
#include "crdt/replica/piece_type.h"
#include "crdt/types/strings/strings.h"
#include "region/core/operations/conditions.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/mutate_expiry.h"
#include "region/core/operations/reads.h"
#include "region/core/operations/replies.h"
#include "region/request/arguments.h"
#include "region/request/refusals.h"
#include "region/request/request_backup.h"

namespace atolldb::region {

namespace {

using crdt::BitField;

// The bytes that a read finds, either whole, in extents, or still in the store.
struct ReadString {
  BytesView whole;
  bool exists = true;
  const crdt::ExtentString* extents = nullptr;
  crdt::OmittedValue* stored = nullptr;

  uint64_t length() const {
    if (stored != nullptr) return stored->length();
    return extents != nullptr ? extents->length() : whole.size();
  }
  Bytes bytes(uint64_t offset, uint64_t count) const {
    if (stored != nullptr) {
      Bytes out;
      out.reserve(count);
      stored->walk(offset, offset + count, [&out](BytesView part, size_t) {
        out.append(part);
        return true;
      });
      return out;
    }
    return extents != nullptr ? extents->bytes(offset, count)
                              : Bytes(whole.substr(std::min<size_t>(offset, whole.size()), count));
  }
  // Calls `visit(bytes, base, first, end)` for the stored bits of a range, until it returns false. `base` is
  // the position of the first bit of `bytes`, and the other two positions count from there.
  template <typename Visit>
  void walk_bits(uint64_t first, uint64_t end, const Visit& visit) const {
    if (first >= end) return;
    const auto visit_part = [&](BytesView part, uint64_t offset) {
      const uint64_t base = 8 * offset;
      return visit(part, base, std::max(first, base) - base, std::min<uint64_t>(end - base, 8 * part.size()));
    };
    if (stored != nullptr) return stored->walk(first / 8, (end + 7) / 8, visit_part);
    if (extents == nullptr) return static_cast<void>(visit(whole, 0, first, end));
    extents->walk(crdt::slot_at(first / 8), crdt::slot_at((end - 1) / 8), [&](const crdt::ExtentSlot& slot) {
      return visit_part(slot.bits().bytes(), crdt::offset_of_slot(slot.number));
    });
  }
  uint64_t count_ones(uint64_t first, uint64_t end) const {
    uint64_t ones = 0;
    walk_bits(first, end, [&ones](BytesView part, uint64_t, uint64_t from, uint64_t to) {
      ones += crdt::count_ones(part, from, to);
      return true;
    });
    return ones;
  }
  std::optional<uint64_t> find_bit(bool wanted, uint64_t first, uint64_t end) const {
    std::optional<uint64_t> found;
    uint64_t unread = first;
    walk_bits(first, end, [&](BytesView part, uint64_t base, uint64_t from, uint64_t to) {
      if (!wanted && base > unread) return false;
      if (const auto at = crdt::find_bit(part, wanted, from, to)) found = base + *at;
      unread = base + to;
      return !found;
    });
    return !found && !wanted && unread < end ? std::optional(unread) : found;
  }
};

// Returns the field as it lies in the bytes from its first byte on.
BitField within_first_byte(BitField field) {
  field.offset %= 8;
  return field;
}

size_t bytes_needed_by(const std::vector<BitField>& fields) {
  size_t size = 0;
  for (const BitField& field : fields)
    if (field.action != BitField::Action::get) size = std::max(size, field.bytes_needed());
  return size;
}

// Appends the field's reply, and returns whether the bitmap has changed.
bool apply_bit_field(const BitField& field, Bytes& bitmap, std::vector<Bytes>& replies) {
  const int64_t before = field.read(bitmap);
  const std::optional<int64_t> after = field.next_value(before);
  replies.push_back(after ? std::to_string(field.action == BitField::Action::add ? *after : before)
                          : Bytes());
  if (!after || *after == before) return false;
  field.write(bitmap, *after);
  return true;
}

bool sets_one_bit(const BitField& field) { return field.action == BitField::Action::set && field.width == 1; }
bool adds_to_field(const BitField& field) { return field.action == BitField::Action::add; }

Result<std::vector<BitField>> bit_fields_in(const Request& request) {
  auto fields = BitField::decode_all(request.value);
  if (!fields) return {Errc::invalid, "found other bytes, expected encoded bit fields"};
  if (fields->size() > limit_of(SizeLimit::bit_fields, kElementsMax))
    return {Errc::too_large, "found " + std::to_string(fields->size()) + " bit fields, expected at most " +
                                 std::to_string(kElementsMax)};
  return std::move(*fields);
}

Response read_bit_fields(const ReadString& bitmap, const Request& request) {
  const auto fields = bit_fields_in(request);
  if (!fields) return rejected(fields.error());
  Response response;
  for (const BitField& field : *fields) {
    const BitField local = within_first_byte(field);
    response.values.push_back(
        std::to_string(local.read(bitmap.bytes(field.offset / 8, local.bytes_needed()))));
  }
  return response;
}

// As in Redis, the string also grows for a field whose write fails by an overflow.
Response write_bit_fields(StringBuffer& string, const Request& request) {
  const auto fields = bit_fields_in(request);
  if (!fields) return rejected(fields.error());
  const size_t size = std::max(string.value.size(), bytes_needed_by(*fields));
  if (size > limit_of(SizeLimit::value_bytes, crdt::kValueBytesMax))
    return rejected(Errc::too_large, "bit offset is out of range: a bitmap has at most " +
                                         std::to_string(8 * crdt::kValueBytesMax) +
                                         " bits until all nodes run version 0.6 or later");
  bool has_changed = size > string.value.size();
  string.value.resize(size);
  Response response;
  for (const BitField& field : *fields) has_changed |= apply_bit_field(field, string.value, response.values);
  if (has_changed) ++string.changes;
  return response;
}

Result<crdt::Mutation> write_bit_fields(const crdt::KeyState& key, const Request& request, const Dot& dot,
                                        crdt::Hlc stamp) {
  const auto fields = bit_fields_in(request);
  if (!fields) return fields.error();
  crdt::ExtentWriter string(key, dot, stamp);
  if (Status opened = crdt::strings::open_in_extents(key, string); !opened) return opened.error();
  string.grow(bytes_needed_by(*fields));
  crdt::Mutation out;
  for (const BitField& field : *fields) {
    const BitField local = within_first_byte(field);
    Bytes bytes = string.read(field.offset / 8, local.bytes_needed());
    if (!apply_bit_field(local, bytes, out.values)) continue;
    const auto kind =
        field.action == BitField::Action::add ? crdt::Patch::Kind::increment : crdt::Patch::Kind::range;
    string.write_bits(kind, field.offset, uint64_t{field.offset} + field.width, bytes);
  }
  out.delta = string.finish();
  return out;
}

// Answers BITCOUNT and BITPOS. A search without an end finds a zero right behind the string.
Response scan_bits(const ReadString& bitmap, const Request& request) {
  const auto from = request.args.empty() ? 0 : crdt::parse_integer(request.args[0]);
  const auto to = request.args.size() < 2 ? -1 : crdt::parse_integer(request.args[1]);
  if (!from || !to) return rejected(Errc::invalid, "value is not an integer or out of range");
  const int64_t unit = arg::RangeInBits::of(request) ? 1 : 8,
                size = static_cast<int64_t>(bitmap.length()) * 8 / unit;
  const auto index = [size](int64_t at) { return std::clamp<int64_t>(at < 0 ? at + size : at, 0, size); };
  const auto first = static_cast<uint64_t>(unit * index(*from));
  const auto end = static_cast<uint64_t>(unit * std::min(index(*to) + 1, size));
  if (request.op == Op::bitcount)
    return response_with_count(*from < 0 && *from > *to ? 0 : bitmap.count_ones(first, end));
  const bool wanted = arg::FindsOne::of(request);
  if (const auto found = bitmap.find_bit(wanted, first, end)) return response_with_count(*found);
  const bool finds_padding = !wanted && (!bitmap.exists || (first < end && request.args.size() < 2));
  return {.number = finds_padding ? static_cast<int64_t>(end) : -1};
}

Response read_as_piece(const crdt::ExtentString& string) {
  crdt::Piece piece{.kind = crdt::Piece::Kind::extents, .items = {crdt::length_item(string.length())}};
  size_t bytes = 0;
  string.walk(crdt::kFirstExtentSlot, crdt::kLastSlot, [&](const crdt::ExtentSlot& slot) {
    const crdt::BitPlane bits = slot.bits(string.length());
    if (bits.is_zero()) return true;
    bytes +=
        crdt::kBytesOfExtentItem +
        piece.items.emplace_back(crdt::item_in_slot(slot.number, bits.pack())).values.front().value.size();
    return bytes <= crdt::kPackedStringBytesMax;
  });
  if (bytes > crdt::kPackedStringBytesMax) return rejected(crdt::too_many_extents());
  Response response{.found = true};
  response.values.push_back(encode(piece));
  return response;
}

Response read_range(const ReadString& string, const Request& request) {
  std::pair<size_t, size_t> range;
  if (arg::InExtents::of(request)) {
    if (string.extents != nullptr && string.length() > crdt::kWholeStringBytesMax)
      return read_as_piece(*string.extents);
    range.second = string.length();
  } else if (!request.args.empty()) {
    const auto first = crdt::parse_integer(request.args.front()),
               last = crdt::parse_integer(request.args.back());
    if (!first || !last) return rejected(Errc::invalid, "value is not an integer or out of range");
    range = crdt::byte_range(string.length(), *first, *last);
  }
  if (range.second > crdt::kValueBytesMax)
    return rejected(Errc::too_large, "the range has " + std::to_string(range.second) +
                                         " bytes, and one reply has at most " +
                                         std::to_string(crdt::kValueBytesMax) + ": read shorter ranges");
  return {.found = string.exists,
          .value = string.bytes(range.first, range.second),
          .number = static_cast<int64_t>(string.length())};
}

Response read_bits(const ReadString& string, const Request& request) {
  if (request.op == Op::getrange) return read_range(string, request);
  return request.op == Op::bitfield_read ? read_bit_fields(string, request) : scan_bits(string, request);
}

Result<StringBuffer> buffer_of(crdt::KeyState& key, const Request& request) {
  if (crdt::winning_head(key.string()) != nullptr && request.op != Op::pfadd)
    return StringBuffer{.is_in_extents = true};
  Result<Bytes> value = crdt::strings::take_value(key);
  // A string that is too long to be read is no HyperLogLog.
  if (!value && value.error().code == Errc::too_large && request.op == Op::pfadd)
    return crdt::check_sketch({}).error();
  if (!value) return value.error();
  return StringBuffer{std::move(*value), key.has_value(), crdt::winning_head(key.string()) != nullptr,
                      key.deadline(), key.replica().lead()};
}

Response read_omitted(crdt::Replica& data, const crdt::KeyState& key, crdt::ValueSpan span,
                      const Request& request) {
  // Even a long value can be a number, to which the key's increments are added.
  if (std::ranges::any_of(key.totals(), [](const crdt::HeldRow& total) { return !total.row.live.empty(); })) {
    auto sum = StringBuffer::load(data, request);
    return sum ? sum->perform(request) : rejected(sum.error());
  }
  crdt::OmittedValue value(key, span);
  Response response = read_bits({.stored = &value}, request);
  if (value.is_damaged()) return rejected(Errc::unavailable, kBeingRepaired);
  return response;
}

Response add_to_sketch(StringBuffer& string, const Request& request) {
  if (const Status valid = string.exists ? crdt::check_sketch(string.value) : ok(); !valid)
    return rejected(valid.error());
  bool has_changed = false;
  if (!string.exists || !request.args.empty()) {
    crdt::Sketch all;
    for (const Bytes& other : request.args) {
      if (const Status valid = crdt::check_sketch(other); !valid) return rejected(valid.error());
      all.merge(other);
    }
    if (string.exists) all.merge(string.value);
    string.value = all.encode();
    has_changed = true;
  }
  has_changed |= crdt::Sketch::add_marks(string.value, request.value);
  if (has_changed) ++string.changes;
  return {.number = has_changed ? 1 : 0};
}

}  // namespace

Result<StringBuffer> StringBuffer::load(crdt::Replica& data, const Request& request) {
  if (Status checked = crdt::check_key(request.key); !checked) return checked.error();
  crdt::KeyState key(data, request.key, crdt::KeyState::to_read);
  return buffer_of(key, request);
}

// A small bitmap needs extents only to merge the bits and counters of several regions. As whole strings, two
// equal increments would count as one write.
bool StringBuffer::takes(const Request& request, const crdt::Origin& origin) const {
  if (request.op == Op::pfadd) return true;
  if (is_in_extents || reads_key(request.op) || !origin.has_extents) return !is_in_extents;
  const auto fields = bit_fields_in(request);
  return !fields || !(crdt::strings::needs_extents(value, bytes_needed_by(*fields)) ||
                      (origin.regions > 1 && std::ranges::any_of(*fields, sets_one_bit)) ||
                      (origin.has_patches && std::ranges::any_of(*fields, adds_to_field)));
}

Response StringBuffer::perform(const Request& request) {
  if (!has_right_arguments(request)) return rejected(wrong_arguments(request));
  if (reads_key(request.op)) return read_bits({value, exists}, request);
  if (has_condition(request)) return rejected(takes_no_condition(request.op));
  Response response =
      request.op == Op::pfadd ? add_to_sketch(*this, request) : write_bit_fields(*this, request);
  exists = exists || changes > 0;
  return response;
}

bool StringBuffer::takes_expire(const Request& request, crdt::Hlc stamp) const {
  return request.op == Op::expire && exists && !has_condition(request) && request.expiry.gives_deadline() &&
         expiry_time_of(request.expiry, stamp, lead) > stamp.wall_ms();
}

Response StringBuffer::expire(const Request& request, crdt::Hlc stamp) {
  const uint64_t wanted_ms = expiry_time_of(request.expiry, stamp, lead);
  if (!may_change_ttl(request, until_ms, wanted_ms)) return {};
  until_ms = wanted_ms;
  ++ttl_changes;
  return {.number = 1};
}

Response read_string_bytes(crdt::Replica& data, const Request& request) {
  if (Status checked = crdt::check_key(request.key); !checked) return rejected(checked.error());
  crdt::KeyState key(data, request.key, crdt::KeyState::to_describe);
  if (const std::optional<crdt::ValueSpan> span = key.omitted())
    return read_omitted(data, key, *span, request);
  if (const auto extents = crdt::ExtentString::shown_by(key)) {
    Response response = read_bits({{}, true, &*extents}, request);
    // STRLEN reads an empty range. The length is right even while an append is missing.
    const bool has_only_length =
        request.op == Op::getrange && response.value.empty() && response.values.empty();
    if (const Status arrived = has_only_length ? ok() : crdt::check_appends_arrived(key); !arrived)
      return rejected(arrived.error());
    return response;
  }
  auto string = buffer_of(key, request);
  return string ? string->perform(request) : rejected(string.error());
}

Result<crdt::Mutation> write_string_bytes(crdt::Replica& data, const Request& request, const Dot& dot,
                                          crdt::Hlc stamp) {
  if (Status checked = crdt::check_key(request.key); !checked) return checked.error();
  crdt::KeyState key(data, request.key, crdt::KeyState::to_read);
  auto string = buffer_of(key, request);
  if (!string) return string.error();
  if (string->is_in_extents && request.op != Op::pfadd) return write_bit_fields(key, request, dot, stamp);
  // The buffer has taken the value, so the key is read again.
  if (!string->takes(request, data.origin()))
    return write_bit_fields({data, request.key, crdt::KeyState::to_read}, request, dot, stamp);
  Response response = string->perform(request);
  if (response.outcome != Outcome::done) return error_with_cause(response);
  auto mutation = string->changes > 0 ? crdt::strings::set(data, request.key, string->value, dot, stamp)
                                      : crdt::Mutation{};
  if (!mutation) return mutation;
  mutation->count = response.number;
  mutation->values = std::move(response.values);
  return mutation;
}

}  // namespace atolldb::region
