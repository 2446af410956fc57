#pragma once
// What the commands on one key share: their arguments, their connection, and how they print a reply.

#include <functional>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <vector>

#include "tools/atoll/base/command.h"
#include "tools/atoll/base/json_bytes.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/node_calls.h"

namespace atolldb::tools {

struct KeyArgs {
  std::string key;
  std::vector<std::string> keys, elements;
  std::string value, field, context;
  int64_t amount = 1;
  int64_t start = 0, stop = -1;         // The indexes or ranks of a range.
  std::optional<std::string> min, max;  // The scores of a range.
  client::RangeOrder order;
  uint64_t lives_ms = 0;  // 0: for ever
  bool raw = false;       // a value's bytes and nothing else
  Whom whom;
};

using KeyRunner = std::function<int(client::Caller&, const Globals&, const KeyArgs&)>;

// Adds a subcommand whose callback connects and runs.
CLI::App& add_command(CLI::App& app, Globals& globals, const std::string& name, const std::string& help,
                      const std::shared_ptr<KeyArgs>& args, bool reads, const KeyRunner& run);
void add_raw(CLI::App& command, KeyArgs& args);

void register_sorted_sets(CLI::App& app, Globals& globals);
void register_lists(CLI::App& app, Globals& globals);

template <typename T>
void note_stale(const client::Reply<T>& reply) {
  if (!reply.done() || !reply.stale) return;
  if (reply.behind)
    std::cerr << "note: stale, this region lacks "
              << (reply.behind->ms == 0 ? std::string("some") : std::to_string(reply.behind->ms) + " ms")
              << " of what the session has seen\n";
  else
    std::cerr << "note: read from one replica, which may be stale\n";
}

template <typename T>
nlohmann::ordered_json json_of(BytesView key, const client::Reply<T>& reply) {
  nlohmann::ordered_json out;
  put_bytes(out, "key", key);
  out["outcome"] = name_of(reply.outcome);
  if (reply.behind) out["behind_ms"] = reply.behind->ms;
  if (reply.done()) return out;
  out["code"] = name_of(reply.code);
  out["message"] = reply.message;
  return out;
}

// Prints the reply: with --json whatever came of it, otherwise `text` on success. Returns the exit status.
template <typename T>
int tell(const std::string& command, const Globals& globals, BytesView key, const client::Reply<T>& reply,
         const nlohmann::ordered_json& more, const std::string& text) {
  if (globals.json) {
    nlohmann::ordered_json out = json_of(key, reply);
    if (reply.done()) out.update(more);
    std::cout << out.dump() << "\n";
  } else if (reply.done()) {
    std::cout << text << "\n";
    note_stale(reply);
  }
  return reply.done() ? 0 : report(command, printable(key), reply.outcome, reply.code, reply.message);
}

// Prints the reply to an increment that has no new value.
template <typename T>
int tell_counted(const std::string& command, const Globals& globals, const KeyArgs& args,
                 const client::Reply<T>& reply) {
  if (reply.done())
    std::cerr << "note: the increment was counted once, but its reply with the new value was lost\n";
  return tell(command, globals, args.key, reply, nlohmann::ordered_json::object(), "OK");
}

// Prints a count, which --json calls `name`.
int tell_count(const std::string& command, const Globals& globals, const KeyArgs& args,
               const client::Reply<int64_t>& reply, const char* name);

// A value as it is printed. Text ends as a line; other bytes are written as they are, so that a file or
// another command gets them back. A terminal obeys none of them, and a shell's answers stay a line each.
std::string shown_value(const Globals& globals, const KeyArgs& args, const std::optional<Bytes>& value);

// Prints a value, or that there is none.
template <typename T>
int tell_value(const std::string& command, const Globals& globals, const KeyArgs& args,
               const client::Reply<T>& reply, const std::optional<Bytes>& value,
               const nlohmann::ordered_json& more) {
  if (globals.json || !reply.done()) return tell(command, globals, args.key, reply, more, "");
  std::cout << shown_value(globals, args, value);
  note_stale(reply);
  return 0;
}

// Returns [{"value": ...}, ...].
nlohmann::ordered_json json_of_bytes(const std::vector<Bytes>& items);

}  // namespace atolldb::tools
