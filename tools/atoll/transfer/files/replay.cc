#include "tools/atoll/transfer/files/replay.h"

#include <algorithm>
#include <utility>

#include "crdt/base/int128.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/transfer/files/backup_writer.h"
#include "tools/atoll/transfer/files/change_sorter.h"
#include "tools/atoll/transfer/files/line_parser.h"
#include "tools/atoll/transfer/files/timeline.h"

namespace atolldb::tools::backup {
namespace {

Result<Line> parse_change(const std::string& path, const PageRecord& record) {
  auto line = parse_line(record.line);
  if (line) return line;
  return {Errc::corrupt, path + " is damaged: " + line.error().message};
}

// Reads the page files of a span twice: to find out which records count, and to sort them.
class Replay {
 public:
  Replay(const Timeline& timeline, const Timeline::Span& span, const ReplayProgress& progress,
         const Keyring& keys)
      : paths_(timeline.paths()), lacks_(timeline.lacks()), span_(span), progress_(progress), keys_(keys) {}

  Status extend(Chain& chain, uint64_t time_ms) {
    header_ = chain.newest().envelope().header;
    header_.lacks.clear();
    header_.is_torn = false;
    for (const Timeline::Lack& lack : lacks_)
      if (lack.from_ms <= time_ms && time_ms <= lack.until_ms)
        header_.lacks.emplace(lack.region, lack.from_ms);
    Status status = find_mark(time_ms);
    if (status) status = find_ranges();
    if (status) status = sort_changes();
    if (!status) return status;
    auto increment = write_increment(chain.newest());
    if (!increment) return increment.error();
    std::vector<bool> replaced(ranges_.size());
    for (size_t i = 0; i < ranges_.size(); ++i) replaced[i] = ranges_[i].begin > 0;
    chain.append(std::move(*increment), replaced);
    return ok();
  }

 private:
  // The records of a partition that count lie between its reset, if any, and its last complete page.
  struct Range {
    uint64_t begin = 0, end = 0;
    uint64_t latest_reset = 0;
  };
  using Visitor = std::function<Status(const std::string& path, uint64_t number, const PageRecord&)>;

  Status find_mark(uint64_t time_ms) {
    auto reader = PageReader::open(paths_[span_.file]);
    if (!reader) return reader.error();
    mark_offset_ = span_.first_offset;
    const auto note = [&](const PageBlock& block) {
      if (block.kind == PageBlock::Kind::mark && block.time_ms <= time_ms)
        mark_offset_ = std::max(mark_offset_, block.offset);
      return ok();
    };
    Status walked = reader->walk(note, span_.last_offset);
    ranges_.resize(reader->header().partitions);
    return walked;
  }

  // Visits the records up to the mark, and numbers them from 1 on.
  Status walk(const Visitor& visit) const {
    uint64_t number = 0;
    std::string link;
    for (size_t file = span_.first_file; file <= span_.file; ++file) {
      auto reader = PageReader::open(paths_[file], &keys_);
      if (!reader) return reader.error();
      const Error changed{Errc::corrupt, paths_[file] + " has changed while it was being read"};
      const auto each = [&](const PageRecord& record) {
        return record.partition < ranges_.size() ? visit(paths_[file], ++number, record) : changed;
      };
      const bool is_last = file == span_.file;
      Status walked = reader->walk([&](const PageBlock& block) { return reader->read(block, each); },
                                   is_last ? mark_offset_ : UINT64_MAX);
      if (!walked) return walked;
      if (header_.is_encrypted() && !reader->header().is_encrypted())
        return reader->damage(0, "it is not encrypted, although its backup is");
      if (!link.empty() && reader->header().parent != link) return changed;
      if (is_last && reader->whole_bytes() <= mark_offset_) return changed;
      link = reader->link();
    }
    return ok();
  }

  void take_mark(const Mark& mark) {
    mark_ = mark;
    if (!mark.topology.empty()) header_.topology = mark.topology;
    for (const auto& [name, bits] : mark.notifications) header_.notifications[name] = bits;
  }

  Status find_ranges() {
    return walk([this](const std::string&, uint64_t number, const PageRecord& record) {
      Range& range = ranges_[record.partition];
      if (record.kind == PageRecord::Kind::reset) range.latest_reset = number;
      if (record.kind == PageRecord::Kind::complete) range = {range.latest_reset, number, range.latest_reset};
      if (record.kind == PageRecord::Kind::mark) take_mark(record.mark);
      records_ = number;
      return ok();
    });
  }

  Status sort_changes() {
    return walk([this](const std::string& path, uint64_t number, const PageRecord& record) {
      const Range& range = ranges_[record.partition];
      if (record.kind != PageRecord::Kind::change || number < range.begin || number > range.end) return ok();
      progress_(number, 2 * records_);
      auto line = parse_change(path, record);
      return line ? sorter_.add(std::move(*line)) : line.error();
    });
  }

  Result<BackupFile> write_increment(const BackupFile& base) {
    auto file = File::temporary({});
    if (!file) return file.error();
    Header header = header_;
    header.parent = base.envelope().summary.sha256;
    header.began_ms = mark_.asked_ms;
    header.from_feed = true;
    BackupWriter writer(*file, std::move(header), header_.topology, nullptr, {});
    const Status written = sorter_.drain([&](Line&& line) {
      progress_(records_ + static_cast<uint64_t>(Uint128{line.piece.hash} * records_ >> 64), 2 * records_);
      return writer.add(line);
    });
    if (!written) return written.error();
    if (const auto end = writer.finish(mark_.time_ms, mark_.token, mark_.read_ms); !end) return end.error();
    file->set_name(base.name() + " and the changes until " + precise_time_of(mark_.time_ms));
    return BackupFile::adopt(std::move(*file));
  }

