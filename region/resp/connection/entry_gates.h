#pragma once
// Lists a connection's unanswered requests, and finds the queue entries among them that no longer have to
// wait for an earlier write of another group (docs/internals/replication.md, rule 50). Owned by RequestOrder.
//
// Invariant: all cursors only move forward, so a request costs constant time on average.

#include <array>
#include <optional>
#include <vector>

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

class EntryGates {
 public:
  using Ticket = uint64_t;  // Requests are numbered in their order.

  struct Record {
    // If the request may leave no receipt, this links it to an earlier one (RequestOrder::unrecorded_).
    std::optional<Ticket> unrecorded;
    uint64_t group = 0, key = 0;  // These are hashes of the names.
    uint32_t number = 0;          // the request's number within its command
    EntryKind kind = EntryKind::none;
    bool writes = false, is_gated = false, is_in_lane = false, is_answered = false;
    bool is_open = false;  // This is the first request of an open read.
  };

  Ticket first() const { return first_; }
  Ticket end() const { return end_; }
  Record& operator[](Ticket ticket) { return records_[ticket & mask_]; }
  const Record& operator[](Ticket ticket) const { return records_[ticket & mask_]; }

  // Returns an empty record, which the caller fills in. References to other records become invalid.
  Record& add() {
    if (end_ - first_ > mask_) resize(2 * records_.size());
    return (*this)[end_++] = {};
  }
  // Takes the latest record if it is an entry, and sets `is_gated` if its request has to wait.
  void gate_entry(Record& added);
  void note_answered(Record& record) {
    record.is_answered = true;
    if (record.is_gated) ungate(record);
    while (first_ < end_ && (*this)[first_].is_answered) ++first_;
    if (first_ == end_ && mask_ >= kIdleRecordsMax) resize(kIdleRecordsMax);
  }
  // Clears `is_gated` of the entries that may go now, and appends their groups to `groups`.
  void open(std::vector<uint64_t>& groups);
  bool has_gated() const { return gated_ > 0 || !opened_.empty(); }

 private:
  static constexpr size_t kIdleRecordsMax = 64;

  // Entries before `write` may go. Entries of that write's group may go if they stand before `other_group`.
  struct Gate {
    Ticket write = 0, other_group = 0;
    size_t gated = 0;
  };

  Gate& gate_of(EntryKind kind) { return gates_.at(static_cast<size_t>(kind)); }
  void resize(size_t size);
  bool holds_up(Ticket ticket, EntryKind kind);
  void advance(EntryKind kind);
  void ungate(Record& record);

  std::vector<Record> records_ = std::vector<Record>(1);  // This ring has mask_ + 1 places, a power of two.
  size_t mask_ = 0;
  Ticket first_ = 0, end_ = 0;
  std::array<Gate, kEntryKinds> gates_;
  std::vector<uint64_t> opened_;  // the groups that open() has yet to report
  size_t gated_ = 0;
};

}  // namespace atolldb::resp
