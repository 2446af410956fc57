#pragma once
// The empty objects whose names make up the leases of a folder in a bucket
// (docs/internals/formats/backup.md#folders-in-a-bucket). All times are the store's.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "tools/atoll/transfer/files/location.h"

namespace atolldb::tools::backup {

// The dated names sort by their time, and before the undated names that version 0.7 writes. A listing that
// starts at a time therefore has all later objects of both kinds.
inline constexpr std::string_view kLeasePrefix = ".lock-", kDatedLeasePrefix = ".lock--";

struct LeaseObject {
  std::string name;
  std::string holder;  // This text has the form MACHINE-PROCESS-RANDOM.
  int64_t modified_ns = 0;
  bool is_end = false;  // The holder has given the lease up, and could not remove its objects.

  static std::string name_of(int64_t time_ns, const std::string& holder, uint64_t renewal);
  static std::string name_of_end(int64_t time_ns, const std::string& holder);
  static std::string new_holder();
  // The oldest names come first.
  static Result<std::vector<LeaseObject>> list_since(const std::string& folder, int64_t time_ns);
  static Result<std::vector<LeaseObject>> list_oldest(const std::string& folder);

  // Returns whether the holder has run on this machine, and is not another running process. A process holds
  // one lease at a time, so its own earlier leases are left over.
  bool is_orphaned() const;
};

}  // namespace atolldb::tools::backup
