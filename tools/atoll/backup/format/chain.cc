#include "tools/atoll/backup/format/chain.h"

#include <utility>

namespace atolldb::tools::backup {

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
    chain.files_.push_back(std::move(*file));
  }
  return chain;
}

bool Chain::is_worn_out() const {
  uint64_t increment_bytes = 0;
  for (size_t i = 1; i < files_.size(); ++i) increment_bytes += files_[i].envelope().summary.bytes;
  return files_.size() >= kChainFilesMax || increment_bytes > files_.front().envelope().summary.bytes;
}

Status Chain::walk(const LineVisitor& visit) const {
  ChainCursor cursor(*this);
  KeyCounter counter;
  for (;;) {
    if (Status moved = cursor.next_key(); !moved) return moved;
    if (cursor.place() == nullptr) break;
    for (bool more = true; more;) {
      auto line = cursor.next_parsed_line();
      if (!line) return line.error();
      more = line->more;
      counter.add(*line);
      if (Status visited = visit(std::move(*line)); !visited) return visited;
    }
  }
  const uint64_t claimed = newest().envelope().summary.keys;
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
    while (!cursor.at_end() && cursor.place() == place) {
      if (const auto line = cursor.take(); !line) return line.error();
      if (Status moved = cursor.advance(); !moved) return moved;
    }
  return ok();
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
    current_ = static_cast<size_t>(first - cursors_.data());
    if (!first->is_deletion()) return ok();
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

Result<Line> ChainCursor::next_parsed_line() {
  const BackupFile& file = chain_.files()[current_];
  const auto text = next_line();
  if (!text) return text.error();
  const std::optional<BytesView>& found = *text;
  if (!found) return file.damage("the last line of a key has \"more\"");
  auto line = cursors_[current_].parse(*found);
  if (!line || line->more) return line;
  const auto further = next_line();
  if (!further) return further.error();
  if (*further) return file.damage("the key " + key_text(line->piece.key) + " appears twice");
  return line;
}

}  // namespace atolldb::tools::backup
