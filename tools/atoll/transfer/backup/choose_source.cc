#include "tools/atoll/transfer/backup/choose_source.h"

#include "tools/atoll/base/times.h"
#include "tools/atoll/transfer/cluster/meter.h"
#include "tools/atoll/transfer/files/inventory.h"
#include "tools/atoll/transfer/files/replay.h"

namespace atolldb::tools::backup {
namespace {

// A follower takes one backup for each page file, so a second backup proves that the file had ended.
bool has_backup_after_pages(const Folder& folder, const std::vector<std::string>& paths) {
  const std::vector<Folder::Entry>& entries = folder.entries();
  return entries.size() > 1 && time_in_name(entries[entries.size() - 2].name) >= time_in_name(paths.back());
}

// Returns the latest time that the page files can restore, or nothing if the newest backup is later. Fails if
// the folder is known to have lost a later state. Warns of what a copy of a running backup can also lack.
Result<std::optional<uint64_t>> choose_latest_time(const Arguments& arguments) {
  const NewestMark recorded = NewestMark::read(arguments.path);
  const auto folder = Folder::read(arguments.path);
  const auto paths = folder ? page_files_in(arguments.path) : folder.error();
  if (!paths) return paths.error();
  if (Status usable = folder->check(); !usable) return usable.error();
  for (const Error& lost : check_marker(*folder).lost) arguments.warn(lost.message);
  const Timeline timeline = latest_timeline(*folder, *paths, Timeline::Reading::heads);
  Status intact = timeline.ends_with_problem() ? timeline.problems().back() : ok();
  if (!intact && intact.error().code != Errc::corrupt) return intact.error();
  if (timeline.ends_with_tear()) arguments.warn(timeline.tears().back());
  const Timeline::Span last = timeline.spans().empty() ? Timeline::Span() : timeline.spans().back();
  const Result<Envelope>& newest = folder->entries().back().envelope;
  Status whole = newest ? folder->check_newest() : newest.error();
  if (whole && (timeline.spans().empty() || last.base + 1 < folder->entries().size()) &&
      newest->header.began_ms > std::max(last.until_ms, recorded.time_ms) &&
      (intact || has_backup_after_pages(*folder, *paths))) {
    // The changes may seem to end early only because the chain cannot be read at this moment.
    if (const auto first = folder->first_of_chain(folder->entries().size() - 1); !first) return first.error();
    if (!intact) arguments.warn(intact.error().message);
    return std::optional<uint64_t>();
  }
  if (whole) whole = recorded.check(*folder, timeline);
  if (whole) whole = std::move(intact);
  if (whole) return std::optional(last.until_ms);
  return {whole.error().code,
          whole.error().message +
              (timeline.spans().empty()
                   ? ". To restore a backup without later changes, name its file"
                   : ". The latest time that remains is --at " + precise_time_of(last.until_ms))};
}

Result<ChosenBackup> find_source(const Arguments& arguments) {
  std::optional<uint64_t> at_ms = arguments.at_ms;
  const bool is_latest = at_ms == kAtLatest;
  if (is_latest) {
    const auto latest = is_folder(arguments.path) ? choose_latest_time(arguments) : std::optional<uint64_t>();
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

std::string caches_text(DatabaseSet databases) {
  return (databases.count() > 1 ? "the caches in " : "the cache in ") + databases_text(databases);
}

void describe_content(JsonObject& object, const Header& header) {
  std::string numbers;
  for (uint8_t database = 0; database < kDatabases; ++database)
    if (header.left_out[database]) numbers += (numbers.empty() ? "" : ",") + std::to_string(database);
  if (!numbers.empty()) object.open("left_out") += "[" + numbers + "]";
  if (header.is_torn) object.flag("torn", true);
}

void warn_of_content(const Arguments& arguments, const std::string& name, const Envelope& backup) {
  if (backup.summary.keys == uint64_t{0} && !backup.header.selection.is_everything())
    arguments.warn(name + " is empty, because the cluster had none of " + backup.header.selection.text());
  if (backup.summary.keys == uint64_t{0} && backup.header.left_out.any())
    arguments.warn(name + " has no keys, and has left out " + caches_text(backup.header.left_out) +
                   "; `atoll backup --caches` includes caches");
  if (backup.header.is_torn)
    arguments.warn(name + " is no snapshot, so its keys can be from different moments");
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
  const BackupFile& newest = chosen->chain.newest();
  warn_of_content(arguments, newest.name(), newest.envelope());
  const DatabaseSet asked = arguments.selection.databases(), lacking = asked & chosen->chain.left_out();
  if (lacking.none() || asked.all()) return chosen;
  const std::string text = newest.name() + " has left out " + caches_text(lacking) +
                           ", because `atoll backup` ran without --caches";
  if (lacking == asked) return {Errc::not_found, text};
  arguments.warn(text);
  return chosen;
}

}  // namespace atolldb::tools::backup
