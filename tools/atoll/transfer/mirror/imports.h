#pragma once
// The imports from Redis, apart from their command line (docs/operations/migrating.md).

#include <set>
#include <string>

#include "tools/atoll/transfer/cluster/arguments.h"
#include "tools/atoll/transfer/files/file.h"
#include "tools/atoll/transfer/redis/server_options.h"

namespace atolldb::tools::migration {

struct ImportOptions {
  bool skips_unsupported = false, follows = false, checks_commands = false;
  bool allows_mass_deletion = false, allows_eviction = false, accepts_gap = false;
  ServerOptions server;
};

Status run_rdb_import(const backup::Arguments& arguments, const ImportOptions& options,
                      const backup::File& file);
// Arguments::path is the server's URL.
Status run_live_import(const backup::Arguments& arguments, const ImportOptions& options);

// Prints the commands that the source has run and that this version of Atoll does not offer, or offers only
// in part. Fails if an application has sent a command that is not offered.
Status run_command_check(const backup::Arguments& arguments, RedisSource& source);
// Warns of such commands in one line.
void warn_of_commands(const backup::Arguments& arguments, RedisSource& source);
// Warns if a standalone source runs commands that need one group of keys, and has keys for a database that
// the cluster spreads over its nodes.
void warn_of_spread_databases(const backup::Arguments& arguments, RedisSource& source,
                              const Placement& placement);
// Gives that warning for those of the databases `used` that are not whole. `evidence` names the commands.
void warn_if_spread(const backup::Arguments& arguments, const std::string& evidence,
                    const std::set<uint64_t>& used, const Placement& placement);

}  // namespace atolldb::tools::migration
