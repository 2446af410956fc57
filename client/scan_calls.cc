// The calls that read one page of a database's keys, or of a collection.

#include "client/calls.h"
#include "client/make_call.h"

namespace atolldb::client::calls {
namespace {

using region::Op;
using region::Response;

template <typename T>
void take_pairs(Response& response, ScanPage<T>& page) {
  page.next = std::move(response.value);
  for (size_t i = 0; i + 1 < response.values.size(); i += 2) {
    if constexpr (std::is_same_v<T, ScoredMember>)
      page.items.push_back({std::move(response.values[i]), parse_score(response.values[i + 1]).value_or(0)});
    else
      page.items.push_back({std::move(response.values[i]), std::move(response.values[i + 1])});
  }
}

}  // namespace

Call<ScanPage<TypedKey>> scan(BytesView from) {
  return make(Op::keys, {}, take_pairs<TypedKey>,
              {from.empty() ? Bytes(sizeof(uint64_t), '\0') : Bytes(from)});
}

Call<ScanPage<Bytes>> sscan(BytesView key, BytesView from) {
  const auto take = [](Response& response, ScanPage<Bytes>& page) {
    page = {std::move(response.values), std::move(response.value)};
  };
  return make<ScanPage<Bytes>>(Op::smembers, key, take, {Bytes(from)});
}

Call<ScanPage<Fields::value_type>> hscan(BytesView key, BytesView from) {
  return make(Op::hgetall, key, take_pairs<Fields::value_type>, {Bytes(from)});
}

Call<ScanPage<ScoredMember>> zscan(BytesView key, BytesView from) {
  return make(Op::zscan, key, take_pairs<ScoredMember>, {Bytes(from)});
}

}  // namespace atolldb::client::calls
