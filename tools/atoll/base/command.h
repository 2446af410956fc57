#pragma once
// Declares the functions that add the subcommands of `atoll`. A subcommand's callback returns its exit status
// through Globals. Errors go to standard error, and the output of --json goes to standard output.

#include <string>

namespace CLI {
class App;
class Option;
}  // namespace CLI

namespace atolldb::tools {

struct ShellState;

struct Globals {
  // These are -t and --context. If both are empty, load_cluster() fills in the one that it has chosen.
  mutable std::string topology_file, context;
  std::string key_file;  // This is --key, or else the shell's --key, or else ATOLL_KEY.
  bool json = false;
  int exit_status = 0;
  ShellState* shell = nullptr;  // This is set if the command is a line of `atoll shell`.
};

// Adds --context, -t/--topology, --key and --json, which every subcommand takes.
void add_common_options(CLI::App& command, Globals& globals);
// Adds a subcommand that takes the common options.
CLI::App& add_command(CLI::App& parent, Globals& globals, const char* name, const char* help);
void add_key_option(CLI::App& command, std::string& file);

void register_context(CLI::App& app, Globals& globals);
void register_region(CLI::App& app, Globals& globals);
void register_node_removal(CLI::App& node, Globals& globals);

void register_topology(CLI::App& app, Globals& globals);  // topology check | keygen
void register_deploy(CLI::App& app, Globals& globals);    // topology init, kubernetes
void register_access(CLI::App& app, Globals& globals);  // access init | add | remove | list | check | import
void register_node(CLI::App& app, Globals& globals);    // node init
void register_node_orders(CLI::App& node, Globals& globals);   // node out | in | hold
void register_node_joining(CLI::App& node, Globals& globals);  // node invite | join
void register_compact(CLI::App& node, Globals& globals);       // node compact
void register_forget_disk(CLI::App& node, Globals& globals);   // node forget-disk
void register_repair_time(CLI::App& node, Globals& globals);   // node repair-time
void register_dev(CLI::App& app, Globals& globals);   // dev up | status | kill | start | cut | heal | down
void register_keys(CLI::App& app, Globals& globals);  // get set del incr decr sadd srem smembers
void register_key_list(CLI::App& app, Globals& globals);  // keys
void register_cluster(CLI::App& app, Globals& globals);   // status, digest, inspect
void register_inspect(CLI::App& app, Globals& globals);
void register_changes(CLI::App& app, Globals& globals);
void register_events(CLI::App& app, Globals& globals);
void register_conflicts(CLI::App& app, Globals& globals);
void register_hot(CLI::App& app, Globals& globals);      // hot
void register_slowlog(CLI::App& app, Globals& globals);  // slowlog
void register_bench(CLI::App& app, Globals& globals);    // bench
void register_drill(CLI::App& app, Globals& globals);    // drill
void register_backup(CLI::App& app, Globals& globals);   // backup, restore
void register_export(CLI::App& app, Globals& globals);   // export
void register_import(CLI::App& app, Globals& globals);   // import
void register_shell(CLI::App& app, Globals& globals);    // shell

}  // namespace atolldb::tools
