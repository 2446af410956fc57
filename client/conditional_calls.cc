// The calls of conditional writes and scripts.

#include "client/calls.h"
#include "client/make_call.h"
#include "crdt/base/redis_reply.h"
#include "region/request/request_script.h"

namespace atolldb::client::calls {
namespace {

using region::Op;
using region::Response;

Call<bool> set_under(region::Condition condition, BytesView key, BytesView value, Lifetime lives) {
  auto call = with_value(value, make(Op::set, key, take_whether));
  call.request.condition = condition;
  if (lives) call.request.expiry = expiry_in(*lives);
  return call;
}

// A script that has raised an error has not written. One that has returned an error may have.
void take_script_reply(Response& response, RedisValue& value) {
  value = parse_redis_reply(response.value);
  if (value.type != RedisValue::Type::error || response.number != 0) return;
  response.outcome = region::Outcome::rejected;
  response.code = region::refusal_of_script(response).value_or(Errc::invalid);
  response.message = std::exchange(value, {}).text;
}

}  // namespace

Call<bool> set_if_absent(BytesView key, BytesView value, Lifetime lives) {
  return set_under(region::Condition::absent, key, value, lives);
}

Call<bool> set_if_present(BytesView key, BytesView value, Lifetime lives) {
  return set_under(region::Condition::present, key, value, lives);
}

Call<bool> set_if_equal(BytesView key, BytesView expected, BytesView value, Lifetime lives) {
  auto call = set_under(region::Condition::none, key, value, lives);
  call.request.op = Op::set_if;
  call.request.args = {"ifeq", Bytes(expected)};
  return call;
}

Call<bool> hset_if_absent(BytesView key, BytesView field, BytesView value) {
  auto call = make(Op::hset, key, take_whether, {Bytes(field), Bytes(value)});
  call.request.condition = region::Condition::absent;
  return call;
}

Call<bool> del_if_equal(BytesView key, BytesView expected) {
  constexpr BytesView kSource =
      "return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('DEL', KEYS[1]) or 0";
  const auto take = [](Response& response, bool& is_deleted) {
    RedisValue count;
    take_script_reply(response, count);
    is_deleted = count.integer > 0;
  };
  return {eval(kSource, {Bytes(key)}, {Bytes(expected)}).request, take};
}

Call<RedisValue> eval(BytesView source, const std::vector<Bytes>& keys, std::vector<Bytes> arguments) {
  auto call = with_value(source, make(Op::script, keys.empty() ? BytesView() : keys.front(),
                                      take_script_reply, std::move(arguments)));
  region::arg::Resp3::set(call.request, true);
  region::use_group(call.request, {});  // The node fills in the user's rights.
  for (const Bytes& key : keys) region::declare_key(call.request, key);
  return call;
}

}  // namespace atolldb::client::calls
