// `atoll get|set|del|expire|persist|ttl|siblings|incr|decr|sadd|srem|smembers|hset|hget|hdel|hgetall`,
// `hincrby|incrbyfloat|hincrbyfloat`: one key at a time, for a quick look and for scripts.
//
// Exit status: 0 done; 1 rejected, or `get` of an absent key; 3 unknown: the write may or may not have
// happened.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <charconv>
#include <chrono>
#include <iomanip>
#include <iostream>
#include <iterator>
#include <memory>
#include <nlohmann/json.hpp>
#include <sstream>
#include <string>
#include <vector>

#include "crdt/base/base64.h"
#include "crdt/base/utf8.h"
#include "crdt/bits/sketch.h"
#include "region/request/request_conflict.h"
#include "tools/atoll/base/command.h"
#include "tools/atoll/base/json_bytes.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/base/words.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/connect/value_argument.h"
#include "tools/atoll/keys/key_command.h"
#include "topology/durations.h"

namespace atolldb::tools {
namespace {

using client::Caller;
using client::Reply;
using Json = nlohmann::ordered_json;

void suggest_reading(const KeyArgs& args, BytesView what, BytesView command, BytesView rest = {}) {
  std::cerr << "note: the key holds a " << what << "; read it with: atoll " << command << " "
            << shell_word(args.key) << rest << database_option(args.whom.database) << "\n";
}

void suggest_reading_by_type(Caller& client, const KeyArgs& args) {
  client::Call<Bytes> call{client::calls::life(args.key).request,
                           [](region::Response& response, Bytes& name) { name = response.value; }};
  const Bytes type = client.run(std::move(call)).value;
  if (type == "set") suggest_reading(args, type, "smembers");
  if (type == "map") suggest_reading(args, "hash", "hgetall");
  if (type == "zset") suggest_reading(args, "sorted set", "zrange");
  if (type == "list") suggest_reading(args, type, "lrange");
  if (type == "stream") suggest_reading(args, type, "redis XRANGE", " - + COUNT 10");
}

int run_get(Caller& client, const Globals& globals, const KeyArgs& args) {
  const Reply<client::Got> reply = client.get(args.key);
  const client::Got& got = reply.value;
  Json more = {{"found", got.value.has_value()}};
  if (got.value) put_bytes(more, "value", *got.value);
  more["hidden"] = got.hidden;
  more["stale"] = reply.stale;
  const int status = tell_value("get", globals, args, reply, got.value, more);
  if (reply.rejected() && reply.code == Errc::wrong_type) suggest_reading_by_type(client, args);
  if (status != 0) return status;
  if (got.value && !args.raw && crdt::is_sketch(*got.value))
    suggest_reading(args, "HyperLogLog", "redis PFCOUNT");
  if (got.hidden > 0)
    std::cerr << "note: " << got.hidden << (got.hidden == 1 ? " more sibling exists" : " more siblings exist")
              << " besides this value; \"atoll inspect " << shell_word(args.key)
              << database_option(args.whom.database) << "\" shows all\n";
  return got.value ? 0 : kFailedStatus;
}

int run_set(Caller& client, const Globals& globals, const KeyArgs& args) {
  const Result<Bytes> value = value_of_argument(globals, args.value);
  if (!value) return report("set", value.error());
  if (args.lives_ms > 0)
    return tell("set", globals, args.key,
                client.set_for(std::chrono::milliseconds(args.lives_ms), args.key, *value), Json::object(),
                "OK");
  if (args.context.empty())
    return tell("set", globals, args.key, client.set(args.key, *value), Json::object(), "OK");
  const std::optional<Bytes> context = base64_decoded(args.context);
  if (!context)
    return report("set", {Errc::invalid,
                          "--context is not valid base64; \"atoll siblings\" prints the context to use"});
  return tell("set", globals, args.key, client.set(args.key, *value, *context), Json::object(), "OK");
}

int run_expire(Caller& client, const Globals& globals, const KeyArgs& args) {
  const auto reply = client.expire(args.key, std::chrono::milliseconds(args.lives_ms));
  return if_found(
      tell("expire", globals, args.key, reply, {{"found", reply.value}}, reply.value ? "OK" : "(nil)"),
      reply.value);
}

int run_persist(Caller& client, const Globals& globals, const KeyArgs& args) {
  const auto reply = client.persist(args.key);
  return tell("persist", globals, args.key, reply, {{"had_deadline", reply.value}},
              reply.value ? "OK" : "nothing changed: no such key, or it had no TTL");
}

int run_ttl(Caller& client, const Globals& globals, const KeyArgs& args) {
  const auto reply = client.life(args.key);
  const client::Life& life = reply.value;
  Json more = {{"found", life.present}, {"expires_in_ms", life.left ? Json(life.left->count()) : Json()}};
  std::string text = life.present ? "never" : "(nil)";
  if (life.left) {
    std::ostringstream seconds;
    seconds << std::fixed << std::setprecision(3) << static_cast<double>(life.left->count()) / 1000 << " s";
    text = seconds.str();
  }
  return if_found(tell("ttl", globals, args.key, reply, more, text), life.present);
}

int run_siblings(Caller& client, const Globals& globals, const KeyArgs& args) {
  const Reply<client::Siblings> reply = client.siblings(args.key);
  const client::Siblings& all = reply.value;
  const bool found = !all.values.empty() || all.added;
  if (globals.json || !reply.done()) {
    Json more = {{"found", found}, {"siblings", json_of_bytes(all.values)}};
    if (all.added) more["added"] = *all.added;
    more["behind"] = all.behind;
    more["context"] = base64(all.context);
    return if_found(tell("siblings", globals, args.key, reply, more, ""), found);
  }
  for (size_t i = 0; i < all.values.size(); ++i)
    std::cout << (i == 0 ? "shown   " : "sibling ") << printable(all.values[i]) << "\n";
  if (all.added) std::cout << "added   " << *all.added << "\n";
  for (const Bytes& type : all.behind) std::cout << "behind  a " << type << "\n";
  if (!found) std::cout << "(nil)\n";
  std::cout << "context " << base64(all.context) << "\n";
  return found ? 0 : kFailedStatus;
}

// Returns the number of dropped records. The delete has journalled the key's siblings, so this comes second.
Reply<int64_t> drop_journal(Caller& client, const std::string& key) {
  const auto run = [&client](region::Request&& request) {
    request.deadline_ms = 0;
    const auto take = [](region::Response& response, region::Response& out) { out = response; };
    return client.run(client::Call<region::Response>{std::move(request), take});
  };
  Reply<region::Response> reply = run({.op = region::Op::conflicts, .key = Key(key, 0)});
  if (reply.done() && !reply.value.found)
    return {region::Outcome::rejected, 0, Errc::unavailable, "the index of conflicts is being built"};
  region::Request drop{.op = region::Op::drop_lost};
  for (const Bytes& listed : reply.value.values) {
    const auto entry = region::decode_conflict(listed);
    if (!entry) return {region::Outcome::rejected, 0, entry.error().code, entry.error().message};
    drop.key = entry->key;
    if (entry->lost) drop.args.push_back(entry->id);
  }
  if (!drop.args.empty()) reply = run(std::move(drop));
  return {reply.outcome, reply.value.number, reply.code, reply.message};
}

int run_del(Caller& client, const Globals& globals, const KeyArgs& args) {
  int64_t deleted = 0;
  int status = 0;
  for (const std::string& key : args.keys) {
    Reply<int64_t> reply = client.del(key);
    deleted += reply.value;
    Json more{{"deleted", reply.value}};
    if (args.with_journal && reply.done()) {
      const Reply<int64_t> dropped = drop_journal(client, key);
      more["dropped"] = dropped.value;
      if (!dropped.done())
        reply = {region::Outcome::unknown, 0, dropped.code,
                 "the key is deleted, but its journal may remain, so repeat the command: " + dropped.message};
    }
    if (globals.json)
      status = std::max(status, tell("del", globals, key, reply, more, ""));
    else if (!reply.done())
      status = std::max(status, report("del", printable_name(key), reply.outcome, reply.code, reply.message));
  }
  if (!globals.json) std::cout << deleted << "\n";
  return status;
}

// Prints the result of an increment. `Sum` is an integer, or the text of a decimal number.
template <typename Sum>
int tell_sum(const std::string& command, const Globals& globals, const KeyArgs& args,
             const Reply<std::optional<Sum>>& reply) {
  if (!reply.value) return tell_counted(command, globals, args, reply);
  const Json more = {{"value", *reply.value}};
  return tell(command, globals, args.key, reply, more, text_of(more, "value"));
}

int run_incr(Caller& client, const Globals& globals, const KeyArgs& args) {
  return tell_sum("incr", globals, args, client.add(args.key, args.amount));
}

int run_decr(Caller& client, const Globals& globals, const KeyArgs& args) {
  return tell_sum("decr", globals, args, client.add(args.key, -args.amount));
}

int run_hincrby(Caller& client, const Globals& globals, const KeyArgs& args) {
  return tell_sum("hincrby", globals, args, client.hadd(args.key, args.field, args.amount));
}

int run_incrbyfloat(Caller& client, const Globals& globals, const KeyArgs& args) {
  return tell_sum("incrbyfloat", globals, args, client.add_decimal(args.key, args.value));
}

int run_hincrbyfloat(Caller& client, const Globals& globals, const KeyArgs& args) {
  return tell_sum("hincrbyfloat", globals, args, client.hadd_decimal(args.key, args.field, args.value));
}

int run_sadd(Caller& client, const Globals& globals, const KeyArgs& args) {
  return tell_count("sadd", globals, args, client.sadd(args.key, args.elements), "added");
}

int run_srem(Caller& client, const Globals& globals, const KeyArgs& args) {
  return tell_count("srem", globals, args, client.srem(args.key, args.elements), "removed");
}

int run_hdel(Caller& client, const Globals& globals, const KeyArgs& args) {
  return tell_count("hdel", globals, args, client.hdel(args.key, args.elements), "removed");
}

int run_hset(Caller& client, const Globals& globals, const KeyArgs& args) {
  if (args.elements.size() % 2 != 0)
    return report("hset",
                  {Errc::invalid, "found " + std::to_string(args.elements.size()) +
                                      " arguments after the key, expected fields and values in pairs"});
  std::vector<std::pair<Bytes, Bytes>> fields;
  for (size_t i = 0; i < args.elements.size(); i += 2)
    fields.emplace_back(args.elements[i], args.elements[i + 1]);
  return tell_count("hset", globals, args, client.hset(args.key, fields), "added");
}

int run_hget(Caller& client, const Globals& globals, const KeyArgs& args) {
  const Reply<client::Got> reply = client.hget(args.key, args.field);
  Json more = {{"found", reply.value.value.has_value()}};
  if (reply.value.value) put_bytes(more, "value", *reply.value.value);
  more["stale"] = reply.stale;
  return if_found(tell_value("hget", globals, args, reply, reply.value.value, more),
                  reply.value.value.has_value());
}

int run_hgetall(Caller& client, const Globals& globals, const KeyArgs& args) {
  auto reply = client.hgetall(args.key);
  std::sort(reply.value.begin(), reply.value.end());
  Json fields = Json::array();
  for (const auto& [field, value] : reply.value) {
    if (!globals.json) {
      std::cout << printable(field) << "\t" << printable(value) << "\n";
      continue;
    }
    Json one;
    put_bytes(one, "field", field);
    put_bytes(one, "value", value);
    fields.push_back(one);
  }
  return tell_lines("hgetall", globals, args, reply, {{"fields", fields}}, "");
}

int run_smembers(Caller& client, const Globals& globals, const KeyArgs& args) {
  Reply<std::vector<Bytes>> reply = client.smembers(args.key);
  std::sort(reply.value.begin(), reply.value.end());
  if (!globals.json && reply.done()) {
    for (const Bytes& member : reply.value) std::cout << item_line(member);
    note_stale(reply);
    return 0;
  }
  Json members = Json::array();
  const bool text =
      std::all_of(reply.value.begin(), reply.value.end(), [](const Bytes& m) { return is_utf8(m); });
  for (const Bytes& member : reply.value) members.push_back(text ? member : base64(member));
  return tell("smembers", globals, args.key, reply, {{text ? "members" : "members_base64", members}}, "");
}

// Throws CLI::ValidationError for an invalid number. INT64_MIN is refused, because `decr` cannot negate it.
int64_t parse_amount(const std::string& text) {
  int64_t amount = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), amount);
  if (error != std::errc() || end != text.data() + text.size() || amount == INT64_MIN)
    throw CLI::ValidationError("amount",
                               "found \"" + text + "\", expected a number from -(2^63-1) to 2^63-1");
  return amount;
}