  const std::vector<std::string>& paths_;
  const std::vector<Timeline::Lack>& lacks_;
  const Timeline::Span& span_;
  const ReplayProgress& progress_;
  const Keyring& keys_;
  uint64_t mark_offset_ = 0, records_ = 0;
  Mark mark_;
  Header header_;  // This is the header of the base, with the settings of the marks so far.
  std::vector<Range> ranges_;
  ChangeSorter sorter_{std::string()};
};

Error time_refused(const Folder& folder, const Timeline& timeline, uint64_t time_ms) {
  std::string before, after;
  for (const Timeline::Interval& interval : timeline.intervals()) {
    if (interval.until_ms < time_ms) before = precise_time_of(interval.until_ms);
    if (interval.from_ms > time_ms && after.empty()) after = precise_time_of(interval.from_ms);
  }
  std::string text = "cannot restore " + precise_time_of(time_ms) + ": " + folder.path() +
                     " has no complete record of that time from `atoll backup --follow`. ";
  if (!before.empty()) text += "The nearest earlier time is --at " + before + ". ";
  if (!after.empty()) text += "The nearest later time is --at " + after + ". ";
  if (const auto index = folder.last_before(time_ms))
    text += "--before restores the backup that ended at " +
            precise_time_of(folder.entries()[*index].envelope->summary.ended_ms) + ". ";
  text += "`atoll backup list` shows all times";
  for (const Error& problem : timeline.problems()) text += "\n" + problem.message;
  for (const std::string& tear : timeline.tears()) text += "\n" + tear;
  return {Errc::not_found, text};
}

Error occurrence_refused(uint64_t time_ms, size_t count) {
  const std::string text = "cannot restore " + precise_time_of(time_ms) + ": ";
  if (count == 1)
    return {Errc::invalid, text + "the follower has recorded that time only once, so leave out --occurrence"};
  return {Errc::invalid, text + "the follower's clock was set back, and has shown that time " +
                             std::to_string(count) +
                             " times. Choose from --occurrence 1 for the oldest data to --occurrence " +
                             std::to_string(count) + " for the newest data"};
}

// A folder can have thousands of page files, and a time nearly always needs only its neighbours. If the clock
// has gone back, any file may have the time.
Timeline timeline_around(const Folder& folder, const std::vector<std::string>& paths, uint64_t time_ms) {
  if (!std::ranges::is_sorted(paths, {}, time_in_name)) return {folder, paths};
  const auto begun =
      std::ranges::count_if(paths, [&](const std::string& path) { return !is_named_after(path, time_ms); });
  Timeline near(folder, {paths.begin() + std::max<std::ptrdiff_t>(begun - 3, 0),
                         paths.begin() + std::min(begun + 1, std::ssize(paths))});
  if (!near.find(time_ms).empty()) return near;
  return {folder, paths};
}

Result<ChosenBackup> replay_time(const Folder& folder, uint64_t time_ms, uint32_t occurrence,
                                 const ReplayProgress& progress, const Keyring& keys) {
  const auto paths = page_files_in(folder.path());
  if (!paths) return paths.error();
  const Timeline timeline = timeline_around(folder, *paths, time_ms);
  const std::vector<Timeline::Span> spans = timeline.find(time_ms);
  if (spans.empty()) return time_refused(folder, timeline, time_ms);
  if (occurrence == kLastOccurrence) occurrence = static_cast<uint32_t>(spans.size());
  if (occurrence == 0 && spans.size() == 1) occurrence = 1;
  if (occurrence == 0 || occurrence > spans.size()) return occurrence_refused(time_ms, spans.size());
  const Timeline::Span& span = spans[occurrence - 1];
  auto chain = folder.open_chain(span.base);
  if (!chain) return chain.error();
  if (Status unlocked = chain->unlock(keys); !unlocked) return unlocked.error();
  if (Status extended = Replay(timeline, span, progress, keys).extend(*chain, time_ms); !extended)
    return extended.error();
  const auto begin = folder.entries().begin();
  return ChosenBackup{std::move(*chain), {begin, begin + static_cast<std::ptrdiff_t>(span.base + 1)}};
}

}  // namespace

Result<ChosenBackup> choose_time(const std::string& path, uint64_t time_ms, uint32_t occurrence,
                                 const ReplayProgress& progress, const Keyring& keys) {
  if (!is_folder(path))
    return {Errc::invalid,
            "--at: found " + path + ", expected a folder that `atoll backup --follow` has written"};
  auto folder = Folder::read(path);
  if (!folder) return folder.error();
  if (Status usable = folder->check(); !usable) return usable.error();
  auto chosen = replay_time(*folder, time_ms, occurrence, progress, keys);
  if (chosen || chosen.error().code != Errc::corrupt) return chosen;
  // An earlier backup serves in place of a damaged one, if the follower has run since that backup.
  folder->check_checksums();
  auto second = replay_time(*folder, time_ms, occurrence, progress, keys);
  if (second) return second;
  return chosen;
}

Result<bool> verify_page_file(const std::string& path, const Keyring& keys) {
  auto reader = PageReader::open(path, keys.empty() ? nullptr : &keys);
  if (!reader) return reader.error();
  const auto check = [&path](const PageRecord& record) {
    if (record.kind != PageRecord::Kind::change) return ok();
    const auto line = parse_change(path, record);
    return line ? ok() : line.error();
  };
  const Status walked = reader->read_all(check);
  if (!walked) return walked.error();
  return !keys.empty() || !reader->header().is_encrypted();
}

}  // namespace atolldb::tools::backup
