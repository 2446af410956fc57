// The calls of streams. Their requests have the arguments of the Redis commands, and their responses have the
// elements of the Redis replies.

#include <string>

#include "client/calls.h"
#include "client/make_call.h"
#include "crdt/base/redis_reply.h"

namespace atolldb::client::calls {
namespace {

using region::Op;
using region::Response;

void append_entry(RedisValue&& element, StreamEntries& entries) {
  if (element.items.size() != 2) return;
  StreamEntry& entry = entries.emplace_back(std::move(element.items[0].text));
  std::vector<RedisValue>& words = element.items[1].items;
  for (size_t i = 0; i + 1 < words.size(); i += 2)
    entry.fields.emplace_back(std::move(words[i].text), std::move(words[i + 1].text));
}

void take_entries(Response& page, StreamEntries& entries) {
  for (const Bytes& element : page.values) append_entry(parse_redis_reply(element), entries);
}

void take_claimed(Response& response, ScanPage<StreamEntry>& page) {
  if (response.values.size() < 2) return;
  page.next = parse_redis_reply(response.values[0]).text;
  if (page.next == "0-0") page.next.clear();
  RedisValue claimed = parse_redis_reply(response.values[1]);
  for (RedisValue& element : claimed.items) append_entry(std::move(element), page.items);
}

Call<StreamEntries> range_of_entries(Op op, BytesView key, BytesView from, BytesView to, uint64_t count) {
  auto call = in_pages(make(op, key, take_entries, {Bytes(), Bytes(from), Bytes(to)}));
  if (count > 0) call.request.args.insert(call.request.args.end(), {"COUNT", std::to_string(count)});
  return call;
}

}  // namespace

Call<Bytes> xadd(BytesView key, const Fields& fields, std::optional<uint64_t> length_max) {
  std::vector<Bytes> args;
  if (length_max) args = {"MAXLEN", std::to_string(*length_max)};
  args.emplace_back("*");
  for (const auto& [field, value] : fields) args.insert(args.end(), {field, value});
  const auto take = [](Response& response, Bytes& id) { id = std::move(response.value); };
  return make<Bytes>(Op::xadd, key, take, std::move(args));
}

Call<int64_t> xlen(BytesView key) { return counted(Op::xlen, key, {}); }
Call<int64_t> xdel(BytesView key, std::vector<Bytes> ids) { return counted(Op::xdel, key, std::move(ids)); }

Call<StreamEntries> xrange(BytesView key, BytesView first, BytesView last, uint64_t count) {
  return range_of_entries(Op::xrange, key, first, last, count);
}

Call<StreamEntries> xrevrange(BytesView key, BytesView last, BytesView first, uint64_t count) {
  return range_of_entries(Op::xrevrange, key, last, first, count);
}

Call<StreamEntries> xread(BytesView key, BytesView after, uint64_t count) {
  return in_pages(make(Op::xread, key, take_entries, {Bytes(), Bytes(after), std::to_string(count)}));
}

Call<Unit> xgroup_create(BytesView key, BytesView group, BytesView after) {
  return make(Op::xgroup, key, take_nothing, {"create", Bytes(group), Bytes(after), "MKSTREAM"});
}

Call<StreamEntries> xreadgroup(BytesView key, BytesView group, BytesView consumer, uint64_t count) {
  return make(Op::xreadgroup, key, take_entries, {Bytes(group), Bytes(consumer), ">", std::to_string(count)});
}

Call<int64_t> xack(BytesView key, BytesView group, std::vector<Bytes> ids) {
  ids.emplace(ids.begin(), group);
  return counted(Op::xack, key, std::move(ids));
}

Call<ScanPage<StreamEntry>> xautoclaim(BytesView key, BytesView group, BytesView consumer,
                                       std::chrono::milliseconds idle, BytesView from) {
  return make(
      Op::xautoclaim, key, take_claimed,
      {Bytes(group), Bytes(consumer), std::to_string(idle.count()), from.empty() ? "0-0" : Bytes(from)});
}

}  // namespace atolldb::client::calls
