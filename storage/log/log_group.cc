#include "storage/log/log_group.h"

#include <algorithm>
#include <cstdlib>
#include <new>

namespace atolldb::storage {
namespace {

constexpr size_t kBytesMin = 64u << 10, kBytesKept = 4u << 20;

}  // namespace

void LogGroup::Free::operator()(char* bytes) const { std::free(bytes); }

void LogGroup::start(uint64_t begin) {
  places_.clear();
  shared_.clear();
  begin_ = end_ = begin;
  if (capacity_ <= kBytesKept) return;
  bytes_.reset();
  capacity_ = 0;
}

void LogGroup::grow(size_t bytes) {
  capacity_ = std::max({bytes, 2 * capacity_, kBytesMin});
  void* const larger = std::realloc(bytes_.get(), capacity_);
  if (!larger) throw std::bad_alloc();
  static_cast<void>(bytes_.release());
  bytes_.reset(static_cast<char*>(larger));
}

// Returns where a position lies in the buffer, which has only the heads and the padding of shared records.
size_t LogGroup::offset_of(uint64_t position) const {
  size_t offset = position - begin_;
  for (const Shared& shared : shared_)
    if (shared.begin < position) offset -= shared.record.size();
  return offset;
}

BytesView LogGroup::bytes(uint64_t from, uint64_t to) const {
  for (const Shared& shared : shared_) {
    if (shared.begin == from) return shared.record;
    if (shared.begin > from) to = std::min(to, shared.begin);
  }
  return {bytes_.get() + offset_of(from), to - from};
}

char* LogGroup::make_room(size_t bytes) {
  const size_t used = offset_of(end_);
  if (used + bytes > capacity_) grow(used + bytes);
  return bytes_.get() + used;
}

LogPosition LogGroup::add_place(size_t bytes) {
  const LogPosition at{end_};
  places_.push_back({at, bytes});
  end_ += record_extent(bytes);
  return at;
}

LogPosition LogGroup::add(BytesView record, uint64_t incarnation) {
  encode_record(make_room(record_extent(record.size())), record, end_, incarnation, begin_);
  return add_place(record.size());
}

LogPosition LogGroup::add_shared(const SharedBytes& record, uint64_t incarnation) {
  const size_t frame_bytes = record_extent(record.size()) - record.size();
  char* const frame = make_room(frame_bytes);
  std::fill_n(frame, frame_bytes, '\0');
  seal_record(frame, record, end_, incarnation, begin_);
  shared_.push_back({end_ + kRecordHeadBytes, record});
  return add_place(record.size());
}

void LogGroup::seal(size_t first, size_t last, uint64_t incarnation, uint64_t synced_below) {
  for (size_t i = first; i < last; ++i)
    seal_record(head(places_[i]), record(places_[i]), places_[i].at.value, incarnation, synced_below);
}

std::optional<BytesView> LogGroup::find(LogPosition at) const {
  const auto found =
      std::lower_bound(places_.begin(), places_.end(), at,
                       [](const Place& place, LogPosition sought) { return place.at < sought; });
  if (found == places_.end() || found->at != at) return std::nullopt;
  return record(*found);
}

}  // namespace atolldb::storage
