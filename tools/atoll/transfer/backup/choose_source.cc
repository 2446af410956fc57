#include "tools/atoll/transfer/backup/choose_source.h"

#include "tools/atoll/transfer/cluster/meter.h"
#include "tools/atoll/transfer/files/replay.h"

namespace atolldb::tools::backup {
namespace {

Result<ChosenBackup> find_source(const Arguments& arguments) {
  if (!arguments.at_ms) return choose_backup(arguments.path, arguments.before_ms);
  Meter meter("sorting the changes");
  auto chosen = choose_time(
      arguments.path, *arguments.at_ms, arguments.occurrence,
      [&meter](uint64_t done, uint64_t all) {
        if (2 * done < all) meter.count_key();
        meter.advance(done, all);
      },
      arguments.secret_keys);
  if (chosen) meter.finish();
  return chosen;
}

}  // namespace

Result<ChosenBackup> choose_source(const Arguments& arguments) {
  auto chosen = find_source(arguments);
  if (!chosen) return chosen;
  if (Status unlocked = chosen->chain.unlock(arguments.secret_keys); !unlocked) return unlocked.error();
  const BackupFile& full = chosen->chain.files().front();
  if (!arguments.secret_keys.empty() && !full.envelope().header.is_encrypted())
    arguments.warn(full.name() + " is not encrypted, so --decrypt-with was not needed");
  return chosen;
}

}  // namespace atolldb::tools::backup
