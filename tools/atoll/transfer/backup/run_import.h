#pragma once
// The import of JSON lines, and the steps that the imports from Redis share with it.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "tools/atoll/transfer/cluster/load_steps.h"
#include "tools/atoll/transfer/files/file.h"

namespace atolldb::tools::backup {

Status run_import(const Arguments& arguments, const File& file);

// Runs after the first walk over the source. Fails to refuse the import, or returns how many keys it skips.
using Judge = std::function<Result<uint64_t>()>;

// Checks what the source needs of the cluster, and writes its keys unless this is a dry run. The lines have
// the source's database numbers.
Status import_lines(const Arguments& arguments, const Cluster& cluster, const std::string& name,
                    const Source& unmapped, const Judge& judge = {});
Status finish_dry_run(const Arguments& arguments, const std::string& name, uint64_t keys,
                      std::optional<uint64_t> skipped);

}  // namespace atolldb::tools::backup
