#include "tools/atoll/transfer/backup/take_backup.h"

#include <sys/resource.h>

#include <fstream>
#include <utility>

#include "crdt/base/human_bytes.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/transfer/backup/choose_source.h"
#include "tools/atoll/transfer/backup/cluster_watch.h"
#include "tools/atoll/transfer/backup/feed_changes.h"
#include "tools/atoll/transfer/backup/retention.h"
#include "tools/atoll/transfer/backup/saved_users.h"
#include "tools/atoll/transfer/backup/snapshot.h"
#include "tools/atoll/transfer/cluster/audit.h"
#include "tools/atoll/transfer/cluster/load_steps.h"
#include "tools/atoll/transfer/files/backup_writer.h"
#include "tools/atoll/transfer/files/inventory.h"
#include "tools/atoll/transfer/files/json_writer.h"
#include "tools/atoll/transfer/files/timeline.h"
#include "topology/format.h"

namespace atolldb::tools::backup {
namespace {

constexpr size_t kIncrementsBetweenChecks = 10;
constexpr uint64_t kMsOfDay = 86'400'000;
// However small the full backup is, this many bytes of changes are read from the feed.
constexpr uint64_t kFeedBytesMin = 16U << 20;

// An increment that compared its keys with those of its chain would download the whole chain.
bool compares_by_index(const Arguments& arguments, const Header& header) {
  return !arguments.recipients.empty() || (is_in_bucket(arguments.path) && header.is_exact);
}

// Only somebody who could read the cluster with this command's credential can compute an encrypted file's
// index.
Result<Encryption> encryption_of_dump(const Arguments& arguments, const Cluster& cluster,
                                      const Header& header, const Chain* parent) {
  if (!compares_by_index(arguments, header)) return Encryption();
  Result<Bytes> index = parent != nullptr ? parent->newest().read_index() : Bytes();
  if (!index) return index.error();
  const auto own = cluster.key().secret();
  std::string secret = own && !arguments.recipients.empty() ? *own : "";
  for (const BytesView half : {"backup index 1", "backup index 2"})
    secret += hex_word(siphash24(cluster.topology().placement.seed, half));
  return Encryption{arguments.recipients, std::move(secret), std::move(*index)};
}

void note_if_torn(const Arguments& arguments, const ChangesRead& state, Header& header) {
  header.is_torn = !state.torn_because.empty();
  header.torn_because = state.torn_because;
  if (header.is_torn) arguments.warn("cannot take a snapshot: " + state.torn_because);
}

// Reads the keys from the cluster if the snapshot has none.
Result<Envelope> write_keys(const Arguments& arguments, const Cluster& cluster, File& out, Header header,
                            const Chain* parent, Encryption encryption, Snapshot snapshot) {
  note_if_torn(arguments, snapshot.state, header);
  BackupWriter writer(out, std::move(header), topology::format(cluster.topology()), parent,
                      arguments.path == "-" ? "" : arguments.path, std::move(encryption));
  const std::optional<Chain>& keys = snapshot.keys;
  if (!keys) {
    auto token = dump_for_backup(arguments, cluster, [&writer](Line&& line) { return writer.add(line); });
    return token ? writer.finish(wall_now_ms(), std::move(*token)) : token.error();
  }
  Meter meter("saving");
  for (ChainCursor cursor(*keys);;) {
    if (Status moved = cursor.next_key(); !moved) return moved.error();
    if (cursor.place() == nullptr) break;
    meter.count_key();
    meter.advance_to(cursor.place()->hash);
    if (Status added = writer.add_key(cursor); !added) return added.error();
  }
  meter.finish();
  return writer.finish(snapshot.state.ended_ms, std::move(snapshot.state.token));
}

Result<Envelope> write_dump(const Arguments& arguments, const Cluster& cluster, File& out, Header header,
                            const Chain* parent) {
  auto encryption = encryption_of_dump(arguments, cluster, header, parent);
  if (!encryption) return encryption.error();
  // The feed of nodes without the exact form lacks values that their dumps have.
  auto snapshot = header.is_exact ? take_snapshot(arguments, cluster) : Snapshot();
  if (!snapshot) return snapshot.error();
  if (snapshot->keys && arguments.path != "-") {
    // A local backup file, or the temporary file for a large key, may fit only without the snapshot's files.
    auto written = write_keys(arguments, cluster, out, header, parent, *encryption, std::move(*snapshot));
    if (written || written.error().code != Errc::full || !out.truncate()) return written;
    *snapshot = Snapshot{std::nullopt, {.torn_because = written.error().message}};
  }
  // Without a snapshot, an operator's backup has no other way left, so its one partition may use all space.
  limit_all_temporary_files(snapshot->keys || arguments.setting != 0);
  auto written = write_keys(arguments, cluster, out, std::move(header), parent, std::move(*encryption),
                            std::move(*snapshot));
  limit_all_temporary_files();
  return written;
}

// Fails with Errc::not_found before it writes anything if the feed cannot serve, or if the sorter has no
// room.
Result<Envelope> write_from_feed(const Arguments& arguments, const Cluster& cluster, File& out, Header header,
                                 const Envelope& parent, uint64_t full_bytes) {
  const auto error_of_sorter = [](const Error& error) {
    return Error{error.code == Errc::full ? Errc::not_found : error.code, error.message};
  };
  ChangeSorter sorter(arguments.path);
  auto read =
      read_changes_since(arguments, cluster, parent.header.cursors, kFeedBytesMin + full_bytes, sorter);
  if (!read) return error_of_sorter(read.error());
  note_if_torn(arguments, *read, header);
  header.parent = parent.summary.sha256;
  header.from_feed = true;
  BackupWriter writer(out, std::move(header), topology::format(cluster.topology()), nullptr, {},
                      {arguments.recipients});
  bool has_begun = false;
  const Status written = sorter.drain([&](Line&& line) {
    has_begun = true;
    return writer.add(line);
  });
  if (!written) return has_begun ? written.error() : error_of_sorter(written.error());
  return writer.finish(read->ended_ms, std::move(read->token), read->read_ms);
}

// An increment from the feed does not read its chain, but backups must not pile up on a damaged file. Damage
// by a program shows in the file's times. Damage by the disk shows only in the periodic checks. An object
// store checks its own disks, and charges for downloads.
bool is_due_for_check(const Folder& folder, size_t first, uint64_t now_ms) {
  if (is_in_bucket(folder.path())) return folder.was_touched(first);
  return folder.was_touched(first) || (folder.entries().size() - first) % kIncrementsBetweenChecks == 0 ||
         folder.entries().back().envelope->header.began_ms / kMsOfDay != now_ms / kMsOfDay;
}

// All files of a chain have the same recipients, so that each of them can restore the chain.
Status check_same_recipients(const Arguments& arguments, const Folder::Entry& newest) {
  const std::string now = key_ids_of(arguments.recipients);
  if (!newest.envelope || newest.envelope->header.seal.key_ids == now) return ok();
  const std::string earlier = newest.is_encrypted()
                                  ? "encrypted to " + printable(newest.envelope->header.seal.key_ids)
                                  : "unencrypted";
  return {Errc::invalid, "backups are now encrypted to " + now + ", and the earlier backups stay " + earlier};
}

// A damaged chain is not continued, and does not prevent further backups either.
Result<Envelope> write_next(const Arguments& arguments, const Cluster& cluster, File& out,
                            const Folder& folder, const Header& header) {
  out.set_name(folder.next_path(header.began_ms, false));
  const auto full = [&] {
    out.set_name(folder.next_path(header.began_ms, true));
    return write_dump(arguments, cluster, out, header, nullptr);
  };
  const auto full_because = [&](const Error& error) -> Result<Envelope> {
    if (error.code == Errc::unavailable) return error;
    arguments.warn(error.message + "; taking a full backup");
    return full();
  };
  if (const Status whole = folder.check_newest(); !whole) return full_because(whole.error());
  if (folder.entries().empty()) return full();
  if (const Status same = check_same_recipients(arguments, folder.entries().back()); !same)
    return full_because(same.error());
  if (arguments.full) return full();
  const size_t last = folder.entries().size() - 1;
  const auto first = folder.first_of_chain(last);
  if (first && folder.is_worn_out(*first)) return full();
  if (const Status readable = folder.probe_newest_chain(); !readable)
    return is_store_failure(readable.error()) ? readable.error() : full_because(readable.error());
  if (!first) return full_because(first.error());
  auto parent_file = BackupFile::open_unchecked(folder.entries()[last].path);
  if (!parent_file) return full_because(parent_file.error());
  const Envelope parent = parent_file->envelope();
  // All files of a chain hold the same databases, although an older version may have added the parent.
  if (parent.header.left_out != header.left_out ||
      folder.entries()[*first].envelope->header.left_out != header.left_out)
    return full();
  // The parent may hold writes that are newer than its cursors, and only its own region is sure to have them.
  const bool tries_feed =
      !header.cursors.empty() && !parent.header.cursors.empty() && parent.header.region == header.region;
  const bool uses_only_index = is_in_bucket(arguments.path) && compares_by_index(arguments, header);
  if ((tries_feed || uses_only_index) && is_due_for_check(folder, *first, header.began_ms))
    if (const auto chain = folder.open_chain(last); !chain) return full_because(chain.error());
  if (tries_feed) {
    auto written = write_from_feed(arguments, cluster, out, header, parent,
                                   folder.entries()[*first].envelope->summary.bytes);
    if (written || written.error().code != Errc::not_found || out.size() > 0) return written;
    arguments.warn(written.error().message + "; reading all keys");
  }
  const bool has_index =
      parent.header.is_encrypted() ? !parent.header.from_feed : parent.summary.index_bytes > 0;
  if (compares_by_index(arguments, header) && !has_index) return full();
  Result<Chain> chain = uses_only_index ? Chain() : folder.open_chain(last);
  if (uses_only_index) chain->append(std::move(*parent_file));
  return chain ? write_dump(arguments, cluster, out, header, &*chain) : full_because(chain.error());
}

std::string text_of_backup(const std::string& path, const Envelope& backup) {
  const Summary& summary = backup.summary;
  std::string text = backup.header.is_full() ? "full backup" : "incremental backup";
  text += summary.keys ? " of " + counted(*summary.keys, "key") : " from the change feed";
  if (backup.header.names_kept_keys())
    text += " (" + std::to_string(summary.changed) + " saved again)";
  else if (!backup.header.is_full())
    text +=
        " (" + std::to_string(summary.changed) + " changed, " + std::to_string(summary.deleted) + " deleted)";
  text += ": " + (path == "-" ? "standard output" : path) + ", " +
          human_bytes(static_cast<double>(backup.file_bytes));
  if (backup.header.left_out.any()) text += ", without " + caches_text(backup.header.left_out);
  if (!backup.header.users.empty()) text += ", with users";
  if (backup.header.is_encrypted()) text += ", encrypted to " + backup.header.seal.key_ids;
  return text;
}

void record_backup(const Arguments& arguments, const Cluster& cluster, const std::string& path,
                   const Result<Envelope>& backup) {
  record_deed(cluster, arguments.selection, audit::Kind::backup,
              backup ? text_of_backup(path, *backup) : "backup to " + path, backup);
}

// Each line is printed in one piece, because a follower prints from two threads.
void print_backup(std::ostream& out, const Arguments& arguments, const std::string& path,
                  const Envelope& backup) {
  const Summary& summary = backup.summary;
  warn_of_content(arguments, "the backup", backup);
  if (arguments.json) {
    std::string text;
    JsonObject object(text);
    object.bytes("file", path).flag("full", backup.header.is_full());
    summary.keys ? object.number("keys", *summary.keys) : object.null("keys");
    object.number("changed", summary.changed);
    backup.header.names_kept_keys() ? object.null("deleted") : object.number("deleted", summary.deleted);
    if (backup.header.is_encrypted()) object.text("encrypted_to", backup.header.seal.key_ids);
    describe_content(object, backup.header);
    object.number("file_bytes", backup.file_bytes).number("began_ms", backup.header.began_ms);
    object.number("ended_ms", summary.ended_ms).text("sha256", summary.sha256).close();
    out << text + "\n" << std::flush;
    return;
  }
  out << text_of_backup(path, backup) + "\n" << std::flush;
}

// A file must be old by the cluster's clock too, so that one wrong clock cannot remove it too early.
void remove_old_files(const Arguments& arguments, const Cluster& cluster, FolderWriter& writer,
                      uint64_t& accepted_keep_ms) {
  constexpr uint64_t kAheadMsMax = 60'000;
  const auto time = cluster.ask_time();
  if (!time) return arguments.warn("removed no old backups, because " + time.error().message);
  const uint64_t now_ms = wall_now_ms();
  uint64_t trusted_ms = now_ms;
  if (time->real_ms != 0 && now_ms > time->real_ms + kAheadMsMax) {  // Older nodes report no time.
    arguments.warn("this machine's clock is " + span_text(now_ms - time->real_ms) +
                   " ahead of the cluster's, so --keep uses the cluster's clock; run NTP on all machines");
    trusted_ms = time->real_ms;
  }
  if (!may_apply_retention(arguments, writer.folder(), trusted_ms, accepted_keep_ms)) return;
  const auto keep_from_ms =
      remove_pages_before(writer.folder(), trusted_ms - std::min(trusted_ms, arguments.keep_ms), now_ms,
                          arguments.follow, [&arguments](const std::string& text) { arguments.warn(text); });
  const auto removed = keep_from_ms ? writer.remove_chains_before(*keep_from_ms) : keep_from_ms.error();
  if (!removed)
    arguments.warn(removed.error().message);
  else if (*removed > 0 && !arguments.json)
    std::cout << "removed " + counted(*removed, "old backup") + "\n" << std::flush;
}

Result<Header> header_with_settings(const Arguments& arguments, const Cluster& cluster) {
  ClusterWatch watch(arguments, cluster);
  if (Status looked = watch.look_once(); !looked) return looked.error();
  Header header = header_for(arguments, cluster);
  header.is_exact = has_exact_backups(cluster, arguments.selection.prefix);
  header.lacks = watch.lacks();
  header.notifications = watch.notifications();
  auto users = users_for_header(arguments, cluster);
  if (!users) return users.error();
  header.users = std::move(*users);
  return header;
}

}  // namespace

Header header_for(const Arguments& arguments, const Cluster& cluster) {
  const topology::Topology& topology = cluster.topology();
  Header header{topology.cluster,   topology.digest, cluster.region().name, wall_now_ms(), {},
                arguments.selection};
  header.left_out = left_out_caches(arguments, cluster);
  return header;
}

Status check_same_source(const Folder& folder, const Cluster& cluster, const Arguments& arguments) {
  const Selection& selection = arguments.selection;
  for (const Folder::Entry& entry : folder.entries()) {
    if (!entry.envelope) continue;
    const Header& header = entry.envelope->header;
    if (header.cluster_id != cluster.topology().digest)
      return {Errc::invalid, entry.path + " is a backup of another cluster (" + header.cluster + ", id " +
                                 header.cluster_id +
                                 "), expected only backups of this cluster: use another folder"};
    if (header.is_encrypted() && arguments.recipients.empty())
      return {Errc::invalid, entry.path +
                                 " is encrypted, but this backup would not be: pass --encrypt-to, or "
                                 "use another folder for unencrypted backups"};
    if (header.selection != selection)
      return {Errc::invalid, entry.path + " holds " + header.selection.text() +
                                 ", but this backup would hold " + selection.text() + ": use another folder"};
  }
  return ok();
}

Result<Envelope> back_up_to_folder(const Arguments& arguments, const Cluster& cluster, FolderWriter& writer) {
  if (Status same = check_same_source(writer.folder(), cluster, arguments); !same) return same.error();
  if (!arguments.recipients.empty())
    if (Status barred = writer.bar_older_versions(); !barred) return barred.error();
  for (const std::string& sentence : cluster.cut_off_regions()) arguments.warn(sentence);
  MarkerCheck marker = check_marker(writer.folder());
  for (const Error& lost : marker.lost) arguments.warn(lost.message);
  auto added = writer.add([&](File& file) -> Result<Envelope> {
    auto header = header_with_settings(arguments, cluster);
    if (!header) return header.error();
    auto cursors = cursors_for_header(arguments, cluster);
    if (!cursors) return cursors.error();
    header->cursors = std::move(*cursors);
    return write_next(arguments, cluster, file, writer.folder(), *header);
  });
  record_backup(arguments, cluster, added ? added->path : arguments.path,
                added ? added->envelope : added.error());
  if (!added) return {added.error().code, added.error().message + "; no backup was written"};
  print_backup(std::cout, arguments, added->path, *added->envelope);
  if (arguments.keep_ms > 0) remove_old_files(arguments, cluster, writer, marker.keep_ms);
  if (const auto pages = page_files_in(arguments.path); pages && pages->empty())
    NewestMark::forget(arguments.path);
  if (const Status recorded = record_files(writer, marker.keep_ms); !recorded)
    arguments.warn(recorded.error().message);
  if (!arguments.follow)
    if (const Status merged = merge_page_parts(arguments.path, UINT64_MAX, wall_now_ms()); !merged)
      arguments.warn(merged.error().message);
  return added->envelope;
}

Result<Envelope> back_up_to_output(const Arguments& arguments) {
  auto out = File::standard_output();
  if (!out) return out.error();
  const auto cluster = arguments.connect();
  if (!cluster) return cluster.error();
  for (const std::string& sentence : cluster->cut_off_regions()) arguments.warn(sentence);
  auto header = header_with_settings(arguments, *cluster);
  if (!header) return header.error();
  auto backup = write_dump(arguments, *cluster, *out, std::move(*header), nullptr);
  record_backup(arguments, *cluster, out->name(), backup);
  if (!backup) return {backup.error().code, backup.error().message + "; the output is not a complete backup"};
  print_backup(std::cerr, arguments, arguments.path, *backup);
  return backup;
}

void lower_priority(int nice) {
  if (::getpriority(PRIO_PROCESS, 0) < nice) ::setpriority(PRIO_PROCESS, 0, nice);
}

}  // namespace atolldb::tools::backup
