// The handlers of lists.

#include <string>

#include "crdt/replica/expiry.h"
#include "crdt/types/lists/lists.h"
#include "crdt/types/registers/placed_items.h"
#include "crdt/types/registers/register.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/mutate_value.h"
#include "region/core/operations/reads.h"
#include "region/core/operations/replies.h"
#include "region/request/arguments.h"
#include "region/request/list_clearing.h"
#include "region/request/request_list.h"

namespace atolldb::region {

namespace {

using crdt::lists::End;

Error index_is_no_number() { return {Errc::invalid, "value is not an integer or out of range"}; }

End right_if(bool condition) { return condition ? End::right : End::left; }

crdt::lists::Writing adding_by(const Request& request, const Dot& dot, crdt::Hlc stamp) {
  return {request.key, dot, stamp, arg::WholeList::of(request)};
}

uint64_t magnitude_of(int64_t number) {
  return number < 0 ? 0 - static_cast<uint64_t>(number) : static_cast<uint64_t>(number);
}

uint64_t all_if_zero(int64_t number) { return number == 0 ? UINT64_MAX : magnitude_of(number); }

Result<crdt::lists::Range> list_range_of(const Request& request) {
  const auto first = crdt::parse_integer(request.args[0]), last = crdt::parse_integer(request.args[1]);
  if (!first || !last) return index_is_no_number();
  return crdt::lists::Range{*first, *last};
}

// Redis looks at the key before it reads the index, so a malformed index matters only in a list.
Result<int64_t> list_index_of(crdt::Replica& data, const Request& request) {
  const auto index = crdt::parse_integer(request.args[0]);
  if (!index && data.type(request.key) == crdt::Type::list) return index_is_no_number();
  return index.value_or(0);
}

}  // namespace

// -- Reads

Response count_list_items(crdt::Replica& data, const Request& request) {
  return response_with_count(crdt::lists::count(data, request.key));
}

Response get_range_of_items(crdt::Replica& data, const Request& request) {
  const auto range = list_range_of(request);
  if (!range) return rejected(range.error());
  const int64_t size = arg::PageSize::of(request);
  auto page = crdt::lists::page(data, request.key, *range, request.value, all_if_zero(size), size < 0);
  if (!page) return rejected(page.error());
  Response response;
  response.values = std::move(page->items);
  response.value = std::move(page->next);
  response.number = static_cast<int64_t>(page->length);
  return response;
}

Response get_item(crdt::Replica& data, const Request& request) {
  const auto index = list_index_of(data, request);
  if (!index) return rejected(index.error());
  return response_with_value(crdt::lists::get(data, request.key, *index));
}

Response find_items(crdt::Replica& data, const Request& request) {
  const int64_t rank = crdt::parse_integer(request.args[0]).value_or(0),
                count = crdt::parse_integer(request.args[1]).value_or(-1),
                length = crdt::parse_integer(request.args[2]).value_or(-1);
  if (rank == 0 || count < 0 || length < 0)
    return rejected(Errc::invalid,
                    "a search needs a rank other than 0, and a count and a length of 0 or more");
  const auto indexes = crdt::lists::find(
      data, request.key, request.value,
      {right_if(rank < 0), magnitude_of(rank) - 1, all_if_zero(count), all_if_zero(length)});
  if (!indexes) return rejected(indexes.error());
  Response response;
  for (const uint64_t index : *indexes) response.values.push_back(std::to_string(index));
  return response;
}

// -- Writes

Result<crdt::Mutation> push_items(crdt::Replica& data, const Request& request, const Dot& dot,
                                  crdt::Hlc stamp) {
  return crdt::lists::push(data, adding_by(request, dot, stamp), right_if(request.op == Op::rpush),
                           {request.args.begin(), request.args.end()}, arg::OnlyIfListExists::of(request));
}

Result<crdt::Mutation> pop_items(crdt::Replica& data, const Request& request, const Dot& dot,
                                 crdt::Hlc stamp) {
  const int64_t count = arg::Count::of(request);
  if (count < 0) return {Errc::invalid, "value is out of range, must be positive"};
  return crdt::lists::pop(data, {request.key, dot, stamp}, right_if(request.op == Op::rpop),
                          magnitude_of(count));
}

Result<crdt::Mutation> move_item(crdt::Replica& data, const Request& request, const Dot& dot,
                                 crdt::Hlc stamp) {
  return crdt::lists::move(data, adding_by(request, dot, stamp), right_if(arg::FromRight::of(request)),
                           right_if(arg::ToRight::of(request)));
}

Result<crdt::Mutation> set_item(crdt::Replica& data, const Request& request, const Dot& dot,
                                crdt::Hlc stamp) {
  const auto index = list_index_of(data, request);
  if (!index) return index.error();
  return crdt::lists::set(data, {request.key, dot, stamp}, *index, request.value);
}

Result<crdt::Mutation> insert_item(crdt::Replica& data, const Request& request, const Dot& dot,
                                   crdt::Hlc stamp) {
  return crdt::lists::insert(data, adding_by(request, dot, stamp), right_if(arg::BehindPivot::of(request)),
                             request.args[0], request.value);
}

Result<crdt::Mutation> remove_equal_items(crdt::Replica& data, const Request& request, const Dot& dot,
                                          crdt::Hlc stamp) {
  const int64_t limit = arg::RemovalLimit::of(request);
  const auto cursor = request.args.empty() ? std::nullopt : std::optional<BytesView>(request.args.front());
  Result<crdt::Mutation> out = crdt::lists::remove(data, {request.key, dot, stamp}, right_if(limit < 0),
                                                   all_if_zero(limit), request.value, cursor);
  if (!out || limit != 0 || !out->value.empty() || !crdt::may_hide_extended(data)) return out;
  const crdt::KeyRows key(data, request.key);
  std::vector<crdt::RowName> equal;
  key.walk_stored(crdt::RowTag::item, [&](BytesView row_key, BytesView row) {
    if (const auto item = crdt::winner_in(row); item && item->value == request.value)
      equal.push_back(crdt::name_in(row_key));
    return equal.size() <= crdt::lists::kChangedMax;
  });
  if (equal.size() > crdt::lists::kChangedMax)
    return {Errc::too_large, "the list stores more than " + std::to_string(crdt::lists::kChangedMax) +
                                 " such items, including expired ones, and nothing was done; give LREM a "
                                 "count, or delete the key"};
  crdt::discard_expired(key, equal, dot, *out);
  return out;
}

Result<crdt::Mutation> trim_items(crdt::Replica& data, const Request& request, const Dot& dot,
                                  crdt::Hlc stamp) {
  const auto kept = list_range_of(request);
  if (!kept) return kept.error();
  Result<crdt::Mutation> out = crdt::lists::trim(data, {request.key, dot, stamp}, *kept);
  if (!out || !data.dated() || !is_always_empty(kept->first, kept->last)) return out;
  // Such a range would also remove the expired items if another region has extended their TTL.
  if (!out->delta) return delete_expired(data, request.key, crdt::Type::list, dot, stamp);
  if (crdt::find_part(out->update(), crdt::header_row()) != nullptr) return out;
  Result<crdt::Mutation> deleted = data.del(request.key, dot, stamp);
  if (!deleted) return deleted;
  out->delta = std::move(deleted->delta);
  return out;
}

}  // namespace atolldb::region
