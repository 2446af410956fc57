// `atoll backup list` and `atoll backup verify`, which need no cluster.

#include <algorithm>
#include <filesystem>
#include <set>

#include "crdt/base/human_bytes.h"
#include "tools/atoll/backup/arguments.h"
#include "tools/atoll/backup/format/folder.h"
#include "tools/atoll/backup/format/json_writer.h"
#include "tools/atoll/backup/format/replay.h"
#include "tools/atoll/backup/format/timeline.h"
#include "tools/atoll/backup/meter.h"
#include "tools/atoll/base/table.h"
#include "tools/atoll/base/times.h"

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

void print_entry_json(const std::string& name, const Result<Envelope>& envelope, const Status& status) {
  std::string text;
  JsonObject object(text);
  object.bytes("file", name);
  if (envelope) {
    const Header& header = envelope->header;
    const Summary& summary = envelope->summary;
    object.flag("full", header.is_full()).text("cluster", header.cluster).text("region", header.region);
    object.number("began_ms", header.began_ms).number("ended_ms", summary.ended_ms);
    summary.keys ? object.number("keys", *summary.keys) : object.null("keys");
    object.number("changed", summary.changed).number("deleted", summary.deleted);
    object.number("file_bytes", envelope->file_bytes).text("sha256", summary.sha256);
  }
  (status ? object.null("problem") : object.bytes("problem", status.error().message)).close();
  std::cout << text << "\n";
}

void print_table(const Folder& folder, const std::vector<Status>& links) {
  constexpr auto kRight = Table::Align::right;
  Table table({{"FILE"},
               {"ENDED"},
               {"KEYS", kRight},
               {"CHANGED", kRight},
               {"DELETED", kRight},
               {"SIZE", kRight},
               {"CHAIN"}});
  for (size_t i = 0; i < links.size(); ++i) {
    const Folder::Entry& entry = folder.entries()[i];
    if (!entry.envelope) {
      table.add({entry.name, "-", "-", "-", "-", "-", "broken"});
      continue;
    }
    const Summary& summary = entry.envelope->summary;
    table.add({entry.name, time_of(summary.ended_ms), summary.keys ? std::to_string(*summary.keys) : "-",
               std::to_string(summary.changed), std::to_string(summary.deleted),
               human_bytes(static_cast<double>(entry.envelope->file_bytes)),
               links[i] ? "complete" : "broken"});
  }
  table.print(std::cout);
}

Status check_age(const Folder& folder, const std::vector<Status>& links, const Timeline& timeline,
                 uint64_t newer_than_ms) {
  size_t usable = links.size();
  while (usable > 0 && !links[usable - 1]) --usable;
  if (usable == 0) return {Errc::not_found, "found no complete backup in " + folder.path()};
  const uint64_t ended_ms = folder.entries()[usable - 1].envelope->summary.ended_ms, now_ms = wall_now_ms();
  if (ended_ms + newer_than_ms >= now_ms) return ok();
  if (!timeline.spans().empty() && timeline.spans().back().until_ms + newer_than_ms >= now_ms) return ok();
  return {Errc::not_found, "the newest complete backup in " + folder.path() + " ended " +
                               span_text(now_ms - ended_ms) + " ago, expected one within " +
                               span_text(newer_than_ms)};
}

// Parses every line of one file, including the lines that later increments supersede.
Status verify_lines(const BackupFile& file) {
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
Status verify_chain(const Chain& chain) {
  Meter meter("verifying " + chain.newest().name());
  Status walked = chain.walk([&meter](Line&& line) {
    if (!line.more) meter.count_key();
    meter.advance_to(line.piece.hash);
    return ok();
  });
  if (walked) meter.finish();
  return walked;
}

Status verify_entry(const Folder& folder, size_t index) {
  const std::vector<Folder::Entry>& entries = folder.entries();
  const bool has_increment = index + 1 < entries.size() && entries[index + 1].envelope &&
                             !entries[index + 1].envelope->header.is_full();
  if (has_increment) {
    const auto file = BackupFile::open(entries[index].path);
    if (!file) return file.error();
    const Status linked = folder.check_link(index);
    return linked ? verify_lines(*file) : linked;
  }
  if (const auto file = BackupFile::open(entries[index].path); !file) return file.error();
  const auto chain = folder.open_chain(index);
  return chain ? verify_chain(*chain) : chain.error();
}

void print_verdict(const Arguments& arguments, const std::string& name, const Result<Envelope>& envelope,
                   const Status& status) {
  if (arguments.json) return print_entry_json(name, envelope, status);
  const std::optional<uint64_t> keys = status && envelope ? envelope->summary.keys : std::nullopt;
  std::cout << name << (status ? ": ok" : ": cannot be restored")
            << (keys ? ", " + counted(*keys, "key") : "") << std::endl;
}

// A torn last page is no problem, because no time that was ever listed depends on it.
Timeline checked_timeline(const Arguments& arguments, const Folder& folder, Problems& problems) {
  const auto paths = page_files_in(folder.path());
  if (!paths) problems.note(paths.error());
  Timeline timeline(folder, paths ? *paths : std::vector<std::string>());
  for (const Error& problem : timeline.problems()) problems.note(problem);
  for (const std::string& tear : timeline.tears()) arguments.warn(tear);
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
  std::cout << "\ntimes for `atoll restore --at`:" << (intervals.empty() ? " none\n" : "\n");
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

Status verify_file(const Arguments& arguments) {
  const auto chosen = choose_backup(arguments.path, std::nullopt);
  if (!chosen) return chosen.error();
  if (Status verified = verify_chain(chosen->chain); !verified) return verified;
  print_verdict(arguments, chosen->chain.newest().name(), chosen->chain.newest().envelope(), ok());
  return ok();
}

}  // namespace

Status run_list(const Arguments& arguments) {
  const auto folder = Folder::read(arguments.path);
  if (!folder) return folder.error();
  const std::vector<Status> links = links_of(*folder);
  if (!arguments.json) print_table(*folder, links);
  Problems problems(arguments);
  for (size_t i = 0; i < links.size(); ++i) {
    if (arguments.json) print_entry_json(folder->entries()[i].name, folder->entries()[i].envelope, links[i]);
    problems.note(links[i]);
  }
  problems.note(folder->check());
  problems.note(folder->check_newest());
  const Timeline timeline = checked_timeline(arguments, *folder, problems);
  print_intervals(arguments, timeline);
  if (arguments.newer_than_ms > 0)
    problems.note(check_age(*folder, links, timeline, arguments.newer_than_ms));
  return problems.verdict();
}

Status run_verify(const Arguments& arguments) {
  if (!is_folder(arguments.path)) return verify_file(arguments);
  const auto folder = Folder::read(arguments.path);
  if (!folder) return folder.error();
  Problems problems(arguments);
  problems.note(folder->check());
  problems.note(folder->check_newest());
  Status of_chain = ok();
  for (size_t i = 0; i < folder->entries().size(); ++i) {
    const Folder::Entry& entry = folder->entries()[i];
    const Status own = verify_entry(*folder, i);
    problems.note(own);
    if (!own || entry.envelope->header.is_full()) of_chain = own;
    print_verdict(arguments, entry.name, entry.envelope, of_chain);
  }
  const Timeline timeline = checked_timeline(arguments, *folder, problems);
  for (const std::string& path : timeline.paths()) {
    const Status verified = verify_page_file(path);
    problems.note(verified);
    print_verdict(arguments, std::filesystem::path(path).lexically_relative(arguments.path), Error{},
                  verified);
  }
  return problems.verdict();
}

}  // namespace atolldb::tools::backup
