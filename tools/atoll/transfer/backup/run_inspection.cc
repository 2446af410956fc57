// `atoll backup list`, `verify`, `topology`, `keygen` and `decrypt`, which need no cluster.

#include <algorithm>
#include <filesystem>
#include <set>

#include "crdt/base/human_bytes.h"
#include "tools/atoll/base/new_secret.h"
#include "tools/atoll/base/table.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/transfer/backup/choose_source.h"
#include "tools/atoll/transfer/cluster/arguments.h"
#include "tools/atoll/transfer/cluster/meter.h"
#include "tools/atoll/transfer/files/folder.h"
#include "tools/atoll/transfer/files/inventory.h"
#include "tools/atoll/transfer/files/json_writer.h"
#include "tools/atoll/transfer/files/replay.h"
#include "tools/atoll/transfer/files/timeline.h"

namespace atolldb::tools::backup {
namespace {

// Prints each problem once, although all later increments of a chain share it.
class Problems {
 public:
  explicit Problems(const Arguments& arguments) : arguments_(arguments) {}

  void note(const Status& status) {
    if (!status && seen_.insert(status.error().message).second)
      std::cerr << "atoll " << arguments_.command << ": " << status.error().message << "\n";
  }
  Status verdict() const {
    if (seen_.empty()) return ok();
    return {Errc::corrupt, "found " + counted(seen_.size(), "problem") + " in " + arguments_.path};
  }

