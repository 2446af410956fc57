#include "crdt/deltas/context_codec.h"
#include "region/core/operations/reads.h"

namespace atolldb::region {

namespace {

constexpr size_t kPageFields = 1000, kWholeFieldsMax = 256;
constexpr size_t kPageBytes = 8u << 20;       // with one more value a frame holds it
constexpr size_t kSiblingsBytes = 24u << 20;  // fits a frame with room to spare

BytesView first_arg(const Request& request) {
  return request.args.empty() ? BytesView() : BytesView(request.args[0]);
}

Result<Response> get_field(crdt::Replica& data, const Request& request) {
  auto value = data.field(request.key, first_arg(request));
  if (!value) return value.error();
  Response response;
  response.found = value->has_value();
  if (*value) response.value = std::move(**value);
  return response;
}

Result<Response> get_fields(crdt::Replica& data, const Request& request) {
  Response response;
  size_t size = 0;
  for (const Bytes& field : request.args) {
    auto value = data.field(request.key, field);
    if (!value) return value.error();
    response.values.push_back(*value ? kPresent + std::move(**value) : Bytes());
    size += response.values.back().size();
    if (size > kSiblingsBytes)
      return {Errc::too_large, "the fields have more than " + std::to_string(kSiblingsBytes) +
                                   " bytes together: ask for fewer at a time"};
  }
  return response;
}

// `amount` asks for a smaller page. As in Redis, a small map comes in one page nevertheless.
size_t fields_of_page(crdt::Replica& data, const Request& request) {
  if (request.amount <= 0 || request.amount >= static_cast<int64_t>(kPageFields)) return kPageFields;
  if (request.args.empty())
    if (const auto all = data.count_fields(request.key); all && *all <= kWholeFieldsMax) return kPageFields;
  return static_cast<size_t>(request.amount);
}

Result<Response> get_page_of_fields(crdt::Replica& data, const Request& request) {
  auto page = data.fields(request.key, first_arg(request), fields_of_page(data, request), kPageBytes);
  if (!page) return page.error();
  Response response;
  for (auto& [field, value] : page->fields) {
    response.values.push_back(std::move(field));
    response.values.push_back(std::move(value));
  }
  response.value = std::move(page->next);
  return response;
}

Result<Response> count_fields(crdt::Replica& data, const Request& request) {
  auto count = data.count_fields(request.key);
  if (!count) return count.error();
  Response response;
  response.number = static_cast<int64_t>(*count);
  return response;
}

Result<Response> get_siblings(crdt::Replica& data, const Request& request) {
  auto all = request.args.empty() ? data.siblings(request.key)
                                  : data.siblings_of_field(request.key, request.args[0]);
  if (!all) return all.error();
  Response response;
  response.found = !all->values.empty() || all->added;
  size_t size = 0;
  for (Bytes& value : all->values) {
    size += value.size();
    response.values.push_back(kSibling + std::move(value));
  }
  if (all->added) response.values.push_back(kAdded + *all->added);
  if (all->set) response.values.push_back(kTypeBehind + Bytes("set"));
  if (all->map) response.values.push_back(kTypeBehind + Bytes("map"));
  response.value = crdt::encode_context(all->context, request.key);
  if (size > kSiblingsBytes || response.value.size() > crdt::kContextBytesMax)
    return {Errc::too_large, "the siblings have " + std::to_string(size) +
                                 " bytes together, and their context " +
                                 std::to_string(response.value.size()) +
                                 ": too many for one answer; a plain SET journals and replaces them"};
  return response;
}

}  // namespace

Result<Response> read_map(crdt::Replica& data, const Request& request) {
  switch (request.op) {
    case Op::hget:
      return get_field(data, request);
    case Op::hgetall:
      return get_page_of_fields(data, request);
    case Op::hlen:
      return count_fields(data, request);
    case Op::hmget:
      return get_fields(data, request);
    case Op::siblings:
      return get_siblings(data, request);
    default:
      return {Errc::invalid, "operation " + std::to_string(static_cast<int>(request.op)) + " reads no map"};
  }
}

}  // namespace atolldb::region
