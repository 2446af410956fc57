#include "tools/atoll/base/prompt.h"

#include <termios.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstring>
#include <fstream>
#include <iostream>

#include "crdt/base/edited_line.h"

namespace atolldb::tools {
namespace {

constexpr size_t kSecretTextBytesMax = 64U << 10;

// Reads through the first of the characters `ends`, or until the text exceeds its limit.
std::string read_through(std::istream& input, BytesView ends) {
  std::string text;
  for (char next = 0; text.size() <= kSecretTextBytesMax && input.get(next);) {
    text += next;
    if (ends.find(next) != BytesView::npos) break;
  }
  return text;
}

// Ctrl-C only ends the line at first, so that the terminal echoes again before the program exits.
std::string read_without_echo(const std::string& prompt, const termios& usual) {
  termios silent = usual;
  silent.c_lflag &= ~tcflag_t{ECHO | ISIG};
  silent.c_cc[VEOL] = usual.c_cc[VINTR];
  const auto interrupt = static_cast<char>(usual.c_cc[VINTR]);
  ::tcsetattr(STDIN_FILENO, TCSADRAIN, &silent);
  std::cerr << prompt << std::flush;
  std::string line = read_through(std::cin, std::string{'\n', interrupt});
  ::tcsetattr(STDIN_FILENO, TCSADRAIN, &usual);
  std::cerr << "\n";
  if (!line.ends_with(interrupt)) return line;
  std::raise(SIGINT);
  return {};
}

}  // namespace

Result<std::string> read_secret(const std::string& prompt, const std::string& file, bool only_first_line) {
  const bool is_file = file != "-";
  const std::string name = is_file ? file : "standard input";
  std::ifstream opened;
  if (is_file) opened.open(file);
  termios usual{};
  const std::string text = !is_file && ::tcgetattr(STDIN_FILENO, &usual) == 0
                               ? read_without_echo(prompt, usual)
                               : read_through(is_file ? opened : std::cin, only_first_line ? "\n" : "");
  if (opened.fail() && !opened.eof()) return {Errc::io, "cannot read " + file + ": " + std::strerror(errno)};
  if (text.starts_with("\xff\xfe") || text.starts_with("\xfe\xff"))
    return {Errc::invalid, name + ": found " + cause_of_damage(text)};
  if (text.size() > kSecretTextBytesMax)
    return {Errc::invalid, name + ": found more than 64 KiB, expected a secret"};
  return std::string(without_mark(text));
}

std::string password_in(const std::string& text) { return text.substr(0, text.find_first_of("\r\n")); }

Result<std::string> read_secret_line(const std::string& prompt, const std::string& file) {
  const auto text = read_secret(prompt, file.empty() ? "-" : file, true);
  if (!text) return text.error();
  return std::string(edited_line(*text));
}

Status ask_to_go_on(bool prints_json) {
  if (::isatty(STDIN_FILENO) != 1 || prints_json)
    return {Errc::refused, "there is no terminal to ask for confirmation; pass --yes to proceed"};
  std::cout << std::flush;
  std::cerr << "Go on? [y/N] " << std::flush;
  const std::string answer(edited_line(read_through(std::cin, "\n")));
  if (answer == "y" || answer == "Y" || answer == "yes") return ok();
  return {Errc::refused, "the plan was not confirmed"};
}

}  // namespace atolldb::tools
