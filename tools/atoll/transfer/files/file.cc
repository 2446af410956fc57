#include "tools/atoll/transfer/files/file.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include <atomic>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <map>
#include <mutex>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/base/human_bytes.h"
#include "tools/atoll/transfer/files/backup_writer.h"
#include "tools/atoll/transfer/files/location.h"
#include "tools/atoll/transfer/files/s3_object.h"

namespace atolldb::tools::backup {
namespace {

constexpr size_t kCopyBytes = 256u << 10, kWriteBackBytes = 256u << 10;
constexpr size_t kSpoolBlockBytes = 4u << 20;
constexpr int kRecordLengthBytes = 4;

std::atomic<bool> limits_all_temporary_files = false;

// Whether the failed call is to be repeated. An inherited pipe may be non-blocking.
bool may_repeat_call(int fd, short event) {
  if (errno != EAGAIN) return errno == EINTR;
  pollfd waiting{fd, event, 0};
  return ::poll(&waiting, 1, -1) >= 0 || errno == EINTR;
}

std::string path_of_descriptor(const Descriptor& file) {
  return "/proc/self/fd/" + std::to_string(file.get());
}

// Some network file systems report no size, and are taken to have room.
uint64_t free_bytes_beside(const Descriptor& file) {
  struct statvfs disk {};
  return ::fstatvfs(file.get(), &disk) != 0 || disk.f_blocks == 0 ? UINT64_MAX
                                                                  : disk.f_bavail * disk.f_frsize;
}

Status visit_records(BytesView block, const std::function<Status(BytesView)>& visit) {
  while (!block.empty()) {
    const size_t length = read_big_endian(block.substr(0, kRecordLengthBytes));
    if (Status visited = visit(block.substr(kRecordLengthBytes, length)); !visited) return visited;
    block.remove_prefix(kRecordLengthBytes + length);
  }
  return ok();
}

}  // namespace

// Counts one file's bytes, for as long as the file exists, in the total of the temporary files on its disk.
class TemporarySpace {
 public:
  explicit TemporarySpace(dev_t disk) : total_(total_on(disk)) {}
  TemporarySpace(const TemporarySpace&) = delete;
  TemporarySpace& operator=(const TemporarySpace&) = delete;
  ~TemporarySpace() { total_ -= own_; }

  uint64_t total() const { return total_; }
  void set_own(uint64_t bytes) { total_ += bytes - std::exchange(own_, bytes); }

 private:
  // The totals are never destroyed, because other threads may use them while the process exits.
  static std::atomic<uint64_t>& total_on(dev_t disk) {
    static std::mutex mutex;
    static auto* const totals = new std::map<dev_t, std::atomic<uint64_t>>();
    const std::lock_guard guard(mutex);
    return (*totals)[disk];
  }

