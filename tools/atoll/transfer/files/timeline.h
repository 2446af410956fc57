#pragma once
// The times that the backups and page files of a folder can restore. All times are those of the follower's
// clock. A time is restored from the last mark at or before it, so the result has no later write.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "tools/atoll/transfer/files/folder.h"
#include "tools/atoll/transfer/files/page_file.h"

namespace atolldb::tools::backup {

class Timeline {
 public:
  // Consecutive times that are restored from one backup and the marks of one file.
  struct Span {
    uint64_t from_ms = 0, until_ms = 0;
    size_t base = 0;                             // This is an index into Folder::entries().
    size_t first_file = 0, file = 0;             // The changes since the base are in these files.
    uint64_t first_offset = 0, last_offset = 0;  // The blocks of the first and last mark are here.
  };
  struct Interval {
    uint64_t from_ms = 0, until_ms = 0;
  };
  // These times may lack the writes that another region has made since `from_ms`.
  struct Lack {
    std::string region;
    uint64_t from_ms = 0, until_ms = 0;
  };
  enum class Reading : uint8_t { heads, checksums };

  // Reads all blocks of these consecutive page files.
  Timeline(const Folder& folder, std::vector<std::string> paths, Reading reading = Reading::heads);

  const std::vector<std::string>& paths() const { return paths_; }
  const std::vector<Span>& spans() const { return spans_; }
  // Returns the spans that have the time, the oldest first. There are several only if the clock was set back.
  std::vector<Span> find(uint64_t time_ms) const;
  // Returns the union of the spans in ascending order.
  std::vector<Interval> intervals() const;
  const std::vector<Lack>& lacks() const { return lacks_; }
  // Returns where the block of the last span's last mark ends.
  uint64_t restorable_bytes() const { return restorable_bytes_; }
  // Returns the errors of damaged and missing files.
  const std::vector<Error>& problems() const { return problems_; }
  const std::vector<std::string>& tears() const { return tears_; }
  // Returns those tears that no crash explains.
  const std::vector<std::string>& lost_ends() const { return lost_ends_; }
  // These functions return whether the last problem, or the last tear, lies behind the last span.
  bool ends_with_problem() const { return problems_.size() > earlier_problems_; }
  bool ends_with_tear() const { return tears_.size() > earlier_tears_; }

 private:
  Status read_file(const Folder& folder, size_t file, Reading reading);
  void take_lacks(const ByRegion& lacks);
  void begin_file(const Header& header, size_t file);
  void take_base(const Folder& folder, const std::string& sha256, size_t file);
  void take_mark(const PageBlock& mark, size_t file);

  std::vector<std::string> paths_;
  std::vector<Span> spans_;
  std::vector<Error> problems_;
  std::vector<std::string> tears_, lost_ends_;
  size_t earlier_problems_ = 0, earlier_tears_ = 0;
  std::vector<Lack> lacks_;
  uint64_t restorable_bytes_ = 0;
  // These fields are the state of reading.
  std::vector<size_t> open_lacks_;
  std::string link_;
  std::optional<Span> basis_;    // It has the base and the first file of the marks to come.
  uint64_t fresh_until_ms_ = 0;  // The latest mark serves until this time, unless another mark comes first.
};

// Reads as few of the newest files as are needed to find the last span.
Timeline latest_timeline(const Folder& folder, const std::vector<std::string>& paths,
                         Timeline::Reading reading);

// Removes the page files that no time from `time_ms` on needs. Returns the time from which backups must be
// kept, which is earlier if those times rest on an earlier backup. With `keeps_newest`, the newest file
// stays. A file that cannot be removed stays too, and `warn` gets its error.
Result<uint64_t> remove_pages_before(const Folder& folder, uint64_t time_ms, uint64_t now_ms,
                                     bool keeps_newest,
                                     const std::function<void(const std::string&)>& warn = {});

}  // namespace atolldb::tools::backup
