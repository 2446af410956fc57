#pragma once
// Helpers that the definitions of calls.h share. This header is not installed.

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "client/calls.h"
#include "crdt/causality/hlc.h"

namespace atolldb::client::calls {

template <typename T>
Call<T> make(region::Op op, BytesView key, void (*take)(region::Response&, T&),
             std::vector<Bytes> args = {}) {  // NOLINT(performance-unnecessary-value-param): it is moved.
  Call<T> call;
  call.request.op = op;
  call.request.key = Key(key);
  call.request.args = std::move(args);
  call.take = take;
  return call;
}

// Returns a call whose value is Response::number.
inline Call<int64_t> counted(region::Op op, BytesView key, std::vector<Bytes> args) {
  const auto take = [](region::Response& response, int64_t& value) { value = response.number; };
  return make<int64_t>(op, key, take, std::move(args));
}

template <typename T>
Call<T> with_value(BytesView value, Call<T> call) {
  call.request.value = value;
  return call;
}

template <typename T>
Call<T> in_pages(Call<T> call) {
  call.paged = true;
  return call;
}

// A TTL of 0 or less yields an expiry time in the past.
inline region::Expiry expiry_in(std::chrono::milliseconds lives) {
  if (lives.count() <= 0) return {region::Expiry::Kind::at, 1};
  return {region::Expiry::Kind::in, std::min(static_cast<uint64_t>(lives.count()), crdt::kDeadlineMax)};
}

inline void take_whether(region::Response& response, bool& any) { any = response.number > 0; }

inline void take_nothing(region::Response&, Unit&) {}

inline void take_values(region::Response& page, std::vector<Bytes>& values) {
  std::ranges::move(page.values, std::back_inserter(values));
}

}  // namespace atolldb::client::calls
