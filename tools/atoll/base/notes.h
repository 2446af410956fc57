#pragma once
// The notes in the help of the `atoll` command. A note states what concerns no single option, such as an exit
// status or a field of the JSON output. The man page and docs/reference/commands.md repeat the notes.

#include <string>

namespace CLI {
class App;
}

namespace atolldb::tools {

// Puts the notes of `command` in front of its footer, and does the same for all its subcommands. `path` is
// the command as the user types it, such as "atoll dev".
void add_notes(CLI::App& command, const std::string& path);

}  // namespace atolldb::tools
