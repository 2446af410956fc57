// The `atoll` command: reads the command line and hands over to one subcommand.

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdlib>
#include <initializer_list>
#include <iostream>
#include <optional>
#include <string>
#include <vector>

#include "region/io/os/build_info.h"
#include "region/io/os/standard_descriptors.h"
#include "tools/atoll/base/checked_options.h"
#include "tools/atoll/base/command.h"
#include "tools/atoll/base/examples.h"
#include "tools/atoll/base/notes.h"
#include "tools/atoll/base/output.h"
#include "tools/atoll/base/plain_stream.h"
#include "tools/atoll/base/run.h"
#include "tools/atoll/base/shell_state.h"
#include "tools/atoll/connect/connect.h"
#include "topology/names.h"
#include "topology/wording.h"

namespace atolldb::tools {

void add_key_option(CLI::App& command, std::string& file) {
  command
      .add_option("--key", file,
                  "Authenticate with the secret key in this file (default: the file that ATOLL_KEY names)")
      ->type_name("FILE");
}

void add_common_options(CLI::App& command, Globals& globals) {
  command
      .add_option("--context", globals.context,
                  "The cluster's context (default: ATOLL_CONTEXT, or the current context)")
      ->type_name("NAME");
  command
      .add_option(
          "-t,--topology", globals.topology_file,
          "The cluster's topology file, instead of a context (default: ATOLL_TOPOLOGY, or topology.toml)")
      ->type_name("FILE");
  add_key_option(command, globals.key_file);
  command.add_flag("--json", globals.json, "Print JSON instead of text");
}

CLI::App& add_command(CLI::App& parent, Globals& globals, const char* name, const char* help) {
  CLI::App& command = *parent.add_subcommand(name, help);
  add_common_options(command, globals);
  return command;
}

void register_all(CLI::App& app, Globals& globals) {
  using Registration = void (*)(CLI::App&, Globals&);
  // The help lists the commands in this order. Each heading ends in "commands", for tools/debian/manual.py.
  const auto add_group = [&](const char* heading, std::initializer_list<Registration> registrations) {
    const size_t before = app.get_subcommands({}).size();
    for (const Registration add : registrations) add(app, globals);
    const std::vector<CLI::App*> commands = app.get_subcommands({});
    for (size_t i = before; i < commands.size(); ++i) commands[i]->group(heading);
  };
  add_group("Monitoring commands", {register_cluster, register_events, register_hot, register_slowlog});
  add_group("Cluster setup commands",
            {register_node, register_topology, register_region, register_access, register_deploy});
  if (globals.shell == nullptr) {  // A shell omits these commands: they need its standard streams.
    add_group("Backup and migration commands",
              {register_backup, register_import, register_export, register_changes});
    add_group("Connection commands", {register_context, register_shell});
  }
  add_group("Development and test commands", {register_dev, register_bench, register_drill});
  add_group("Data commands", {register_keys, register_key_list});
}

namespace {

// Returns an error message if an argument in the position of a subcommand names no subcommand, or else "".
std::string unknown_subcommand(const CLI::App& app, const std::vector<std::string>& words) {
  const CLI::App* level = &app;
  std::string path = "atoll";
  for (const std::string& word : words) {
    const CLI::App* next = nullptr;
    std::vector<std::string> names;
    for (const CLI::App* sub : level->get_subcommands([](const CLI::App*) { return true; })) {
      names.push_back(sub->get_name());
      if (sub->check_name(word)) next = sub;
    }
    if (names.empty() || word.starts_with("-")) return "";
    if (next != nullptr) {
      level = next;
      path += " " + word;
      continue;
    }
    const std::vector<std::string_view> candidates(names.begin(), names.end());
    const auto meant = topology::nearest(word, candidates);
    return path + ": found \"" + word + "\", expected one of " + joined(names) +
           (meant ? "; did you mean \"" + std::string(*meant) + "\"?" : "");
  }
  return "";
}

// Returns an error message if options come before the subcommand that takes them, or else "".
std::string misplaced_options(const CLI::App& app, const std::vector<std::string>& words) {
  const auto is_subcommand = [&](const std::string& word) {
    const auto all = app.get_subcommands([](const CLI::App*) { return true; });
    return std::any_of(all.begin(), all.end(), [&](const CLI::App* sub) { return sub->check_name(word); });
  };
  const auto command = std::find_if(words.begin(), words.end(), is_subcommand);
  if (command == words.begin() || command == words.end() || !words.front().starts_with("-")) return "";
  std::string meant = "atoll";
  for (auto word = command; word != words.end(); ++word) meant += " " + *word;
  for (auto word = words.begin(); word != command; ++word) meant += " " + *word;
  return "atoll: found \"" + words.front() +
         "\" before the command, expected options after the command: " + meant;
}

// CLI11 splits an argument in brackets as a list if the option takes several values, and drops ++.
// Appending this byte prevents both, and every option removes the byte again before the argument is used.
constexpr char kKeepsWhole = '\0';

std::vector<std::string> kept_whole(std::vector<std::string> words) {
  for (std::string& word : words)
    if (word.starts_with('[') || word == "++") word += kKeepsWhole;
  return words;
}

std::string as_typed(std::string word) {
  if ((word.starts_with('[') || word.starts_with("++")) && word.back() == kKeepsWhole) word.pop_back();
  return word;
}

void take_words_as_typed(CLI::App& app) {
  for (CLI::Option* option : app.get_options()) option->transform(as_typed, "");
  for (CLI::App* sub : app.get_subcommands([](const CLI::App*) { return true; })) take_words_as_typed(*sub);
}

// Removes the kKeepsWhole bytes from an error message, which may quote an argument.
std::string without_marks(std::string text) {
  std::erase(text, kKeepsWhole);
  return text;
}

// Returns a message such as "atoll topology keygen: --out is required", with a pointer to --help.
std::string usage_error(const CLI::App& app, const CLI::ParseError& error) {
  std::string path = "atoll";
  for (const CLI::App* level = &app; !level->get_subcommands().empty();) {
    level = level->get_subcommands().front();
    path += " " + level->get_name();
  }
  const bool extra = !app.remaining(true).empty();
  return path + ": " + without_marks(error.what()) +
         (extra ? "\nTo pass an argument that begins with -, put all arguments last, after the separator --"
                : "") +
         "\nRun \"" + path + " --help\" for its usage.";
}

}  // namespace

int run_command(const std::vector<std::string>& words, ShellState* shell) {
  if (std::ranges::any_of(words, holds_credential)) {
    std::cerr << "atoll: found a credential or token among the arguments, where other users of this machine "
                 "can see "
                 "it. Leave it out, and paste it at the prompt or pass it on standard input\n";
    return kUsageStatus;
  }
  CLI::App app{
      "Atoll: a multi-region store in which every region takes writes and no update is lost silently",
      "atoll"};
  app.require_subcommand(1);
  app.set_version_flag("--version", region::version_text("atoll"));
  app.set_help_all_flag("--help-all", "Print the help of every subcommand");
  const std::string exit_status =
      "Exit status: 0 success; 1 failure, or not found; 2 invalid command line; 3 unknown outcome: a write "
      "may\n"
      "have taken effect, or may still take effect.";
  app.footer(exit_status);  // The subcommands inherit this footer.
  Globals globals;
  globals.shell = shell;
  if (const char* file = std::getenv("ATOLL_KEY")) globals.key_file = file;
  if (shell != nullptr) globals.key_file = shell->key_file;
  register_all(app, globals);
  app.footer(exit_status +
             "\n\n"
             "`atoll context add` connects this machine to a cluster. Root on a node needs no context.\n"
             "With a topology file and users, name your secret key with --key FILE after the command, or "
             "with ATOLL_KEY.");
  add_examples(app, "atoll");
  add_notes(app, "atoll");
  check_options(app);
  take_words_as_typed(app);
  try {
    const std::vector<std::string> all = with_empty_values(words);
    app.parse(kept_whole({all.rbegin(), all.rend()}));
  } catch (const CLI::ParseError& error) {
    if (error.get_exit_code() == 0) return app.exit(error);  // CLI11 throws for --help and --version, too.
    std::string unknown = unknown_subcommand(app, words);
    if (unknown.empty()) unknown = misplaced_options(app, words);
    std::cerr << (unknown.empty() ? usage_error(app, error) : unknown) << "\n";
    return kUsageStatus;
  }
  return globals.exit_status;
}

}  // namespace atolldb::tools

int main(int argc, char** argv) {
  atolldb::region::fill_standard_descriptors();
  // This command starts only development nodes. They get no option for that, which older versions would
  // refuse.
  setenv("ATOLL_DEV_NODE", "1", 0);
  const atolldb::tools::PlainStream messages(std::cerr);
  std::optional<atolldb::tools::PlainStream> shown;
  if (isatty(STDOUT_FILENO) == 1) shown.emplace(std::cout);
  const int status = atolldb::tools::run_command(std::vector<std::string>(argv + 1, argv + argc), nullptr);
  if (const auto written = atolldb::tools::flush_output(); !written) {
    std::cerr << "atoll: " << written.error().message << "\n";
    return status == 0 ? atolldb::tools::kFailedStatus : status;
  }
  return status;
}
