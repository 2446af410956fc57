#include "tools/atoll/keys/key_command.h"

#include <unistd.h>

#include <cstdio>

#include "crdt/base/utf8.h"
#include "tools/atoll/base/shell_state.h"
#include "tools/atoll/base/words.h"
#include "tools/atoll/connect/command_session.h"
#include "tools/atoll/connect/topology_in_use.h"

namespace atolldb::tools {
namespace {

using client::Client;
using Json = nlohmann::ordered_json;

Bytes without_lines(Bytes text) {
  std::erase_if(text, [](char c) { return c == '\n' || c == '\r' || c == '\t'; });
  return text;
}

// Runs on the client's thread. Unlike std::cerr, stderr does not flush the main thread's output.
void print_move(const client::Move& move) { std::fputs(("atoll: " + move.message + "\n").c_str(), stderr); }

// Opens a client, or reuses the client that the shell has opened with the same options.
Result<std::shared_ptr<Client>> connect(const Globals& globals, const Whom& whom) {
  const ShellState::Key key{
      topology_path(globals), globals.key_file, whom.region,        whom.node,
      whom.any_region,        whom.local,       whom.database,      whom.deadline_ms,
      whom.quorum.r,          whom.quorum.w,    whom.quorum.sloppy, whom.quorum.regions};
  if (globals.shell != nullptr)
    if (const auto open = globals.shell->clients.find(key); open != globals.shell->clients.end())
      return open->second;
  const auto known = load_cluster_for(globals, whom);
  if (!known) return known.error();
  auto opened = known->open_client(options_for(whom), whom.quorum, {.on_move = print_move});
  if (!opened) return opened.error();
  std::shared_ptr<Client> client = std::move(*opened);
  if (globals.shell != nullptr) globals.shell->clients[key] = client;
  return client;
}

}  // namespace

KeyCommand::KeyCommand(CLI::App& app, Globals& globals, const char* name, bool reads, const char* help,
                       const KeyRunner& run)
    : command_(add_command(app, globals, name, help)) {
  add_whom_options(command_, args_->whom, reads);
  command_.callback([&globals, &command = command_, name, args = args_, run] {
    if (globals.shell != nullptr) fill_from_shell(command, *globals.shell, args->whom);
    const auto client = connect(globals, args->whom);
    const auto call = [&](client::Caller& caller) { return run(caller, globals, *args); };
    globals.exit_status =
        client ? run_in_session(name, globals, args->whom, **client, call) : report(name, client.error());
  });
}

int tell_count(const std::string& command, const Globals& globals, const KeyArgs& args,
               const client::Reply<int64_t>& reply, const char* name) {
  return tell(command, globals, args.key, reply, {{name, reply.value}}, std::to_string(reply.value));
}

std::string shown_value(const Globals& globals, const KeyArgs& args, const std::optional<Bytes>& value) {
  const bool at_terminal = isatty(STDOUT_FILENO) == 1;
  // In a file or a pipe, "(nil)" would look like a value. The exit status says that the key is missing.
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
