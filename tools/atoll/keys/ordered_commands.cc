// The commands of sorted sets and lists. Their arguments have the order that they have in Redis.

#include <cmath>

#include "tools/atoll/base/words.h"
#include "tools/atoll/connect/value_argument.h"
#include "tools/atoll/keys/key_command.h"

namespace atolldb::tools {
namespace {

using client::Caller;
using client::Reply;
using client::ScoredMember;
using Json = nlohmann::ordered_json;

// ---- sorted sets

Result<double> score_argument(const std::string& text) {
  const bool has_plus = text.starts_with('+') && !text.starts_with("+-");
  if (const auto score = parse_score(BytesView(text).substr(has_plus ? 1 : 0))) return *score;
  return {Errc::invalid, "found \"" + text + "\", expected a score such as 1.5, inf or -inf"};
}

// JSON has no infinities, so these are the strings "inf" and "-inf".
Json json_of_score(double score) { return std::isinf(score) ? Json(score_text(score)) : Json(score); }

int tell_scored(const std::string& command, const Globals& globals, const KeyArgs& args,
                const Reply<std::vector<ScoredMember>>& reply) {
  Json members = Json::array();
  std::string lines;
  for (const ScoredMember& one : reply.value) {
    if (!globals.json) {
      lines.append(printable(one.member)).append("\t").append(score_text(one.score)) += '\n';
      continue;
    }
    Json& member = members.emplace_back(Json::object());
    put_bytes(member, "member", one.member);
    member["score"] = json_of_score(one.score);
  }
  return tell_lines(command, globals, args, reply, {{"members", members}}, lines);
}

int run_zadd(Caller& client, const Globals& globals, const KeyArgs& args) {
  if (args.elements.size() % 2 != 0)
    return report("zadd",
                  {Errc::invalid, "found " + std::to_string(args.elements.size()) +
                                      " arguments after the key, expected scores and members in pairs"});
  std::vector<ScoredMember> members;
  for (size_t i = 0; i < args.elements.size(); i += 2) {
    const auto score = score_argument(args.elements[i]);
    if (!score) return report("zadd", score.error());
    members.push_back({args.elements[i + 1], *score});
  }
  return tell_count("zadd", globals, args, client.zadd(args.key, members), "added");
}

int run_zincrby(Caller& client, const Globals& globals, const KeyArgs& args) {
  const auto amount = score_argument(args.value);
  if (!amount) return report("zincrby", amount.error());
  const auto reply = client.zincrby(args.key, args.field, *amount);
  if (!reply.value) return tell_counted("zincrby", globals, args, reply);
  return tell("zincrby", globals, args.key, reply, {{"score", json_of_score(*reply.value)}},
              score_text(*reply.value));
}

int run_zrem(Caller& client, const Globals& globals, const KeyArgs& args) {
  return tell_count("zrem", globals, args, client.zrem(args.key, args.elements), "removed");
}

int run_zscore(Caller& client, const Globals& globals, const KeyArgs& args) {
  const auto reply = client.zscore(args.key, args.field);
  Json more = {{"found", reply.value.has_value()}, {"stale", reply.stale}};
  if (reply.value) more["score"] = json_of_score(*reply.value);
  const auto text = reply.value ? std::optional(score_text(*reply.value)) : std::nullopt;
  return if_found(tell_value("zscore", globals, args, reply, text, more), text.has_value());
}

int run_zrank(Caller& client, const Globals& globals, const KeyArgs& args) {
  const auto reply = client.zrank(args.key, args.field, args.order.descending);
  Json more = {{"found", reply.value.has_value()}, {"stale", reply.stale}};
  if (reply.value) more["rank"] = *reply.value;
  const auto text = reply.value ? std::optional(std::to_string(*reply.value)) : std::nullopt;
  return if_found(tell_value("zrank", globals, args, reply, text, more), text.has_value());
}

int run_zcard(Caller& client, const Globals& globals, const KeyArgs& args) {
  return tell_count("zcard", globals, args, client.zcard(args.key), "size");
}

int run_zrange(Caller& client, const Globals& globals, const KeyArgs& args) {
  const auto range = args.min || args.max ? client::MemberRange{region::kByScore, args.min.value_or("-inf"),
                                                                args.max.value_or("inf")}
                                          : client::MemberRange::ranks(args.start, args.stop);
  return tell_scored("zrange", globals, args, client.zrange(args.key, range, args.order));
}

template <bool lowest>
int run_zpop(Caller& client, const Globals& globals, const KeyArgs& args) {
  const auto reply = lowest ? client.zpopmin(args.key, args.amount) : client.zpopmax(args.key, args.amount);
  return if_found(tell_scored(lowest ? "zpopmin" : "zpopmax", globals, args, reply), !reply.value.empty());
}

// ---- lists

int tell_items(const std::string& command, const Globals& globals, const KeyArgs& args,
               const Reply<std::vector<Bytes>>& reply) {
  if (globals.json)
    return tell(command, globals, args.key, reply, {{"items", json_of_bytes(reply.value)}}, "");
  std::string lines;
  for (const Bytes& item : reply.value) lines += item_line(item);
  return tell_lines(command, globals, args, reply, {}, lines);
}

template <bool left>
int run_push(Caller& client, const Globals& globals, const KeyArgs& args) {
  const auto reply = left ? client.lpush(args.key, args.elements) : client.rpush(args.key, args.elements);
  return tell_count(left ? "lpush" : "rpush", globals, args, reply, "length");
}

template <bool left>
int run_pop(Caller& client, const Globals& globals, const KeyArgs& args) {
  const auto reply = left ? client.lpop(args.key, args.amount) : client.rpop(args.key, args.amount);
  return if_found(tell_items(left ? "lpop" : "rpop", globals, args, reply), !reply.value.empty());
}

int run_llen(Caller& client, const Globals& globals, const KeyArgs& args) {
  return tell_count("llen", globals, args, client.llen(args.key), "length");
}

int run_lrange(Caller& client, const Globals& globals, const KeyArgs& args) {
  return tell_items("lrange", globals, args, client.lrange(args.key, args.start, args.stop));
}

int run_lindex(Caller& client, const Globals& globals, const KeyArgs& args) {
  const auto reply = client.lindex(args.key, args.start);
  Json more = {{"found", reply.value.has_value()}, {"stale", reply.stale}};
  if (reply.value) put_bytes(more, "value", *reply.value);
  return if_found(tell_value("lindex", globals, args, reply, reply.value, more), reply.value.has_value());
}

int run_lset(Caller& client, const Globals& globals, const KeyArgs& args) {
  const Result<Bytes> item = value_of_argument(globals, args.value);
  if (!item) return report("lset", item.error());
  return tell("lset", globals, args.key, client.lset(args.key, args.start, *item), Json::object(), "OK");
}

int run_lrem(Caller& client, const Globals& globals, const KeyArgs& args) {
  return tell_count("lrem", globals, args, client.lrem(args.key, args.value, args.amount), "removed");
}

int run_ltrim(Caller& client, const Globals& globals, const KeyArgs& args) {
  return tell_count("ltrim", globals, args, client.ltrim(args.key, args.start, args.stop), "removed");
}

}  // namespace

void register_sorted_sets(const KeyCommands& add) {
  add.write("zadd", "Set scores in a sorted set, and print how many members were new", run_zadd)
      .required("MEMBERS", &KeyArgs::elements, "Pairs of a score and its member; write -- before -inf");
  add.write("zincrby", "Increment a member's score exactly once, and print the new score", run_zincrby)
      .required("AMOUNT", &KeyArgs::value, "The amount, such as 1 or -2.5")
      .required("MEMBER", &KeyArgs::field, "The member");
  add.write("zrem", "Remove members from a sorted set, and print how many existed", run_zrem)
      .required("MEMBERS", &KeyArgs::elements, "The members");
  add.read("zscore", "Print the score of a member of a sorted set", run_zscore)
      .required("MEMBER", &KeyArgs::field, "The member");
  add.read("zrank", "Print the rank of a member of a sorted set, counted from 0", run_zrank)
      .required("MEMBER", &KeyArgs::field, "The member")
      .reverse();
  add.read("zrange", "Print members of a sorted set in order, with a tab before each score", run_zrange)
      .range()
      .bounds()
      .reverse();
  add.write("zpopmin", "Remove and print the members with the lowest scores", run_zpop<true>).count();
  add.write("zpopmax", "Remove and print the members with the highest scores", run_zpop<false>).count();
  add.read("zcard", "Print the number of members of a sorted set", run_zcard);
}

void register_lists(const KeyCommands& add) {
  const char* const index = "The index; 0 is the first item, and -1 the last";
  add.write("lpush", "Add items at the left end of a list, and print the new length", run_push<true>)
      .required("ITEMS", &KeyArgs::elements, "The items");
  add.write("rpush", "Add items at the right end of a list, and print the new length", run_push<false>)
      .required("ITEMS", &KeyArgs::elements, "The items");
  add.write("lpop", "Remove and print items from the left end of a list", run_pop<true>).count();
  add.write("rpop", "Remove and print items from the right end of a list", run_pop<false>).count();
  add.read("lrange", "Print items of a list, one per line; a newline in an item appears as \\x0a", run_lrange)
      .range();
  add.read("lindex", "Print one item of a list", run_lindex).required("INDEX", &KeyArgs::start, index).raw();
  add.write("lset", "Replace one item of a list", run_lset)
      .required("INDEX", &KeyArgs::start, index)
      .required("ITEM", &KeyArgs::value, "The new item; - reads the item from standard input");
  add.write("lrem", "Remove equal items from a list, and print how many were removed", run_lrem)
      .required("COUNT", &KeyArgs::amount,
                "The most to remove; 0 means all, and a negative count begins at the right")
      .required("ITEM", &KeyArgs::value, "The item");
  add.write("ltrim", "Keep only a range of a list, and print how many items were removed", run_ltrim)
      .required("START", &KeyArgs::start, "The index of the first item to keep")
      .required("STOP", &KeyArgs::stop, "The index of the last item to keep; -1 is the last item");
  add.read("llen", "Print the length of a list", run_llen);
}

}  // namespace atolldb::tools
