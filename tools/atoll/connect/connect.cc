#include "tools/atoll/connect/connect.h"

#include <CLI/CLI.hpp>
#include <iostream>

#include "tools/atoll/base/shell_state.h"
#include "tools/atoll/base/times.h"
#include "topology/durations.h"
#include "topology/names.h"

namespace atolldb::tools {

void add_whom_options(CLI::App& command, Whom& whom, bool reads) {
  CLI::Option* region = command.add_option(
      "--region", whom.region, "Send the request to this region or site (default: the nearest region)");
  CLI::Option* node = command.add_option("--node", whom.node, "Send the request to this node only");
  node->excludes(region);
  command
      .add_flag("--any-region", whom.any_region,
                "Fail over to the next nearest region while the region cannot serve, and report each move")
      ->excludes(node);
  command.add_option("--deadline", whom.deadline_ms, "The request timeout in milliseconds")
      ->check(CLI::Range(uint32_t{1}, region::kDeadlineMaxMs))
      ->capture_default_str();
  command.add_option("--database", whom.database, "The key's database number")
      ->check(CLI::Range(0, kDatabases - 1))
      ->default_str("0");
  command.add_option("--session", whom.session_file,
                     "Continue the session whose token is in this file, and save the new token to the file");
  command
      .add_option_function<std::string>(
          "--when-behind",
          [&whom](const std::string& name) {
            const auto when = when_behind_from(name);
            if (!when)
              throw CLI::ValidationError("--when-behind",
                                         "found \"" + name + "\", expected wait, elsewhere or stale");
            whom.when_behind = *when;
          },
          "What a session does if the region lags behind it: wait, try another region, or accept stale data")
      ->type_name("wait|elsewhere|stale");
  if (!reads) return add_write_quorum(command, whom.quorum);
  command.add_flag("--local", whom.local, "Read from one replica without a quorum; the result may be stale");
  add_read_quorum(command, whom.quorum);
}

void accept_causal_context(CLI::App& command, Globals& globals, const std::string& help,
                           const std::function<void(const std::string&)>& take) {
  // A causal context begins with the bytes 0x93 0x01, which are "kwE" to "kwH" in base64.
  const auto is_causal = [](const std::string& text) {
    return !topology::is_name(text) || (text >= "kwE" && text < "kwI" && !Context::existing(text));
  };
  const auto sort = [&globals, take, is_causal](const std::vector<std::string>& texts) {
    const auto causal = std::ranges::count_if(texts, is_causal);
    if (causal > 1 || std::ssize(texts) - causal > 1)
      throw CLI::ValidationError("--context", "expected at most one cluster and one causal context");
    for (const std::string& text : texts)
      if (is_causal(text))
        take(text);
      else
        globals.context = text;
  };
  command.remove_option(command.get_option("--context"));
  command
      .add_option_function<std::vector<std::string>>(
          "--context", sort, "The name of the cluster's context, or " + help + " (repeat it for both)")
      ->allow_extra_args(false);
}

void add_read_quorum(CLI::App& command, client::Quorum& quorum) {
  command
      .add_option("--read-quorum", quorum.r,
                  "R, the replicas that take part in a read (default: the topology's); with 1 any replica "
                  "answers, and the result may be stale")
      ->check(CLI::Range(1, region::kSloppy - 1));
}

void add_write_quorum(CLI::App& command, client::Quorum& quorum) {
  command
      .add_option("--write-quorum", quorum.w,
                  "W, the disks that have a write before it is acknowledged (default: the topology's); with "
                  "1 the write is lost if that disk is")
      ->check(CLI::Range(1, region::kSloppy - 1));
  command.add_flag("--sloppy", quorum.sloppy, "Let other nodes stand in for replicas that are away");
  command
      .add_option_function<int>(
          "--write-regions", [&quorum](int regions) { quorum.regions = static_cast<uint8_t>(regions); },
          "Wait until this many regions hold the write")
      ->check(CLI::Range(1, UINT8_MAX));
}

CLI::Option* add_span_option(CLI::App& command, const std::string& name, uint64_t& ms,
                             const std::string& help) {
  const auto parse = [name, &ms](const std::string& text) {
    ms = span_ms(text);
    if (ms == 0) throw CLI::ValidationError(name, topology::duration_refusal(text));
    if (ms < 1'000) throw CLI::ValidationError(name, "found \"" + text + "\", expected at least a second");
  };
  return command.add_option_function<std::string>(name, parse, help)->type_name("SPAN");
}

CLI::Option* add_time_option(CLI::App& command, const std::string& name, std::optional<uint64_t>& ms,
                             const std::string& help) {
  const auto parse = [name, &ms](const std::string& text) {
    ms = parse_time_or_age(text);
    if (!ms)
      throw CLI::ValidationError(
          name, "found \"" + text + "\", expected an age such as 90s, 30min or 7d, or a time with its zone");
  };
  return command.add_option_function<std::string>(name, parse, help)->type_name("TIME");
}

void add_database_filter(CLI::App& command, std::optional<uint8_t>& database) {
  command.add_option("--database", database, "Only keys of this database (default: all databases)")
      ->check(CLI::Range(0, kDatabases - 1));
}

std::optional<client::WhenBehind> when_behind_from(const std::string& name) {
  if (name == "wait") return client::WhenBehind::wait;
  if (name == "elsewhere") return client::WhenBehind::elsewhere;
  if (name == "stale") return client::WhenBehind::stale;
  return std::nullopt;
}

void fill_from_shell(const CLI::App& command, const ShellState& shell, Whom& whom) {
  const auto given = [&command](const char* option) { return command.count(option) > 0; };
  if (!given("--region") && !given("--node")) {
    whom.region = shell.region;
    whom.node = shell.node;
  }
  if (!given("--any-region") && whom.node.empty()) whom.any_region = shell.any_region;
  if (!given("--when-behind")) whom.when_behind = shell.when_behind;
}

client::Options options_for(const Whom& whom) {
  client::Options options;
  options.region = whom.region;
  options.node = whom.node;
  options.any_region = whom.any_region;
  options.wait_for_nodes = whom.node.empty();
  options.local = whom.local;
  options.database = whom.database;
  options.deadline_ms = whom.deadline_ms;
  return options;
}

int report(const std::string& command, const Error& error) {
  std::cerr << "atoll " << command << ": " << error.message << "\n";
  return kFailedStatus;
}

int report(const std::string& command, const std::string& subject, region::Outcome outcome, Errc code,
           const std::string& message) {
  const bool unknown = outcome == region::Outcome::unknown;
  std::cerr << "atoll " << command << ": " << (subject.empty() ? "" : subject + ": ")
            << (unknown ? "outcome unknown, it may have happened or may yet" : "nothing was done") << " ("
            << name_of(code) << "): " << message << "\n";
  return unknown ? kUnknownStatus : kFailedStatus;
}

}  // namespace atolldb::tools
