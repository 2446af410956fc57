// Uses a sorted set and a list of more than one page through the library, and prints what is not as expected.
//
//   library_ordered TOPOLOGY_FILE

#include <cmath>
#include <iostream>

#include "client/client.h"
#include "client/ordered.h"
#include "client/session.h"

// GCC 16 mistakes the destruction of an initializer list after && for the use of a dangling pointer.
#ifndef __clang__
#pragma GCC diagnostic ignored "-Wdangling-pointer"
#endif

namespace atolldb::client {
namespace {

template <typename T>
bool yields(const char* what, const Reply<T>& reply, const std::type_identity_t<T>& expected) {
  if (reply.done() && reply.value == expected) return true;
  std::cerr << what << ": " << (reply.done() ? "found another value" : reply.message) << "\n";
  return false;
}

constexpr int kMany = 1100;

bool use_sorted_set(SortedSet board) {
  std::vector<ScoredMember> all;
  all.reserve(kMany);
  for (int i = 0; i < kMany; ++i) all.push_back({std::to_string(i), i / 3.0});
  const auto above_one = MemberRange::scores(1, INFINITY, MemberRange::Bound::excluded);
  return yields("add", board.add(all), kMany) && yields("members", board.members(), all) &&
         yields("top", board.members(above_one, {.descending = true, .offset = 1, .count = 1}),
                {all[kMany - 2]}) &&
         yields("count", board.count(above_one), kMany - 4) &&
         yields("increment", board.increment("3", -1.5), -0.5) && yields("rank", board.rank("3"), 0) &&
         yields("score", board.score("none"), std::nullopt) &&
         yields("NaN", Reply<Errc>{.value = board.add({{"x", NAN}}).code}, Errc::invalid) &&
         yields("pop", board.pop_min(2), {{"3", -0.5}, all[0]}) &&
         yields("erase", board.erase_range(MemberRange::ranks(1, -1)), kMany - 3) &&
         yields("size", board.size(), 1);
}

// The keys are gone when the resolutions arrive, and must not come back as hashes.
bool resolve_late(Caller& caller) {
  const Bytes key = "library:late", position(32, '0');
  if (!yields("add", caller.zadd(key, {{"m", 1}}), 1)) return false;
  const Bytes context = caller.siblings(key, "m").value.context;
  return yields("delete", caller.del(key), 1) &&
         yields("item", Reply<Errc>{.value = caller.lset(key, position, "x", context).code},
                Errc::not_found) &&
         caller.zadd(key, {"m", 2}, context).done() && yields("score", caller.zscore(key, "m"), 2);
}

// The names ascend with the scores, which differ.
bool select_by_name(SortedSet words) {
  return yields("add", words.add({{"a", 1}, {"b", 2}, {"c", 3}, {"d", 4}}), 4) &&
         yields("names", words.members(MemberRange::names("(b", "[c")), {{"c", 3}}) &&
         yields("no names", words.count(MemberRange::names("[f", "[g")), 0);
}

bool use_redis_commands(Caller& caller) {
  const Bytes key = "library:any", member("\0\xff", 2);
  const bool is_right = caller.redis({"ZADD", key, "2.5", member}).value.integer == 1 &&
                        caller.redis({"ZSCORE", key, member}).value.real == 2.5 &&
                        caller.redis({"GET", key}).code == Errc::wrong_type &&
                        caller.redis({"ZPOPMIN", key}).value.items.at(0).text == member &&
                        caller.redis({}).rejected();
  return yields("Redis commands", Reply<bool>{.value = is_right}, true);
}

bool use_list(List jobs) {
  std::vector<Bytes> all;
  all.reserve(kMany);
  for (int i = 0; i < kMany; ++i) all.push_back(std::to_string(i));
  return yields("push", jobs.push_right(all), kMany) && yields("items", jobs.items(), all) &&
         yields("trim", jobs.trim(0, 1), kMany - 2) && yields("after", jobs.insert_after("0", "a"), 3) &&
         yields("before", jobs.insert_before("0", "b"), 4) && yields("get", jobs.get(4), std::nullopt) &&
         yields("pop", jobs.pop_right(9), {"1", "a", "0", "b"});
}

}  // namespace
}  // namespace atolldb::client

int main(int argc, char** argv) {
  if (argc != 2) return 2;
  const auto client = atolldb::client::Client::open(std::string(argv[1]), {.deadline_ms = 120'000});
  if (!client) return std::cerr << client.error().message << "\n", 1;
  atolldb::client::Session session(**client);
  const bool passed = atolldb::client::select_by_name({session, "library:words"}) &&
                      atolldb::client::use_sorted_set({session, "library:board"}) &&
                      atolldb::client::use_list({**client, "library:jobs"});
  return passed && atolldb::client::resolve_late(session) && atolldb::client::use_redis_commands(session) ? 0
                                                                                                          : 1;
}
