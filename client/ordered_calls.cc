// The calls of sorted sets, lists and decimal increments.

#include <string>

#include "client/calls.h"
#include "client/make_call.h"
#include "region/request/arguments.h"
#include "region/request/request_list.h"
#include "region/request/request_resolve.h"

namespace atolldb::client::calls {
namespace {

using region::Op;
using region::Response;

template <typename Argument, typename T>
Call<T> with(auto value, Call<T> call) {
  Argument::set(call.request, value);
  return call;
}

void take_decimal(Response& response, std::optional<Bytes>& sum) {
  if (!response.value.empty()) sum = std::move(response.value);
}

void take_new_score(Response& response, std::optional<double>& score) { score = parse_score(response.value); }

void take_first_score(Response& response, std::optional<double>& score) {
  if (!response.values.empty()) score = parse_score(response.values.front());
}

void take_rank(Response& response, std::optional<int64_t>& rank) {
  if (response.found) rank = response.number;
}

void take_scored(Response& page, std::vector<ScoredMember>& members) {
  for (size_t i = 0; i + 1 < page.values.size(); i += 2)
    members.push_back({std::move(page.values[i]), parse_score(page.values[i + 1]).value_or(0)});
}

void take_item(Response& response, std::optional<Bytes>& item) {
  if (response.found) item = std::move(response.value);
}

std::vector<Bytes> bounds_of(const MemberRange& range) { return {range.kind, range.lower, range.upper}; }
std::vector<Bytes> indexes(int64_t first, int64_t last) {
  return {std::to_string(first), std::to_string(last)};
}

}  // namespace

Call<std::optional<Bytes>> add_decimal(BytesView key, BytesView amount) {
  return with_value(amount, make(Op::add_decimal, key, take_decimal));
}

Call<std::optional<Bytes>> hadd_decimal(BytesView key, BytesView field, BytesView amount) {
  return with_value(amount, make(Op::hadd_decimal, key, take_decimal, {Bytes(field)}));
}

// ---- sorted sets

Call<int64_t> zadd(BytesView key, const std::vector<ScoredMember>& members) {
  std::vector<Bytes> args;
  args.reserve(2 * members.size());
  for (const ScoredMember& one : members) {
    args.push_back(one.member);
    args.push_back(score_text(one.score));
  }
  return counted(Op::zadd, key, std::move(args));
}

Call<Unit> zadd(BytesView key, const ScoredMember& member, BytesView context) {
  return with<region::arg::OfSortedSet>(true, hset(key, member.member, score_text(member.score), context));
}

Call<std::optional<double>> zincrby(BytesView key, BytesView member, double amount) {
  return with_value(score_text(amount), make(Op::zincrby, key, take_new_score, {Bytes(member)}));
}

Call<int64_t> zrem(BytesView key, std::vector<Bytes> members) {
  return counted(Op::zrem, key, std::move(members));
}

Call<int64_t> zremrange(BytesView key, const MemberRange& range) {
  return counted(Op::zremrange, key, bounds_of(range));
}

Call<std::optional<double>> zscore(BytesView key, BytesView member) {
  return make(Op::zscore, key, take_first_score, {Bytes(member)});
}

Call<std::optional<int64_t>> zrank(BytesView key, BytesView member, bool descending) {
  return with<region::arg::Descending>(descending, make(Op::zrank, key, take_rank, {Bytes(member)}));
}

Call<int64_t> zcard(BytesView key) { return counted(Op::zcard, key, {}); }
Call<int64_t> zcount(BytesView key, const MemberRange& range) {
  return counted(Op::zcount, key, bounds_of(range));
}

Call<std::vector<ScoredMember>> zrange(BytesView key, const MemberRange& range, const RangeOrder& order) {
  auto call =
      with<region::arg::Descending>(order.descending, make(Op::zrange, key, take_scored, bounds_of(range)));
  call.request.args.push_back(std::to_string(order.offset));
  call.request.args.push_back(std::to_string(order.count));
  return in_pages(std::move(call));
}

Call<std::vector<ScoredMember>> zpopmin(BytesView key, int64_t count) {
  return with<region::arg::Count>(count, make(Op::zpop, key, take_scored, {"min"}));
}

Call<std::vector<ScoredMember>> zpopmax(BytesView key, int64_t count) {
  return with<region::arg::Count>(count, make(Op::zpop, key, take_scored, {"max"}));
}

// ---- lists

Call<int64_t> lpush(BytesView key, std::vector<Bytes> items) {
  return counted(Op::lpush, key, std::move(items));
}
Call<int64_t> rpush(BytesView key, std::vector<Bytes> items) {
  return counted(Op::rpush, key, std::move(items));
}

Call<std::vector<Bytes>> lpop(BytesView key, int64_t count) {
  return with<region::arg::Count>(count, make(Op::lpop, key, take_values));
}
Call<std::vector<Bytes>> rpop(BytesView key, int64_t count) {
  return with<region::arg::Count>(count, make(Op::rpop, key, take_values));
}

Call<int64_t> llen(BytesView key) { return counted(Op::llen, key, {}); }

Call<std::vector<Bytes>> lrange(BytesView key, int64_t first, int64_t last) {
  return in_pages(make(Op::lrange, key, take_values, indexes(first, last)));
}

Call<std::optional<Bytes>> lindex(BytesView key, int64_t index) {
  return make(Op::lindex, key, take_item, {std::to_string(index)});
}

Call<Unit> lset(BytesView key, int64_t index, BytesView item) {
  return with_value(item, make(Op::lset, key, take_nothing, {std::to_string(index)}));
}

Call<Unit> lset(BytesView key, BytesView position, BytesView item, BytesView context) {
  return with<region::arg::OfList>(true, hset(key, position, item, context));
}

Call<int64_t> linsert_before(BytesView key, BytesView pivot, BytesView item) {
  return with_value(item, counted(Op::linsert, key, {Bytes(pivot)}));
}

Call<int64_t> linsert_after(BytesView key, BytesView pivot, BytesView item) {
  return with<region::arg::BehindPivot>(true, linsert_before(key, pivot, item));
}

Call<int64_t> lrem(BytesView key, BytesView item, int64_t count) {
  return with<region::arg::RemovalLimit>(count, with_value(item, counted(Op::lrem, key, {})));
}

Call<int64_t> ltrim(BytesView key, int64_t first, int64_t last) {
  return counted(Op::ltrim, key, indexes(first, last));
}

}  // namespace atolldb::client::calls
