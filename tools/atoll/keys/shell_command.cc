// `atoll shell` runs `atoll` commands line by line, with open connections, a session, history and completion.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <set>
#include <sstream>
#include <string>
#include <vector>

#include "region/request/request_token.h"
#include "tools/atoll/base/command.h"
#include "tools/atoll/base/line_editor.h"
#include "tools/atoll/base/run.h"
#include "tools/atoll/base/shell_state.h"
#include "tools/atoll/base/words.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/known_cluster.h"
#include "topology/sites.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

constexpr const char* kBuiltins[] = {"use", "session", "token", "help", "exit", "quit"};
constexpr size_t kKeysMax = 1'000;  // Tab completion remembers at most this many keys.

constexpr const char* kHelp =
    R"(Type any `atoll` command without the word `atoll`. "COMMAND --help" shows a command's usage.
Any Redis command can follow the word `redis`, as in: redis XRANGE events - +
Quotes ('...' or "...") and backslashes keep an argument together, and # begins a comment.

  use REGION | NODE      Send requests to this region, or to this node only
  use any                Send requests to the nearest region that responds
  session on | off       Start or end a session, which reads its own writes in every region
  session wait | elsewhere | stale
                         Choose what the session does in a region that lags behind it
  session join TOKEN     Continue from the token of another session
  token                  Print the session's token, for --session, `session join` or ATOLL.TOKEN
  exit                   Leave the shell; Ctrl-D does the same

)";

class Shell {
 public:
  Shell(const Globals& globals, const topology::Topology& topology) : topology_(topology) {
    state_.topology_file = globals.topology_file;
    state_.context = globals.context;
    state_.key_file = globals.key_file;
    places_ = locations_of(topology);
    for (const topology::Node& node : topology.nodes) places_.push_back(node.name);
    places_.push_back("any");
    CLI::App app;
    Globals none;
    none.shell = &state_;
    register_all(app, none);
    for (const CLI::App* command : app.get_subcommands([](const CLI::App*) { return true; })) {
      commands_.push_back(command->get_name());
      for (const CLI::Option* option : command->get_options())
        for (const std::string& name : option->get_lnames())
          options_.insert({command->get_name(), "--" + name});
    }
    commands_.insert(commands_.end(), std::begin(kBuiltins), std::end(kBuiltins));
  }

  // Runs lines until the input ends or `exit`. Returns their highest exit status, or 0 if interactive.
  int run() {
    LineEditor editor({history_file(), [this] { return prompt(); },
                       [this](const std::string& line) { return candidates(line); }});
    state_.lines_from_input = !editor.interactive();
    if (editor.interactive())
      std::cout << "Atoll, cluster " << topology_.cluster << ". \"help\" lists what there is.\n";
    int worst = 0;
    while (!ended_) {
      const auto line = editor.next();
      if (!line) break;
      const auto words = split_words(*line);
      if (words && words->empty()) continue;
      editor.remember(*line);
      const int status = words ? run_line(*words) : report("shell", words.error());
      std::cout << std::flush;
      worst = std::max(worst, status);
    }
    if (editor.interactive() && !ended_) std::cout << std::endl;
    return editor.interactive() ? 0 : worst;
  }

 private:
  static std::string history_file() {
    if (const char* file = std::getenv("ATOLL_HISTORY")) return file;  // An empty value disables the file.
    const char* home = std::getenv("HOME");
    return home == nullptr ? "" : std::string(home) + "/.atoll_history";
  }

  std::string prompt() const {
    std::string at = state_.node.empty() ? state_.region : state_.node;
    if (at.empty()) at = state_.any_region ? "any" : "nearest";
    return "atoll " + at + (state_.in_session ? " (session)" : "") + "> ";
  }

  int run_line(const std::vector<std::string>& words) {
    const std::string& verb = words[0];
    if (verb == "exit" || verb == "quit") {
      ended_ = true;
      return 0;
    }
    if (verb == "help") {
      std::cout << kHelp;
      return run_command({"--help"}, &state_);
    }
    if (verb == "use") return use(words);
    if (verb == "session") return session(words);
    if (verb == "token") return token(words);
    if (verb == "shell") return wrong("shell", "found \"shell\" in a shell, expected one of its commands");
    if (words.size() > 1 && keys_.size() < kKeysMax) keys_.insert(words[1]);
    return run_command(words, &state_);
  }

