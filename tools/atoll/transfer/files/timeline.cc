#include "tools/atoll/transfer/files/timeline.h"

#include <algorithm>
#include <utility>

#include "tools/atoll/base/times.h"

namespace atolldb::tools::backup {
namespace {

// Returns how many of the page files began by the time. A file that a wrong clock has dated in the future
// counts as soon as a later file does.
size_t count_begun_by(const std::vector<std::string>& paths, uint64_t time_ms, uint64_t now_ms) {
  size_t count = 0;
  for (size_t file = 0; file < paths.size(); ++file) {
    if (is_named_after(paths[file], now_ms)) continue;
    if (is_named_after(paths[file], time_ms)) break;
    count = file + 1;
  }
  return count;
}

// Returns the first page file that the times from `time_ms` on may need, and reads no file. The first marks
// of a file rest on the file before it. A file holds no time after its last write.
size_t first_file_in_reach(const std::vector<StoredPages>& files, size_t begun, uint64_t time_ms) {
  constexpr Duration kStoreClockErrorMax = Duration::seconds(900);
  if (begun == 0) return 0;
  const Duration written{
      std::ranges::max(files[begun - 1].parts, {}, &StoredPages::Part::modified_ns).modified_ns};
  if ((written + kStoreClockErrorMax).as_millis() < static_cast<int64_t>(time_ms)) return begun;
  return begun - std::min<size_t>(begun, 2);
}

}  // namespace

Timeline::Timeline(const Folder& folder, std::vector<std::string> paths, Reading reading)
    : paths_(std::move(paths)) {
  for (size_t file = 0; file < paths_.size(); ++file) {
    const Status read = read_file(folder, file, reading);
    if (read) continue;
    problems_.push_back(read.error());
    if (is_store_failure(read.error())) break;
  }
}

Status Timeline::read_file(const Folder& folder, size_t file, Reading reading) {
  auto reader = PageReader::open(paths_[file]);
  if (!reader) return reader.error();
  const auto find_base = [&](const PageRecord& record) {
    if (record.kind != PageRecord::Kind::base) return ok();
    record.base.empty() ? take_lacks(record.lacks) : take_base(folder, record.base, file);
    return ok();
  };
  Status walked = reader->walk([&](const PageBlock& block) {
    if (reading == Reading::checksums)
      if (Status intact = reader->check_checksum(block); !intact) return intact;
    if (block.kind == PageBlock::Kind::header) begin_file(reader->header(), file);
    if (block.kind == PageBlock::Kind::mark) take_mark(block, file);
    return block.kind == PageBlock::Kind::base ? reader->read(block, find_base) : ok();
  });
  if (!walked) return walked;
  link_ = reader->link();
  if (const auto tear = reader->tear()) {
    tears_.push_back(*tear);
    if (reader->has_parts()) lost_ends_.push_back(*tear);
  }
  return ok();
}

void Timeline::begin_file(const Header& header, size_t file) {
  open_lacks_.clear();
  if (!header.parent.empty() && header.parent == link_) return;
  basis_.reset();
  fresh_until_ms_ = 0;
  if (!header.parent.empty() && file > 0)
    problems_.push_back({Errc::corrupt, paths_[file] + " does not continue " + paths_[file - 1] +
                                            ": that file is incomplete, or a file between them is missing"});
}

// If the backup is gone, the earlier base still serves, because the changes since then are complete.
void Timeline::take_base(const Folder& folder, const std::string& sha256, size_t file) {
  for (size_t index = 0; index < folder.entries().size(); ++index) {
    const Result<Envelope>& envelope = folder.entries()[index].envelope;
    if (envelope && envelope->summary.sha256 == sha256 && folder.first_of_chain(index))
      basis_ = Span{.base = index, .first_file = file};
  }
}

void Timeline::take_lacks(const ByRegion& lacks) {
  open_lacks_.clear();
  for (const auto& [name, from_ms] : lacks) {
    size_t index = 0;
    while (index < lacks_.size() && (lacks_[index].region != name || lacks_[index].from_ms != from_ms))
      ++index;
    if (index == lacks_.size()) lacks_.push_back({name, from_ms, from_ms});
    open_lacks_.push_back(index);
  }
}

void Timeline::take_mark(const PageBlock& mark, size_t file) {
  for (const size_t open : open_lacks_)
    lacks_[open].until_ms = std::max(lacks_[open].until_ms, mark.time_ms + kRestoreLagMsMax);
  const uint64_t earlier_serves_until_ms = std::exchange(fresh_until_ms_, 0);
  const bool follows = earlier_serves_until_ms != 0 && mark.time_ms > spans_.back().until_ms;
  if (follows) spans_.back().until_ms = std::min(earlier_serves_until_ms, mark.time_ms - 1);
  if (!basis_ || mark.time_ms > mark.asked_ms + kRestoreLagMsMax) return;
  fresh_until_ms_ = mark.asked_ms + kRestoreLagMsMax;
  if (!follows || spans_.back().until_ms + 1 < mark.time_ms || spans_.back().file != file ||
      spans_.back().base != basis_->base)
    spans_.push_back({mark.time_ms, 0, basis_->base, basis_->first_file, file, mark.offset});
  spans_.back().until_ms = mark.time_ms;
  spans_.back().last_offset = mark.offset;
  restorable_bytes_ = mark.offset + mark.bytes;
  earlier_problems_ = problems_.size();
  earlier_tears_ = tears_.size();
}

std::vector<Timeline::Span> Timeline::find(uint64_t time_ms) const {
  std::vector<Span> found;
  uint64_t earlier_until_ms = 0;
  for (const Span& span : spans_) {
    // Two marks within one millisecond are no jump of the clock.
    const uint64_t from_ms = span.from_ms + (span.from_ms == earlier_until_ms ? 1 : 0);
    if (from_ms <= time_ms && time_ms <= span.until_ms) found.push_back(span);
    earlier_until_ms = span.until_ms;
  }
  return found;
}

std::vector<Timeline::Interval> Timeline::intervals() const {
  std::vector<Span> sorted = spans_;
  std::ranges::sort(sorted, {}, &Span::from_ms);
  std::vector<Interval> joined;
  for (const Span& span : sorted) {
    if (joined.empty() || joined.back().until_ms + 1 < span.from_ms) joined.push_back({span.from_ms});
    joined.back().until_ms = std::max(joined.back().until_ms, span.until_ms);
  }
  return joined;
}

Timeline latest_timeline(const Folder& folder, const std::vector<std::string>& paths,
                         Timeline::Reading reading) {
  for (std::ptrdiff_t count = 2;; count *= 4) {
    Timeline timeline(folder, {paths.end() - std::min(count, std::ssize(paths)), paths.end()}, reading);
    if (!timeline.spans().empty() || count >= std::ssize(paths)) return timeline;
  }
}

Result<uint64_t> remove_pages_before(const Folder& folder, uint64_t time_ms, uint64_t now_ms,
                                     bool keeps_newest, const std::function<void(const std::string&)>& warn) {
  const auto files = StoredPages::list(folder.path());
  if (!files) return files.error();
  if (files->empty()) return time_ms;
  std::vector<std::string> paths;
  for (const StoredPages& file : *files) paths.push_back(file.path);
  const size_t begun = count_begun_by(paths, time_ms, now_ms);
  size_t old_files = std::min(begun, paths.size() - (keeps_newest ? 1 : 0));
  // The first marks of the next file still rest on an earlier file.
  paths.resize(std::min(begun + 1, paths.size()));
  const Timeline timeline(folder, paths);
  bool has_unreadable = std::ranges::any_of(folder.entries(), &Folder::Entry::is_unreadable);
  for (const Error& problem : timeline.problems()) {
    if (is_store_failure(problem) || problem.code == Errc::version) return problem;
    has_unreadable = has_unreadable || problem.code != Errc::corrupt;
  }
  uint64_t keep_from_ms = time_ms;
  // A file that cannot be read now may be needed later. Each page file begins before its backup does.
  if (const size_t first = first_file_in_reach(*files, begun, time_ms); has_unreadable && first < begun) {
    old_files = std::min(old_files, first);
    keep_from_ms = std::min(keep_from_ms, parse_time(time_in_name(paths[first])).value_or(0));
  }
  for (const Timeline::Span& span : timeline.spans()) {
    if (span.until_ms < time_ms || (span.until_ms > now_ms && span.file + 1 < begun)) continue;
    old_files = std::min(old_files, span.first_file);
    keep_from_ms = std::min(keep_from_ms, folder.entries()[span.base].envelope->summary.ended_ms);
  }
  // The removal ends at the first failure, because a gap among the page files would look like damage.
  Status removed = ok();
  for (size_t file = 0; removed && file < old_files; ++file) removed = (*files)[file].remove();
  if (!removed && is_store_failure(removed.error())) return removed.error();
  if (!removed && warn) warn("--keep leaves old changes for later: " + removed.error().message);
  return keep_from_ms;
}

}  // namespace atolldb::tools::backup
