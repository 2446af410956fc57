#pragma once
// Walks over all keys of a region: what SCAN, KEYS, DBSIZE, RANDOMKEY and FLUSHDB have in common. In a small
// store most partitions have few keys or none, and a question each would make a walk of some keys as long as
// one of many: several are asked at once, as many as are likely to have what is wanted.

#include <cstdint>
#include <span>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/placement.h"
#include "region/request/request.h"

namespace atolldb::resp {

// Whether the words are those of a well-formed FLUSHDB or FLUSHALL.
bool is_flush(std::span<const Bytes> words);

// A walk visits the partitions from `first` to before `end`, out of `all`.
struct WalkedPartitions {
  explicit WalkedPartitions(const Placement& placement) : all(placement.partitions), end(all) {}
  // Selects the partitions that may hold keys of the database.
  WalkedPartitions(const Placement& placement, uint8_t database);
  // Turns a random number into a cursor within these partitions.
  uint64_t cursor_at(uint64_t random) const;
  // Returns the request for the first page, and estimates from that page how many keys the partitions have.
  region::Request first_page() const;
  uint64_t estimate_keys(const region::Response& page) const;

  uint64_t all, first = 0, end;
  std::vector<bool> skipped;  // The walk leaves these partitions out. The vector may be empty.
};

// In the order of the hashes, from any place on.
class KeyWalk {
 public:
  // `cursor`: 0 is the beginning. `goes_on`: an earlier walk stopped there.
  KeyWalk(uint64_t cursor, const WalkedPartitions& partitions, bool goes_on);

  // The next partitions, which have some `wanted` keys together as far as those before them tell.
  std::vector<region::Request> ask(size_t wanted);
  // Requires: the answers to all of them, in their order, and none has failed. Key and type alternate.
  std::vector<Bytes> take(std::vector<region::Response>&& pages);

  uint64_t cursor() const { return cursor_; }  // behind what was taken; 0: that was all
  size_t found() const { return found_; }      // keys
  size_t asked() const { return asked_; }      // pages

 private:
  uint64_t skip_from(uint64_t cursor) const;

  uint64_t partitions_, end_;
  std::vector<bool> skipped_;
  uint64_t cursor_;
  std::vector<uint64_t> cursors_;  // of the questions that are open
  // A partition had more than a page. What lies behind it would have to be asked for again, so that from then
  // on one is asked at a time.
  bool several_pages_ = false;
  size_t found_ = 0, asked_ = 0;
};

// Over all of them, in no order: partitions of many pages are walked side by side.
class WholeWalk {
 public:
  explicit WholeWalk(const WalkedPartitions& partitions);

  std::vector<region::Request> ask();
  // As KeyWalk's.
  std::vector<Bytes> take(std::vector<region::Response>&& pages);

  bool ended() const { return open_.empty() && next_ == end_; }
  // Returns the number of keys, including those that pages have only counted (arg::MayCount).
  size_t found() const { return found_; }
  // Whether keys of that database came by.
  bool has_met(uint8_t database) const { return (met_ >> database & 1) != 0; }

 private:
  uint64_t partitions_, end_;
  std::vector<bool> skipped_;
  uint64_t next_;                // partition that nothing was asked of yet
  std::vector<Bytes> open_;      // places inside partitions that have more
  std::vector<uint64_t> asked_;  // partitions, of the questions that are open
  size_t found_ = 0, walked_ = 0, pages_ = 0, passed_ = 0;
  int64_t met_ = 0;
};

}  // namespace atolldb::resp
