#pragma once
// Helps the subcommands that talk to a cluster to find the topology, to parse the options that choose a
// region or node, and to report failures.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "client/client.h"
#include "client/session.h"
#include "crdt/base/errc_name.h"
#include "region/request/request.h"
#include "tools/atoll/base/command.h"
#include "tools/atoll/connect/chosen_cluster.h"
#include "topology/topology.h"

namespace atolldb::tools {

inline constexpr int kFailedStatus = 1;
inline constexpr int kUnknownStatus = 3;  // A write may or may not have happened.

struct Whom {
  std::string region;
  std::string node;
  bool any_region = false;
  bool local = false;
  client::Quorum quorum;
  uint8_t database = 0;
  uint32_t deadline_ms = region::kDeadlineDefaultMs;
  std::string session_file;  // The file holds a session's token. Without a file, there is no session.
  client::WhenBehind when_behind = client::WhenBehind::wait;
};
// Adds --database to a command that covers all databases by default.
void add_database_filter(CLI::App& command, std::optional<uint8_t>& database);
// Adds --region, --node, --any-region, --deadline, --database, --session and --when-behind. Reads also get
// --local and --read-quorum, and writes get --write-quorum and --sloppy.
void add_whom_options(CLI::App& command, Whom& whom, bool reads);
// Adds an option that takes a duration such as 90s or 7d.
CLI::Option* add_span_option(CLI::App& command, const std::string& name, uint64_t& ms,
                             const std::string& help);
// Adds an option that takes a time, or a duration that means that long ago.
CLI::Option* add_time_option(CLI::App& command, const std::string& name, std::optional<uint64_t>& ms,
                             const std::string& help);
// Lets the command's --context also take a causal context, which is passed to `take`.
void accept_causal_context(CLI::App& command, Globals& globals, const std::string& help,
                           const std::function<void(const std::string&)>& take);
void add_read_quorum(CLI::App& command, client::Quorum& quorum);
void add_write_quorum(CLI::App& command, client::Quorum& quorum);
// Uses the shell's settings for the options that the command line does not give.
void fill_from_shell(const CLI::App& command, const ShellState& shell, Whom& whom);
// Parses "wait", "elsewhere" or "stale".
std::optional<client::WhenBehind> when_behind_from(const std::string& name);

client::Options options_for(const Whom& whom);

inline const char* name_of(region::Outcome outcome) {
  switch (outcome) {
    case region::Outcome::done:
      return "done";
    case region::Outcome::rejected:
      return "rejected";
    case region::Outcome::unknown:
      return "unknown";
  }
  return "unknown";
}

// Prints "atoll COMMAND: SUBJECT: what happened" to standard error, and returns the matching exit status.
int report(const std::string& command, const Error& error);
int report(const std::string& command, const std::string& subject, region::Outcome outcome, Errc code,
           const std::string& message);

}  // namespace atolldb::tools
