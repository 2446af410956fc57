#pragma once
// Defines the arguments of the commands on one key, connects these commands, and prints their replies.

#include <CLI/CLI.hpp>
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
#include "tools/atoll/connect/known_cluster.h"

namespace atolldb::tools {

struct KeyArgs {
  std::string key;
  std::vector<std::string> keys, elements;
  std::string value, field, context;
  int64_t amount = 1;
  int64_t start = 0, stop = -1;         // The indexes or ranks of a range.
  std::optional<std::string> min, max;  // The scores of a range.
  client::RangeOrder order;
  uint64_t lives_ms = 0;      // This is the TTL, or 0 for none.
  bool raw = false;           // Only the value's bytes are printed.
  bool reads_input = false;   // Standard input is the last argument.
  bool with_journal = false;  // A delete also drops the key's conflict journal.
  Whom whom;
};

using KeyRunner = std::function<int(client::Caller&, const Globals&, const KeyArgs&)>;

// Adds a subcommand that connects to the cluster and calls `run`. The methods add arguments in their order.
class KeyCommand {
 public:
  KeyCommand(CLI::App& app, Globals& globals, const char* name, bool reads, const char* help,
             const KeyRunner& run);

  template <typename T>
  KeyCommand& required(const char* name, T KeyArgs::*member, const char* help) {
    command_.add_option(name, (*args_).*member, help)->required();
    return *this;
  }
  // The list takes the arguments one by one, because CLI11 2.4 would drop "" or "%%" after a first "{}".
  KeyCommand& required(const char* name, std::vector<std::string> KeyArgs::*member, const char* help) {
    command_
        .add_option_function<std::vector<std::string>>(
            name, [](const auto&) {}, help)
        ->each([args = args_, member](const std::string& word) { ((*args).*member).push_back(word); })
        ->required();
    return *this;
  }
  // Adds an argument whose text `parse` converts. `parse` may throw CLI::ValidationError.
  template <typename T, typename Parse>
  CLI::Option* parsed(const char* name, T KeyArgs::*member, Parse parse, const char* help) {
    const auto store = [args = args_, member, parse](const std::string& text) {
      (*args).*member = parse(text);
    };
    return command_.add_option_function<std::string>(name, store, help);
  }
  void causal_context(Globals& globals, const char* help) {
    accept_causal_context(command_, globals, help,
                          [&command = command_, args = args_](const std::string& text) {
                            if (command.count("--expires-in") > 0)
                              throw CLI::ExcludesError("--expires-in", "a causal --context");
                            args->context = text;
                          });
  }
  KeyCommand& range() {
    command_.add_option("START", args_->start, "The first position; 0 is the beginning (default: 0)");
    command_.add_option("STOP", args_->stop, "The last position; -1 is the end (default: -1)");
    return *this;
  }
  KeyCommand& count() {
    command_.add_option("COUNT", args_->amount, "The most to remove (default: 1)")
        ->check(CLI::Range(int64_t{1}, INT64_MAX));
    return *this;
  }
  KeyCommand& reverse() {
    command_.add_flag("--reverse", args_->order.descending, "Begin at the highest score");
    return *this;
  }
  KeyCommand& bounds() {
    command_.add_option("--min", args_->min, "Select by score, from this one on; (5 leaves out 5")
        ->type_name("SCORE")
        ->excludes("START");
    command_.add_option("--max", args_->max, "Select by score, up to this one; (5 leaves out 5")
        ->type_name("SCORE")
        ->excludes("START");
    command_.add_option("--limit", args_->order.count, "Print at most this many members")
        ->check(CLI::Range(int64_t{1}, INT64_MAX));
    return *this;
  }
  KeyCommand& may_write_input() {
    add_write_quorum(command_, args_->whom.quorum);
    command_.add_flag("--stdin", args_->reads_input, "Add all of standard input as the last argument");
    return *this;
  }
  void journal() {
    command_.add_flag("--journal", args_->with_journal,
                      "Also drop the keys' lost values from the conflict journal");
  }
  void raw() {
    command_.add_flag("--raw", args_->raw, "Print only the value's bytes, without a trailing newline");
  }

 private:
  std::shared_ptr<KeyArgs> args_ = std::make_shared<KeyArgs>();
  CLI::App& command_;
};

// Adds subcommands whose first argument is a key.
struct KeyCommands {
  KeyCommand read(const char* name, const char* help, const KeyRunner& run) const {
    return KeyCommand(app, globals, name, true, help, run).required("KEY", &KeyArgs::key, "The key");
  }
  KeyCommand write(const char* name, const char* help, const KeyRunner& run) const {
    return KeyCommand(app, globals, name, false, help, run).required("KEY", &KeyArgs::key, "The key");
  }

  CLI::App& app;
  Globals& globals;
};

void register_sorted_sets(const KeyCommands& add);
void register_lists(const KeyCommands& add);
void register_redis(const KeyCommands& add);

// Returns the exit status of a command that fails if it finds nothing.
inline int if_found(int status, bool found) { return status != 0 || found ? status : kFailedStatus; }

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

// Prints `text` on success, or any outcome as JSON with --json. Returns the exit status.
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
  return reply.done() ? 0 : report(command, printable_name(key), reply.outcome, reply.code, reply.message);
}

// Prints the reply to an increment that has no new value.
template <typename T>
int tell_counted(const std::string& command, const Globals& globals, const KeyArgs& args,
                 const client::Reply<T>& reply) {
  if (reply.done())
    std::cerr << "note: the increment was counted once, but its reply with the new value was lost\n";
  return tell(command, globals, args.key, reply, nlohmann::ordered_json::object(), "OK");
}

// Prints the lines, which may be none, or `more` with --json.
template <typename T>
int tell_lines(const std::string& command, const Globals& globals, const KeyArgs& args,
               const client::Reply<T>& reply, const nlohmann::ordered_json& more, const std::string& lines) {
  if (globals.json || !reply.done()) return tell(command, globals, args.key, reply, more, "");
  std::cout << lines;
  note_stale(reply);
  return 0;
}

// Prints a count, which --json calls `name`.
int tell_count(const std::string& command, const Globals& globals, const KeyArgs& args,
               const client::Reply<int64_t>& reply, const char* name);

// Formats a value for printing. Text gets a final newline, and binary data stays unchanged for files and
// pipes. Control characters are escaped at a terminal, and newlines are escaped in the output of a shell.
std::string shown_value(const Globals& globals, const KeyArgs& args, const std::optional<Bytes>& value);

// Prints a value, or that there is none.
template <typename T>
int tell_value(const std::string& command, const Globals& globals, const KeyArgs& args,
               const client::Reply<T>& reply, const std::optional<Bytes>& value,
               const nlohmann::ordered_json& more) {
  return tell_lines(command, globals, args, reply, more,
                    globals.json ? "" : shown_value(globals, args, value));
}

// Returns [{"value": ...}, ...].
nlohmann::ordered_json json_of_bytes(const std::vector<Bytes>& items);

}  // namespace atolldb::tools