uint64_t parse_span(const std::string& text) {
  const uint64_t ms = span_ms(text);
  if (ms == 0) throw CLI::ValidationError("time", topology::duration_refusal(text));
  return ms;
}

void register_strings(const KeyCommands& add) {
  add.read("get", "Print the value of a key", run_get).raw();
  KeyCommand set = add.write("set", "Set a key to a value", run_set);
  set.required("VALUE", &KeyArgs::value, "The value; - reads the value from standard input");
  set.causal_context(add.globals,
                     "a causal context from \"atoll siblings\", to overwrite only those siblings");
  set.parsed("--expires-in", &KeyArgs::lives_ms, parse_span,
             "The key's TTL, such as 90s, 30m, 2h or 7d (default: no TTL)")
      ->type_name("SPAN");
  add.read("siblings", "Print all concurrent values of a key, and the context that identifies them",
           run_siblings);
  KeyCommand(add.app, add.globals, "del", false, "Delete keys, and print how many existed", run_del)
      .required("KEYS", &KeyArgs::keys, "The keys")
      .journal();
}

void register_expiry(const KeyCommands& add) {
  add.write("expire", "Set a key's TTL", run_expire)
      .parsed("TIME", &KeyArgs::lives_ms, parse_span, "The TTL, such as 90s, 30m, 2h or 7d")
      ->required();
  add.write("persist", "Remove a key's TTL", run_persist);
  add.read("ttl", "Print a key's remaining TTL", run_ttl);
}

