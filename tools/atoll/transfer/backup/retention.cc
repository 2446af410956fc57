#include "tools/atoll/transfer/backup/retention.h"

#include <unistd.h>

#include <algorithm>

#include "tools/atoll/base/prompt.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/transfer/files/page_file.h"

namespace atolldb::tools::backup {
namespace {

// A smaller loss of history is never worth a question.
constexpr uint64_t kDoubtfulLossMsMin = 3'600'000;
// A short retention removes a whole chain whenever a new chain begins. In a folder without an accepted
// retention, that is doubtful only if the chain is this many times as long as the retention.
constexpr uint64_t kLongChainFactor = 50;

// A chain or a page file, which --keep removes as a whole when its end is too old.
struct Stretch {
  uint64_t began_ms = 0, ended_ms = 0;
  bool is_removable = true;
};

uint64_t named_ms(const std::string& path) { return parse_time(time_in_name(path)).value_or(0); }

uint64_t ms_before(uint64_t time_ms, uint64_t span) { return time_ms - std::min(time_ms, span); }

// --keep never removes a chain with a backup that the store refuses to read.
std::vector<Stretch> removable_chains_in(const Folder& folder) {
  std::vector<Stretch> chains;
  for (const Folder::Entry& entry : folder.entries()) {
    if (chains.empty() || entry.name.contains("-full.")) chains.push_back({named_ms(entry.name)});
    chains.back().ended_ms = entry.envelope ? entry.envelope->summary.ended_ms : named_ms(entry.name);
    if (!entry.envelope && entry.envelope.error().code == Errc::refused) chains.back().is_removable = false;
  }
  std::erase_if(chains, [](const Stretch& chain) { return !chain.is_removable; });
  return chains;
}

std::vector<Stretch> page_files_of(const Folder& folder) {
  std::vector<Stretch> files;
  const auto paths = page_files_in(folder.path());
  for (size_t i = 0; paths && i < paths->size(); ++i) {
    if (i > 0) files.back().ended_ms = named_ms((*paths)[i]);
    files.push_back({named_ms((*paths)[i]), UINT64_MAX});
  }
  return files;
}

bool is_most_of_history(uint64_t oldest_ms, uint64_t kept_from_ms, uint64_t now_ms) {
  const uint64_t lost_ms = ms_before(kept_from_ms, oldest_ms);
  return lost_ms >= kDoubtfulLossMsMin && lost_ms > ms_before(now_ms, kept_from_ms);
}

std::string loss_text(const Arguments& arguments, uint64_t oldest_ms, uint64_t kept_from_ms,
                      uint64_t now_ms) {
  return "--keep means " + span_in_words(arguments.keep_ms) +
         " here, which would remove most of the history in " + arguments.path + ": the " +
         span_in_words(kept_from_ms - oldest_ms) + " from " + time_of(oldest_ms) + " on, of " +
         span_in_words(ms_before(now_ms, oldest_ms));
}

// Returns whether the previous backup may have had the same retention, although no marker says so. That
// backup would have removed every stretch that was too old then. Requires: 0 < kept < all.size().
bool seems_at_work(const Arguments& arguments, const Folder& earlier, const std::vector<Stretch>& all,
                   size_t kept) {
  const Folder::Entry& previous = earlier.entries().back();
  if (earlier.entries().size() == 1 && previous.number > 1) return true;
  const uint64_t previous_ms = named_ms(previous.name);
  // The times that a follower keeps rest on the backup and the page file before them.
  const uint64_t needed_ms = arguments.keep_ms + (arguments.follow ? 2 * arguments.every_ms : 0);
  const bool is_new =
      all[1].began_ms <= previous_ms && all.front().ended_ms < ms_before(previous_ms, needed_ms);
  return !is_new && ms_before(all[kept].began_ms, all.front().began_ms) / kLongChainFactor <= needed_ms;
}

// Describes the loss if the retention removes a stretch now, and most of the history in the end. The last
// stretch always stays.
std::string doubt_about(const Arguments& arguments, const Folder& earlier, const std::vector<Stretch>& all,
                        uint64_t accepted_ms, uint64_t now_ms) {
  const uint64_t kept_from_ms = ms_before(now_ms, arguments.keep_ms);
  size_t kept = 0;
  while (kept + 1 < all.size() && all[kept].ended_ms < kept_from_ms) ++kept;
  if (kept == 0 || !is_most_of_history(all.front().began_ms, kept_from_ms, now_ms)) return {};
  if (accepted_ms == 0 && seems_at_work(arguments, earlier, all, kept)) return {};
  return loss_text(arguments, all.front().began_ms, kept_from_ms, now_ms);
}

// A command in the background would be stopped if it read its terminal.
bool may_ask(const Arguments& arguments) {
  return arguments.every_ms == 0 && !arguments.json && ::tcgetpgrp(STDIN_FILENO) == ::getpgrp();
}

}  // namespace

bool may_apply_retention(const Arguments& arguments, const Folder& earlier, uint64_t now_ms,
                         uint64_t& accepted_ms) {
  if (arguments.yes || (accepted_ms > 0 && arguments.keep_ms >= accepted_ms) || earlier.entries().empty() ||
      !is_most_of_history(named_ms(earlier.entries().front().name), ms_before(now_ms, arguments.keep_ms),
                          now_ms)) {
    accepted_ms = arguments.keep_ms;
    return true;
  }
  const auto folder = Folder::read(earlier.path());
  if (!folder) {
    arguments.warn("removed no old backups, because " + folder.error().message);
    return false;
  }
  std::string doubt = doubt_about(arguments, earlier, removable_chains_in(*folder), accepted_ms, now_ms);
  if (doubt.empty()) doubt = doubt_about(arguments, earlier, page_files_of(*folder), accepted_ms, now_ms);
  if (doubt.empty()) return true;  // The retention is not accepted, because it may do harm in a later run.
  if (may_ask(arguments)) {
    std::cerr << doubt << ".\n";
    if (ask_to_go_on(false)) {
      accepted_ms = arguments.keep_ms;
      return true;
    }
    doubt = "the removal was not confirmed";
  }
  arguments.warn(doubt + "; nothing was removed. Pass --yes to confirm, or a longer time such as --keep 6mo");
  return false;
}

Status confirm_retention(const Arguments& arguments, const Folder& folder) {
  if (arguments.yes || arguments.keep_ms == 0 || folder.entries().empty()) return ok();
  const uint64_t now_ms = wall_now_ms(), oldest_ms = named_ms(folder.entries().front().name);
  const uint64_t kept_from_ms = ms_before(now_ms, arguments.keep_ms);
  if (!is_most_of_history(oldest_ms, kept_from_ms, now_ms)) return ok();
  std::cerr << loss_text(arguments, oldest_ms, kept_from_ms, now_ms) << ".\n";
  const Status confirmed = ask_to_go_on(arguments.json);
  return confirmed ? ok() : Error{Errc::refused, "nothing was changed: " + confirmed.error().message};
}

}  // namespace atolldb::tools::backup
