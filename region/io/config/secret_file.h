#pragma once
// Judges the permissions of a file that holds a secret.

#include <sys/stat.h>
#include <unistd.h>

namespace atolldb::region {

// Read permission for the group is in order if this process depends on it because another user owns the file.
// Kubernetes mounts secrets in that way.
inline bool is_readable_by_others(const struct stat& file) {
  const bool needs_group = ::geteuid() != 0 && ::geteuid() != file.st_uid;
  return (file.st_mode & (needs_group ? S_IROTH : S_IRGRP | S_IROTH)) != 0;
}

}  // namespace atolldb::region
