#pragma once
// An open file or S3 object whose errors name it, and a buffer that overflows into a temporary file.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/key.h"
#include "crdt/base/result.h"
#include "region/io/os/descriptor.h"
#include "tools/atoll/transfer/files/encryption.h"

namespace atolldb::tools::backup {

// Describes the failure in `errno`, as in "cannot write NAME: No space left on device".
Error system_error(const std::string& verb, const std::string& name);

// Calls File::limit_to_half_of_free_space() for every temporary file that this process creates from now on,
// or stops doing so.
void limit_all_temporary_files(bool is_limited = true);

class ObjectWriter;
class TemporarySpace;

class File {
 public:
  using Read = std::function<Status(uint64_t offset, size_t bytes, Bytes& out)>;

  // "-" is standard input. A pipe is first copied to a temporary file, so that it can be read repeatedly.
  static Result<File> open(const std::string& path);
  static File reading(std::string name, uint64_t size, Read read);
  // Begins a file that appears only in publish(). Before the first write, set_name() may choose another name
  // in the same folder. A folder can have one draft at a time for each extension. A bucket needs an
  // estimate of the size for files of more than 62 GiB.
  static Result<File> draft(const std::string& path, uint64_t expected_bytes = 0);
  // Fails if the local path exists.
  static Result<File> create(const std::string& path, unsigned permissions);
  // The file has no name, and only this process can decrypt it. An empty `folder`, or one in a bucket, means
  // TMPDIR, or /tmp.
  static Result<File> temporary(const std::string& folder);
  static Result<File> standard_output();

  const std::string& name() const { return name_; }
  void set_name(std::string name) { name_ = std::move(name); }
  // Returns the size at the time of opening, plus the bytes that were written since.
  uint64_t size() const { return size_; }
  // Replaces the content of `out` with exactly `bytes` bytes.
  Status read(uint64_t offset, size_t bytes, Bytes& out) const;
  Status write(BytesView bytes);
  // Makes write() fail with Errc::full if this process's temporary files on the file's disk would together
  // outgrow the space that remains free there. Requires: the file is temporary.
  void limit_to_half_of_free_space() { is_limited_ = true; }
  // Empties a draft. Fails if the store has refused a part of the draft.
  Status truncate();
  // Starts writing back what was written so far, and does not wait. Otherwise sync() would write everything
  // at once, and stall the log of a node on the same disk.
  void start_write_back();
  // Succeeds for pipes and devices, which have nothing to sync.
  Status sync();
  // Gives a draft its name, and returns when the file is durable.
  Status publish();

 private:
  File(Descriptor descriptor, std::string name)
      : descriptor_(std::move(descriptor)), name_(std::move(name)) {}
  Result<File> copy() const;
  ObjectWriter& upload();

  Descriptor descriptor_;
  std::string name_;
  uint64_t size_ = 0, written_back_ = 0, expected_bytes_ = 0;
  bool is_limited_ = false, has_failed_upload_ = false;
  // Only a temporary file has these two members.
  std::optional<ScratchCipher> cipher_;
  std::shared_ptr<TemporarySpace> space_;
  // Without a descriptor, one of these two members does the work.
  Read read_;
  std::shared_ptr<ObjectWriter> upload_;
  // Where the file system has no unnamed files, a draft has this path, and removes it in the end.
  std::shared_ptr<const std::string> draft_path_;
};

// A backup may hold all data unencrypted.
inline constexpr unsigned kOwnerOnly = 0600;

// Makes the creation, renaming or removal of a folder's files durable.
Status sync_folder(const std::string& path);

// A queue of records that holds a few megabytes in memory, and the rest in a compressed temporary file.
class Spool {
 public:
  explicit Spool(std::string folder = {}) : folder_(std::move(folder)) {}

  Status add(BytesView record);
  // Visits the records in their order, and empties the spool.
  Status drain(const std::function<Status(BytesView)>& visit);
  void clear();

  // The same for a spool whose records are keys.
  Status add_key(KeyView key) { return add(static_cast<char>(key.database()) + Bytes(key.bytes())); }
  Status drain_keys(const std::function<Status(KeyView)>& visit) {
    return drain([&visit](BytesView record) {
      return visit({record.substr(1), static_cast<uint8_t>(record[0])});
    });
  }

 private:
  struct StoredBlock {
    size_t compressed_bytes = 0, bytes = 0;
  };

  std::string folder_;
  std::optional<File> file_;
  std::vector<StoredBlock> blocks_;  // A block holds whole records.
  Bytes block_;
};

}  // namespace atolldb::tools::backup
