#include "region/io/config/node_key.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>

#include "crdt/base/edited_line.h"
#include "region/io/config/secret_file.h"
#include "region/io/os/descriptor.h"
#include "storage/files/posix_files.h"
#include "wan/io/curve_keys.h"

namespace atolldb::region {
namespace {

std::string why_unreadable(const std::string& path, int error) {
  const std::string text = "the node's secret key " + path + " cannot be read: " + storage::reason_of(error);
  if (error == ENOENT)
    return text + "; `atoll topology keygen --out " + path +
           "` makes a new one and prints its public key, which belongs into the topology as the node's "
           "public_key, on every node";
  return text;
}

std::string why_no_key(BytesView text) {
  const std::string cause = cause_of_damage(text);
  if (!cause.empty()) return cause;
  const size_t size = edited_line(text).size();
  if (size != wan::kCurveKeyCharacters) return std::to_string(size) + " characters that are no CURVE key";
  return "a character that no CURVE key has";
}

}  // namespace

Result<NodeKey> read_node_key(const std::string& path) {
  const Descriptor fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  std::array<char, 1024> buffer{};
  const ssize_t size = fd.valid() ? ::read(fd.get(), buffer.data(), buffer.size()) : -1;
  struct stat info {};
  if (size < 0 || ::fstat(fd.get(), &info) != 0) return {Errc::io, why_unreadable(path, errno)};
  const BytesView text(buffer.data(), static_cast<size_t>(size));
  NodeKey key{std::string(edited_line(text)), is_readable_by_others(info)};
  if (!wan::is_key(key.secret_key))
    return {Errc::invalid, path + ": found " + why_no_key(text) +
                               ", expected one secret key of 40 characters in Z85, as "
                               "`atoll topology keygen` writes it"};
  return key;
}

}  // namespace atolldb::region
