#include "tools/atoll/transfer/backup/feed_changes.h"

#include <algorithm>
#include <utility>

#include "region/request/request_token.h"
#include "tools/atoll/transfer/cluster/meter.h"

namespace atolldb::tools::backup {
namespace {

// A header has at most 8 MiB, of which the topology may take half.
constexpr size_t kCursorsBytesMax = 2U << 20;

// An incomplete page is a full page of work, even if all its updates have changed one key.
uint64_t weight_of_step(const region::FeedStep& step) {
  constexpr uint64_t kBytesOfFullPage = 16U << 10;
  uint64_t bytes = step.complete ? 0 : kBytesOfFullPage;
  for (const region::Change& change : step.changes)
    for (const crdt::PieceItem& item : change.piece.items) bytes += item_bytes(item);
  return bytes;
}

}  // namespace

region::ReaderOptions feed_options_of(const Arguments& arguments) {
  return {
      .prefix = arguments.selection.prefix,
      .database = arguments.selection.database,
      .exact = true,
      .page_size = arguments.page_keys < region::kDumpKeysMax ? arguments.page_keys : region::kChangesMax};
}

Line line_of_change(region::Change&& change, uint64_t read_ms) {
  Line line{.piece = std::move(change.piece), .is_uniform = change.is_uniform};
  if (change.kind == region::Change::Kind::items) {
    line.patch = Patch{read_ms, std::move(change.removed)};
  } else if (line.piece.items.empty()) {
    // A large key may begin with a piece that has no items.
    line.deleted = true;
    line.piece.until_ms = 0;
  }
  return line;
}

Result<Bytes> cursors_for_header(const Arguments& arguments, const Cluster& cluster) {
  if (cluster.topology().feed_hours == 0) return Bytes();
  auto cursors = feed::FeedReader::present_cursors(cluster, feed_options_of(arguments));
  // While the feed is being turned on or off, some coordinators refuse it.
  if (cursors ? cursors->size() > kCursorsBytesMax : cursors.error().code == Errc::invalid) return Bytes();
  return cursors;
}

Result<ChangesRead> read_changes_since(const Arguments& arguments, const Cluster& cluster, BytesView cursors,
                                       uint64_t bytes_max, ChangeSorter& sorter) {
  region::ReaderOptions options = feed_options_of(arguments);
  options.behind_limit = {};  // A region is behind its own earlier cursors only if it has lost disks.
  options.interval = Duration::seconds(86'400);
  auto reader = feed::FeedReader::open(cluster, options, cursors);
  if (!reader) return {Errc::not_found, reader.error().message};
  Meter meter("reading changes", arguments.rate);
  ChangesRead read;
  std::vector<bool> is_complete(reader->partitions());
  uint64_t bytes = 0, completed = 0;
  const Status status = reader->catch_up([&](region::FeedStep&& step) -> Status {
    if (is_complete[raw(step.partition)]) return ok();
    if (!step.reset.empty())
      return {Errc::not_found, "the change feed of partition " + std::to_string(raw(step.partition)) +
                                   " has a gap since the last backup (" + std::string(step.reset) + ")"};
    bytes += weight_of_step(step);
    if (bytes > bytes_max) return {Errc::not_found, "the changes since the last backup outweigh the keys"};
    for (region::Change& change : step.changes) {
      meter.count_key();
      meter.admit(std::max<size_t>(1, change.piece.items.size()));
      if (Status added = sorter.add(line_of_change(std::move(change), step.time_ms)); !added) return added;
    }
    meter.advance(completed, is_complete.size());
    if (!step.complete) return ok();
    is_complete[raw(step.partition)] = true;
    ++completed;
    auto token = region::join_tokens(read.token, step.token);
    if (!token) return token.error();
    read = {std::move(*token), std::min(read.read_ms, step.time_ms)};
    return ok();
  });
  // Cursors that the nodes refuse must not make every further backup fail.
  if (!status && status.error().code == Errc::invalid) return {Errc::not_found, status.error().message};
  if (!status) return status.error();
  meter.finish();
  return read;
}

}  // namespace atolldb::tools::backup
