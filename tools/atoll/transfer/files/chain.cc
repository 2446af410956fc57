#include "tools/atoll/transfer/files/chain.h"

#include <utility>

#include "crdt/base/placement.h"
#include "tools/atoll/transfer/files/patches.h"

namespace atolldb::tools::backup {
namespace {

// The feed need not report expiry, so a chain can hold keys and fields that had expired before its newest
// backup. This filter drops them. It holds one line back, because the key's further lines may all be dropped.
class ExpiryFilter {
 public:
  ExpiryFilter(uint64_t time_ms, const LineVisitor& visit) : time_ms_(time_ms), visit_(visit) {}

  Status add(Line&& line) {
    const bool more = line.more;
    if (!has_expired(line.piece, time_ms_)) {
      std::erase_if(line.piece.items,
                    [&](const crdt::PieceItem& item) { return has_expired(line.piece, item, time_ms_); });
      if (Status released = release(true); !released) return released;
      held_ = std::move(line);
    }
    return more ? ok() : release(false);
  }

 private:
  Status release(bool more) {
    std::optional<Line> line = std::exchange(held_, std::nullopt);
    if (!line) return ok();
    line->more = more;
    return visit_(std::move(*line));
  }

  const uint64_t time_ms_;
  const LineVisitor& visit_;
  std::optional<Line> held_;
};

}  // namespace

Result<Chain> Chain::open(const std::vector<std::string>& paths) {
  ensure(!paths.empty(), "a chain has a file");
  Chain chain;
  for (const std::string& path : paths) {
    auto file = BackupFile::open(path);
    if (!file) return file.error();
    const std::string& parent = file->envelope().header.parent;
    if (chain.files_.empty() && !parent.empty())
      return {Errc::invalid,
              file->name() + " is an increment, and its earlier backups are missing: keep it " +
                  "under its original name in a folder with those backups, and name that folder"};
    if (!chain.files_.empty() && parent != chain.newest().envelope().summary.sha256)
      return {Errc::corrupt, file->name() + " is not an increment of " + chain.newest().name()};
    if (!chain.files_.empty() &&
        file->envelope().header.is_encrypted() != chain.newest().envelope().header.is_encrypted())
      return file->damage("a chain cannot mix encrypted and unencrypted files");
    chain.files_.push_back(std::move(*file));
  }
  return chain;
}

Status Chain::unlock(const Keyring& keys) {
  for (BackupFile& file : files_)
    if (Status unlocked = file.unlock(keys); !unlocked) return unlocked;
  return ok();
}

DatabaseSet Chain::left_out() const {
  DatabaseSet databases;
  for (const BackupFile& file : files_) databases |= file.envelope().header.left_out;
  return databases;
}

void Chain::append(BackupFile file, const std::vector<bool>& replaced) {
  if (!replaced.empty()) first_files_.resize(replaced.size());
  for (size_t partition = 0; partition < replaced.size(); ++partition)
    if (replaced[partition]) first_files_[partition] = files_.size();
  files_.push_back(std::move(file));
}

size_t Chain::first_file_for(uint64_t hash) const {
  const Placement placement{.partitions = static_cast<uint32_t>(first_files_.size())};
  return first_files_.empty() ? 0 : first_files_[raw(placement.partition_of(hash))];
}

Status Chain::walk(const LineVisitor& visit) const {
  const Summary& summary = newest().envelope().summary;
  ChainCursor cursor(*this);
  KeyCounter counter;
  ExpiryFilter filter(summary.read_ms, visit);
  const LineVisitor each = [&](Line&& line) {
    counter.add(line);
    return summary.read_ms == 0 ? visit(std::move(line)) : filter.add(std::move(line));
  };
  for (;;) {
    if (Status moved = cursor.next_key(); !moved) return moved;
    if (cursor.place() == nullptr) break;
    if (Status visited = cursor.visit_key(each); !visited) return visited;
  }
  const uint64_t claimed = summary.keys.value_or(counter.keys());
  if (counter.keys() == claimed) return ok();
  return newest().damage("it yields " + std::to_string(counter.keys()) + " keys, but its end line claims " +
                         std::to_string(claimed));
}

ChainCursor::ChainCursor(const Chain& chain) : chain_(chain) {
  for (const BackupFile& file : chain.files()) cursors_.emplace_back(file);
}

Status ChainCursor::skip_lines_of(const Place& place) {
  if (std::exchange(line_taken_, false))
    if (Status moved = cursors_[current_].advance(); !moved) return moved;
  for (LineCursor& cursor : cursors_)
    while (cursor.is_at(place)) {
      if (const auto line = cursor.take(); !line) return line.error();
      if (Status moved = cursor.advance(); !moved) return moved;
    }
  return ok();
}

bool ChainCursor::find_supplier(const Place& place) {
  for (size_t file = cursors_.size(), oldest = chain_.first_file_for(place.hash); file-- > oldest;) {
    const LineCursor& cursor = cursors_[file];
    if (cursor.drops(place)) break;
    if (!cursor.is_at(place) || cursor.is_kept()) continue;
    current_ = file;
    return !cursor.is_deletion() || !chain_.has_full_backup();
  }
  return false;
}

Status ChainCursor::next_key() {
  if (!std::exchange(started_, true))
    for (LineCursor& cursor : cursors_)
      if (Status moved = cursor.advance(); !moved) return moved;
  for (;;) {
    if (place_)
      if (Status skipped = skip_lines_of(*place_); !skipped) return skipped;
    const LineCursor* first = nullptr;
    for (const LineCursor& cursor : cursors_)
      if (!cursor.at_end() && (first == nullptr || cursor.place() <= first->place())) first = &cursor;
    if (first == nullptr) break;
    place_ = first->place();
    if (find_supplier(first->place())) return ok();
  }
  place_.reset();
  return ok();
}

Result<std::optional<BytesView>> ChainCursor::next_line() {
  LineCursor& cursor = cursors_[current_];
  if (std::exchange(line_taken_, false))
    if (Status moved = cursor.advance(); !moved) return moved.error();
  if (cursor.at_end() || cursor.place() != place_) return std::optional<BytesView>();
  const auto text = cursor.take();
  if (!text) return text.error();
  line_taken_ = true;
  return std::optional(*text);
}

Status ChainCursor::visit_key(const LineVisitor& visit) {
  LineCursor& newest = cursors_[current_];
  if (newest.is_patch()) {
    std::vector<LineCursor*> versions;
    for (size_t i = chain_.first_file_for(newest.place().hash); i <= current_; ++i) {
      if (cursors_[i].drops(newest.place())) versions.clear();
      if (!cursors_[i].is_at(newest.place()) || cursors_[i].is_kept()) continue;
      if (!cursors_[i].is_patch()) versions.clear();
      versions.push_back(&cursors_[i]);
    }
    return merge_versions(versions, chain_.has_full_backup(), visit);
  }
  for (bool more = true; more;) {
    auto line = newest.read();
    if (!line) return line.error();
    more = line->more;
    if (Status visited = visit(std::move(*line)); !visited) return visited;
  }
  return ok();
}

}  // namespace atolldb::tools::backup
