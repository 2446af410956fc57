#include "region/io/os/disk_room.h"

#include <sys/statvfs.h>

#include <utility>

#include "region/io/os/periodic_thread.h"

namespace atolldb::region {

DiskRoom::DiskRoom(std::string directory) : directory_(std::move(directory)) {
  look();
  thread_ = start_periodic_thread("disk room", Duration::seconds(5), [this] { look(); });
}

void DiskRoom::look() {
  struct statvfs info {};
  if (::statvfs(directory_.c_str(), &info) != 0) return;
  free_bytes_ = uint64_t{info.f_bavail} * info.f_frsize;
  bytes_ = uint64_t{info.f_blocks} * info.f_frsize;
}

}  // namespace atolldb::region