  std::atomic<uint64_t>& total_;
  uint64_t own_ = 0;
};

void limit_all_temporary_files(bool is_limited) { limits_all_temporary_files = is_limited; }

Error system_error(const std::string& verb, const std::string& name) {
  const int number = errno;
  const Errc code = number == ENOSPC || number == EDQUOT ? Errc::full
                    : number == ENOENT                   ? Errc::not_found
                                                         : Errc::io;
  return {code, "cannot " + verb + " " + name + ": " + std::strerror(number)};
}

File File::reading(std::string name, uint64_t size, Read read) {
  File file(Descriptor(), std::move(name));
  file.size_ = size;
  file.read_ = std::move(read);
  return file;
}

// A file that grows or vanishes would make the programs fail that copy the folder, so a draft has no name.
Result<File> File::draft(const std::string& path, uint64_t expected_bytes) {
  if (is_in_bucket(path)) {
    File object(Descriptor(), path);
    object.expected_bytes_ = expected_bytes;
    return object;
  }
  const std::string folder = folder_of(path);
  Descriptor unnamed(::open(folder.c_str(), O_TMPFILE | O_WRONLY | O_CLOEXEC, kOwnerOnly));
  if (unnamed.valid() && ::access(path_of_descriptor(unnamed).c_str(), F_OK) == 0)
    return File(std::move(unnamed), path);
  const std::string hidden = path_in(folder, ".draft" + std::filesystem::path(path).extension().string());
  ::unlink(hidden.c_str());  // An interrupted process has left it.
  auto file = create(hidden, kOwnerOnly);
  if (!file) return file;
  file->name_ = path;
  file->draft_path_.reset(new std::string(hidden), [](const std::string* own) {
    ::unlink(own->c_str());
    delete own;
  });
  return file;
}

ObjectWriter& File::upload() {
  if (!upload_) upload_ = std::make_shared<ObjectWriter>(name_, expected_bytes_);
  ensure(upload_->path() == name_, "an object has its name before the first write");
  return *upload_;
}

Status File::publish() {
  if (!descriptor_.valid()) return upload().finish();
  if (Status synced = sync(); !synced) return synced;
  if (::access(name_.c_str(), F_OK) == 0) return {Errc::io, "cannot create " + name_ + ": the file exists"};
  const int named = draft_path_ ? ::rename(draft_path_->c_str(), name_.c_str())
                                : ::linkat(AT_FDCWD, path_of_descriptor(descriptor_).c_str(), AT_FDCWD,
                                           name_.c_str(), AT_SYMLINK_FOLLOW);
  if (named != 0) return system_error("create", name_);
  const Status synced = sync();  // The number of links belongs to the file.
  return synced ? sync_folder(folder_of(name_)) : synced;
}

Result<File> File::open(const std::string& path) {
  if (is_in_bucket(path)) {
    auto object = ObjectReader::open(path);
    if (!object) return object.error();
    const uint64_t size = object->size();
    return reading(path, size, std::bind_front(&ObjectReader::read, std::move(*object)));
  }
  const std::string name = path == "-" ? "standard input" : path;
  Descriptor descriptor(path == "-" ? ::fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0)
                                    : ::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  struct stat status {};
  if (!descriptor.valid() || ::fstat(descriptor.get(), &status) != 0) return system_error("open", name);
  File file(std::move(descriptor), name);
  if (!S_ISREG(status.st_mode) || ::lseek(file.descriptor_.get(), 0, SEEK_CUR) != 0) return file.copy();
  file.size_ = static_cast<uint64_t>(status.st_size);
  return file;
}

Result<File> File::copy() const {
  auto copied = temporary({});
  if (!copied) return copied;
  Bytes chunk(kCopyBytes, '\0');
  for (;;) {
    const ssize_t got = ::read(descriptor_.get(), chunk.data(), chunk.size());
    if (got == 0) break;
    if (got < 0 && may_repeat_call(descriptor_.get(), POLLIN)) continue;
    if (got < 0) return system_error("read", name_);
    if (Status written = copied->write({chunk.data(), static_cast<size_t>(got)}); !written)
      return written.error();
  }
  copied->name_ = name_;
  return copied;
}

Result<File> File::create(const std::string& path, unsigned permissions) {
  Descriptor descriptor(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, permissions));
  if (!descriptor.valid()) return system_error("create", path);
  return File(std::move(descriptor), path);
}

Result<File> File::temporary(const std::string& folder) {
  if (is_in_bucket(folder)) return temporary({});
  const char* const from_environment = std::getenv("TMPDIR");
  const bool has_default = from_environment != nullptr && *from_environment != '\0';
  const std::string in = !folder.empty() ? folder : has_default ? from_environment : "/tmp";
  const std::string name = "a temporary file in " + in + (folder.empty() ? " (TMPDIR names the folder)" : "");
  std::string path = in + "/.atoll-" + std::string(6, 'X');
  Descriptor descriptor(::mkostemp(path.data(), O_CLOEXEC));
  struct stat status {};
  if (!descriptor.valid() || ::unlink(path.c_str()) != 0 || ::fstat(descriptor.get(), &status) != 0)
    return system_error("create", name);
  File file(std::move(descriptor), name);
  file.cipher_.emplace();
  file.space_ = std::make_shared<TemporarySpace>(status.st_dev);
  file.is_limited_ = limits_all_temporary_files;
  return file;
}

Result<File> File::standard_output() {
  Descriptor descriptor(::fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 0));
  if (!descriptor.valid()) return system_error("open", "standard output");
  return File(std::move(descriptor), "standard output");
}

