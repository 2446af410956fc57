#include "region/resp/dispatch/operation_rules.h"

#include "region/request/request_codec.h"
#include "region/request/request_own_keys.h"
#include "region/request/request_transaction.h"
#include "region/request/request_zset.h"
#include "region/resp/dispatch/rights.h"

namespace atolldb::resp {
namespace {

// An operation needs the commands of all its rows. Without a row, it needs the command of its own name. If
// there is none, an operation on data needs all of @read or @write.
constexpr std::pair<Op, BytesView> kCommandsOfOperations[] = {{Op::get_many, "mget"},
                                                              {Op::add, "incrby"},
                                                              {Op::add_decimal, "incrbyfloat"},
                                                              {Op::hadd, "hincrby"},
                                                              {Op::hadd_decimal, "hincrbyfloat"},
                                                              {Op::bitfield_read, "bitfield_ro"},
                                                              {Op::sample, "srandmember"},
                                                              {Op::sreplace, "sunionstore"},
                                                              {Op::zadd_if, "zadd"},
                                                              {Op::zsample, "zrandmember"},
                                                              {Op::zreplace, "zunionstore"},
                                                              {Op::set_context, "atoll.set"},
                                                              {Op::conflicts, "atoll.conflicts"},
                                                              {Op::conflicts, "select"},
                                                              {Op::drop_lost, "atoll.set"},
                                                              {Op::restore, "atoll.set"},
                                                              {Op::keys, "scan"},
                                                              {Op::hot, "scan"},
                                                              {Op::hot, "select"},
                                                              {Op::dump, "scan"},
                                                              {Op::dump, "dump"},
                                                              {Op::dump, "select"},
                                                              {Op::changes, "scan"},
                                                              {Op::changes, "dump"},
                                                              {Op::changes, "select"},
                                                              {Op::pieces, "dump"},
                                                              {Op::inspect, "dump"},
                                                              {Op::inspect_all, "dump"},
                                                              {Op::put_back, "restore"},
                                                              {Op::put_back_conditionally, "restore"},
                                                              {Op::add_piece, "restore"},
                                                              {Op::forget_scripts, "script|flush"},
                                                              {Op::channels, "pubsub|channels"},
                                                              {Op::subscribers, "pubsub|numsub"},
                                                              {Op::users, "acl|list"},
                                                              {Op::change_users, "acl|setuser"},
                                                              {Op::change_users, "acl|deluser"},
                                                              {Op::merge_users, "acl|setuser"},
                                                              {Op::merge_users, "acl|deluser"},
                                                              {Op::set_event_flags, "config|set"},
                                                              {Op::slow_log, "slowlog|get"}};

std::vector<BytesView> commands_needed_by(const Request& request) {
  using region::Need;
  if (request.op == Op::zpop)
    return {!request.args.empty() && request.args[0] == "max" ? "zpopmax" : "zpopmin"};
  if (request.op == Op::zremrange) {
    const BytesView kind = request.args.empty() ? BytesView() : BytesView(request.args[0]);
    return {kind == region::kByRank    ? "zremrangebyrank"
            : kind == region::kByScore ? "zremrangebyscore"
                                       : "zremrangebylex"};
  }
  if (request.op == Op::expire && !request.expiry.gives_deadline()) return {"persist"};
  // An HTTP GET reads the siblings of a string that has several.
  if (request.op == Op::siblings) return {request.args.empty() ? "get" : "atoll.siblings"};
  if (request.op == Op::publish)
    return {pubsub::KindArg::of(request) == pubsub::Kind::shard ? "spublish" : "publish"};
  std::vector<BytesView> names;
  for (const auto& [op, name] : kCommandsOfOperations)
    if (op == request.op) names.push_back(name);
  const region::OpInfo& info = region::info_of(request.op);
  const bool writes = info.need == Need::write || info.need == Need::all_write;
  const bool reads = info.need == Need::read || info.need == Need::all_read || info.need == Need::prefix_read;
  if (names.empty() && (reads || writes) && request.op != Op::route)
    names.emplace_back(find_command(info.name) != nullptr ? info.name : writes ? "@write" : "@read");
  return names;
}

// The HTTP port counts a sorted set only beside a range, and asks for a key's type to show its TTL.
std::vector<BytesView> commands_needed_by_http(const region::User& user, const Request& request) {
  if (request.op == Op::zcard) return {"zrange"};
  if (request.op != Op::type) return commands_needed_by(request);
  if (rules_allow_all(user.commands, "type")) return {"type"};
  if (rules_allow_all(user.commands, "ttl")) return {"ttl"};
  return {"pttl"};
}

Status check_operation(const region::User& user, const Request& request, bool is_http) {
  if (region::is_transaction(request.op) || region::runs_script(request.op) || request.op == Op::script_alone)
    return {Errc::forbidden, "this user has rules on commands, so send scripts as the Redis command EVAL"};
  std::vector<BytesView> names =
      is_http ? commands_needed_by_http(user, request) : commands_needed_by(request);
  if (request.key.database() != 0 && (!names.empty() || request.op == Op::command))
    names.emplace_back("select");
  for (const BytesView name : names)
    for (const Action action : actions_named(name))
      if (const auto denial = why_denied(user, action)) return {Errc::forbidden, Bytes(denial->sentence())};
  return ok();
}

}  // namespace

Status check_command_rules(const region::Access& access, region::Who who, const region::Request& request,
                           bool is_http) {
  const region::User* user = access.user_of(who);
  if (user == nullptr || user->commands.empty()) return ok();
  // No rule locks root out, or withholds the keys through which the topology is read and changed.
  const region::Need need = region::info_of(request.op).need;
  const bool administers =
      need == region::Need::users || need == region::Need::operate || need == region::Need::status;
  if (region::is_node_key(who) && administers) return ok();
  if (region::is_own(request.key) && region::info_of(request.op).site == region::OpSite::value) return ok();
  if (region::arg::HasChecks::of(request) && request.by_user)
    if (const auto writes = region::decode_requests(request.value); writes && writes->size() == 1)
      return check_operation(*user, writes->front(), is_http);
  return check_operation(*user, request, is_http);
}

}  // namespace atolldb::resp
