#pragma once
// Asks the operator for a secret or for a confirmation.

#include <string>

#include "crdt/base/result.h"

namespace atolldb::tools {

// Returns the text of `file` without a byte-order mark. The file may be a pipe, and "-" is standard input. A
// terminal shows `prompt`, and yields one line, which it does not echo. No error quotes the text.
Result<std::string> read_secret(const std::string& prompt, const std::string& file,
                                bool only_first_line = false);
// Returns the first line of such a text. Blanks and quotes stay, because a password may have them.
std::string password_in(const std::string& text);
// Returns the first line without the blanks and quotes around it. An empty `file` is standard input, too.
Result<std::string> read_secret_line(const std::string& prompt, const std::string& file);

// Asks whether to go on. Fails without a terminal, and if the command prints JSON.
Status ask_to_go_on(bool prints_json);

}  // namespace atolldb::tools
