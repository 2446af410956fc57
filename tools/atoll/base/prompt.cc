#include "tools/atoll/base/prompt.h"

#include <termios.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <fstream>
#include <iostream>

#include "crdt/base/edited_line.h"

namespace atolldb::tools {
namespace {

std::string read_short_line(std::istream& input) {
  constexpr size_t kLineBytesMax = 4096;
  std::string line;
  for (char next = 0; line.size() < kLineBytesMax && input.get(next) && next != '\n';) line += next;
  return std::string(edited_line(line));
}

}  // namespace

Result<std::string> read_secret_line(const std::string& prompt, const std::string& file) {
  if (!file.empty() && file != "-") {
    std::ifstream input(file);
    if (!input) return {Errc::io, "cannot read " + file + ": " + std::strerror(errno)};
    return read_short_line(input);
  }
  termios usual{};
  if (::tcgetattr(STDIN_FILENO, &usual) != 0) return read_short_line(std::cin);
  termios silent = usual;
  silent.c_lflag &= ~tcflag_t{ECHO};
  ::tcsetattr(STDIN_FILENO, TCSADRAIN, &silent);
  std::cerr << prompt << std::flush;
  std::string line = read_short_line(std::cin);
  ::tcsetattr(STDIN_FILENO, TCSADRAIN, &usual);
  std::cerr << "\n";
  return line;
}

Status ask_to_go_on(bool prints_json) {
  if (::isatty(STDIN_FILENO) != 1 || prints_json)
    return {Errc::refused, "there is no terminal to ask for confirmation; pass --yes to proceed"};
  std::cout << std::flush;
  std::cerr << "Go on? [y/N] " << std::flush;
  const std::string answer = read_short_line(std::cin);
  if (answer == "y" || answer == "Y" || answer == "yes") return ok();
  return {Errc::refused, "the plan was not confirmed"};
}

}  // namespace atolldb::tools
