#include "region/resp/dispatch/key_walk.h"

#include <algorithm>
#include <iterator>

#include "crdt/base/int128.h"
#include "region/resp/dispatch/command.h"
#include "region/resp/dispatch/scan.h"

namespace atolldb::resp {
namespace {
constexpr size_t kPartitionsAtOnce = 128;
// Where all keys are wanted. Rows: passed by all that are asked together, expired keys included.
constexpr size_t kKeysAtOnce = 4096, kRowsAtOnce = 32'768;
constexpr int kCursorBits = 48;

// What a node answers behind the last key of the partition before.
uint64_t first_cursor(uint64_t partition, uint64_t partitions) {
  return static_cast<uint64_t>(((Uint128{partition} << kCursorBits) + partitions - 1) / partitions);
}

uint64_t partition_at(uint64_t cursor, uint64_t partitions) {
  return static_cast<uint64_t>((Uint128{cursor} * partitions) >> kCursorBits);
}

region::Request page_from(uint64_t cursor) {
  region::Request request = request_of(region::Op::keys, {});
  if (cursor != 0) request.args.push_back(key_place(cursor));
  return request;
}

// Whether the page that ended there has left something of its partition.
bool is_inside(uint64_t cursor, uint64_t partition, uint64_t partitions) {
  return cursor != 0 && (partition + 1 == partitions || cursor < first_cursor(partition + 1, partitions));
}

uint64_t next_walked(uint64_t partition, uint64_t end, const std::vector<bool>& skipped) {
  while (!skipped.empty() && partition < end && skipped[partition]) ++partition;
  return partition;
}

void append(std::vector<Bytes>& keys, std::vector<Bytes>&& more) {
  std::move(more.begin(), more.end(), std::back_inserter(keys));
}
}  // namespace

bool is_flush(std::span<const Bytes> words) {
  return words.size() == 1 || (words.size() == 2 && (equals(words[1], "sync") || equals(words[1], "async")));
}

WalkedPartitions::WalkedPartitions(const Placement& placement, uint8_t database)
    : WalkedPartitions(placement) {
  if (!placement.is_whole(database)) return;
  first = raw(placement.partition_of_whole(database));
  end = first + 1;
}

uint64_t WalkedPartitions::cursor_at(uint64_t random) const {
  const uint64_t begin = first_cursor(first, all);
  return begin + static_cast<uint64_t>((Uint128{random} * (first_cursor(end, all) - begin)) >> 64);
}

region::Request WalkedPartitions::first_page() const { return page_from(first_cursor(first, all)); }

uint64_t WalkedPartitions::estimate_keys(const region::Response& page) const {
  const uint64_t begin = first_cursor(first, all), next = key_cursor(page.value),
                 keys = page.values.size() / 2;
  return next <= begin ? keys : keys * (first_cursor(end, all) - begin) / (next - begin);
}

KeyWalk::KeyWalk(uint64_t cursor, const WalkedPartitions& partitions, bool goes_on)
    : partitions_(partitions.all),
      end_(partitions.end),
      skipped_(partitions.skipped),
      cursor_(skip_from(std::max(cursor, first_cursor(partitions.first, partitions_)))),
      several_pages_(goes_on && cursor_ != first_cursor(partition_at(cursor_, partitions_), partitions_)) {}

uint64_t KeyWalk::skip_from(uint64_t cursor) const {
  return std::max(cursor,
                  first_cursor(next_walked(partition_at(cursor, partitions_), end_, skipped_), partitions_));
}

std::vector<region::Request> KeyWalk::ask(size_t wanted) {
  // Four times as many as before where those had nothing.
  const size_t likely = found_ == 0 ? 1 + 3 * asked_ : (wanted * asked_ + found_ - 1) / found_;
  const size_t count = several_pages_ ? 1 : std::clamp<size_t>(likely, 1, kPartitionsAtOnce);
  std::vector<region::Request> requests;
  cursors_.clear();
  uint64_t partition = partition_at(cursor_, partitions_);
  for (uint64_t cursor = cursor_; requests.size() < count && partition < end_;
       cursor = first_cursor(partition, partitions_)) {
    cursors_.push_back(cursor);
    requests.push_back(page_from(cursor));
    partition = next_walked(partition + 1, end_, skipped_);
  }
  return requests;
}

std::vector<Bytes> KeyWalk::take(std::vector<region::Response>&& pages) {
  std::vector<Bytes> keys;
  for (size_t i = 0; i < pages.size() && cursor_ == cursors_[i]; ++i) {
    ++asked_;
    found_ += pages[i].hidden;  // a page ends with what others may see, too
    cursor_ = key_cursor(pages[i].value);
    if (is_inside(cursor_, partition_at(cursors_[i], partitions_), partitions_)) several_pages_ = true;
    if (cursor_ != 0) cursor_ = skip_from(cursor_);
    append(keys, std::move(pages[i].values));
  }
  if (partition_at(cursor_, partitions_) >= end_) cursor_ = 0;
  found_ += keys.size() / 2;
  return keys;
}

WholeWalk::WholeWalk(const WalkedPartitions& partitions)
    : partitions_(partitions.all),
      end_(partitions.end),
      skipped_(partitions.skipped),
      next_(next_walked(partitions.first, end_, skipped_)) {}

std::vector<region::Request> WholeWalk::ask() {
  size_t count = walked_ == 0 ? 1 + 3 * pages_ : kKeysAtOnce * pages_ / walked_;
  if (passed_ > 0) count = std::min(count, kRowsAtOnce * pages_ / passed_);
  count = std::clamp<size_t>(count, 1, kPartitionsAtOnce);
  std::vector<region::Request> requests;
  asked_.clear();
  while (requests.size() < count && !ended()) {
    const bool begun = !open_.empty();
    const uint64_t cursor = begun ? key_cursor(open_.back()) : first_cursor(next_, partitions_);
    asked_.push_back(begun ? partition_at(cursor, partitions_) : next_++);
    next_ = next_walked(next_, end_, skipped_);
    requests.push_back(page_from(cursor));
    if (!begun) continue;
    requests.back().args = {std::move(open_.back())};
    open_.pop_back();
  }
  return requests;
}

std::vector<Bytes> WholeWalk::take(std::vector<region::Response>&& pages) {
  std::vector<Bytes> keys;
  for (size_t i = 0; i < pages.size(); ++i) {
    const uint64_t cursor = key_cursor(pages[i].value);
    if (is_inside(cursor, asked_[i], partitions_))
      open_.push_back(pages[i].found ? pages[i].value : key_place(cursor));
    met_ |= pages[i].number;
    const auto rows = static_cast<size_t>(pages[i].number >> kDatabases);
    const size_t listed = pages[i].values.size() / 2, counted = pages[i].found ? pages[i].hidden : 0;
    passed_ += rows;
    found_ += listed + counted;
    walked_ += listed + std::min(counted, rows);
    append(keys, std::move(pages[i].values));
  }
  pages_ += pages.size();
  return keys;
}

}  // namespace atolldb::resp
