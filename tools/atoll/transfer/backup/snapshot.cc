#include "tools/atoll/transfer/backup/snapshot.h"

#include <utility>

#include "region/request/request_token.h"
#include "tools/atoll/transfer/cluster/dump.h"
#include "tools/atoll/transfer/files/backup_writer.h"

namespace atolldb::tools::backup {
namespace {

// Each request renews the loan of a partition's change index, which lasts for a minute.
constexpr Duration kChangesCollectedEvery = Duration::seconds(10);

std::string spool_folder_of(const Arguments& arguments) {
  return arguments.path == "-" ? "" : arguments.path;
}

Snapshot no_snapshot(std::string why) { return {std::nullopt, {.torn_because = std::move(why)}}; }

// A failure of the changes or of the temporary files leaves a backup that is no snapshot, because that is
// better than no backup.
class SnapshotReader {
 public:
  SnapshotReader(const Arguments& arguments, const Cluster& cluster, feed::FeedReader reader)
      : arguments_(arguments), cluster_(cluster), collector_(cluster, std::move(reader), sorter_) {}

  Result<Snapshot> read() {
    auto dumped = read_dump();
    if (!dumped) {
      // The dump's own temporary file may fit once the copy of the keys is gone.
      if (spooled_ && dumped.error().code != Errc::full) return dumped.error();
      return no_snapshot(dumped.error().message);
    }
    Snapshot snapshot{std::nullopt, {dumped->envelope().summary.token}};
    Chain& keys = snapshot.keys.emplace();
    keys.append(std::move(*dumped));
    const Status corrected = collected_ ? add_changes(keys, snapshot.state) : collected_;
    if (corrected) return snapshot;
    if (corrected.error().code == Errc::unavailable) return corrected.error();
    snapshot.state.ended_ms = wall_now_ms();
    snapshot.state.torn_because = corrected.error().message;
    return snapshot;
  }

 private:
  Result<BackupFile> read_dump() {
    auto file = File::temporary(spool_folder_of(arguments_));
    if (!file) return (spooled_ = file.error()).error();
    file->limit_to_half_of_free_space();  // A node may keep its data on the same disk.
    BackupWriter writer(*file, {}, {}, nullptr, {});
    auto token = dump_for_backup(
        arguments_, cluster_, [&](Line&& line) { return spooled_ = writer.add(line); },
        [this] { return collect_if_due(); });
    if (!token) return token.error();
    if (const auto end = writer.finish(0, std::move(*token)); !end) return (spooled_ = end.error()).error();
    return BackupFile::adopt(std::move(*file));
  }

  Status collect_if_due() {
    if (!collected_ || monotonic_now() < collection_due_) return ok();
    collected_ = collector_.catch_up();
    collection_due_ = monotonic_now() + kChangesCollectedEvery;
    return !collected_ && collected_.error().code == Errc::unavailable ? collected_ : ok();
  }

  // Changes neither argument if it fails.
  Status add_changes(Chain& keys, ChangesRead& state) {
    auto read = collector_.finish();
    auto token = read ? region::join_tokens(state.token, read->token) : read.error();
    if (!token) return token.error();
    if (!sorter_.empty())
      if (Status appended = sorter_.append_to(keys); !appended) return appended;
    state = std::move(*read);
    state.token = std::move(*token);
    return ok();
  }

  const Arguments& arguments_;
  const Cluster& cluster_;
  ChangeSorter sorter_{spool_folder_of(arguments_)};
  ChangeCollector collector_;
  Status spooled_ = ok(), collected_ = ok();
  Instant collection_due_ = monotonic_now() + kChangesCollectedEvery;
};

}  // namespace

Result<Bytes> dump_for_backup(const Arguments& arguments, const Cluster& cluster, const LineVisitor& visit,
                              std::function<Status()> between_pages) {
  Meter meter("backing up", arguments.rate);
  const DumpOptions options{.page_keys = arguments.page_keys,
                            .spool_folder = spool_folder_of(arguments),
                            .warn = [&arguments](const std::string& text) { arguments.warn(text); },
                            .keeps_groups = true,
                            .exact = true,
                            .between_pages = std::move(between_pages)};
  const Selection& asked = arguments.selection;
  return dump(cluster,
              Selection::of(asked.prefixes(), asked.databases() & ~left_out_caches(arguments, cluster)),
              meter, visit, options);
}

Result<Snapshot> take_snapshot(const Arguments& arguments, const Cluster& cluster) {
  auto reader = open_collecting_reader(arguments, cluster);
  if (reader) return SnapshotReader(arguments, cluster, std::move(*reader)).read();
  if (reader.error().code == Errc::unavailable) return reader.error();
  return no_snapshot(reader.error().code == Errc::invalid
                         ? "nodes before version 0.8 need the change feed for a snapshot"
                         : reader.error().message);
}

}  // namespace atolldb::tools::backup