void register_counters(const KeyCommands& add) {
  const char* const amount = "The amount (default: 1); write -- before a negative amount";
  add.write("incr", "Increment a counter exactly once, and print the new value", run_incr)
      .parsed("AMOUNT", &KeyArgs::amount, parse_amount, amount);
  add.write("decr", "Decrement a counter exactly once, and print the new value", run_decr)
      .parsed("AMOUNT", &KeyArgs::amount, parse_amount, amount);
}

void register_decimals(const KeyCommands& add) {
  add.write("incrbyfloat", "Add a decimal number to a counter exactly once, and print the new value",
            run_incrbyfloat)
      .required("AMOUNT", &KeyArgs::value, "The amount, such as 0.1 or -2.5e3");
  add.write("hincrbyfloat", "Add a decimal number to a hash field exactly once, and print the new value",
            run_hincrbyfloat)
      .required("FIELD", &KeyArgs::field, "The field")
      .required("AMOUNT", &KeyArgs::value, "The amount, such as 0.1 or -2.5e3");
}

void register_sets(const KeyCommands& add) {
  add.write("sadd", "Add members to a set, and print how many were new", run_sadd)
      .required("ELEMENTS", &KeyArgs::elements, "The members");
  add.write("srem", "Remove members from a set, and print how many existed", run_srem)
      .required("ELEMENTS", &KeyArgs::elements, "The members");
  add.read("smembers",
           "Print the members of a set, sorted, one per line; a newline in a member appears as \\x0a",
           run_smembers);
}

void register_maps(const KeyCommands& add) {
  add.write("hset", "Set fields of a hash, and print how many were new", run_hset)
      .required("FIELDS", &KeyArgs::elements, "Pairs of a field and its value");
  add.read("hget", "Print the value of a hash field", run_hget)
      .required("FIELD", &KeyArgs::field, "The field")
      .raw();
  add.write("hdel", "Delete fields of a hash, and print how many existed", run_hdel)
      .required("FIELDS", &KeyArgs::elements, "The fields");
  add.read("hgetall", "Print the fields of a hash, sorted, one per line, with a tab before each value",
           run_hgetall);
  add.write("hincrby", "Increment a hash field exactly once, and print the new value", run_hincrby)
      .required("FIELD", &KeyArgs::field, "The field")
      .parsed("AMOUNT", &KeyArgs::amount, parse_amount, "The amount; write -- before a negative amount")
      ->required();
}

}  // namespace

void register_keys(CLI::App& app, Globals& globals) {
  const KeyCommands add{app, globals};
  register_strings(add);
  register_expiry(add);
  register_counters(add);
  register_sets(add);
  register_maps(add);
  register_decimals(add);
  register_sorted_sets(add);
  register_lists(add);
  register_redis(add);
}

}  // namespace atolldb::tools
