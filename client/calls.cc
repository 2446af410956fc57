#include "client/calls.h"

#include <algorithm>
#include <cstdlib>

#include "client/make_call.h"
#include "crdt/base/redis_reply.h"
#include "crdt/encoding/codec.h"
#include "region/request/request_conflict.h"

namespace atolldb::client::calls {
namespace {

using region::Op;
using region::Response;

void take_got(Response& response, Got& got) {
  if (response.found) got.value = std::move(response.value);
  got.hidden = response.hidden;
}

void take_life(Response& response, Life& out) {
  out.present = response.found;
  if (response.number > 0) out.left = std::chrono::milliseconds(response.number);
}

void take_sum(Response& response, std::optional<int64_t>& sum) {
  if (!response.value.empty()) sum = std::strtoll(response.value.c_str(), nullptr, 10);
}

void take_siblings(Response& response, Siblings& out) {
  for (const Bytes& item : response.values) {
    if (const auto value = region::after_letter(region::kSibling, item)) out.values.emplace_back(*value);
    if (const auto sum = region::after_letter(region::kAdded, item)) out.added = *sum;
    if (const auto type = region::after_letter(region::kTypeBehind, item)) out.behind.emplace_back(*type);
  }
  out.context = std::move(response.value);
}

Conflict conflict_of(region::ConflictEntry&& entry) {
  Conflict out;
  out.id = entry.id;
  out.database = entry.key.database();
  out.key = std::move(entry.key).bytes();
  if (entry.in_field) out.field = std::move(entry.field);
  out.lost = entry.lost;
  out.type = kind_of(entry);
  out.value = std::move(entry.value);
  out.value_bytes = entry.value_bytes;
  out.wall_ms = entry.wall_ms;
  out.node = entry.dot.actor.node;
  out.shown = std::move(entry.shown);
  out.shown_bytes = entry.shown_bytes;
  if (entry.shown_dot.counter == 0) return out;
  const auto dot = crdt::pack(entry.shown_dot);
  out.over.assign(dot.data(), dot.size());
  return out;
}

// Conflicts of a kind that only a later version knows are left out.
void take_conflicts(Response& response, std::vector<Conflict>& out) {
  for (const Bytes& value : response.values)
    if (auto entry = region::decode_conflict(value)) out.push_back(conflict_of(std::move(*entry)));
}

void take_fields(Response& page, Fields& fields) {
  for (size_t i = 0; i + 1 < page.values.size(); i += 2)
    fields.emplace_back(std::move(page.values[i]), std::move(page.values[i + 1]));
}

}  // namespace

Call<Got> get(BytesView key) { return make(Op::get, key, take_got); }

Call<Unit> set(BytesView key, BytesView value) { return with_value(value, make(Op::set, key, take_nothing)); }

Call<Unit> set_for(std::chrono::milliseconds lives, BytesView key, BytesView value) {
  auto call = set(key, value);
  call.request.expiry = expiry_in(lives);
  return call;
}

Call<bool> expire(BytesView key, std::chrono::milliseconds lives) {
  auto call = make(Op::expire, key, take_whether);
  call.request.expiry = expiry_in(lives);
  return call;
}

Call<bool> persist(BytesView key) { return make(Op::expire, key, take_whether); }
Call<Life> life(BytesView key) { return make(Op::type, key, take_life); }

Call<Unit> set(BytesView key, BytesView value, BytesView context) {
  return with_value(value, make(Op::set_context, key, take_nothing, {Bytes(context)}));
}

Call<Siblings> siblings(BytesView key) { return make(Op::siblings, key, take_siblings); }
Call<Siblings> siblings(BytesView key, BytesView field) {
  return make(Op::siblings, key, take_siblings, {Bytes(field)});
}

Call<Unit> hset(BytesView key, BytesView field, BytesView value, BytesView context) {
  return with_value(value, make(Op::set_context, key, take_nothing, {Bytes(context), Bytes(field)}));
}

Call<int64_t> del(BytesView key) { return counted(Op::del, key, {}); }

Call<std::optional<int64_t>> add(BytesView key, int64_t amount) {
  auto call = make(Op::add, key, take_sum);
  call.request.amount = amount;
  return call;
}

Call<int64_t> sadd(BytesView key, std::vector<Bytes> elements) {
  return counted(Op::sadd, key, std::move(elements));
}
Call<int64_t> srem(BytesView key, std::vector<Bytes> elements) {
  return counted(Op::srem, key, std::move(elements));
}
Call<int64_t> scard(BytesView key) { return counted(Op::scard, key, {}); }

Call<std::vector<Bytes>> smembers(BytesView key) {
  return in_pages(make(Op::smembers, key, take_values, {Bytes()}));
}

Call<bool> sismember(BytesView key, BytesView element) {
  auto call = make<bool>(Op::sismember, key, [](Response& response, bool& is) { is = response.found; });
  call.request.args.emplace_back(element);
  return call;
}

Call<int64_t> hset(BytesView key, const Fields& fields) {
  std::vector<Bytes> args;
  args.reserve(2 * fields.size());
  for (const auto& [field, value] : fields) {
    args.push_back(field);
    args.push_back(value);
  }
  return counted(Op::hset, key, std::move(args));
}

Call<Got> hget(BytesView key, BytesView field) { return make(Op::hget, key, take_got, {Bytes(field)}); }

Call<int64_t> hdel(BytesView key, std::vector<Bytes> fields) {
  return counted(Op::hdel, key, std::move(fields));
}

Call<Fields> hgetall(BytesView key) { return in_pages(make(Op::hgetall, key, take_fields, {Bytes()})); }

Call<int64_t> hlen(BytesView key) { return counted(Op::hlen, key, {}); }

Call<std::optional<int64_t>> hadd(BytesView key, BytesView field, int64_t amount) {
  auto call = make(Op::hadd, key, take_sum, {Bytes(field)});
  call.request.amount = amount;
  return call;
}

Call<int64_t> publish(BytesView channel, BytesView message) {
  return with_value(message, counted(Op::publish, channel, {}));
}

// The first argument is usually the key, so the call goes to the node that coordinates such a key.
Call<RedisValue> redis(std::vector<Bytes> command) {
  constexpr size_t kHintBytesMax = 256;
  const Bytes hint = command.size() > 1 ? command[1].substr(0, kHintBytesMax) : Bytes();
  const auto take = [](region::Response& response, RedisValue& value) {
    value = parse_redis_reply(response.value);
  };
  return make<RedisValue>(region::Op::command, hint, take, std::move(command));
}

Call<ConflictPage> conflicts(BytesView from) {
  auto call = make<ConflictPage>(Op::conflicts, {}, [](Response& response, ConflictPage& page) {
    page.next = std::move(response.value);
    page.complete = response.found;
    take_conflicts(response, page.conflicts);
  });
  if (!from.empty()) call.request.args.emplace_back(from);
  return call;
}

Result<Call<std::vector<Conflict>>> conflict(BytesView id) {
  auto request = region::find_conflict(id);
  if (!request) return request.error();
  return in_pages(make(Op::conflicts, {}, take_conflicts, std::move(request->args)));
}

Call<bool> restore(const Conflict& conflict) {
  auto call = make(Op::restore, conflict.key, take_whether, {conflict.id});
  call.request.key.move_to(conflict.database);
  if (!conflict.over.empty()) call.request.args.push_back(conflict.over);
  return call;
}

Call<bool> drop(const Conflict& conflict) {
  auto call = make(Op::drop_lost, conflict.key, take_whether, {conflict.id});
  call.request.key.move_to(conflict.database);
  return call;
}

}  // namespace atolldb::client::calls
