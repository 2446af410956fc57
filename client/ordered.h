#pragma once
// Handles for a sorted set and a list, like those of handles.h. They have a header of their own, so that
// their names cannot collide with those of a program that includes only handles.h. calls.h says what each
// operation answers.

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "client/handles.h"

namespace atolldb::client {

// Members in the order of their scores. Of concurrent scores the later one wins, and increments add up.
class SortedSet : public Handle {
 public:
  SortedSet(Caller& caller, Bytes key) : Handle(caller, std::move(key)) {}
  Reply<int64_t> add(const std::vector<ScoredMember>& members) { return caller_.zadd(key_, members); }
  Reply<std::optional<double>> increment(BytesView member, double amount) {
    return caller_.zincrby(key_, member, amount);
  }
  Reply<int64_t> erase(std::vector<Bytes> members) { return caller_.zrem(key_, std::move(members)); }
  Reply<int64_t> erase_range(const MemberRange& range) { return caller_.zremrange(key_, range); }
  Reply<std::optional<double>> score(BytesView member) { return caller_.zscore(key_, member); }
  Reply<std::optional<int64_t>> rank(BytesView member, bool descending = false) {
    return caller_.zrank(key_, member, descending);
  }
  Reply<std::vector<ScoredMember>> members(const MemberRange& range = {}, const RangeOrder& order = {}) {
    return caller_.zrange(key_, range, order);
  }
  Reply<int64_t> count(const MemberRange& range) { return caller_.zcount(key_, range); }
  Reply<int64_t> size() { return caller_.zcard(key_); }
  Reply<std::vector<ScoredMember>> pop_min(int64_t count = 1) { return caller_.zpopmin(key_, count); }
  Reply<std::vector<ScoredMember>> pop_max(int64_t count = 1) { return caller_.zpopmax(key_, count); }
};

// Items in order. Within a region, each item goes to one pop. Pops in two regions may return the same item.
class List : public Handle {
 public:
  List(Caller& caller, Bytes key) : Handle(caller, std::move(key)) {}
  Reply<int64_t> push_left(std::vector<Bytes> items) { return caller_.lpush(key_, std::move(items)); }
  Reply<int64_t> push_right(std::vector<Bytes> items) { return caller_.rpush(key_, std::move(items)); }
  Reply<std::vector<Bytes>> pop_left(int64_t count = 1) { return caller_.lpop(key_, count); }
  Reply<std::vector<Bytes>> pop_right(int64_t count = 1) { return caller_.rpop(key_, count); }
  Reply<std::optional<Bytes>> get(int64_t index) { return caller_.lindex(key_, index); }
  Reply<Unit> set(int64_t index, BytesView item) { return caller_.lset(key_, index, item); }
  Reply<int64_t> insert_before(BytesView pivot, BytesView item) {
    return caller_.linsert_before(key_, pivot, item);
  }
  Reply<int64_t> insert_after(BytesView pivot, BytesView item) {
    return caller_.linsert_after(key_, pivot, item);
  }
  Reply<int64_t> erase(BytesView item, int64_t count = 0) { return caller_.lrem(key_, item, count); }
  Reply<int64_t> trim(int64_t first, int64_t last) { return caller_.ltrim(key_, first, last); }
  Reply<std::vector<Bytes>> items(int64_t first = 0, int64_t last = -1) {
    return caller_.lrange(key_, first, last);
  }
  Reply<int64_t> size() { return caller_.llen(key_); }
};

}  // namespace atolldb::client
