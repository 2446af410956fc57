#include "region/core/operations/bit_operations.h"

#include <algorithm>

#include "crdt/base/size_limits.h"
#include "crdt/bits/bitmap.h"
#include "crdt/bits/sketch.h"
#include "crdt/encoding/sizes.h"
#include "crdt/types/strings/strings.h"
#include "region/core/operations/conditions.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/mutate_expiry.h"
#include "region/core/operations/reads.h"
#include "region/request/arguments.h"
#include "region/request/refusals.h"

namespace atolldb::region {

namespace {

using crdt::BitField;

Result<std::vector<BitField>> bit_fields_in(const Request& request) {
  auto fields = BitField::decode_all(request.value);
  if (!fields) return {Errc::invalid, "found other bytes, expected encoded bit fields"};
  if (fields->size() > limit_of(SizeLimit::bit_fields, kElementsMax))
    return {Errc::too_large, "found " + std::to_string(fields->size()) + " bit fields, expected at most " +
                                 std::to_string(kElementsMax)};
  return std::move(*fields);
}

Response read_bit_fields(BytesView bitmap, const Request& request) {
  const auto fields = bit_fields_in(request);
  if (!fields) return rejected(fields.error());
  Response response;
  for (const BitField& field : *fields) response.values.push_back(std::to_string(field.read(bitmap)));
  return response;
}

// As in Redis, the string also grows for a field whose write fails by an overflow.
Response write_bit_fields(StringBuffer& string, const Request& request) {
  const auto fields = bit_fields_in(request);
  if (!fields) return rejected(fields.error());
  size_t size = string.value.size();
  for (const BitField& field : *fields)
    if (field.action != BitField::Action::get) size = std::max(size, field.bytes_needed());
  if (size > limit_of(SizeLimit::value_bytes, crdt::kValueBytesMax))
    return rejected(Errc::too_large, "bit offset is out of range: a bitmap has at most " +
                                         std::to_string(8 * crdt::kValueBytesMax) +
                                         " bits; spread larger offsets over several keys");
  bool has_changed = size > string.value.size();
  string.value.resize(size);
  Response response;
  for (const BitField& field : *fields) {
    const int64_t before = field.read(string.value);
    const std::optional<int64_t> after = field.next_value(before);
    response.values.push_back(after ? std::to_string(field.action == BitField::Action::add ? *after : before)
                                    : Bytes());
    if (!after || *after == before) continue;
    field.write(string.value, *after);
    has_changed = true;
  }
  if (has_changed) ++string.changes;
  return response;
}

// Answers BITCOUNT and BITPOS. A search without an end finds a zero right behind the string.
Response scan_bits(BytesView bitmap, bool exists, const Request& request) {
  const auto from = request.args.empty() ? 0 : crdt::parse_integer(request.args[0]);
  const auto to = request.args.size() < 2 ? -1 : crdt::parse_integer(request.args[1]);
  if (!from || !to) return rejected(Errc::invalid, "value is not an integer or out of range");
  const int64_t unit = arg::RangeInBits::of(request) ? 1 : 8, size = std::ssize(bitmap) * 8 / unit;
  const auto index = [size](int64_t at) { return std::clamp<int64_t>(at < 0 ? at + size : at, 0, size); };
  const auto first = static_cast<uint64_t>(unit * index(*from));
  const auto end = static_cast<uint64_t>(unit * std::min(index(*to) + 1, size));
  if (request.op == Op::bitcount)
    return response_with_count(*from < 0 && *from > *to ? 0 : crdt::count_ones(bitmap, first, end));
  const bool wanted = arg::FindsOne::of(request);
  if (const auto found = crdt::find_bit(bitmap, wanted, first, end)) return response_with_count(*found);
  const bool finds_padding = !wanted && (!exists || (first < end && request.args.size() < 2));
  return {.number = finds_padding ? static_cast<int64_t>(end) : -1};
}

Response read_bits(BytesView bitmap, bool exists, const Request& request) {
  return request.op == Op::bitfield_read ? read_bit_fields(bitmap, request)
                                         : scan_bits(bitmap, exists, request);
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

Result<StringBuffer> StringBuffer::load(crdt::Replica& data, KeyView key) {
  auto shown = crdt::strings::read(data, key);
  if (!shown) return shown.error();
  if (shown->type != crdt::Type::none && shown->type != crdt::Type::string) return crdt::wrong_type();
  return StringBuffer{std::move(shown->value), shown->type == crdt::Type::string, shown->until_ms,
                      data.lead()};
}

Response StringBuffer::perform(const Request& request) {
  if (!has_right_arguments(request)) return rejected(wrong_arguments(request));
  if (reads_key(request.op)) return read_bits(value, exists, request);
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
  Response response;
  const auto read = [&](BytesView bitmap) { response = read_bits(bitmap, true, request); };
  if (crdt::strings::view_plain(data, request.key, std::cref(read))) return response;
  auto string = StringBuffer::load(data, request.key);
  return string ? string->perform(request) : rejected(string.error());
}

Result<crdt::Mutation> write_string_bytes(crdt::Replica& data, const Request& request, const Dot& dot,
                                          crdt::Hlc stamp) {
  auto string = StringBuffer::load(data, request.key);
  if (!string) return string.error();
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
