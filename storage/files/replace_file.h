#pragma once
// Replaces a small file atomically and durably. The nodes and the `atoll` command share this code, so it does
// not depend on the store.

#include <sys/types.h>

#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "crdt/base/bytes.h"
#include "crdt/base/result.h"

namespace atolldb::storage {

struct Replacement {
  // The content goes to this path first, which is PATH.new by default. Concurrent writers need different
  // paths.
  std::string temporary = {};
  mode_t mode = 0640;
  bool ignores_umask = false;
  std::optional<std::pair<uid_t, gid_t>> owner = {};
  bool syncs = true;  // Only a file that means nothing after a reboot may do without syncs.
  // An error of this function, which runs just before the rename, keeps the old file.
  std::function<Status()> last_check = {};
  // Describes an errno value. The default is the system's message.
  std::string (*reason)(int) = nullptr;
};

// A failure leaves no temporary file. The old file stays, unless only the sync of its directory has failed.
// Errc::full: the disk or the quota is exhausted.
Status replace_file(const std::string& path, BytesView content, const Replacement& how);

// Makes the creation or renaming of `path` durable.
Status sync_name(const std::string& path);

}  // namespace atolldb::storage
