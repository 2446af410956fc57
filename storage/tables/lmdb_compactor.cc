#include "storage/tables/lmdb_compactor.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>

#include "crdt/base/human_bytes.h"

namespace atolldb::storage {
namespace {

constexpr size_t kCopyStepBytesMax = 4U << 20, kCopyStepsPerMemtable = 8;
constexpr uint64_t kHeadroomMemtables = 12;
// Freeing a huge file at once would hold up the checkpoints, and the file system's journal, for seconds.
constexpr off_t kReleasedBytes = 128 << 20;
constexpr const char* kResyncRemedy =
    "resync the node from its replicas, as the manual describes under \"Replacing a disk\"";

}  // namespace

LmdbCompactor::LmdbCompactor(std::string directory, const LmdbTables& tables, size_t runs_bytes,
                             const DiskFaults* faults)
    : directory_(std::move(directory)),
      tables_(tables),
      step_bytes_(std::clamp<size_t>(runs_bytes / kCopyStepsPerMemtable, 1, kCopyStepBytesMax)),
      headroom_bytes_(kHeadroomMemtables * runs_bytes),
      faults_(faults) {
  discard_copy();
}

LmdbCompactor::~LmdbCompactor() {
  if (old_env_ != nullptr) mdb_env_close(old_env_);
  discard_copy();
}

void LmdbCompactor::begin() {
  const std::lock_guard lock(mutex_);
  if (progress_.state != Compaction::State::running) progress_ = {.state = Compaction::State::running};
  is_cancelled_ = false;
}

void LmdbCompactor::cancel() {
  const std::lock_guard lock(mutex_);
  is_cancelled_ = true;
}

bool LmdbCompactor::is_cancelled() const {
  const std::lock_guard lock(mutex_);
  return is_cancelled_;
}

Compaction LmdbCompactor::progress() const {
  const std::lock_guard lock(mutex_);
  return progress_;
}

bool LmdbCompactor::has_work(const std::function<bool()>& is_merged) const {
  return progress().state == Compaction::State::running &&
         (copy_ != nullptr || is_renamed_ || is_cancelled() || is_merged());
}

bool LmdbCompactor::has_space_for(uint64_t bytes) const {
  return (faults_ == nullptr || !faults_->full) && has_space(directory_, bytes);
}

Status LmdbCompactor::step(MDB_env* source) {
  if (is_renamed_) {
    release_old_file();
  } else if (is_cancelled()) {
    end(Compaction::State::cancelled);
  } else if (copy_ == nullptr) {
    open_copy(source);
  } else if (const int rc = has_space_for(headroom_bytes_) ? copy_->step() : ENOSPC; rc != 0) {
    fail(rc);
  } else if (copy_->is_complete()) {
    return rename_copy(source);
  } else {
    const uint32_t percent = copy_->percent();
    const std::lock_guard lock(mutex_);
    progress_.percent = percent;
  }
  return ok();
}

void LmdbCompactor::open_copy(MDB_env* source) {
  std::error_code error;
  if (std::filesystem::is_symlink(data_file(), error))
    return end(
        Compaction::State::failed,
        data_file() + " is a symbolic link, which the new file would replace; link its folder instead");
  const uint64_t kept = file_bytes(source) - ReclaimableSpace().estimate(source, tables_);
  if (const uint64_t needed = kept + kept / 10 + headroom_bytes_; !has_space_for(needed)) {
    const uint64_t free = std::filesystem::space(directory_, error).available;
    return end(Compaction::State::failed,
               "the new data file needs " + human_bytes(static_cast<double>(needed)) +
                   " of free disk space, and " + human_bytes(static_cast<double>(free)) +
                   " are free; make room on the disk, wait until the replication backlog has shrunk, or " +
                   kResyncRemedy);
  }
  if (::mkdir(folder().c_str(), 0750) != 0) return fail(errno);
  copy_ = std::make_unique<LmdbCopy>(source, tables_, step_bytes_);
  if (const int rc = copy_->open(folder()); rc != 0) fail(rc);
}

void LmdbCompactor::repeat(const TreeChanges& changes) {
  if (copy_ == nullptr) return;
  if (const int rc = copy_->repeat(changes); rc != 0) fail(rc);
}

// No step runs while a checkpoint or a merge lacks space, so the old file cannot wait for its steps.
void LmdbCompactor::note_full_disk() {
  while (is_renamed_) release_old_file();
  if (progress().state == Compaction::State::running) fail(ENOSPC);
}

Status LmdbCompactor::rename_copy(MDB_env* source) {
  if (auto opened = PosixFile::open(data_file(), O_WRONLY)) old_file_ = std::move(*opened);
  std::error_code error;
  std::filesystem::rename(folder() + "/data.mdb", data_file(), error);
  if (error == std::errc::no_space_on_device) {
    fail(ENOSPC);
    return ok();
  }
  if (error) return system_error("replace " + data_file(), error.value());
  is_renamed_ = true;
  // Only LMDB's own tools need the matching lock file. The next process initializes either one.
  std::filesystem::rename(folder() + "/lock.mdb", directory_ + "/lock.mdb", error);
  {
    const std::lock_guard lock(mutex_);
    progress_ = {Compaction::State::running, 100, file_bytes(source), file_bytes(copy_->env())};
  }
  return sync_directory(directory_);
}

MDB_env* LmdbCompactor::exchange(MDB_env* source) {
  old_env_ = source;
  return std::exchange(copy_, nullptr)->release();
}

// A file that still has a name, as in a copy made of hard links, must stay whole.
void LmdbCompactor::release_old_file() {
  if (old_env_ != nullptr) return mdb_env_close(std::exchange(old_env_, nullptr));
  struct stat file {};
  const bool shrinks = old_file_ != nullptr && ::fstat(old_file_->fd(), &file) == 0 && file.st_nlink == 0 &&
                       file.st_size > kReleasedBytes;
  if (!shrinks || !old_file_->truncate(static_cast<uint64_t>(file.st_size - kReleasedBytes)))
    end(Compaction::State::done);
}

void LmdbCompactor::fail(int rc) {
  std::string why = "the new data file cannot be written in " + folder() + ": " + mdb_strerror(rc);
  if (rc == ENOSPC || rc == EDQUOT)
    why = std::string("the disk is nearly full; make room on the disk, or ") + kResyncRemedy;
  if (rc == MDB_CORRUPTED || rc == MDB_PAGE_NOTFOUND)
    why = "the structure of " + data_file() + " is damaged; " + kResyncRemedy;
  end(Compaction::State::failed, std::move(why));
}

void LmdbCompactor::end(Compaction::State state, std::string error) {
  discard_copy();
  old_file_.reset();
  is_renamed_ = false;
  const std::lock_guard lock(mutex_);
  progress_.state = state;
  progress_.error = std::move(error);
}

void LmdbCompactor::discard_copy() {
  copy_.reset();
  std::error_code ignored;  // The next compaction reports a folder that has stayed.
  std::filesystem::remove_all(folder(), ignored);
}

}  // namespace atolldb::storage
