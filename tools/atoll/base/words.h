#pragma once
// The words of a line as a shell splits them.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "crdt/base/result.h"

namespace atolldb::tools {

// Blanks separate; '...' keeps everything, "..." and words outside quotes know the backslash: \n, \t, \xNN,
// and any other character as itself. A # that begins a word ends the line. Errc::invalid: an open quote, a
// backslash at the end, or \x without two hex digits.
Result<std::vector<std::string>> split_words(std::string_view line);

// " --database 3", as behind a key in a command that a message names; nothing for database 0.
std::string database_option(uint8_t database);

// Bytes as a word that bash reads back as they are: plain, in '...', or in $'...'.
std::string shell_word(std::string_view bytes);

// On one line: line feeds as \x0a, and backslashes that would look like such an escape.
std::string escaped_line(std::string_view bytes);
// One of many on standard output, with its line's end. A terminal obeys none of its bytes.
std::string item_line(std::string_view bytes);

}  // namespace atolldb::tools