  static int wrong(const std::string& command, const std::string& what) {
    std::cerr << "atoll " << command << ": " << what << "\n";
    return kUsageStatus;
  }

  int use(const std::vector<std::string>& words) {
    const std::string place = words.size() == 2 ? words[1] : "";
    if (std::find(places_.begin(), places_.end(), place) == places_.end()) {
      return wrong("use", (words.size() == 2 ? "found \"" + place + "\", " : "") + "expected one of " +
                              joined(places_));
    }
    state_.region = has_location(topology_, place) ? place : "";
    state_.node = topology_.find(place) != nullptr ? place : "";
    state_.any_region = place == "any";
    return 0;
  }

  int session(const std::vector<std::string>& words) {
    const std::string what = words.size() > 1 ? words[1] : "on";
    if (what == "join" && words.size() == 3) return join(words[2]);
    if (words.size() > 2 || what == "join")
      return wrong("session", "expected on, off, wait, elsewhere, stale or join TOKEN");
    if (const auto when = when_behind_from(what)) {
      state_.when_behind = *when;
    } else if (what != "on" && what != "off") {
      return wrong("session",
                   "found \"" + what + "\", expected on, off, wait, elsewhere, stale or join TOKEN");
    }
    state_.in_session = what != "off";
    if (what == "off") state_.token.clear();
    return 0;
  }

  int join(const std::string& text) {
    const auto token = region::token_from_text(text);
    const auto joined = token && !token->empty()
                            ? region::join_tokens(state_.token, *token)
                            : Result<Bytes>(Errc::corrupt, "found no token, expected what `token` prints");
    if (!joined) return report("session join", joined.error());
    state_.token = *joined;
    state_.in_session = true;
    return 0;
  }

  int token(const std::vector<std::string>& words) {
    if (words.size() > 1) return wrong("token", "found \"" + words[1] + "\", expected no argument");
    if (!state_.in_session) return wrong("token", "there is no session; `session on` begins one");
    std::cout << region::token_text(state_.token) << "\n";
    return 0;
  }

  std::vector<std::string> candidates(const std::string& line) const {
    std::istringstream text(line);
    std::vector<std::string> words;
    for (std::string word; text >> word;) words.push_back(word);
    const bool begun = !line.empty() && line.back() != ' ';  // The last word is still being typed.
    const size_t place = words.size() - (begun ? 1 : 0);
    if (place == 0) return commands_;
    if (words[0] == "use") return place == 1 ? places_ : std::vector<std::string>();
    if (words[0] == "session")
      return place == 1 ? std::vector<std::string>{"on", "off", "wait", "elsewhere", "stale", "join"}
                        : std::vector<std::string>();
    if (words[place - 1] == "--region" || words[place - 1] == "--node") return places_;
    std::vector<std::string> out;
    if (begun && words.back().starts_with("-")) {
      for (const auto& [command, option] : options_)
        if (command == words[0]) out.push_back(option);
    } else if (place == 1) {
      out.assign(keys_.begin(), keys_.end());
    }
    return out;
  }

  const topology::Topology& topology_;
  ShellState state_;
  std::vector<std::string> commands_, places_;
  std::set<std::pair<std::string, std::string>> options_;  // pairs of a command and one of its options
  std::set<std::string> keys_;                             // keys of earlier commands, for tab completion
  bool ended_ = false;
};

}  // namespace

void register_shell(CLI::App& app, Globals& globals) {
  CLI::App& command =
      add_command(app, globals, "shell", "Run atoll commands at an interactive prompt, or from a pipe");
  command.callback([&globals] {
    const auto known = load_cluster(globals);
    globals.exit_status = known ? Shell(globals, known->topology()).run() : report("shell", known.error());
  });
}

}  // namespace atolldb::tools
