#include "storage/files/sync_in_pieces.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>

namespace atolldb::storage {

thread_local bool SyncInPieces::wanted_ = false;

namespace {

// A piece is a part of the file, whatever of it is to be written: of a checkpoint's scattered pages it has
// few, of those that lie together 128. Looking for them takes time too, so that large files have larger
// parts.
constexpr off_t kPieceBytes = 512 << 10;
constexpr off_t kPiecesMax = 4096;
// Scattered pages would cost a round trip to the disk for each of thousands of pieces. The pieces therefore
// double whenever this many of them had something to write, until the whole file is kPiecesMin pieces.
constexpr int kWrittenPiecesOfOneSize = 32;
constexpr off_t kPiecesMin = 64;
constexpr auto kHadPages = std::chrono::microseconds(20);
// A disk that has others' writes to do lets each piece wait behind them. A checkpoint that stood in that
// queue with hundreds of pieces would not end, and writes would have no room: after this many slow ones it is
// synced at once.
constexpr auto kSlow = std::chrono::milliseconds(10);
constexpr int kSlowPiecesMax = 8;

// False: a part could not be written, and errno says why. The kernel tells that once for each open file, with
// whatever errno the disk's driver has for it: the sync behind this would find nothing wrong. Only where the
// call itself is not to be had, in a sandbox, that is left to the sync.
bool write_pieces(int fd) {
  struct stat file {};
  if (::fstat(fd, &file) != 0 || !S_ISREG(file.st_mode)) return true;
  off_t piece = std::max(kPieceBytes, file.st_size / kPiecesMax);
  constexpr unsigned kWritten =
      SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
  int slow = 0, written = 0;
  // New pages lie together at the file's end, which therefore gets the first and smallest pieces.
  for (off_t end = file.st_size; end > 0 && slow < kSlowPiecesMax;) {
    const off_t at = (end - 1) / piece * piece;
    const auto begun = std::chrono::steady_clock::now();
    if (::sync_file_range(fd, at, end - at, kWritten) != 0) return errno == ENOSYS || errno == EPERM;
    const auto took = std::chrono::steady_clock::now() - begun;
    if (took > kSlow) ++slow;
    if (took > kHadPages && ++written % kWrittenPiecesOfOneSize == 0 &&
        2 * piece * kPiecesMin <= file.st_size)
      piece *= 2;
    end = at;
  }
  return true;
}

}  // namespace
}  // namespace atolldb::storage

extern "C" int fdatasync(int fd) {
  static const auto next = reinterpret_cast<int (*)(int)>(::dlsym(RTLD_NEXT, "fdatasync"));
  if (atolldb::storage::SyncInPieces::wanted() && !atolldb::storage::write_pieces(fd)) return -1;
  return next(fd);
}
