#pragma once
// atolld: one node as a process. Puts topology, key, store, transport, client port and engine together, runs
// the protocol loop until the process is asked to stop, and says in one sentence why when it cannot start
// (docs/operations/install.md has exit codes and signals, docs/operations/monitoring.md log lines).
//
// The calling thread runs the event loop. docs/internals/architecture.md lists the other threads.

#include <string>

#include "crdt/base/log.h"

namespace atolldb::region {

struct DaemonOptions {
  std::string topology_file, node, data_directory;
  std::string refreshed_file;     // The node keeps this topology file current, unless the name is empty.
  std::string secret_key_file;    // empty: node.key in the data directory
  std::string token_key_file;     // empty: token.key beside the topology file, if there is one
  std::string settings_file;      // empty: the defaults
  uint32_t notice_s = 5;          // between SIGTERM and the drain
  uint32_t address_wait_s = 300;  // how long to wait for the host name to resolve to this machine
  bool joins = false;  // With an empty data directory, the node waits for a topology that includes it.
  bool allows_unprotected = false;  // It serves clients even if it is less protected than its cluster.
  LogLevel log_level = LogLevel::info;
  bool log_json = false;
  std::string log_file;  // empty: standard error
  std::string version;   // the program's version, for the log
};

// These values must not change, because scripts and supervisors act on them.
enum class ExitCode : int {
  stopped = 0,
  usage = 2,           // flags, topology, secret key: restarting will not help
  data_directory = 3,  // this node cannot use the data directory
  address = 4,         // a port is in use, or the address is not this machine's
  fatal = 5,           // the running node could not go on; the last error line says why
  left = 6,            // the cluster goes on without this node: restarting will not help
};

ExitCode run_daemon(const DaemonOptions& options);

}  // namespace atolldb::region
