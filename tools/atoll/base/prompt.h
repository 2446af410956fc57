#pragma once
// Asks the operator for a secret or for a confirmation.

#include <string>

#include "crdt/base/result.h"

namespace atolldb::tools {

// Reads the first line of `file`. If `file` is empty or "-", reads a line of standard input, which a terminal
// does not echo.
Result<std::string> read_secret_line(const std::string& prompt, const std::string& file);

// Asks whether to go on. Fails without a terminal, and if the command prints JSON.
Status ask_to_go_on(bool prints_json);

}  // namespace atolldb::tools
