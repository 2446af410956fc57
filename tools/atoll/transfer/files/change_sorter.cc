#include "tools/atoll/transfer/files/change_sorter.h"

#include <algorithm>

#include "crdt/base/placement.h"
#include "tools/atoll/transfer/files/backup_writer.h"

namespace atolldb::tools::backup {
namespace {

// This many runs of one size are merged into one run, so few files are open at a time.
constexpr size_t kRunsOfOneMerge = 16;

// Estimates the memory that a change takes while the sorter holds it.
size_t held_bytes_of(const Line& line) {
  constexpr size_t kBytesOfKey = 384, kBytesOfItem = 192;
  size_t bytes = kBytesOfKey + 2 * line.piece.key.size();
  if (line.patch) bytes += kBytesOfItem * line.patch->removed.size();
  for (const crdt::PieceItem& item : line.piece.items) bytes += kBytesOfItem + item_bytes(item);
  return bytes;
}

}  // namespace

Status ChangeSorter::add(Line&& line) {
  held_bytes_ += held_bytes_of(line);
  ItemChanges items;
  std::optional<crdt::Piece> hidden;
  if (!line.is_shown()) {
    if (!line.is_restorable() || !line.patch) return ok();
    hidden = line.piece;
    line.piece.items.clear();
  }
  move_items(line, items);
  const auto [entry, is_new] = held_.try_emplace({line.piece.hash, line.piece.key});
  HeldKey& key = entry->second;
  if (is_new) {
    key = {std::move(line), std::move(items)};
  } else if (advance_head(key.head, line)) {
    std::erase_if(key.hidden, [&](const crdt::Piece& piece) {
      const std::optional<crdt::RowId> id = item_in_front(key.head, piece);
      return id && items.contains(*id);
    });
    for (auto& [id, item] : items) key.items[id] = std::move(item);
  } else {
    key.items = std::move(items);
    key.hidden.clear();
  }
  if (hidden) key.hidden.push_back(std::move(*hidden));
  return held_bytes_ < held_bytes_max_ ? ok() : spill();
}

void ChangeSorter::reset(uint32_t partition, uint32_t partitions) {
  const Placement placement{.partitions = partitions};
  const auto first_of = [&](uint32_t one) {
    return one == partitions ? held_.end() : held_.lower_bound({placement.first_hash(one), {}});
  };
  held_.erase(first_of(partition), first_of(partition + 1));
  held_resets_.resize(partitions);
  held_resets_[partition] = true;
}

Status ChangeSorter::append_to(Chain& chain) {
  if (Status spilled = spill(); !spilled) return spilled;
  for (Run& run : std::exchange(runs_, {})) chain.append(std::move(run.file), run.resets);
  return ok();
}

Status ChangeSorter::drain(const LineVisitor& visit) {
  if (runs_.empty()) return drain_held(visit);
  if (Status spilled = spill(); !spilled) return spilled;
  spills_ = 0;
  return drain_newest_runs(runs_.size(), visit);
}

Status ChangeSorter::drain_held(const LineVisitor& visit) {
  held_bytes_ = 0;
  for (auto& [place, key] : std::exchange(held_, {})) {
    LineCutter cutter(key.head, visit);
    for (auto& [id, item] : key.items)
      if (Status added = cutter.add(id, std::move(item)); !added) return added;
    for (crdt::Piece& piece : key.hidden)
      if (Status added = cutter.add_hidden(std::move(piece)); !added) return added;
    if (Status finished = cutter.finish(); !finished) return finished;
  }
  return ok();
}

Status ChangeSorter::drain_newest_runs(size_t count, const LineVisitor& visit) {
  Chain chain;
  const auto first = runs_.end() - static_cast<std::ptrdiff_t>(count);
  for (auto run = first; run != runs_.end(); ++run) {
    chain.append(std::move(run->file), run->resets);
    held_resets_.resize(std::max(held_resets_.size(), run->resets.size()));
    for (size_t i = 0; i < run->resets.size(); ++i) held_resets_[i] = held_resets_[i] || run->resets[i];
  }
  runs_.erase(first, runs_.end());
  return chain.walk(visit);
}

Status ChangeSorter::add_run(const std::function<Status(const LineVisitor&)>& source) {
  auto file = File::temporary(spool_folder_);
  if (!file) return file.error();
  BackupWriter writer(*file, {.parent = "the earlier runs", .from_feed = true}, {}, nullptr, {});
  if (Status written = source([&writer](Line&& line) { return writer.add(line); }); !written) return written;
  if (const auto finished = writer.finish(0, {}); !finished) return finished.error();
  auto run = BackupFile::adopt(std::move(*file));
  if (!run) return run.error();
  runs_.push_back({std::move(*run), std::exchange(held_resets_, {})});
  return ok();
}

Status ChangeSorter::spill() {
  Status status = add_run([this](const LineVisitor& visit) { return drain_held(visit); });
  for (uint64_t count = ++spills_; status && count % kRunsOfOneMerge == 0; count /= kRunsOfOneMerge)
    status = add_run([this](const LineVisitor& visit) { return drain_newest_runs(kRunsOfOneMerge, visit); });
  return status;
}

}  // namespace atolldb::tools::backup
