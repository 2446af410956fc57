#include "tools/atoll/transfer/backup/backup_reporter.h"

#include <algorithm>
#include <array>
#include <filesystem>

#include "crdt/base/errc_name.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/transfer/backup/metrics_file.h"
#include "tools/atoll/transfer/files/location.h"

namespace atolldb::tools::backup {
namespace {

// The location has no host name, because that name changes with each start of a container.
std::string location_of(const Arguments& arguments) {
  if (is_in_bucket(arguments.path)) return arguments.path;
  std::error_code ignored;
  return std::filesystem::weakly_canonical(arguments.path, ignored).string();
}

bool is_watched(const Arguments& arguments) {
  return arguments.selection.is_everything() && arguments.path != "-" &&
         (arguments.every_ms > 0 || arguments.overdue_after_ms > 0);
}

// Messages put the names and the content of keys in quotes.
std::string public_cause_of(const std::string& torn_because) {
  return torn_because.contains('"') ? "an error that may name a key; see the backup's log" : torn_because;
}

region::Request request_of(const Arguments& arguments, const BackupStanding& standing) {
  return request_for(backups::Report{
      .location = location_of(arguments),
      .time_ms = wall_now_ms(),
      .setting = arguments.setting,
      .writer = NodeNumber{arguments.writer_node},
      .is_continuous = arguments.follow,
      .is_encrypted = !arguments.recipients.empty(),
      .first_ms = standing.first_ms,
      .restorable_ms = standing.restorable_ms,
      .overdue_after_ms = arguments.follow ? backups::kBehindAfterMs : overdue_after_ms(arguments),
      .error = standing.trouble,
      .torn_because = public_cause_of(standing.torn_because)});
}

}  // namespace

std::string public_text_of(const Error& error) {
  using enum Errc;
  constexpr std::array kAboutNoKey{unavailable, forbidden, io,      full,   busy,
                                   timeout,     not_found, invalid, refused};
  return std::ranges::contains(kAboutNoKey, error.code)
             ? error.message
             : std::string("an error of the kind \"") + name_of(error.code) + "\"; see the backup's log";
}

void send_standing(const Arguments& arguments, const Cluster& cluster, const BackupStanding& standing) {
  if (is_watched(arguments))
    (void)cluster.client().send(request_of(arguments, standing), [](region::Response&& /*response*/) {});
}

void report_standing(const Arguments& arguments, const BackupStanding& standing) {
  if (!is_watched(arguments)) return;
  if (const auto cluster = arguments.connect()) cluster->client().call(request_of(arguments, standing));
}

}  // namespace atolldb::tools::backup
