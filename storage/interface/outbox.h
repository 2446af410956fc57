#pragma once
// The deltas of one partition that some replica or region has not confirmed yet. An index over the node's
// log: the bytes stay there. Every replica keeps one; the coordinator sends from it, to replicas and to
// regions alike (one delta path).
//
// A delta may be logged again, with another verdict: its earlier entries then speak of its newest record, and
// streams pass over them.
//
// Entries stand in the order in which they entered this replica, so an actor's deltas stand in counter order.
// A stream remembers a sequence number and goes on from there. Entries go from the front once confirmed, or
// are cut when the log that holds them is dropped; what was cut is repaired by a complete exchange.
//
// Mostly they go soon. While a replica or region is away they stay, millions of them, and nobody asks for
// them but in order: so all but the newest lie packed (packed_entries.h), in blocks of a fixed number.

#include <algorithm>
#include <array>
#include <cstdint>
#include <deque>
#include <map>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/causality/dot_set.h"
#include "storage/interface/packed_entries.h"

namespace atolldb::storage {

class Outbox {
 public:
  using Entry = OutboxEntry;
  static constexpr uint64_t kReadAheadEntries = 128;  // awaits_disk() speaks for groups of this size.

  Outbox() = default;
  virtual ~Outbox() = default;
  Outbox(const Outbox&) = default;
  Outbox& operator=(const Outbox&) = default;

  void add(Entry entry);
  // Returns where add() will probably write, so that the caller can prefetch that memory.
  const void* tail() const { return std::to_address(recent_.end()); }
  uint64_t begin() const { return first_; }
  uint64_t end() const { return recent_first_ + recent_.size(); }
  // Requires: begin() <= sequence < end().
  Entry at(uint64_t sequence) const {
    return sequence >= recent_first_ ? recent_[sequence - recent_first_] : unpacked(sequence);
  }
  // The first entry whose record stands at `at` or behind it; end(): none.
  uint64_t first_from(LogPosition at) const;
  // Returns the first sequence number from `from` on that is not within an unneeded *span*. A span stands for
  // thousands of packed entries, and `is_unneeded` gets their dots.
  template <typename IsUnneeded>
  uint64_t skip_spans(uint64_t from, const IsUnneeded& is_unneeded) const {
    for (auto span = std::ranges::upper_bound(spans_, from, {}, &Span::end);
         span != spans_.end() && is_unneeded(span->dots); ++span)
      from = span->end;
    return from;
  }
  // Calls `visit` with each entry and its sequence number, apart from unneeded spans, until it returns false.
  template <typename IsUnneeded, typename Visit>
  void visit_needed(uint64_t from, const IsUnneeded& is_unneeded, const Visit& visit) const {
    for (uint64_t sequence = from; (sequence = skip_spans(sequence, is_unneeded)) < end();)
      for (const uint64_t stop = std::min(end(), sequence + kBlockEntries); sequence < stop; ++sequence)
        if (!visit(at(sequence), sequence)) return;
  }
  // Returns the first entry whose dot is not in `dots`, or end().
  uint64_t first_outside(const crdt::DotSet& dots) const;
  // Returns true while the log records of this entry's group are being fetched from the disk.
  virtual bool awaits_disk(uint64_t /*sequence*/) const { return false; }
  // Where its newest record stands.
  LogPosition newest(const Dot& dot, LogPosition at) const {
    const auto found = again_.empty() ? again_.end() : again_.find(dot);
    return found == again_.end() ? at : found->second;
  }
  bool is_newest(const Entry& entry) const { return newest(entry.dot, entry.at) == entry.at; }
  // What can still be sent as deltas.
  const crdt::DotSet& dots() const { return dots_; }
  // Whether deltas can bring all of `lacks`. The latest folds bring their fillers (crdt/causality/floors.h).
  bool can_deliver(const crdt::DotSet& lacks) const;
  void note_fold(const Dot& dot, crdt::DotSet&& fillers) { folds_.emplace_back(dot, std::move(fillers)); }
  uint64_t bytes() const { return empty() ? 0 : total_ - at(first_).before; }
  // Bytes of the entries from `first` up to `last`, exclusive.
  uint64_t bytes_between(uint64_t first, uint64_t last) const;
  bool empty() const { return first_ == end(); }

  // Drops entries from the front as long as `confirmed` has them, up to the number `kept_from`.
  void confirm(const crdt::DotSet& confirmed, uint64_t kept_from = UINT64_MAX);
  // Drops every entry whose log record is below `begin`.
  void drop_before(LogPosition begin);
  // Its newest record cannot be read: it no longer counts as something that can be sent, until it is added
  // again.
  void lose(const Entry& entry);
  void clear();

 private:
  static constexpr uint64_t kBlockEntries = 128, kSpanEntries = 32 * kBlockEntries;
  struct Span {
    uint64_t first = 0, end = 0;
    crdt::DotSet dots;
  };
  struct Block {
    LogPosition at;       // of its first entry
    uint64_t before = 0;  // of its first entry
    Bytes packed;
  };
  // A block that was asked for: whoever goes through the outbox comes again.
  struct Unpacked {
    uint64_t first = 0;  // its first sequence number; 0: none
    std::vector<Entry> entries;
  };

  void pop();
  void pack();
  const Entry& unpacked(uint64_t sequence) const;

  uint64_t first_ = 1;
  std::deque<Block> blocks_;
  std::deque<Span> spans_;     // The spans cover exactly the blocks, and may begin before them.
  uint64_t blocks_first_ = 1;  // first_, or as many before it as have gone from the first block
  std::deque<Entry> recent_;   // behind the blocks
  uint64_t recent_first_ = 1;
  mutable std::array<Unpacked, 2> unpacked_;  // of two streams, or of a stream's window
  mutable size_t unpack_next_ = 0;
  crdt::DotSet dots_;
  // Of those that were added more than once, or may be since they were lost: the newest.
  std::map<Dot, LogPosition> again_;
  uint64_t total_ = 0;
  std::vector<std::pair<Dot, crdt::DotSet>> folds_;  // A restart forgets them, which may cost an exchange.
};

}  // namespace atolldb::storage
