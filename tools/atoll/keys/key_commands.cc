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
#include "tools/atoll/base/command.h"
#include "tools/atoll/base/json_bytes.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/base/words.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/node_calls.h"
#include "tools/atoll/connect/value_argument.h"
#include "tools/atoll/keys/key_command.h"

namespace atolldb::tools {
namespace {

using client::Caller;
using client::Reply;
using Json = nlohmann::ordered_json;

int run_get(Caller& client, const Globals& globals, const KeyArgs& args) {
  const Reply<client::Got> reply = client.get(args.key);
  const client::Got& got = reply.value;
  Json more = {{"found", got.value.has_value()}};
  if (got.value) put_bytes(more, "value", *got.value);
  more["hidden"] = got.hidden;
  more["stale"] = reply.stale;
  const int status = tell_value("get", globals, args, reply, got.value, more);
  if (status != 0) return status;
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
  const int status =
      tell("expire", globals, args.key, reply, {{"found", reply.value}}, reply.value ? "OK" : "(nil)");
  return status != 0 || reply.value ? status : kFailedStatus;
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
  const int status = tell("ttl", globals, args.key, reply, more, text);
  return status != 0 || life.present ? status : kFailedStatus;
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
    const int status = tell("siblings", globals, args.key, reply, more, "");
    return status != 0 || found ? status : kFailedStatus;
  }
  for (size_t i = 0; i < all.values.size(); ++i)
    std::cout << (i == 0 ? "shown   " : "sibling ") << printable(all.values[i]) << "\n";
  if (all.added) std::cout << "added   " << *all.added << "\n";
  for (const Bytes& type : all.behind) std::cout << "behind  a " << type << "\n";
  if (!found) std::cout << "(nil)\n";
  std::cout << "context " << base64(all.context) << "\n";
  return found ? 0 : kFailedStatus;
}

int run_del(Caller& client, const Globals& globals, const KeyArgs& args) {
  int64_t deleted = 0;
  int status = 0;
  for (const std::string& key : args.keys) {
    const Reply<int64_t> reply = client.del(key);
    deleted += reply.value;
    if (globals.json)
      status = std::max(status, tell("del", globals, key, reply, {{"deleted", reply.value}}, ""));
    else if (!reply.done())
      status = std::max(status, report("del", printable(key), reply.outcome, reply.code, reply.message));
  }
  if (!globals.json) std::cout << deleted << "\n";
  return status;
}

int tell_sum(const std::string& command, const Globals& globals, const KeyArgs& args,
             const Reply<std::optional<int64_t>>& reply) {
  if (!reply.value) return tell_counted(command, globals, args, reply);
  return tell(command, globals, args.key, reply, {{"value", *reply.value}}, std::to_string(*reply.value));
}

int run_hset(Caller& client, const Globals& globals, const KeyArgs& args) {
  if (args.elements.size() % 2 != 0)
    return report("hset",
                  {Errc::invalid, "found " + std::to_string(args.elements.size()) +
                                      " arguments after the key, expected fields and values in pairs"});
  std::vector<std::pair<Bytes, Bytes>> fields;
  for (size_t i = 0; i < args.elements.size(); i += 2)
    fields.emplace_back(args.elements[i], args.elements[i + 1]);
  const Reply<int64_t> reply = client.hset(args.key, fields);
  return tell("hset", globals, args.key, reply, {{"added", reply.value}}, std::to_string(reply.value));
}

int run_hget(Caller& client, const Globals& globals, const KeyArgs& args) {
  const Reply<client::Got> reply = client.hget(args.key, args.field);
  Json more = {{"found", reply.value.value.has_value()}};
  if (reply.value.value) put_bytes(more, "value", *reply.value.value);
  more["stale"] = reply.stale;
  const int status = tell_value("hget", globals, args, reply, reply.value.value, more);
  return status != 0 || reply.value.value ? status : kFailedStatus;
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
  if (!globals.json && reply.done()) {
    note_stale(reply);
    return 0;
  }
  return tell("hgetall", globals, args.key, reply, {{"fields", fields}}, "");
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

// Throws CLI::ValidationError. The least number is left out: decr negates.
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
  if (ms == 0)
    throw CLI::ValidationError("time", "found \"" + text + "\", expected more than 0, as 90s, 30m, 2h or 7d");
  return ms;
}

void register_strings(CLI::App& app, Globals& globals) {
  auto get = std::make_shared<KeyArgs>();
  CLI::App& get_command = add_command(app, globals, "get", "Print the value of a key", get, true, run_get);
  get_command.add_option("key", get->key, "The key")->required();
  add_raw(get_command, *get);

  auto set = std::make_shared<KeyArgs>();
  CLI::App& set_command = add_command(app, globals, "set", "Set a key to a value", set, false, run_set);
  set_command.add_option("key", set->key, "The key")->required();
  set_command.add_option("value", set->value, "The value; - reads the value from standard input")->required();
  set_command.add_option(
      "--context", set->context,
      "A context from \"atoll siblings\"; overwrite only the siblings that this context names");
  set_command
      .add_option_function<std::string>(
          "--expires-in", [set = set.get()](const std::string& text) { set->lives_ms = parse_span(text); },
          "The key's TTL, such as 90s, 30m, 2h or 7d (default: no TTL)")
      ->type_name("SPAN")
      ->excludes("--context");

  auto siblings = std::make_shared<KeyArgs>();
  add_command(app, globals, "siblings",
              "Print all concurrent values of a key, and the context that identifies them", siblings, true,
              run_siblings)
      .add_option("key", siblings->key, "The key")
      ->required();

  auto del = std::make_shared<KeyArgs>();
  add_command(app, globals, "del", "Delete keys, and print how many existed", del, false, run_del)
      .add_option("keys", del->keys, "The keys")
      ->required();
}

void register_expiry(CLI::App& app, Globals& globals) {
  auto expire = std::make_shared<KeyArgs>();
  CLI::App& expire_command =
      add_command(app, globals, "expire", "Set a key's TTL", expire, false, run_expire);
  expire_command.add_option("key", expire->key, "The key")->required();
  expire_command
      .add_option_function<std::string>(
          "time", [expire = expire.get()](const std::string& text) { expire->lives_ms = parse_span(text); },
          "The TTL, such as 90s, 30m, 2h or 7d")
      ->required();
  auto persist = std::make_shared<KeyArgs>();
  add_command(app, globals, "persist", "Remove a key's TTL", persist, false, run_persist)
      .add_option("key", persist->key, "The key")
      ->required();
  auto ttl = std::make_shared<KeyArgs>();
  add_command(app, globals, "ttl", "Print a key's remaining TTL", ttl, true, run_ttl)
      .add_option("key", ttl->key, "The key")
      ->required();
}

void register_counters(CLI::App& app, Globals& globals) {
  auto incr = std::make_shared<KeyArgs>();
  CLI::App& incr_command =
      add_command(app, globals, "incr", "Increment a counter exactly once, and print the new value", incr,
                  false, [](Caller& client, const Globals& g, const KeyArgs& args) {
                    return tell_sum("incr", g, args, client.add(args.key, args.amount));
                  });
  auto decr = std::make_shared<KeyArgs>();
  CLI::App& decr_command =
      add_command(app, globals, "decr", "Decrement a counter exactly once, and print the new value", decr,
                  false, [](Caller& client, const Globals& g, const KeyArgs& args) {
                    return tell_sum("decr", g, args, client.add(args.key, -args.amount));
                  });
  const auto add_amount = [](CLI::App& command, KeyArgs& args) {
    command.add_option("key", args.key, "The key")->required();
    command.add_option_function<std::string>(
        "amount", [&args](const std::string& text) { args.amount = parse_amount(text); },
        "The amount (default: 1); write -- before a negative amount");
  };
  add_amount(incr_command, *incr);
  add_amount(decr_command, *decr);
}

int tell_decimal(const std::string& command, const Globals& globals, const KeyArgs& args,
                 const Reply<std::optional<Bytes>>& reply) {
  if (reply.value) return tell(command, globals, args.key, reply, {{"value", *reply.value}}, *reply.value);
  return tell_counted(command, globals, args, reply);
}

void register_decimals(CLI::App& app, Globals& globals) {
  auto of_key = std::make_shared<KeyArgs>(), of_field = std::make_shared<KeyArgs>();
  CLI::App& key_command = add_command(
      app, globals, "incrbyfloat", "Add a decimal number to a counter exactly once, and print the new value",
      of_key, false, [](Caller& client, const Globals& g, const KeyArgs& args) {
        return tell_decimal("incrbyfloat", g, args, client.add_decimal(args.key, args.value));
      });
  key_command.add_option("key", of_key->key, "The key")->required();
  key_command.add_option("amount", of_key->value, "The amount, such as 0.1 or -2.5e3")->required();
  CLI::App& field_command = add_command(
      app, globals, "hincrbyfloat",
      "Add a decimal number to a hash field exactly once, and print the new value", of_field, false,
      [](Caller& client, const Globals& g, const KeyArgs& args) {
        return tell_decimal("hincrbyfloat", g, args, client.hadd_decimal(args.key, args.field, args.value));
      });
  field_command.add_option("key", of_field->key, "The key")->required();
  field_command.add_option("field", of_field->field, "The field")->required();
  field_command.add_option("amount", of_field->value, "The amount, such as 0.1 or -2.5e3")->required();
}

void register_sets(CLI::App& app, Globals& globals) {
  const auto add_elements = [](CLI::App& command, KeyArgs& args) {
    command.add_option("key", args.key, "The key")->required();
    command.add_option("elements", args.elements, "The members")->required();
  };
  auto sadd = std::make_shared<KeyArgs>();
  add_elements(
      add_command(
          app, globals, "sadd", "Add members to a set, and print how many were new", sadd, false,
          [](Caller& client, const Globals& g, const KeyArgs& args) {
            const auto reply = client.sadd(args.key, args.elements);
            return tell("sadd", g, args.key, reply, {{"added", reply.value}}, std::to_string(reply.value));
          }),
      *sadd);
  auto srem = std::make_shared<KeyArgs>();
  add_elements(
      add_command(
          app, globals, "srem", "Remove members from a set, and print how many existed", srem, false,
          [](Caller& client, const Globals& g, const KeyArgs& args) {
            const auto reply = client.srem(args.key, args.elements);
            return tell("srem", g, args.key, reply, {{"removed", reply.value}}, std::to_string(reply.value));
          }),
      *srem);
  auto smembers = std::make_shared<KeyArgs>();
  add_command(app, globals, "smembers",
              "Print the members of a set, sorted, one per line; a newline in a member appears as \\x0a",
              smembers, true, run_smembers)
      .add_option("key", smembers->key, "The key")
      ->required();
}

void register_maps(CLI::App& app, Globals& globals) {
  const auto add_key = [](CLI::App& command, KeyArgs& args) {
    command.add_option("key", args.key, "The key")->required();
  };
  const auto add_field = [&](CLI::App& command, KeyArgs& args) {
    add_key(command, args);
    command.add_option("field", args.field, "The field")->required();
  };
  auto hset = std::make_shared<KeyArgs>();
  CLI::App& hset_command = add_command(
      app, globals, "hset", "Set fields of a hash, and print how many were new", hset, false, run_hset);
  add_key(hset_command, *hset);
  hset_command.add_option("fields", hset->elements, "Pairs of a field and its value")->required();

  auto hget = std::make_shared<KeyArgs>();
  CLI::App& hget_command =
      add_command(app, globals, "hget", "Print the value of a hash field", hget, true, run_hget);
  add_field(hget_command, *hget);
  add_raw(hget_command, *hget);

  auto hdel = std::make_shared<KeyArgs>();
  CLI::App& hdel_command = add_command(
      app, globals, "hdel", "Delete fields of a hash, and print how many existed", hdel, false,
      [](Caller& client, const Globals& g, const KeyArgs& args) {
        const auto reply = client.hdel(args.key, args.elements);
        return tell("hdel", g, args.key, reply, {{"removed", reply.value}}, std::to_string(reply.value));
      });
  add_key(hdel_command, *hdel);
  hdel_command.add_option("fields", hdel->elements, "The fields")->required();

  auto hgetall = std::make_shared<KeyArgs>();
  add_key(add_command(app, globals, "hgetall",
                      "Print the fields of a hash, sorted, one per line, with a tab before each value",
                      hgetall, true, run_hgetall),
          *hgetall);

  auto hincrby = std::make_shared<KeyArgs>();
  CLI::App& hincrby_command =
      add_command(app, globals, "hincrby", "Increment a hash field exactly once, and print the new value",
                  hincrby, false, [](Caller& client, const Globals& g, const KeyArgs& args) {
                    return tell_sum("hincrby", g, args, client.hadd(args.key, args.field, args.amount));
                  });
  add_field(hincrby_command, *hincrby);
  hincrby_command
      .add_option_function<std::string>(
          "amount",
          [hincrby = hincrby.get()](const std::string& text) { hincrby->amount = parse_amount(text); },
          "The amount; write -- before a negative amount")
      ->required();
}

}  // namespace

void register_keys(CLI::App& app, Globals& globals) {
  register_strings(app, globals);
  register_expiry(app, globals);
  register_counters(app, globals);
  register_sets(app, globals);
  register_maps(app, globals);
  register_decimals(app, globals);
  register_sorted_sets(app, globals);
  register_lists(app, globals);
}

}  // namespace atolldb::tools
