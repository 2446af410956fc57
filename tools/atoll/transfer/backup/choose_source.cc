#include "tools/atoll/transfer/backup/choose_source.h"

#include "tools/atoll/base/times.h"
#include "tools/atoll/transfer/cluster/meter.h"
#include "tools/atoll/transfer/files/replay.h"

namespace atolldb::tools::backup {
namespace {

Result<ChosenBackup> find_source(const Arguments& arguments) {
  std::optional<uint64_t> at_ms = arguments.at_ms;
  const bool is_latest = at_ms == kAtLatest;
  if (is_latest) {
    const auto latest =
        is_folder(arguments.path) ? find_latest_time(arguments.path) : std::optional<uint64_t>();
    if (!latest) return latest.error();
    at_ms = *latest;
  }
  if (!at_ms) return choose_backup(arguments.path, arguments.before_ms);
  Meter meter("sorting the changes");
  auto chosen = choose_time(
      arguments.path, *at_ms, is_latest ? kLastOccurrence : arguments.occurrence,
      [&meter](uint64_t done, uint64_t all) {
        if (2 * done < all) meter.count_key();
        meter.advance(done, all);
      },
      arguments.secret_keys);
  if (chosen) meter.finish();
  return chosen;
}

}  // namespace

void warn_of_content(const Arguments& arguments, const std::string& name, const Envelope& backup) {
  if (backup.summary.keys == uint64_t{0} && !backup.header.selection.is_everything())
    arguments.warn(name + " is empty, because the cluster had none of " + backup.header.selection.text());
  for (const auto& [other, from_ms] : backup.header.lacks)
    arguments.warn(name + " may lack the writes of region " + printable(other) + " since " +
                   time_of(from_ms) + ", which had not reached region " + printable(backup.header.region));
}

Result<ChosenBackup> choose_source(const Arguments& arguments) {
  auto chosen = find_source(arguments);
  if (!chosen) return chosen;
  if (Status unlocked = chosen->chain.unlock(arguments.secret_keys); !unlocked) return unlocked.error();
  const BackupFile& full = chosen->chain.files().front();
  if (!arguments.secret_keys.empty() && !full.envelope().header.is_encrypted())
    arguments.warn(full.name() + " is not encrypted, so --decrypt-with was not needed");
  warn_of_content(arguments, chosen->chain.newest().name(), chosen->chain.newest().envelope());
  return chosen;
}

}  // namespace atolldb::tools::backup
