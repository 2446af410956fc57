#pragma once
// Builds the backup of a point in time: the chain of an earlier backup, and a temporary increment with each
// partition's changes up to its last complete page before that time.

#include <cstdint>
#include <functional>
#include <string>

#include "tools/atoll/transfer/files/folder.h"

namespace atolldb::tools::backup {

// Hears that `done` of `all` steps are done.
using ReplayProgress = std::function<void(uint64_t done, uint64_t all)>;

inline constexpr uint32_t kLastOccurrence = UINT32_MAX;

// `path` is a folder of backups. Errc::not_found: the message names the nearest times that can be restored.
// `occurrence` counts from 1, and may be 0 if the follower's clock has shown the time only once.
Result<ChosenBackup> choose_time(const std::string& path, uint64_t time_ms, uint32_t occurrence,
                                 const ReplayProgress& progress, const Keyring& keys = {});

// Checks every block and line of a page file. Without keys, it checks only the checksums of an encrypted
// file. Returns whether the lines were checked.
Result<bool> verify_page_file(const std::string& path, const Keyring& keys = {});

}  // namespace atolldb::tools::backup
