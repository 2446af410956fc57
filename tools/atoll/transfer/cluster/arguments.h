#pragma once
// Declares the backup and restore commands, without their option parsing. Each prints its result to
// standard output, and progress and warnings to standard error. The caller reports a returned error.

#include <cstdint>
#include <functional>
#include <iostream>
#include <optional>
#include <string>
#include <vector>

#include "region/request/request_backup.h"
#include "tools/atoll/connect/cluster.h"
#include "tools/atoll/transfer/files/encryption.h"
#include "tools/atoll/transfer/files/line.h"
#include "topology/wording.h"

namespace atolldb::tools::backup {

// This value of Arguments::at_ms stands for `--at latest`.
inline constexpr uint64_t kAtLatest = UINT64_MAX;

struct Arguments {
  std::string command;  // the command's name for messages, such as "backup list"
  std::function<Result<Cluster>()> connect;
  std::function<Result<Cluster>(const std::string& region)> connect_to;
  std::string path;     // The folder or file that the command reads or writes. "-" is a standard stream.
  Selection selection;  // It numbers the databases as the source does.
  DatabaseMap map;
  uint64_t rate = 0;
  bool json = false;
  bool with_users = false, only_users = false, with_settings = false;
  Recipients recipients;  // A backup is encrypted to these keys.
  Keyring secret_keys;

  // Options of `atoll backup`.
  bool full = false, follow = false, quick = false;
  uint64_t every_ms = 0, keep_ms = 0, overdue_after_ms = 0;
  std::optional<uint64_t> newer_than_ms;
  uint64_t age_max_ms = 0;  // This is 0 unless --newer-than was given as an age.
  std::string metrics_file;
  uint32_t page_keys = region::kDumpKeysMax;
  int nice = 10;
  bool with_caches = false;
  // A node that runs the cluster's backup passes the version of the setting, and its own number.
  uint64_t setting = 0;
  uint16_t writer_node = 0;

  // Options of `atoll restore`, `export` and `import`.
  std::optional<uint64_t> before_ms, at_ms;
  uint32_t occurrence = 0;
  bool dry_run = false, replace = false, deletes = false, yes = false, rebuilt = false;
  std::vector<std::string> lost_regions, lost_nodes;
  std::string into_cluster;
  uint32_t wait_seconds = 30;

  Selection target_selection() const { return map.in_target(selection); }
  void warn(const std::string& text) const { std::cerr << "atoll " + command + ": warning: " + text + "\n"; }
};

Status run_backup(const Arguments& arguments);
Status run_list(const Arguments& arguments);
Status run_verify(const Arguments& arguments);
Status run_keygen(const Arguments& arguments);
Status run_decrypt(const Arguments& arguments);
Status run_saved_topology(const Arguments& arguments);
Status run_restore(const Arguments& arguments);

}  // namespace atolldb::tools::backup
