#pragma once
// The three exports, apart from their command line (docs/operations/leaving.md).

#include <optional>
#include <string>

#include "tools/atoll/transfer/cluster/arguments.h"
#include "tools/atoll/transfer/mirror/key_content.h"
#include "tools/atoll/transfer/redis/server_options.h"

namespace atolldb::tools::migration {

struct ExportOptions {
  bool prints_pieces = false;

  std::string rdb_path;
  rdb::Format format = rdb::Format::redis_7_0;
  std::optional<rdb::SizeForm> size_form;
  bool drops_field_ttls = false, skips_unsupported = false, allows_mass_deletion = false, accepts_gap = false;

  std::string target;  // This is the URL of a Redis, or the topology file of a cluster.
  ServerOptions server;
  std::string target_region, target_key;
  uint32_t last_comparison_seconds = 1;
};

Status run_json_export(const backup::Arguments& arguments, const ExportOptions& options);
Status run_rdb_export(const backup::Arguments& arguments, const ExportOptions& options);
Status run_live_export(const backup::Arguments& arguments, const ExportOptions& options);

}  // namespace atolldb::tools::migration
