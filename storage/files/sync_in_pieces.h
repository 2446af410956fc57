#pragma once
// A large file's sync in pieces. LMDB writes the pages of a checkpoint, tens of megabytes, and then syncs
// them at once. A sync of the log that comes meanwhile has to wait until the disk has taken all of it: its
// pages stand in the queue before it, and what a disk has in its cache it must persist for whoever asks
// first. So the log stood still for 15 to 80 ms with every checkpoint. In pieces, it waits for one of them.
//
// LMDB has no place to do that: it calls fdatasync between writing the pages and the page that makes them
// count. Therefore this layer has an fdatasync of its own, which stands before libc's as allocators stand
// before its malloc. It does the same, and brings the pages to the disk piece by piece first where the thread
// has asked for it.

#include <utility>

namespace atolldb::storage {

// While it lives, every fdatasync of this thread is one in pieces, those of libraries too.
class SyncInPieces {
 public:
  SyncInPieces() : before_(std::exchange(wanted_, true)) {}
  ~SyncInPieces() { wanted_ = before_; }
  SyncInPieces(const SyncInPieces&) = delete;
  SyncInPieces& operator=(const SyncInPieces&) = delete;

  static bool wanted() { return wanted_; }

 private:
  static thread_local bool wanted_;
  const bool before_;
};

}  // namespace atolldb::storage
