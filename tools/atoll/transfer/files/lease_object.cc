#include "tools/atoll/transfer/files/lease_object.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <filesystem>
#include <fstream>

#include "crdt/base/printable.h"
#include "crdt/base/time.h"
#include "crdt/encoding/digest.h"
#include "tools/atoll/transfer/files/s3_listing.h"

namespace atolldb::tools::backup {
namespace {

constexpr size_t kLeaseTimeDigits = 11;
constexpr std::string_view kLeaseEndSuffix = ".end";

// The holders of two processes begin alike only if each can see whether the other is running.
const std::string& holder_prefix_of_neighbours() {
  static const std::string prefix = [] {
    std::string boot;
    std::getline(std::ifstream("/proc/sys/kernel/random/boot_id"), boot);
    std::error_code error;
    const std::string space = std::filesystem::read_symlink("/proc/self/ns/pid", error);
    start_sodium();
    return hex_word(boot.empty() || error ? randombytes_random() : crdt::hash_of(boot, space).low) + "-";
  }();
  return prefix;
}

std::string dated_lease_prefix(int64_t time_ns) {
  const std::string seconds = std::to_string(std::max<int64_t>(time_ns / Duration::seconds(1).ns, 0));
  return std::string(kDatedLeasePrefix) + std::string(kLeaseTimeDigits - seconds.size(), '0') + seconds + "-";
}

Result<std::vector<LeaseObject>> list_lease_objects(const std::string& folder, const ListingScope& scope) {
  const auto files = list_objects(folder, scope);
  if (!files) return files.error();
  std::vector<LeaseObject> objects;
  for (const ListedFile& file : *files) {
    const size_t begin = file.name.starts_with(kDatedLeasePrefix)
                             ? kDatedLeasePrefix.size() + kLeaseTimeDigits + 1
                             : kLeasePrefix.size();
    const std::string rest = file.name.substr(std::min(begin, file.name.size()));
    objects.push_back(
        {file.name, rest.substr(0, rest.find('.')), file.modified_ns, rest.ends_with(kLeaseEndSuffix)});
  }
  return objects;
}

}  // namespace

std::string LeaseObject::name_of(int64_t time_ns, const std::string& holder, uint64_t renewal) {
  return dated_lease_prefix(time_ns) + holder + "." + std::to_string(renewal);
}

std::string LeaseObject::name_of_end(int64_t time_ns, const std::string& holder) {
  return dated_lease_prefix(time_ns) + holder + std::string(kLeaseEndSuffix);
}

std::string LeaseObject::new_holder() {
  const std::string& prefix = holder_prefix_of_neighbours();
  return prefix + std::to_string(::getpid()) + "-" + std::to_string(randombytes_random());
}

Result<std::vector<LeaseObject>> LeaseObject::list_since(const std::string& folder, int64_t time_ns) {
  return list_lease_objects(folder,
                            {.prefix = std::string(kLeasePrefix), .after = dated_lease_prefix(time_ns)});
}

Result<std::vector<LeaseObject>> LeaseObject::list_oldest(const std::string& folder) {
  return list_lease_objects(folder, {.prefix = std::string(kLeasePrefix), .has_one_page = true});
}

bool LeaseObject::is_orphaned() const {
  const std::string& prefix = holder_prefix_of_neighbours();
  if (!holder.starts_with(prefix)) return false;
  const auto process = static_cast<pid_t>(std::strtol(&holder[prefix.size()], nullptr, 10));
  return process == ::getpid() || (process > 0 && ::kill(process, 0) != 0 && errno == ESRCH);
}

}  // namespace atolldb::tools::backup