 private:
  const Arguments& arguments_;
  std::set<std::string> seen_;
};

// Returns the first problem of each entry's chain that shows without reading the files' content.
std::vector<Status> links_of(const Folder& folder) {
  std::vector<Status> links;
  for (const Folder::Entry& entry : folder.entries()) {
    const Status own = folder.check_link(links.size());
    links.push_back(own && !entry.envelope->header.is_full() ? links.back() : own);
  }
  return links;
}

void print_entry_json(const std::string& name, const Result<Envelope>& envelope, const Status& status,
                      bool only_checksum = false) {
  std::string text;
  JsonObject object(text);
  object.bytes("file", name);
  if (envelope) {
    const Header& header = envelope->header;
    const Summary& summary = envelope->summary;
    object.flag("full", header.is_full()).text("cluster", header.cluster).text("region", header.region);
    object.number("began_ms", header.began_ms).number("ended_ms", summary.ended_ms);
    summary.keys ? object.number("keys", *summary.keys) : object.null("keys");
    object.number("changed", summary.changed);
    header.names_kept_keys() ? object.null("deleted") : object.number("deleted", summary.deleted);
    if (header.is_encrypted()) object.text("encrypted_to", header.seal.key_ids);
    describe_content(object, header);
    object.number("file_bytes", envelope->file_bytes).text("sha256", summary.sha256);
  }
  if (envelope) add_numbers(object, "lacks", envelope->header.lacks);
  if (only_checksum) object.flag("only_checksum", true);
  (status ? object.null("problem") : object.bytes("problem", status.error().message)).close();
  std::cout << text << "\n";
}

void print_table(const Folder& folder, const std::vector<Status>& links) {
  constexpr auto kRight = Table::Align::right;
  std::vector<Table::Column> columns{
      {"FILE"},         {"ENDED"}, {"KEYS", kRight}, {"CHANGED", kRight}, {"DELETED", kRight},
      {"SIZE", kRight}, {"CHAIN"}};
  if (std::ranges::any_of(folder.entries(), &Folder::Entry::is_encrypted))
    columns.push_back({"ENCRYPTED TO"});
  Table table(columns);
  const auto add_row = [&](std::vector<std::string> cells) {
    cells.resize(columns.size(), "-");
    table.add(std::move(cells));
  };
  for (size_t i = 0; i < links.size(); ++i) {
    const Folder::Entry& entry = folder.entries()[i];
    if (!entry.envelope) {
      add_row({entry.name, "-", "-", "-", "-", "-", "broken"});
      continue;
    }
    const Summary& summary = entry.envelope->summary;
    const Header& header = entry.envelope->header;
    add_row({entry.name, time_of(summary.ended_ms), summary.keys ? std::to_string(*summary.keys) : "-",
             std::to_string(summary.changed),
             header.names_kept_keys() ? "-" : std::to_string(summary.deleted),
             human_bytes(static_cast<double>(entry.envelope->file_bytes)), links[i] ? "complete" : "broken",
             header.is_encrypted() ? printable(header.seal.key_ids) : "-"});
  }
  table.print(std::cout);
}

Status check_age(const Folder& folder, const std::vector<Status>& links, const Timeline& timeline,
                 uint64_t since_ms, uint64_t age_max_ms, uint64_t now_ms) {
  size_t usable = links.size();
  while (usable > 0 && !links[usable - 1]) --usable;
  if (usable == 0) return {Errc::not_found, "found no complete backup in " + folder.path()};
  const uint64_t ended_ms = folder.entries()[usable - 1].envelope->summary.ended_ms;
  if (ended_ms >= since_ms) return ok();
  if (!timeline.spans().empty() && timeline.spans().back().until_ms >= since_ms) return ok();
  return {
      Errc::not_found,
      "the newest complete backup in " + folder.path() + " ended " +
          (age_max_ms > 0
               ? span_text(now_ms - ended_ms) + " ago, expected one within " + span_text(age_max_ms)
               : "at " + precise_time_of(ended_ms) + ", expected one since " + precise_time_of(since_ms))};
}

// Parses every line of one file, including the lines that later increments supersede.
Status verify_lines(BackupFile& file, const Keyring& keys) {
  if (file.is_locked() && keys.empty()) return ok();
  if (Status unlocked = file.unlock(keys); !unlocked) return unlocked;
  Meter meter("verifying " + file.name());
  LineCursor cursor(file);
  if (Status moved = cursor.advance(); !moved) return moved;
  while (!cursor.at_end()) {
    const auto line = cursor.read();
    if (!line) return line.error();
    if (!line->more) meter.count_key();
    meter.advance_to(line->piece.hash);
  }
  meter.finish();
  return ok();
}

// Reads the chain as a restore does.
Status verify_chain(Chain& chain, const Keyring& keys) {
  if (chain.newest().is_locked() && keys.empty()) return ok();
  if (Status unlocked = chain.unlock(keys); !unlocked) return unlocked;
  Meter meter("verifying " + chain.newest().name());
  Status walked = chain.walk([&meter](Line&& line) {
    if (!line.more) meter.count_key();
    meter.advance_to(line.piece.hash);
    return ok();
  });
  if (walked) meter.finish();
  return walked;
}

Status verify_entry(const Folder& folder, size_t index, const Keyring& keys) {
  const std::vector<Folder::Entry>& entries = folder.entries();
  const bool has_increment = index + 1 < entries.size() && entries[index + 1].envelope &&
                             !entries[index + 1].envelope->header.is_full();
  if (has_increment) {
    auto file = BackupFile::open(entries[index].path);
    if (!file) return file.error();
    const Status linked = folder.check_link(index);
    return linked ? verify_lines(*file, keys) : linked;
  }
  if (const auto file = BackupFile::open(entries[index].path); !file) return file.error();
  auto chain = folder.open_chain(index);
  return chain ? verify_chain(*chain, keys) : chain.error();
}

void print_verdict(const Arguments& arguments, const std::string& name, const Result<Envelope>& envelope,
                   const Status& status, bool only_checksum) {
  if (arguments.json) return print_entry_json(name, envelope, status, only_checksum);
  if (status && only_checksum) {
    std::cout << name << ": checksum ok, encrypted content not checked without --decrypt-with"
              << "\n"
              << std::flush;
    return;
  }
  const std::optional<uint64_t> keys = status && envelope ? envelope->summary.keys : std::nullopt;
  std::cout << name << (status ? ": ok" : ": cannot be restored")
            << (keys ? ", " + counted(*keys, "key") : "") << "\n"
            << std::flush;
}

// A monitor repeats this check all day, and must not download the changes of weeks each time.
bool reads_only_latest_times(const Arguments& arguments) {
  return arguments.quick && arguments.newer_than_ms && is_in_bucket(arguments.path);
}

// A page that a crash has torn is no problem, unless the follower has called its time restorable.
Timeline checked_timeline(const Arguments& arguments, const Folder& folder, const NewestMark& recorded,
                          Problems& problems) {
  const auto paths = page_files_in(folder.path());
  if (!paths) problems.note(paths.error());
  const auto reading = arguments.quick ? Timeline::Reading::heads : Timeline::Reading::checksums;
  Timeline timeline = paths && reads_only_latest_times(arguments)
                          ? latest_timeline(folder, *paths, reading)
                          : Timeline(folder, paths ? *paths : std::vector<std::string>(), reading);
  problems.note(recorded.check(folder, timeline));
  for (const Error& problem : timeline.problems()) problems.note(problem);
  for (const std::string& tear : timeline.tears())
    std::ranges::count(timeline.lost_ends(), tear) > 0 ? problems.note({Errc::corrupt, tear})
                                                       : arguments.warn(tear);
  return timeline;
}

void print_intervals(const Arguments& arguments, const Timeline& timeline) {
  const std::vector<Timeline::Interval> intervals = timeline.intervals();
  if (arguments.json) {
    for (const Timeline::Interval& interval : intervals) {
      std::string text;
      JsonObject(text)
          .number("restorable_from_ms", interval.from_ms)
          .number("restorable_until_ms", interval.until_ms)
          .close();
      std::cout << text << "\n";
    }
    return;
  }
  if (timeline.paths().empty()) return;
  std::cout << (reads_only_latest_times(arguments) ? "\nlatest " : "\n")
            << "times for `atoll restore --at`:" << (intervals.empty() ? " none\n" : "\n");
  for (size_t i = 0; i < intervals.size(); ++i) {
    const bool is_last = i + 1 == intervals.size();
    const uint64_t until_ms = intervals[i].until_ms,
                   next_ms = is_last ? wall_now_ms() : intervals[i + 1].from_ms;
    std::cout << precise_time_of(intervals[i].from_ms) << " to " << precise_time_of(until_ms)
              << (is_last ? ", which was " : ", then a gap of ")
              << span_text(next_ms - std::min(next_ms, until_ms) + (is_last ? 0 : 999))
              << (is_last ? " ago\n" : "\n");
  }
}

void print_lacks(const Arguments& arguments, const Timeline& timeline) {
  for (const Timeline::Lack& lack : timeline.lacks()) {
    std::string text;
    if (arguments.json)
      JsonObject(text)
          .text("lacks_region", lack.region)
          .number("from_ms", lack.from_ms)
          .number("until_ms", lack.until_ms)
          .close();
    else
      text = "times between " + precise_time_of(lack.from_ms) + " and " + precise_time_of(lack.until_ms) +
             " may lack the writes of region " + printable(lack.region);
    std::cout << text << "\n";
  }
}

Status verify_file(const Arguments& arguments) {
  auto chosen = choose_backup(arguments.path, std::nullopt);
  if (!chosen) return chosen.error();
  if (Status verified = verify_chain(chosen->chain, arguments.secret_keys); !verified) return verified;
  const BackupFile& file = chosen->chain.newest();
  warn_of_content(arguments, file.name(), file.envelope());
  print_verdict(arguments, file.name(), file.envelope(), ok(), file.is_locked());
  return ok();
}

}  // namespace

Status run_list(const Arguments& arguments) {
  const uint64_t began_ms = wall_now_ms();
  const NewestMark recorded = NewestMark::read(arguments.path);
  auto folder = Folder::read(arguments.path);
  if (!folder) return folder.error();
  for (const Error& lost : check_marker(*folder).lost) arguments.warn(lost.message);
  if (!arguments.quick) folder->check_checksums();
  const std::vector<Status> links = links_of(*folder);
  if (!arguments.json) print_table(*folder, links);
  Problems problems(arguments);
  for (size_t i = 0; i < links.size(); ++i) {
    if (arguments.json) print_entry_json(folder->entries()[i].name, folder->entries()[i].envelope, links[i]);
    problems.note(links[i]);
    if (links[i]) warn_of_content(arguments, folder->entries()[i].name, *folder->entries()[i].envelope);
  }
  problems.note(folder->check());
  problems.note(folder->check_newest());
  const Timeline timeline = checked_timeline(arguments, *folder, recorded, problems);
  print_intervals(arguments, timeline);
  print_lacks(arguments, timeline);
  if (arguments.newer_than_ms)
    problems.note(
        check_age(*folder, links, timeline, *arguments.newer_than_ms, arguments.age_max_ms, began_ms));
  return problems.verdict();
}

Status run_verify(const Arguments& arguments) {
  if (!is_folder(arguments.path)) return verify_file(arguments);
  const NewestMark recorded = NewestMark::read(arguments.path);
  const auto folder = Folder::read(arguments.path);
  if (!folder) return folder.error();
  Problems problems(arguments);
  problems.note(folder->check());
  problems.note(folder->check_newest());
  for (const Error& lost : check_marker(*folder).lost) problems.note(lost);
  Status of_chain = ok();
  for (size_t i = 0; i < folder->entries().size(); ++i) {
    const Folder::Entry& entry = folder->entries()[i];
    const Status own = verify_entry(*folder, i, arguments.secret_keys);
    problems.note(own);
    if (own) warn_of_content(arguments, entry.name, *entry.envelope);
    if (!own || entry.envelope->header.is_full()) of_chain = own;
    print_verdict(arguments, entry.name, entry.envelope, of_chain,
                  entry.is_encrypted() && arguments.secret_keys.empty());
  }
  const Timeline timeline = checked_timeline(arguments, *folder, recorded, problems);
  for (const std::string& path : timeline.paths()) {
    const Result<bool> has_read_lines = verify_page_file(path, arguments.secret_keys);
    const Status verified = has_read_lines ? ok() : has_read_lines.error();
    problems.note(verified);
    print_verdict(arguments, std::filesystem::path(path).lexically_relative(arguments.path), Error{},
                  verified, verified && !*has_read_lines);
  }
  // Only its last time tells a folder that has lost its newest changes from a whole folder.
  if (!arguments.json) print_intervals(arguments, timeline);
  return problems.verdict();
}

Status run_saved_topology(const Arguments& arguments) {
  const auto chosen = choose_source(arguments);
  if (!chosen) return chosen.error();
  std::cout << chosen->chain.newest().envelope().header.topology;
  return ok();
}

Status run_keygen(const Arguments& arguments) {
  if (arguments.path == "-") return {Errc::invalid, "found \"-\", expected the name of a new file"};
  const BackupSecretKey key = BackupSecretKey::generate();
  if (Status written = write_secret(arguments.path, key.file_text()); !written) return written;
  std::cout << key.public_key.text() << "\n" << std::flush;
  std::cerr << "Pass this public key to `atoll backup --encrypt-to`. The secret key is in " << arguments.path
            << ".\nKeep copies of that file away from the backups. Nobody can restore them without it.\n";
  return ok();
}

Status run_decrypt(const Arguments& arguments) {
  if (is_folder(arguments.path))
    return {Errc::invalid, "found the folder " + arguments.path + ", expected one backup file"};
  auto file = BackupFile::open(arguments.path);
  if (!file) return file.error();
  if (Status unlocked = file->unlock(arguments.secret_keys); !unlocked) return unlocked;
  for (LineCursor cursor(*file); !cursor.at_end() && std::cout;) {
    const auto line = cursor.take();
    if (!line) return line.error();
    std::cout << *line << '\n';
    if (Status moved = cursor.advance(); !moved) return moved;
  }
  return std::cout.flush() ? ok() : system_error("write", "standard output");
}

}  // namespace atolldb::tools::backup