Status File::read(uint64_t offset, size_t bytes, Bytes& out) const {
  if (read_) return read_(offset, bytes, out);
  out.resize(bytes);
  for (size_t have = 0; have < bytes;) {
    const ssize_t got =
        ::pread(descriptor_.get(), &out[have], bytes - have, static_cast<off_t>(offset + have));
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) return system_error("read", name_);
    if (got == 0) return {Errc::io, name_ + " was truncated while it was being read"};
    have += static_cast<size_t>(got);
  }
  if (cipher_) cipher_->apply(offset, out);
  return ok();
}

Status File::write(BytesView bytes) {
  if (!descriptor_.valid()) {
    size_ += bytes.size();
    Status sent = upload().write(bytes);
    has_failed_upload_ |= !sent;
    return sent;
  }
  if (is_limited_)
    if (const uint64_t free = free_bytes_beside(descriptor_), taken = space_->total();
        free < taken + 2 * bytes.size())
      return {Errc::full,
              "cannot write " + name_ +
                  ": the temporary files would together take more than half of the free space, which is " +
                  human_bytes(static_cast<double>(free + taken)) + " without them"};
  Bytes encrypted;
  if (cipher_) {
    cipher_->apply(size_, encrypted.assign(bytes));
    bytes = encrypted;
  }
  while (!bytes.empty()) {
    const ssize_t written = ::write(descriptor_.get(), bytes.data(), bytes.size());
    if (written < 0 && may_repeat_call(descriptor_.get(), POLLOUT)) continue;
    if (written < 0) return system_error("write", name_);
    bytes.remove_prefix(static_cast<size_t>(written));
    size_ += static_cast<uint64_t>(written);
    if (space_) space_->set_own(size_);
  }
  return ok();
}

Status File::truncate() {
  if (has_failed_upload_) return {Errc::io, "the upload of " + name_ + " has failed"};
  if (!descriptor_.valid())
    upload_.reset();
  else if (::ftruncate(descriptor_.get(), 0) != 0 || ::lseek(descriptor_.get(), 0, SEEK_SET) != 0)
    return system_error("truncate", name_);
  size_ = written_back_ = 0;
  return ok();
}

// A pipe refuses the call, and sync() reports the errors of a disk.
void File::start_write_back() {
  if (!descriptor_.valid() || size_ - written_back_ < kWriteBackBytes) return;
  written_back_ = size_;
  ::sync_file_range(descriptor_.get(), 0, 0, SYNC_FILE_RANGE_WRITE);
}

Status File::sync() {
  if (!descriptor_.valid() || ::fsync(descriptor_.get()) == 0 || errno == EINVAL) return ok();
  return system_error("sync", name_);
}

Status sync_folder(const std::string& path) {
  const Descriptor folder(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (folder.valid() && (::fsync(folder.get()) == 0 || errno == EINVAL)) return ok();
  return system_error("sync", path);
}

Status Spool::add(BytesView record) {
  append_big_endian(block_, record.size(), kRecordLengthBytes);
  block_.append(record);
  if (block_.size() < kSpoolBlockBytes) return ok();
  if (!file_) {
    auto file = File::temporary(folder_);
    if (!file) return file.error();
    file_.emplace(std::move(*file));
  }
  const Result<Bytes> frame = compress_block(block_);
  if (!frame) return frame.error();
  if (Status written = file_->write(*frame); !written) return written;
  blocks_.push_back({frame->size(), block_.size()});
  block_.clear();
  return ok();
}

Status Spool::drain(const std::function<Status(BytesView)>& visit) {
  Status status = ok();
  Bytes frame, block;
  uint64_t offset = 0;
  for (size_t i = 0; status && file_ && i < blocks_.size(); offset += blocks_[i++].compressed_bytes) {
    status = file_->read(offset, blocks_[i].compressed_bytes, frame);
    if (status && !decompress_block(frame, blocks_[i].bytes, block))
      status = Error{Errc::io, file_->name() + " is damaged"};
    if (status) status = visit_records(block, visit);
  }
  if (status) status = visit_records(block_, visit);
  clear();
  return status;
}

void Spool::clear() {
  file_.reset();
  blocks_.clear();
  block_.clear();
}

}  // namespace atolldb::tools::backup
