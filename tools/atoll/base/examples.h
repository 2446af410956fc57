#pragma once
// The examples in the help of the `atoll` command. They are in one table, so that they use the same keys and
// regions. tests/tools/reference_test.py fails if a command has none.

#include <string>

namespace CLI {
class App;
}

namespace atolldb::tools {

// Puts the examples of `command` in front of its footer, and does the same for all its subcommands. `path` is
// the command as the user types it, such as "atoll dev".
void add_examples(CLI::App& command, const std::string& path);

}  // namespace atolldb::tools
