#pragma once
// Records that are written together, as they will lie in the file.

#include <memory>
#include <vector>

#include "crdt/base/shared_bytes.h"
#include "storage/log/log_format.h"

namespace atolldb::storage {

class LogGroup {
 public:
  // An empty group, whose first record will stand at `begin`.
  void start(uint64_t begin);
  bool empty() const { return places_.empty(); }
  size_t size() const { return places_.size(); }
  uint64_t begin() const { return begin_; }
  uint64_t end() const { return end_; }

  // Returns where it stands: at end(). Its head says that the log will be synced up to begin() when the group
  // is written, which holds where every group is synced before the next one is begun.
  LogPosition add(BytesView record, uint64_t incarnation);
  // Works like add(), but keeps the record outside the group's buffer. Requires: the record is not empty.
  LogPosition add_shared(const SharedBytes& record, uint64_t incarnation);
  // Makes the heads of the records from `first` up to `last`, exclusive, say `synced_below` instead.
  void seal(size_t first, size_t last, uint64_t incarnation, uint64_t synced_below);

  uint64_t end_of(size_t record) const {
    return record + 1 < places_.size() ? places_[record + 1].at.value : end_;
  }
  // Returns what the file holds from one position to another. The result ends early at each border of a
  // shared record. Requires: neither position lies inside such a record.
  BytesView bytes(uint64_t from, uint64_t to) const;
  // The record at a position; nothing: none begins there. Any thread may look while another one seals.
  std::optional<BytesView> find(LogPosition at) const;

 private:
  struct Place {
    LogPosition at;
    size_t bytes = 0;  // of the record alone
  };
  struct Shared {
    uint64_t begin = 0;  // This is the position behind the record's head.
    SharedBytes record;
  };
  size_t offset_of(uint64_t position) const;
  char* head(const Place& place) const { return bytes_.get() + offset_of(place.at.value); }
  BytesView record(const Place& place) const {
    return bytes(place.at.value + kRecordHeadBytes, place.at.value + kRecordHeadBytes + place.bytes);
  }
  char* make_room(size_t bytes);
  LogPosition add_place(size_t bytes);
  void grow(size_t bytes);

  struct Free {
    void operator()(char* bytes) const;
  };
  std::unique_ptr<char[], Free> bytes_;  // grows in place where it can
  size_t capacity_ = 0;
  std::vector<Place> places_;
  std::vector<Shared> shared_;
  uint64_t begin_ = 0, end_ = 0;
};

}  // namespace atolldb::storage
