#pragma once
// A run: the rows that one checkpoint has changed, in the order of their keys, as a stream of bytes that is
// cut into parts (docs/internals/formats/lmdb.md). A part that does not verify takes the entries in it along,
// and says where it was: what begins behind it is read again.
//
// Runs are those of the log-structured merge tree (O'Neil et al. 1996): what is written in one go is merged
// into the tree of rows later, many of them at once.

#include <functional>
#include <optional>
#include <vector>

#include "storage/interface/store.h"
#include "storage/tables/memtable.h"

namespace atolldb::storage {

// Two of them fill a page of LMDB, with the heads of both.
inline constexpr size_t kRunPartBytes = 2008;
inline constexpr size_t kRunPartHeadBytes = 2;

// Hands out the parts one after the other, at most kRunPartBytes each; one that answers anything but 0 ends
// it, and is the answer.
int write_run(const Memtable& rows, const std::function<int(BytesView part)>& put);

// Reads a run back.
class RunReader {
 public:
  // The parts in order. Nothing: one that does not verify.
  void read(std::optional<BytesView> part);
  // Behind the last one. What the run said where it was damaged is not known: the ranges of row keys in which
  // that may have been are added to `damaged`.
  Memtable finish(std::vector<Batch::Range>& damaged);

 private:
  bool take_entry(BytesView& rest);
  void lose();

  Memtable rows_;
  Bytes begun_;  // an entry of which more is to come
  Bytes last_key_;
  bool began_ = false;  // the erased ranges are all there, and rows follow
  bool ended_ = false;
  bool lost_ = false, ranges_lost_ = false;  // something: since last_key_; of the erased ranges
  bool astray_ = false;                      // where the next entry begins, the next part says
  std::vector<Batch::Range> damaged_;
};

// Behind every row key.
inline constexpr BytesView kBehindRows("\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff", 11);

// What is left of `ranges` without from <= key < to.
void subtract(std::vector<Batch::Range>& ranges, BytesView from, BytesView to);

}  // namespace atolldb::storage
