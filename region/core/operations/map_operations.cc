// The handlers of maps, and those of siblings, which a string, a field or a member of a sorted set may have.

#include "crdt/base/size_limits.h"
#include "crdt/deltas/context_codec.h"
#include "crdt/types/fields.h"
#include "crdt/types/maps/maps.h"
#include "crdt/types/strings/strings.h"
#include "region/core/operations/conditions.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/mutate_conflicts.h"
#include "region/core/operations/mutate_value.h"
#include "region/core/operations/reads.h"
#include "region/core/operations/replies.h"
#include "region/request/arguments.h"

namespace atolldb::region {

namespace {

constexpr size_t kPageFields = 1000, kWholeFieldsMax = 256;
constexpr size_t kPageBytes = 8u << 20;       // with one more value a frame holds it
constexpr size_t kSiblingsBytes = 24u << 20;  // fits a frame with room to spare

Response page_of_fields(crdt::Replica& data, const Request& request, size_t fields_max, size_t bytes_max) {
  auto page = crdt::maps::fields(data, request.key, first_arg(request), fields_max, bytes_max);
  if (!page) return rejected(page.error());
  Response response;
  response.values.reserve(2 * page->fields.size());
  for (auto& [field, value] : page->fields) {
    response.values.push_back(std::move(field));
    response.values.push_back(std::move(value));
  }
  response.value = std::move(page->next);
  return response;
}

Result<crdt::Mutation> set_field_if(crdt::Replica& data, const Request& request, const Dot& dot,
                                    crdt::Hlc stamp) {
  if (request.want_old) return takes_no_condition(request.op);
  if (request.args.size() != 2)
    return {Errc::invalid, "a condition speaks of one field and its value; found " +
                               std::to_string(request.args.size()) + " arguments"};
  auto found = crdt::maps::get(data, request.key, request.args[0]);
  if (!found) return found.error();
  if (!is_met(request.condition, found->has_value())) return crdt::Mutation{};
  return crdt::maps::set(data, request.key, {{request.args[0], request.args[1]}}, dot, stamp);
}

}  // namespace

Response get_field(crdt::Replica& data, const Request& request) {
  return response_with_value(crdt::maps::get(data, request.key, first_arg(request)));
}

Response get_fields(crdt::Replica& data, const Request& request) {
  Response response;
  size_t size = 0;
  for (const Bytes& field : request.args) {
    auto value = crdt::maps::get(data, request.key, field);
    if (!value) return rejected(value.error());
    response.values.push_back(*value ? kPresent + std::move(**value) : Bytes());
    size += response.values.back().size();
    if (size > limit_of(SizeLimit::field_bytes, kSiblingsBytes))
      return rejected(Errc::too_large, "the fields have more than " + std::to_string(kSiblingsBytes) +
                                           " bytes together: ask for fewer at a time");
  }
  return response;
}

Response get_page_of_fields(crdt::Replica& data, const Request& request) {
  const auto wanted = static_cast<size_t>(arg::PageSize::of(request));
  if (wanted == 0 || wanted >= kPageFields) return page_of_fields(data, request, kPageFields, kPageBytes);
  if (request.args.empty())
    if (const auto all = crdt::maps::count(data, request.key);
        all && *all >= wanted && *all <= kWholeFieldsMax)
      if (Response page = page_of_fields(data, request, kPageFields, kPageFields * kCompactItemBytesMax);
          is_whole_and_compact(page))
        return page;
  return page_of_fields(data, request, wanted, kPageBytes);
}

Response count_fields(crdt::Replica& data, const Request& request) {
  return response_with_count(crdt::maps::count(data, request.key));
}

Result<crdt::Mutation> set_fields(crdt::Replica& data, const Request& request, const Dot& dot,
                                  crdt::Hlc stamp) {
  if (has_condition(request)) return set_field_if(data, request, dot, stamp);
  std::vector<crdt::maps::FieldValue> fields;
  for (size_t i = 0; i < request.args.size(); i += 2)
    fields.emplace_back(request.args[i], request.args[i + 1]);
  return crdt::maps::set(data, request.key, fields, dot, stamp);
}

Result<crdt::Mutation> remove_fields(crdt::Replica& data, const Request& request, const Dot& dot,
                                     crdt::Hlc stamp) {
  return crdt::maps::remove(data, request.key, {request.args.begin(), request.args.end()}, dot, stamp);
}

Result<crdt::Mutation> add_to_field(crdt::Replica& data, const Request& request, const Dot& dot,
                                    crdt::Hlc stamp) {
  return crdt::maps::add(data, request.key, request.args[0], request.amount, dot, stamp);
}

Result<crdt::Mutation> add_decimal_to_field(crdt::Replica& data, const Request& request, const Dot& dot,
                                            crdt::Hlc stamp) {
  Result<Decimal> amount = decimal_amount(request);
  if (!amount) return amount.error();
  return crdt::maps::add(data, request.key, request.args[0], std::move(*amount), dot, stamp);
}

Response get_siblings(crdt::Replica& data, const Request& request) {
  auto all = request.args.empty()
                 ? crdt::strings::siblings(data, request.key)
                 : crdt::any_field::siblings(data, request.key, request.args[0], tag_of_field(data, request));
  if (!all && all.error().code == Errc::wrong_type && !request.args.empty() &&
      data.type(request.key) == crdt::Type::stream)
    return rejected(Errc::wrong_type,
                    "the key is a stream, whose entries cannot be overwritten; atoll conflicts restore keeps "
                    "both entries of a conflict, and XDEL removes both");
  if (!all) return rejected(all.error());
  Response response;
  response.found = !all->values.empty() || all->added;
  size_t size = 0;
  for (Bytes& value : all->values) {
    size += value.size();
    response.values.push_back(kSibling + std::move(value));
  }
  if (all->added) response.values.push_back(kAdded + *all->added);
  for (const crdt::Type type : all->hidden_types)
    response.values.push_back(kTypeBehind + Bytes(name_of(type)));
  response.value = crdt::encode_context(all->context, request.key);
  if (size > kSiblingsBytes || response.value.size() > crdt::kContextBytesMax)
    return rejected(Errc::too_large, "the siblings have " + std::to_string(size) +
                                         " bytes together, and their context " +
                                         std::to_string(response.value.size()) +
                                         ": too many for one answer; a plain SET journals and replaces them");
  return response;
}

Result<crdt::Mutation> set_with_context(crdt::Replica& data, const Request& request, const Dot& dot,
                                        crdt::Hlc stamp) {
  auto context = crdt::decode_context(request.args[0], request.key);
  if (!context) return context.error();
  if (request.args.size() == 2)
    return crdt::any_field::set_with_context(data, request.key, {request.args[1], request.value}, *context,
                                             dot, stamp, tag_of_field(data, request));
  return crdt::strings::set_with_context(data, request.key, request.value, *context, dot, stamp);
}

}  // namespace atolldb::region
