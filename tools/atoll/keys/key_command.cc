#include "tools/atoll/keys/key_command.h"

#include <unistd.h>

#include <CLI/CLI.hpp>

#include "crdt/base/utf8.h"
#include "tools/atoll/base/shell_state.h"
#include "tools/atoll/base/words.h"
#include "tools/atoll/connect/command_session.h"

namespace atolldb::tools {
namespace {

using client::Client;
using Json = nlohmann::ordered_json;

Bytes without_lines(Bytes text) {
  std::erase_if(text, [](char c) { return c == '\n' || c == '\r' || c == '\t'; });
  return text;
}

// A connected client, or the exit status after the error was told.
std::shared_ptr<Client> connect(const std::string& command, const Globals& globals, const Whom& whom,
                                int& status) {
  const ShellState::Key key{topology_path(globals), key_file(),    whom.region,       whom.node,
                            whom.any_region,        whom.local,    whom.database,     whom.deadline_ms,
                            whom.quorum.r,          whom.quorum.w, whom.quorum.sloppy};
  if (globals.shell != nullptr)
    if (const auto open = globals.shell->clients.find(key); open != globals.shell->clients.end())
      return open->second;
  const auto topology = load_topology(globals);
  if (!topology) {
    status = report(command, topology.error());
    return nullptr;
  }
  auto opened = Client::open(*topology, options_for(whom), whom.quorum);
  if (!opened) {
    status = report(command, opened.error());
    return nullptr;
  }
  std::shared_ptr<Client> client = std::move(*opened);
  if (globals.shell != nullptr) globals.shell->clients[key] = client;
  return client;
}

}  // namespace

CLI::App& add_command(CLI::App& app, Globals& globals, const std::string& name, const std::string& help,
                      const std::shared_ptr<KeyArgs>& args, bool reads, const KeyRunner& run) {
  CLI::App& command = *app.add_subcommand(name, help);
  add_common_options(command, globals);
  add_whom_options(command, args->whom, reads);
  command.callback([&globals, &command, name, args, run] {
    if (globals.shell != nullptr) fill_from_shell(command, *globals.shell, args->whom);
    const auto client = connect(name, globals, args->whom, globals.exit_status);
    if (!client) return;
    globals.exit_status = run_in_session(name, globals, args->whom, *client,
                                         [&](client::Caller& caller) { return run(caller, globals, *args); });
  });
  return command;
}

void add_raw(CLI::App& command, KeyArgs& args) {
  command.add_flag("--raw", args.raw, "Print only the value's bytes, without a trailing newline");
}

int tell_count(const std::string& command, const Globals& globals, const KeyArgs& args,
               const client::Reply<int64_t>& reply, const char* name) {
  return tell(command, globals, args.key, reply, {{name, reply.value}}, std::to_string(reply.value));
}

std::string shown_value(const Globals& globals, const KeyArgs& args, const std::optional<Bytes>& value) {
  const bool at_terminal = isatty(STDOUT_FILENO) == 1;
  // In a file or a pipe, "(nil)" could not be told from a value. The exit status says that the key is
  // missing.
  if (!value) return at_terminal || globals.shell != nullptr ? "(nil)\n" : "";
  if (args.raw) return *value;
  if (at_terminal) return printable(*value, "\n\t") + "\n";
  if (globals.shell != nullptr) return escaped_line(*value) + "\n";
  const bool is_text = !has_control(without_lines(*value)) && is_utf8(*value);
  return *value + (is_text && !value->ends_with('\n') ? "\n" : "");
}

Json json_of_bytes(const std::vector<Bytes>& items) {
  Json out = Json::array();
  for (const Bytes& item : items) {
    Json one;
    put_bytes(one, "value", item);
    out.push_back(one);
  }
  return out;
}

}  // namespace atolldb::tools
