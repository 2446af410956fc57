#include "tools/atoll/connect/chosen_cluster.h"

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <utility>

#include "tools/atoll/base/shell_state.h"
#include "tools/atoll/base/whole_file.h"
#include "tools/atoll/connect/local_node.h"

namespace atolldb::tools {
namespace {

struct ClusterNames {
  std::string file, context;
  const char* sources = "";
  bool empty() const { return file.empty() && context.empty(); }
};

ClusterNames given_cluster_names(const Globals& globals) {
  if (ClusterNames options{globals.topology_file, globals.context, "-t and --context"}; !options.empty())
    return options;
  if (globals.shell != nullptr) return {globals.shell->topology_file, globals.shell->context};
  const auto variable = [](const char* name) {
    const char* value = std::getenv(name);
    return value == nullptr ? "" : value;
  };
  return {variable("ATOLL_TOPOLOGY"), variable("ATOLL_CONTEXT"), "ATOLL_TOPOLOGY and ATOLL_CONTEXT"};
}

std::vector<std::string> existing_default_files() {
  std::vector<std::string> files{"topology.toml", ".atoll-dev/topology.toml"};
  for (std::string& file : system_topology_files()) files.push_back(std::move(file));
  std::error_code ignored;
  std::erase_if(files, [&](const std::string& file) { return !std::filesystem::exists(file, ignored); });
  return files;
}

bool is_system_file(const std::string& file) {
  std::error_code ignored;
  return std::ranges::any_of(system_topology_files(), [&](const std::string& one) {
    return std::filesystem::equivalent(file, one, ignored);
  });
}

Result<ChosenCluster> choose_context(const std::string& name) {
  const auto context = Context::existing(name);
  if (!context) return context.error();
  return ChosenCluster{context->topology_file(), *context};
}

// Scripts for version 0.4 may spell out the default name of the file, and still rely on the other default
// files.
ChosenCluster choose_file(const std::string& file) {
  const std::vector<std::string> files = existing_default_files();
  if (file != "topology.toml" || files.empty() || files.front() == file) return {file};
  if (static bool has_warned = false; !std::exchange(has_warned, true))
    std::cerr << "atoll: warning: there is no topology.toml here, so this command uses " << files.front()
              << "\n";
  return {files.front()};
}

Result<ChosenCluster> choose_default() {
  std::vector<std::string> files = existing_default_files();
  const std::string current = Context::current();
  if (current.empty() && !files.empty()) return ChosenCluster{files.front()};
  if (current.empty())
    return {
        Errc::not_found,
        "which cluster? There is no current context, no topology.toml here and no .atoll-dev/topology.toml. "
        "Choose a cluster with `atoll context add` or `atoll context use`, name its topology with -t FILE or "
        "ATOLL_TOPOLOGY, or make a cluster on this machine: atoll dev up"};
  auto chosen = choose_context(current);
  // The shell creates an empty file before it runs `atoll topology show > topology.toml`.
  std::erase_if(files, [](const std::string& file) { return read_whole(file).empty(); });
  if (!chosen || files.empty()) return chosen;
  const std::string& file = files.front();
  const auto own = load_copy(chosen->file),
             other = is_system_file(file) ? load_system_topology(file) : load_copy(file);
  if (own && other && is_same_cluster(own->topology, other->topology)) return chosen;
  return {Errc::refused, "which cluster? The current context is " + current + ", but " + file +
                             " does not describe the same cluster. Nothing was done. Pass --context " +
                             current + " or -t " + file + ", or set ATOLL_CONTEXT or ATOLL_TOPOLOGY"};
}

Result<KnownCluster> load_from_context(const Context& context, const std::string& given_key) {
  const ClusterKey key{given_key.empty() ? context.key_file() : given_key, true};
  const auto failure = [&](const Error& error) {
    const bool has_other_key = key.file != context.key_file();
    return Error{error.code, "context " + context.name() + ": " + error.message +
                                 (has_other_key ? ". The command used " + key.file +
                                                      " of --key or ATOLL_KEY, and not the context's key"
                                                : ". `atoll context add " + context.name() +
                                                      " ADDRESS --replace` sets the context up again")};
  };
  const auto copy = load_copy(context.topology_file());
  if (!copy) return failure(copy.error());
  KnownCluster known(copy->topology, key);
  const auto latest = known.ask_revision(
      {.is_quick = true, .known_number = copy->number, .last_resort = context.first_contact()});
  if (latest) {
    context.remember(*latest);
    return known.with(topology::without_empty_places(latest->file));
  }
  if (latest.error().code != Errc::unavailable) return failure(latest.error());
  std::cerr
      << "atoll: no node of context " << context.name()
      << " tells the current topology, so this command uses the last known one. If all nodes have moved, run "
         "`atoll context add "
      << context.name() << " ADDRESS --keep-credential`.\n";
  return known;
}

}  // namespace

bool ChosenCluster::follows_cluster() const { return context || is_system_file(file); }

Result<ChosenCluster> choose_cluster(const Globals& globals) {
  const ClusterNames names = given_cluster_names(globals);
  if (names.empty()) return choose_default();
  if (names.context.empty()) return choose_file(names.file);
  if (names.file.empty()) return choose_context(names.context);
  return {Errc::invalid,
          std::string("which cluster? Found both ") + names.sources + ", expected one of them"};
}

bool names_cluster(const Globals& globals) {
  return !given_cluster_names(globals).empty() || !Context::current().empty();
}

std::string topology_path(const Globals& globals) {
  const auto chosen = choose_cluster(globals);
  return chosen ? chosen->file : "";
}

std::optional<std::string> followed_topology_file(const Globals& globals) {
  const auto chosen = choose_cluster(globals);
  if (!chosen || !chosen->follows_cluster()) return std::nullopt;
  return chosen->context ? "" : chosen->file;
}

Result<KnownCluster> load_cluster(const Globals& globals) {
  const auto chosen = choose_cluster(globals);
  if (!chosen) return chosen.error();
  // A command that runs for days keeps its cluster, whatever becomes of the current context.
  if (chosen->context) {
    globals.context = chosen->context->name();
    return load_from_context(*chosen->context, globals.key_file);
  }
  globals.topology_file = chosen->file;
  const auto copy = chosen->follows_cluster() ? load_system_topology(chosen->file) : load_copy(chosen->file);
  if (!copy) return copy.error();
  const std::string key = given_or_dev_key(globals.key_file, chosen->file);
  KnownCluster known(copy->topology, {key.empty() ? find_root_key(copy->topology) : key});
  if (!chosen->follows_cluster()) return known;
  if (const auto secret = known.key().secret(); !secret) return secret.error();
  const auto latest = known.ask_revision({.is_quick = true, .known_number = copy->number});
  // Before the first change, each node reports its own file, which is no better than this one.
  return latest && latest->number > 0 ? known.with(with_known_addresses(latest->file, copy->topology))
                                      : known;
}

std::string cluster_text(const std::string& name, bool is_stretched) {
  return (is_stretched ? "stretched cluster " : "cluster ") + name;
}

void announce_cluster(const KnownCluster& known) {
  std::cerr << "atoll: using " + cluster_text(known.topology().cluster, known.topology().is_stretched()) +
                   "\n";
}

void remember_topology(const Globals& globals, const topology::Revision& revision) {
  if (const auto chosen = choose_cluster(globals); chosen && chosen->context)
    chosen->context->remember(revision);
}

}  // namespace atolldb::tools
