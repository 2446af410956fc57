#include "tools/atoll/transfer/files/page_parts.h"

#include <algorithm>
#include <array>
#include <atomic>
#include <charconv>
#include <memory>

#include "tools/atoll/base/clock.h"
#include "tools/atoll/transfer/files/folder.h"

namespace atolldb::tools::backup {
namespace {

constexpr std::string_view kPartSuffix = ".part";
constexpr size_t kShortPartsMax = 59, kLongPartBytes = 8U << 20, kUnstoredBytesMax = 16U << 20;
// A store that keeps the parts of so many files also keeps those of the later files.
constexpr size_t kRefusedRemovalsMax = 3;
constexpr uint64_t kMergeStepBytes = 1U << 20, kSlowCopyLosesSecondsMax = 240;
constexpr Duration kKeptAfterLongPart = Duration::seconds(300),
                   kKeptAfterWholeFile = Duration::seconds(10'800);

std::string part_path(const std::string& file, uint64_t begin, uint64_t end, uint64_t second) {
  const auto padded = [](uint64_t number, size_t width) {
    const std::string digits = std::to_string(number);
    return std::string(width - std::min(width, digits.size()), '0') + digits;
  };
  return file + "-" + padded(second, 6) + "-" + padded(begin, 12) + "-" + padded(end, 12) +
         std::string(kPartSuffix);
}

// Parses what follows the name of the page file into the second, the beginning and the end.
std::optional<std::array<uint64_t, 3>> parse_part_ending(std::string_view text) {
  std::array<uint64_t, 3> numbers{};
  for (uint64_t& number : numbers) {
    if (!text.starts_with('-')) return std::nullopt;
    const auto [rest, error] = std::from_chars(text.data() + 1, text.data() + text.size(), number);
    if (error != std::errc()) return std::nullopt;
    text.remove_prefix(static_cast<size_t>(rest - text.data()));
  }
  return text == kPartSuffix && numbers[1] < numbers[2] ? std::optional(numbers) : std::nullopt;
}

void choose_needed_parts(StoredPages& file) {
  // Of equal ranges, the whole file comes first, because it was listed first.
  std::ranges::stable_sort(file.parts, {},
                           [](const StoredPages::Part& part) { return std::pair(part.begin, ~part.end); });
  for (const StoredPages::Part& part : file.parts)
    if (part.begin <= file.bytes() && part.end > file.bytes()) file.needed.push_back(part);
}

Result<std::vector<StoredPages>> list_stored_pages(const std::string& folder, std::string_view prefix) {
  const auto listed = list_files(folder, prefix);
  std::vector<StoredPages> files;
  if (!listed && listed.error().code == Errc::not_found) return files;
  if (!listed) return listed.error();
  for (const ListedFile& one : *listed) {
    const std::string name = page_file_of(one.name), path = path_in(folder, name);
    const auto number = number_in(name, kPageSuffix);
    const auto ending = parse_part_ending(std::string_view(one.name).substr(name.size()));
    if (!number || (!ending && name != one.name)) continue;
    if (files.empty() || files.back().path != path) files.push_back({path, *number});
    const auto [second, begin, end] = ending.value_or(std::array<uint64_t, 3>{0, 0, one.bytes});
    StoredPages& file = files.back();
    file.parts.push_back({path_in(folder, one.name), begin, begin + std::min(end - begin, one.bytes), second,
                          one.modified_ns, one.is_archived});
    if (ending) file.named_bytes = std::max(file.named_bytes, end);
  }
  std::ranges::for_each(files, choose_needed_parts);
  std::ranges::stable_sort(files, {}, &StoredPages::number);
  return files;
}

// Keeps one part open at a time.
struct PagePartReader {
  std::vector<StoredPages::Part> parts;
  std::shared_ptr<File> current = {};

  Status operator()(uint64_t offset, size_t bytes, Bytes& out) {
    Bytes more;
    for (out.clear(); out.size() < bytes; out += more) {
      const uint64_t at = offset + out.size();
      const auto part = std::ranges::upper_bound(parts, at, {}, &StoredPages::Part::end);
      ensure(part != parts.end(), "a read lies within the file");
      Status read = read_part(*part, at, std::min<uint64_t>(bytes - out.size(), part->end - at), more);
      if (read) continue;
      if (read.error().code != Errc::not_found) return read;
      // During a long read, the follower may merge and remove the parts that were listed.
      auto now = StoredPages::find(page_file_of(part->path));
      if (!now) return now.error();
      if (now->bytes() < parts.back().end ||
          std::ranges::count(now->needed, part->path, &StoredPages::Part::path) > 0)
        return read;
      parts = std::move(now->needed);
      more.clear();
    }
    return ok();
  }

  Status read_part(const StoredPages::Part& part, uint64_t offset, size_t bytes, Bytes& out) {
    if (!current || current->name() != part.path) {
      auto file = File::open(part.path);
      if (!file) return file.error();
      current = std::make_shared<File>(std::move(*file));
    }
    return current->read(offset - part.begin, bytes, out);
  }
};

// A file that lacks a part stays in parts, whose names are the evidence of that loss.
Status write_whole_page_file(const StoredPages& pages) {
  if (pages.bytes() < pages.named_bytes ||
      std::ranges::any_of(pages.needed, &StoredPages::Part::is_archived) ||
      std::ranges::count(pages.parts, pages.path, &StoredPages::Part::path) > 0)
    return ok();
  const File parts = pages.open();
  auto whole = File::draft(pages.path, parts.size());
  if (!whole) return whole.error();
  for (Bytes step; whole->size() < parts.size(); whole->start_write_back()) {
    Status copied = parts.read(whole->size(), std::min(kMergeStepBytes, parts.size() - whole->size()), step);
    if (copied) copied = whole->write(step);
    if (!copied) return copied;
  }
  return whole->publish();
}

Status remove_repeated_parts(const StoredPages& pages, int64_t now_ns) {
  uint64_t repeated_until = 0;
  for (const StoredPages::Part& part : pages.parts) {
    const Duration kept = part.path == pages.path ? kKeptAfterWholeFile : kKeptAfterLongPart;
    if (part.begin < repeated_until && part.end <= repeated_until) {
      if (Status removed = remove_file(part.path); !removed) return removed;
    } else if (now_ns - part.modified_ns > kept.ns) {
      repeated_until = part.end;
    }
  }
  return ok();
}

}  // namespace

std::string page_file_of(const std::string& part) {
  const size_t at = part.rfind(kPageSuffix);
  return at == std::string::npos ? part : part.substr(0, at + kPageSuffix.size());
}

Result<StoredPages> StoredPages::find(const std::string& path) {
  auto files = list_stored_pages(folder_of(path), file_name_of(path));
  if (!files) return files.error();
  if (files->empty()) return {Errc::not_found, path + " is gone"};
  return std::move(files->front());
}

Result<std::vector<StoredPages>> StoredPages::list(const std::string& folder) {
  return list_stored_pages(path_in(folder, kPageFolder), {});
}

bool StoredPages::has_lost_much() const {
  if (bytes() >= named_bytes) return false;
  // The last needed part may be truncated, so only the part before it is sure to be readable.
  const uint64_t reached = needed.size() < 2 ? 0 : needed[needed.size() - 2].second;
  return std::ranges::max(parts, {}, &Part::second).second > reached + kSlowCopyLosesSecondsMax;
}

File StoredPages::open() const { return File::reading(path, bytes(), PagePartReader{needed}); }

// An interruption leaves the beginning of the file.
Status StoredPages::remove() const {
  for (auto part = parts.rbegin(); part != parts.rend(); ++part)
    if (Status removed = remove_file(part->path); !removed) return removed;
  return ok();
}

// A failure, such as a full disk, must not keep the other files from shrinking.
Status merge_page_parts(const std::string& folder, uint64_t open_from, uint64_t now_ms) {
  const auto files = StoredPages::list(folder);
  if (!files) return files.error();
  Status outcome = ok();
  size_t refusals = 0;
  for (const StoredPages& file : *files) {
    Status merged = refusals < kRefusedRemovalsMax
                        ? remove_repeated_parts(file, Duration::millis(static_cast<int64_t>(now_ms)).ns)
                        : ok();
    if (!merged && merged.error().code == Errc::refused) {
      ++refusals;
      // A locked bucket refuses in every round, and one warning is enough.
      static std::atomic_flag has_warned;
      if (!has_warned.test_and_set())
        outcome = {Errc::refused,
                   "merged parts stay until the store lets them go: " + merged.error().message};
      merged = ok();
    }
    if (merged && file.number < open_from) merged = write_whole_page_file(file);
    if (merged || merged.error().code == Errc::not_found) continue;  // --keep may remove a file meanwhile.
    if (is_store_failure(merged.error())) return merged;
    outcome = merged;
  }
  return outcome;
}

PartWriter::PartWriter(std::string path, Duration interval, WatchedFile::Verify verify)
    : path_(std::move(path)), interval_(interval), verify_(verify), began_(monotonic_now()) {}

uint64_t PartWriter::number() const { return number_in(file_name_of(path_), kPageSuffix).value_or(0); }

Status PartWriter::append(BytesView block, uint64_t label) {
  tail_.append(block);
  if (label != 0) appended_label_ = label;
  const Status polled = poll();
  return polled && interval_ == Duration() ? await_part() : polled;
}

Status PartWriter::poll() {
  if (part_.valid() && tail_.size() < kUnstoredBytesMax &&
      part_.wait_for(std::chrono::seconds(0)) != std::future_status::ready)
    return ok();
  if (Status stored = await_part(); !stored) return stored;
  const bool is_long = tail_.size() >= kLongPartBytes;
  if (is_long || (sent_ < tail_.size() && monotonic_now() >= part_began_ + interval_))
    begin_part(is_long || short_parts_ == kShortPartsMax);
  return ok();
}

Status PartWriter::flush() {
  if (Status stored = await_part(); !stored) return stored;
  if (sent_ < tail_.size() || short_parts_ > 1) begin_part(true);
  return await_part();
}

Duration PartWriter::waited() const { return part_.valid() ? monotonic_now() - part_began_ : Duration(); }

void PartWriter::begin_part(bool repeats_tail) {
  part_began_ = monotonic_now();
  const uint64_t end = size();
  Bytes content = repeats_tail ? std::exchange(tail_, {}) : tail_.substr(sent_);
  tail_begin_ = end - tail_.size();
  sent_ = tail_.size();
  repeated_parts_ = repeats_tail ? short_parts_ : 0;
  short_parts_ = repeats_tail ? 0 : short_parts_ + 1;
  sent_label_ = std::exchange(appended_label_, 0);
  const auto second = static_cast<uint64_t>((part_began_ - began_).as_millis() / 1000);
  const std::string path = part_path(path_, end - content.size(), end, second);
  part_ = std::async(std::launch::async,
                     [path, bytes = std::move(content), verify = verify_]() -> Result<WatchedFile> {
                       if (Status stored = store_file(path, bytes); !stored) return stored.error();
                       return WatchedFile(path, bytes.size(), verify);
                     });
}

Status PartWriter::await_part() {
  if (!part_.valid()) return ok();
  Result<WatchedFile> part = part_.get();
  if (!part) return part.error();
  needed_.erase(needed_.end() - static_cast<std::ptrdiff_t>(repeated_parts_), needed_.end());
  needed_.push_back(std::move(*part));
  if (sent_label_ != 0) stored_label_ = sent_label_;
  return ok();
}

}  // namespace atolldb::tools::backup
