#include "tools/atoll/backup/choose_source.h"

#include "tools/atoll/backup/format/replay.h"
#include "tools/atoll/backup/meter.h"

namespace atolldb::tools::backup {

Result<ChosenBackup> choose_source(const Arguments& arguments) {
  if (!arguments.at_ms) return choose_backup(arguments.path, arguments.before_ms);
  Meter meter("sorting the changes");
  auto chosen = choose_time(arguments.path, *arguments.at_ms, arguments.occurrence,
                            [&meter](uint64_t done, uint64_t all) {
                              if (2 * done < all) meter.count_key();
                              meter.advance(done, all);
                            });
  if (chosen) meter.finish();
  return chosen;
}

}  // namespace atolldb::tools::backup
