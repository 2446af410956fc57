#pragma once
// Bounds the memory that a node's unfinished transactions keep between their turns: their drafts, and the
// values that commands such as ZUNIONSTORE have gathered (docs/internals/bounds.md, Large transactions).
//
// Invariants:
// - The first transaction of the line may always grow, so one transaction makes progress.
// - A waiting transaction has dropped its draft. It has no memory and no lock that another could wait for.

#include <list>

#include "region/core/state/script_turns.h"

namespace atolldb::region {

class DraftLine {
  struct Entry {
    Bytes name;  // The drafts of a transaction on several groups have the same name.
    PartitionId partition;
    size_t bytes = 0;  // This is 0 while the transaction waits.
  };

 public:
  explicit DraftLine(ScriptTurns& turns) : turns_(turns) {}

  class Place {
   public:
    Place(DraftLine& line, const Bytes& name, PartitionId partition)
        : line_(line), at_(line.entries_.insert(line.entries_.end(), Entry{name, partition})) {}
    ~Place() {
      const auto next = line_.entries_.erase(at_);
      if (next == line_.entries_.begin() && next != line_.entries_.end() && next->bytes == 0)
        line_.turns_.add_paused({.partition = next->partition, .key = {}, .only_wakes = true});
    }
    Place(const Place&) = delete;
    Place& operator=(const Place&) = delete;

    bool is_first() const {
      return at_ == line_.entries_.begin() ||
             (!at_->name.empty() && at_->name == line_.entries_.front().name);
    }
    // Records the transaction's memory. Returns false if the transaction has to give up that memory, because
    // all but the first would exceed `shared_max`, or those that pass a waiting one would exceed
    // `passing_max`.
    bool try_resize(size_t bytes, size_t shared_max, size_t passing_max) {
      if (bytes <= std::exchange(at_->bytes, bytes) || is_first()) return true;
      size_t shared = 0, passing = 0;
      bool follows_waiting = false, passes = false;
      for (auto other = std::next(line_.entries_.begin()); other != line_.entries_.end(); ++other) {
        follows_waiting |= other->bytes == 0;
        passes |= follows_waiting && other == at_;
        shared += other->bytes;
        passing += follows_waiting ? other->bytes : 0;
      }
      if (shared <= shared_max && (!passes || passing <= passing_max)) return true;
      at_->bytes = 0;
      return false;
    }

   private:
    DraftLine& line_;
    const std::list<Entry>::iterator at_;
  };

 private:
  ScriptTurns& turns_;
  std::list<Entry> entries_;
};

}  // namespace atolldb::region
